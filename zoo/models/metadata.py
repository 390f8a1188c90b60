"""From a training config to the description of its model in a package."""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from contextlib import suppress
from typing import Any

from registry.build import build, get_slots, resolve
from registry.config.input_size import get_image_size
from registry.errors import ConfigError
from registry.plugins import find_plugin
from registry.typecheck import get_arguments
from zoo.package.golden_outputs import probe_landmarks
from zoo.package.schema import COORDINATES, PREPROCESS

TRAINING_ONLY = {"critics", "priors"}  # roles that finished models do not use


def inference_config(model: Any) -> Any:
    """Return the ``model`` section as a package stores it.

    It has no critics and priors, every default is written out, and nothing is fetched: all weights
    are in the package.
    """
    if isinstance(model, (list, tuple)):
        return [inference_config(part) for part in model]
    if not isinstance(model, Mapping):
        return model
    if "type" not in model:
        return {key: inference_config(value) for key, value in model.items()}
    cls = resolve(model["type"], "model")
    arguments = get_arguments(cls) or {}
    defaults = {k: p.default for k, p in arguments.items() if p.default is not p.empty}
    # keep the config's order, in which parts draw their initial weights
    kept = {**model, **{k: v for k, v in defaults.items() if k not in model}}
    if cls.fetches_weights:
        kept["weights"] = "random"
    kept |= dict.fromkeys(training_only_arguments(cls))
    return {key: inference_config(value) for key, value in kept.items()}


def pretrained_backbones(cfg: Mapping[str, Any]) -> list[dict[str, str]]:
    """Return the parts of a config's model that start from somebody else's pretrained weights.

    A part that ``train.init`` fills has the backbones of its origin, at any depth.

    Returns:
        For each: ``part``, its dotted path in the model, and ``name``; where known also
        ``license``, ``hub_id``, and the name of a local ``file``. A component with
        ``fetches_weights`` provides these by a static method ``describe_weights(arguments)``;
        without one, its registered name is recorded.
    """
    backbones = _backbones(cfg).items()
    return [{"part": ".".join(path) or "pipeline", **facts} for path, facts in backbones]


def _backbones(cfg: Mapping[str, Any]) -> dict[tuple[str, ...], dict[str, str]]:
    found = dict(_own_backbones(cfg["model"], ()))
    for part, value in cfg.get("train", {}).get("init", {}).items():
        name, _, source = value.partition(":")
        if (origin := cfg.get("origins", {}).get(name)) is None:
            continue
        target, start = (
            () if key == "pipeline" else tuple(key.split(".")) for key in (part, source or part)
        )
        found = {path: facts for path, facts in found.items() if path[: len(target)] != target}
        for path, facts in _backbones(origin).items():
            if path[: len(start)] == start:
                found[target + path[len(start) :]] = facts
            elif start[: len(path)] == path:  # only some of its layers are copied
                found[target] = facts
    return found


def _own_backbones(
    node: Any, path: tuple[str, ...]
) -> Iterator[tuple[tuple[str, ...], dict[str, str]]]:
    if isinstance(node, (list, tuple)):
        node = dict(enumerate(node))
    if not isinstance(node, Mapping):
        return
    unused: list[str] = []
    if "type" in node:
        cls = resolve(node["type"], "model")
        unused = training_only_arguments(cls)
        defaults = {key: p.default for key, p in (get_arguments(cls) or {}).items()}
        arguments = {**defaults, **node}
        if cls.fetches_weights and arguments.get("weights") != "random":
            facts = cls.describe_weights(arguments) if hasattr(cls, "describe_weights") else {}
            yield path, {"name": node["type"], **{k: v for k, v in facts.items() if v}}
    for key, value in node.items():
        if key not in unused:
            yield from _own_backbones(value, (*path, str(key)))


def training_only_arguments(cls: Any) -> list[str]:
    """Return the arguments of a class whose parts only training uses."""
    from registry.protocols import get_role

    slots = get_slots(cls).items()
    return [key for key, parts in slots if {get_role(part) for part in parts} <= TRAINING_ONLY]


