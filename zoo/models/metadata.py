"""From a training config to the description of its model in a package."""

import json
from collections.abc import Iterator, Mapping
from contextlib import suppress
from typing import Any

from components.data.formats.pts import FACE_GROUPS, FACE_NAMES
from registry.build import build, get_slot, is_component, is_setting, resolve
from registry.composition.published import training_only_arguments
from registry.config.edits import walk
from registry.config.init_from import GUIDED_START, split_reference
from registry.config.input_size import get_image_size
from registry.config.prior_skeleton import FROM_PRIOR
from registry.contract import Landmarks
from registry.errors import ConfigError
from registry.io.run_record import read_framing
from registry.plugins import find_plugin
from registry.protocols import Pipeline
from registry.thresholds import THRESHOLDS_KEY, spell_out_thresholds
from registry.typecheck import get_arguments
from zoo.package.golden_outputs import probe_landmarks
from zoo.package.reader import Package
from zoo.package.schema import COORDINATES, PREPROCESS, get_references

BACKBONE_KEYS = ("name", "license", "hub_id", "file")


def inference_config(model: Any, slot: Any = None) -> Any:
    """Return the ``model`` section as a package stores it.

    It has no parts that only training uses, every default is written out, and nothing is
    fetched: all weights are in the package.
    """
    if is_setting(model, slot):
        return model
    if isinstance(model, (list, tuple)):
        return [inference_config(part, slot) for part in model]
    if not isinstance(model, Mapping):
        return model
    if "type" not in model:
        return {key: inference_config(value, slot) for key, value in model.items()}
    cls = resolve(model["type"], "model")
    arguments = get_arguments(cls) or {}
    defaults = {k: p.default for k, p in arguments.items() if _is_storable(p.default)}
    # keep the config's order, in which parts draw their initial weights
    resolved = {**model, **{k: v for k, v in defaults.items() if k not in model}}
    if cls.fetches_weights:
        resolved["weights"] = "random"
    if THRESHOLDS_KEY in resolved:
        resolved[THRESHOLDS_KEY] = spell_out_thresholds(resolved[THRESHOLDS_KEY])
    resolved |= dict.fromkeys(training_only_arguments(cls))
    return {key: inference_config(value, get_slot(cls, key)) for key, value in resolved.items()}


def _is_storable(default: Any) -> bool:
    """Return whether JSON can hold a default; an ordinary module may have ``norm=nn.GroupNorm``."""
    try:
        json.dumps(default)
    except TypeError:
        return False
    return True


def pretrained_backbones(cfg: Mapping[str, Any]) -> list[dict[str, str]]:
    """Return the parts of a config's model that start from third-party pretrained weights.

    A part that ``train.init`` initialises inherits the backbones of that config, at any depth. A
    ``train.teacher`` counts as the part ``teacher``. A model that wraps a trained one lists the
    latter's in the config's ``pretrained_backbones``; see :func:`nested_backbones`. Training adds
    there the models of the zoo that it starts from.

    Returns:
        For each: ``part``, its dotted path in the model, and ``name``; where known also
        ``license``, ``hub_id``, and the name of a local ``file``. A component with
        ``fetches_weights`` provides these by a static method ``describe_weights(arguments)``;
        without one, its registered name is recorded.
    """
    backbones = _find_backbones(cfg).items()
    rows = [{"part": ".".join(path) or "pipeline", **info} for path, info in backbones]
    rows += [dict(row) for row in cfg.get("pretrained_backbones", ())]
    return list({(row["part"], row.get("name")): row for row in rows}.values())


def nested_backbones(
    part: str, package: Package | None, cfg: Mapping[str, Any]
) -> list[dict[str, str]]:
    """Return the pretrained backbones of a trained model that becomes a part of another one.

    The architecture of a trained model says ``weights="random"`` whatever it started from, so the
    outer model's config must record this list as ``pretrained_backbones``.

    Args:
        part: the submodule of the outer model that holds the trained one.
        package: the trained model's package; None if it comes from a run.
        cfg: the resolved config of that run; ignored if there is a package.
    """
    rows: Any = (
        package.config["training"].get("pretrained") if package else pretrained_backbones(cfg)
    )
    # the cache knows a referenced backbone by its commit only
    references = get_references(package.config) if package else []
    pinned = {ref.part: f"{ref.repo_id}@{ref.revision}" for ref in references}
    backbones = []
    for row in rows if isinstance(rows, list) else ():  # a package's ``training`` may hold anything
        if isinstance(row, Mapping):
            inner = row.get("part", "pipeline")
            info = {key: str(row[key]) for key in BACKBONE_KEYS if row.get(key)}
            if str(inner) in pinned:
                info["hub_id"] = pinned[inner]
            backbones.append({"part": part if inner == "pipeline" else f"{part}.{inner}", **info})
    return backbones


def _find_backbones(cfg: Mapping[str, Any]) -> dict[tuple[str, ...], dict[str, str]]:
    backbones = dict(_find_declared_backbones(cfg["model"], ()))
    for part, value in cfg.get("train", {}).get("init", {}).items():
        name, source = split_reference(value)
        if (origin := cfg.get("origins", {}).get(name)) is None:
            continue
        target_path, source_path = (
            () if key == "pipeline" else tuple(key.split(".")) for key in (part, source or part)
        )
        backbones = {
            path: info
            for path, info in backbones.items()
            if path[: len(target_path)] != target_path
        }
        for path, info in _find_backbones(origin).items():
            if path[: len(source_path)] == source_path:
                backbones[target_path + path[len(source_path) :]] = info
            elif source_path[: len(path)] == path:  # only some of its layers are copied
                backbones[target_path] = info
            elif name == GUIDED_START and path[0] == "teacher":
                backbones[path] = info
    return backbones


