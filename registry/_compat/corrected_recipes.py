"""Let a run keep the settings that it began with, where a paper's config has been corrected since.

Such a run stores no name of its config. So it is recognized by the parts of its method, and by
lacking an argument that the correction added. A package only names its config, so the former files
are kept where the model has changed.
"""

from __future__ import annotations

import json
from collections.abc import Callable, Mapping
from contextlib import suppress
from pathlib import Path
from typing import Any, NamedTuple

from registry.composition.inferences import add_inferences, inference
from registry.composition.misfit import find_parts, get_node
from registry.config.edits import walk
from registry.config.files import SHIPPED_CONFIG_DIR, read_config
from registry.config.options import rescale_lr_schedule
from registry.errors import ConfigError

VARIABLES = ("image_size", "num_landmarks", "width", "descriptor")  # corrected values follow these
CROPS = tuple(f"data.{split}.face_box" for split in ("train", "fit", "test"))
SIZES = ("image_size", *(key.replace("face_box", "image_size") for key in CROPS))
UNCORRECTED_DIR = SHIPPED_CONFIG_DIR / "_uncorrected"
DVE_OPTIMIZER = {"type": "Adam", "amsgrad": True}
MIN_SHARED_PARTS = 0.5  # of a shipped config's, for another to count as its ablation
ABSENT = object()


class Correction(NamedTuple):
    """What changed in the configs of one method.

    Attributes:
        configs: their names.
        added: the keys that they gained.
        changed: the other keys with a new value.
    """

    configs: tuple[str, ...]
    added: tuple[str, ...]
    changed: tuple[str, ...] = ()


CORRECTIONS = (
    Correction(
        ("sanchez_celeba",),
        ("model.encoder.num_maps", "model.encoder.core_maps"),
        (
            *("num_landmarks", "core_landmarks", "face"),
            *("model.encoder.core.num_landmarks", "model.rasterizer.stride"),
            *("model.bottleneck.variance", "model.bottleneck.temperature"),
            *("model.appearance_encoder.type", "model.decoder.type"),
            *("model.decoder.num_landmarks", "model.decoder.appearance_channels"),
            *(f"losses.perceptual.{key}" for key in ("backbone", "input_range", "distance")),
            *("losses.perceptual.taps", "losses.perceptual.tap_weights"),
            *("losses.equivariance.optional", "data.transforms", *CROPS),
            *(f"train.{k}" for k in ("batch_size", "lr", "lr_factors", "betas", "weight_decay")),
        ),
    ),
    Correction(
        ("dve_celeba",),
        ("model.bottleneck.scale", "optim_wrapper"),
        ("face", "model.encoder.type", "data.transforms", *CROPS, *SIZES),
    ),
    Correction(
        (
            *("lorenz_bbc", "lorenz_cathead", "lorenz_celeba", "lorenz_deepfashion"),
            *("lorenz_h36m", "lorenz_puppets", "lorenz_video"),
        ),
        ("data.transforms.0.source_warp.scale", "data.transforms.0.driving_warp.scale"),
    ),
    Correction(
        ("zhang_celeba", "zhang_h36m", "zhang_puppets"),
        tuple(
            f"data.transforms.0.{key}"
            for key in ("brightness", "contrast", "saturation", "hue", "pair")
        ),
    ),
    Correction(
        ("autolink_celeba", "autolink_deepfashion", "autolink_h36m", "autolink_taichi"),
        ("model.encoder.init",),
        ("model.rasterizer.thickness",),
    ),
    Correction(
        ("thewlis_celeba",),
        ("losses.diversity.both_views",),
    ),
    Correction(
        ("mraa_taichi", "mraa_vox"),
        ("model.motion.draw_regions", "model.decoder.skips"),
        ("model.decoder.blend", "model.encoder.padding"),
    ),
    Correction(
        ("fomm_vox_flow", "fomm_vox_flow_points", "fomm_vox", "monkeynet_vox", "x2face_vox"),
        ("evaluate.metrics.akd",),
    ),
)


def find_uncorrected(file: Path) -> Path | None:
    """Return the former file of a shipped config whose model was corrected."""
    former = UNCORRECTED_DIR / file.name
    is_shipped = file.parent.resolve() == SHIPPED_CONFIG_DIR.resolve()
    return former if is_shipped and former.is_file() else None


def resolve_or_uncorrected(resolve: Callable[[Any], dict[str, Any]], source: Any) -> dict[str, Any]:
    """Resolve a config; take its former file if the options name what the correction removed."""
    try:
        return resolve(source)
    except ConfigError as error:
        if isinstance(source, Path) and (former := find_uncorrected(source)):
            with suppress(ConfigError):
                cfg = resolve(former)
                add_inferences(cfg, [inference("uncorrected", "model", error=str(error))])
                return cfg
        raise


def config_of_model(file: Path, model: Mapping[str, Any]) -> Path:
    """Return a config's file, or the former one if a model has nothing of the correction."""
    if (former := find_uncorrected(file)) is None:
        return file
    correction = next(each for each in CORRECTIONS if file.stem in each.configs)
    keys = [*correction.added, *(key for key in correction.changed if key.endswith(".type"))]
    shipped = read_config(file, {})
    return file if any(_get({"model": model}, k) == _get(shipped, k) for k in keys) else former