def find_plugins(model: Any) -> list[dict[str, str]]:
    """Return the components of an architecture that come from plugins, with their origin."""
    found = {}
    for name in find_types(model):
        if name.count("/") >= 2 and (origin := find_plugin(name)):
            distribution, version = origin
            found[name] = {
                "component": name,
                "distribution": distribution,
                "requires": f"{distribution}>={version}",
            }
    return list(found.values())


def find_types(node: Any) -> list[str]:
    """Return every ``type`` in an architecture, outer ones first."""
    if isinstance(node, Mapping):
        own = [node["type"]] if "type" in node else []
        return own + [name for value in node.values() for name in find_types(value)]
    if isinstance(node, (list, tuple)):
        return [name for value in node for name in find_types(value)]
    return []


def describe_model(model: Any, cfg: Mapping[str, Any]) -> tuple[dict[str, Any], dict[str, Any]]:
    """Return ``preprocess`` and ``keypoints`` for the config.json of a trained model.

    Raises:
        ConfigError: data sets and drawing parts have different image sizes.
    """
    size = get_image_size(cfg)
    options = {"fit": "stretch", **resize_options(cfg)}
    preprocess = {"image_size": size, **options, **PREPROCESS, "frames": model.frames}
    return preprocess, describe_keypoints(model, cfg, probe_landmarks(model, size).xy.shape[1])


def resize_options(cfg: Mapping[str, Any]) -> dict[str, Any]:
    """Return how a config's test set (or training set) fits images into a square."""
    data = cfg.get("data", {})
    shown = data.get("test") or data.get("train") or {}
    shown = shown.get("frame_dataset", shown)  # the frames of clips
    stated = {key: shown[key] for key in ("fit", "crop") if shown.get(key) is not None}
    if isinstance(stated.get("crop"), str):  # of annotated images only, such as "square"
        del stated["crop"]
    return {key: list(value) if key == "crop" else value for key, value in stated.items()}


def describe_coordinates(landmarks: Any) -> dict[str, Any]:
    """Return what the numbers of landmarks mean."""
    extras = [name for name in ("cov", "affine", "score") if getattr(landmarks, name) is not None]
    return {**COORDINATES, "extras": extras}


def describe_keypoints(model: Any, cfg: Mapping[str, Any], count: int) -> dict[str, Any]:
    """Return names, limbs and sides of the landmarks.

    Landmarks that learned from annotated images or poses have the names that the config states, or
    else those of the annotation, if its data set is available. Discovered ones are numbered. Limbs
    are those of the model, fixed or learned. If a compositor masks out a background, all landmarks
    belong to the foreground.

    Args:
        model: the pipeline.
        cfg: the resolved config that it was trained with.
        count: number of its landmarks.
    """
    data, prior = cfg.get("data", {}), None
    own = "train" if data.get("annotated") else "prior"
    stated = data.get(own)
    if stated:
        with suppress(ConfigError, OSError):  # without the data: numbers instead of names
            prior = build(stated, f"data.{own}", "datasets")
    names = tuple(cfg.get("keypoint_names") or getattr(prior, "keypoint_names", ()))
    compositor = getattr(getattr(model, "image_pipeline", model), "compositor", None)
    masked = compositor is not None and "mask" in compositor.fills
    groups = {"foreground": list(range(count))} if masked and not stated else {}
    metrics = cfg.get("evaluate", {}).get("metrics", {}).values()
    told = [cfg["model"].get("flip_pairs"), *(metric.get("flip_pairs") for metric in metrics)]
    flips = next((pairs for pairs in told if pairs), getattr(prior, "flip_pairs", ()))
    if len(names) != count:
        names = tuple(f"{'fg' if groups else 'kp'}{k:02d}" for k in range(count))
    return {
        "count": count,
        "names": list(names),
        "semantics": "annotated" if stated else "discovered",
        "groups": groups,
        "edges": [list(edge) for edge in model.limbs()],
        "flip_pairs": [list(pair) for pair in flips],
    }