def _find_declared_backbones(
    node: Any, path: tuple[str, ...]
) -> Iterator[tuple[tuple[str, ...], dict[str, str]]]:
    if isinstance(node, (list, tuple)):
        node = dict(enumerate(node))
    if not isinstance(node, Mapping):
        return
    training_only: list[str] = []
    if is_component(node):
        cls = resolve(node["type"], "model")
        training_only = training_only_arguments(cls)
        defaults = {key: p.default for key, p in (get_arguments(cls) or {}).items()}
        arguments = {**defaults, **node}
        if cls.fetches_weights and arguments.get("weights") != "random":
            info = cls.describe_weights(arguments) if hasattr(cls, "describe_weights") else {}
            yield path, {"name": node["type"], **{k: v for k, v in info.items() if v}}
    for key, value in node.items():
        if key not in training_only:
            yield from _find_declared_backbones(value, (*path, str(key)))


def find_plugins(model: Any) -> list[dict[str, str]]:
    """Return the components of an architecture that come from plugins, with their origin."""
    origins = {}
    for name in find_types(model):
        if name.count("/") >= 2 and (origin := find_plugin(name)):
            distribution, version = origin
            origins[name] = {
                "component": name,
                "distribution": distribution,
                "requires": f"{distribution}>={version}",
            }
    return list(origins.values())


def find_types(node: Any) -> list[str]:
    """Return every ``type`` in an architecture, outer ones first."""
    nodes = (each for _, each in walk([node]) if isinstance(each, Mapping))
    return [each["type"] for each in nodes if "type" in each]


def describe_model(
    model: Pipeline, cfg: Mapping[str, Any], framing: Mapping[str, Any] | None = None
) -> tuple[dict[str, Any], dict[str, Any]]:
    """Return ``preprocess`` and ``keypoints`` for the config.json of a trained model.

    Args:
        model: the pipeline.
        cfg: the resolved config that it was trained with.
        framing: the record of its run; by default, what the config tells.

    Raises:
        ConfigError: datasets and rasterizers have different image sizes.
    """
    size = get_image_size(cfg)
    stated_size = list(size) if isinstance(size, tuple) else size
    record = read_framing(cfg, {}) if framing is None else framing
    preprocess = {"image_size": stated_size, "fit": "stretch", **record}
    preprocess |= {**PREPROCESS, "frames": model.frames}
    count = probe_landmarks(model, preprocess["image_size"]).xy.shape[1]
    return preprocess, describe_keypoints(model, cfg, count)


def describe_coordinates(landmarks: Landmarks) -> dict[str, Any]:
    """Return the ``coordinates`` section of a config.json: conventions and optional outputs."""
    extras = [name for name in ("cov", "affine", "score") if getattr(landmarks, name) is not None]
    return {**COORDINATES, "extras": extras}


def describe_keypoints(model: Pipeline, cfg: Mapping[str, Any], count: int) -> dict[str, Any]:
    """Return names, limbs and left-right pairs of the landmarks.

    Landmarks that learned from annotated images or poses have the names that the config states, or
    else those of the annotation, if its dataset is available. Discovered ones are numbered. Limbs
    are those of the model, fixed or learned. If a compositor masks out a background, all landmarks
    belong to the foreground. The 68 points of a face also have groups for the chin and the lips.

    Args:
        model: the pipeline.
        cfg: the resolved config that it was trained with.
        count: number of its landmarks.
    """
    data, annotated_dataset = cfg.get("data", {}), None
    section = "train" if data.get("annotated") else "prior"
    annotated_cfg = data.get(section)
    if annotated_cfg:
        with suppress(ConfigError, OSError):  # without the data: numbers instead of names
            annotated_dataset = build(annotated_cfg, f"data.{section}", "datasets")
    stated = cfg.get("keypoint_names")
    stated = None if stated == FROM_PRIOR else stated
    names = tuple(stated or getattr(annotated_dataset, "keypoint_names", ()))
    compositor = getattr(getattr(model, "image_pipeline", model), "compositor", None)
    masked = compositor is not None and "mask" in compositor.fills
    groups = {"foreground": list(range(count))} if masked and not annotated_cfg else {}
    metrics = cfg.get("evaluate", {}).get("metrics", {}).values()
    candidates = [cfg["model"].get("flip_pairs"), *(metric.get("flip_pairs") for metric in metrics)]
    candidates += getattr(annotated_dataset, "flip_pairs", ()), cfg.get("flip_pairs")
    flip_pairs = next((pairs for pairs in candidates if pairs), ())
    if len(names) != count:
        names = tuple(f"{'fg' if groups else 'kp'}{k:02d}" for k in range(count))
    if names == FACE_NAMES:
        groups |= {name: list(members) for name, members in FACE_GROUPS.items()}
    return {
        "count": count,
        "names": list(names),
        "semantics": "annotated" if annotated_cfg or cfg.get("keypoint_names") else "discovered",
        "groups": groups,
        "edges": [list(edge) for edge in model.limbs()],
        "flip_pairs": [list(pair) for pair in flip_pairs],
    }