def allow_muon(cfg: dict[str, Any], options: Mapping[str, Any]) -> dict[str, Any]:
    """Return a config without the optimizer that DVE has gained, if the user asks for Muon."""
    muon = options.get("train.muon", _get(cfg, "train.muon"))
    if muon is ABSENT or not muon or _get(cfg, "optim_wrapper.optimizer") != DVE_OPTIMIZER:
        return cfg
    if _get(cfg, "losses.exchange.type") != "losses/vector_exchange":
        return cfg
    return {key: value for key, value in cfg.items() if key != "optim_wrapper"}


def without_corrections(cfg: Mapping[str, Any], stored: Mapping[str, Any]) -> Mapping[str, Any]:
    """Return ``cfg`` with an earlier run's value for each corrected key that no option changed.

    For any other run, return ``cfg`` itself.

    Args:
        cfg, stored: resolved configs of the command and of the run.
    """
    for correction in CORRECTIONS:
        cfg = _undo(correction, cfg, stored)
    return cfg


def config_for_weights(cfg: Mapping[str, Any], model: Mapping[str, Any]) -> Mapping[str, Any]:
    """Return ``cfg`` without its correction, if it starts from a ``model`` that precedes that."""
    for correction in CORRECTIONS:
        undone = _undo(correction, cfg, {**cfg, "model": model})
        parts = find_parts(model).items()
        if undone is not cfg and all(_get(undone, f"{k}.type") == v["type"] for k, v in parts):
            former = read_config(UNCORRECTED_DIR / f"{correction.configs[0]}.py", {})
            restored = dict(_undo(correction, cfg, former), model=undone["model"])
            add_inferences(restored, [inference("init_uncorrected", "model")])
            return restored
    return cfg


def _undo(
    correction: Correction, cfg: Mapping[str, Any], stored: Mapping[str, Any]
) -> Mapping[str, Any]:
    given = json.loads(json.dumps(cfg))
    keys = [k for k in (*correction.added, *correction.changed) if _get(given, k) is not ABSENT]
    signs = {key for key in keys if _shows_former(correction, key, given, stored)}
    if not signs:
        return cfg
    if "optim_wrapper" in signs:  # the optimizer that was added has taken these options
        optimizer = given["optim_wrapper"].get("optimizer", {})
        given["train"] |= {k: optimizer.pop(k) for k in ("betas", "weight_decay") if k in optimizer}
    shipped = [each for name in correction.configs for each in _read_shipped(name, given, stored)]
    bases = [each for each in shipped if _is_ablation(given, each)]
    untouched = [key for key in keys if any(_is_as_begun(key, given, b, stored) for b in bases)]
    if signs.isdisjoint(untouched):
        return cfg
    for key in untouched:
        _restore(given, stored, key)
    return dict(given)


def _shows_former(correction: Correction, key: str, given: Any, stored: Any) -> bool:
    """Return whether a run lacks an added key, or its model has the value of a former file."""
    value = _get(stored, key)
    if key in correction.added:
        return value is ABSENT
    if not key.startswith("model.") or value == _get(given, key):
        return False
    files = (UNCORRECTED_DIR / f"{name}.py" for name in correction.configs)
    return any(value == _get(read_config(file, {}), key) for file in files)


def _is_as_begun(key: str, given: Any, base: Any, stored: Any) -> bool:
    """Return whether a key has the base's value, but for options within it that the run has too."""
    ours = _get(given, key)
    theirs = _get(base, key)
    if not (isinstance(ours, list) and isinstance(theirs, list) and len(ours) == len(theirs)):
        return bool(ours == theirs)
    leaves = [(k, v) for k, v in walk(ours, f"{key}.") if not isinstance(v, (dict, list))]
    return all(value in (_get(base, k), _get(stored, k)) for k, value in leaves)


def _is_ablation(cfg: Mapping[str, Any], base: Mapping[str, Any]) -> bool:
    method = {"model": base["model"], "losses": base["losses"]}
    shared = [_get(cfg, key) == name for key, name in walk(method) if key.endswith(".type")]
    return bool(sum(shared) >= MIN_SHARED_PARTS * len(shared))


def _restore(cfg: dict[str, Any], stored: Mapping[str, Any], key: str) -> None:
    path, _, name = key.rpartition(".")
    node = _get(cfg, path) if path else cfg
    node[name] = _get(stored, key)
    if node[name] is ABSENT:
        del node[name]


def _read_shipped(name: str, given: Mapping[str, Any], stored: Mapping[str, Any]) -> list[Any]:
    """Return a config with a run's variables, before and after its schedule is stretched."""
    file = SHIPPED_CONFIG_DIR / f"{name}.py"
    names = read_config(file, {}).keys() & given.keys() & set(VARIABLES)
    cfg = read_config(file, {key: given[key] for key in names if given[key] == stored.get(key)})
    train = {**cfg["train"], "iterations": given["train"]["iterations"]}
    rescale_lr_schedule(train, cfg["train"])
    return list(json.loads(json.dumps([cfg, {**cfg, "train": train}])))


def _get(node: Any, key: str) -> Any:
    return get_node(node, key, ABSENT)
