"""Let a run keep the settings that it began with, where 0.8.0 has corrected a paper's config.

A run stores neither its release nor the name of its config. So it is recognized by a part of its
method, and by lacking an argument that the correction added. A package only names its config, so
the former files are kept where the model has changed.
"""

from __future__ import annotations

import json
from collections.abc import Mapping
from contextlib import suppress
from pathlib import Path
from typing import Any, NamedTuple

from registry._compat.configs import translate_config
from registry.config.files import SHIPPED_CONFIG_DIR, read_config
from registry.config.options import rescale_lr_schedule
from registry.errors import ConfigError

MESSAGE = (
    "this run began before its config was corrected, and keeps its settings; for the corrected "
    "ones, train in a new folder"
)
VARIABLES = ("image_size", "num_landmarks", "width", "descriptor")  # corrected values follow these
CROPS = tuple(f"data.{split}.face_box" for split in ("train", "fit", "test"))
SIZES = ("image_size", *(key.replace("face_box", "image_size") for key in CROPS))
UNCORRECTED_DIR = SHIPPED_CONFIG_DIR / "_uncorrected"
DVE_OPTIMIZER = {"type": "Adam", "amsgrad": True}
ABSENT = object()


class Correction(NamedTuple):
    """What changed in the configs of one method.

    Attributes:
        configs: their names.
        part: the key and the type of a component that they had before too.
        added: the keys that they gained.
        changed: the other keys with a new value.
    """

    configs: tuple[str, ...]
    part: tuple[str, str]
    added: tuple[str, ...]
    changed: tuple[str, ...] = ()


CORRECTIONS = (
    Correction(
        ("sanchez_celeba",),
        ("model.encoder", "encoders/adapted"),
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
        ("losses.exchange", "losses/vector_exchange"),
        ("model.bottleneck.scale", "optim_wrapper"),
        ("face", "model.encoder.type", "data.transforms", *CROPS, *SIZES),
    ),
    Correction(
        (
            *("lorenz_bbc", "lorenz_cathead", "lorenz_celeba", "lorenz_deepfashion"),
            *("lorenz_h36m", "lorenz_puppets", "lorenz_video"),
        ),
        ("data.transforms.0.driving_warp", "warps/tps_solved"),
        ("data.transforms.0.source_warp.scale", "data.transforms.0.driving_warp.scale"),
    ),
    Correction(
        ("zhang_celeba", "zhang_h36m", "zhang_puppets"),
        ("losses.likelihood", "losses/likelihood"),
        tuple(
            f"data.transforms.0.{key}"
            for key in ("brightness", "contrast", "saturation", "hue", "pair")
        ),
    ),
    Correction(
        ("autolink_celeba", "autolink_deepfashion", "autolink_h36m", "autolink_taichi"),
        ("model.encoder", "encoders/autolink"),
        ("model.encoder.init",),
        ("model.rasterizer.thickness",),
    ),
    Correction(
        ("thewlis_celeba",),
        ("losses.diversity", "losses/diversity"),
        ("losses.diversity.both_views",),
    ),
    Correction(
        ("mraa_taichi", "mraa_vox"),
        ("model.motion", "motions/dense_motion"),
        ("model.motion.draw_regions", "model.decoder.skips"),
        ("model.decoder.blend", "model.encoder.padding"),
    ),
)


def config_of_model(file: Path, model: Mapping[str, Any]) -> Path:
    """Return a config's file, or the former one if a model has nothing of the correction."""
    former = UNCORRECTED_DIR / file.name
    if not former.is_file() or file.parent.resolve() != SHIPPED_CONFIG_DIR.resolve():
        return file
    correction = next(each for each in CORRECTIONS if file.stem in each.configs)
    keys = [*correction.added, *(key for key in correction.changed if key.endswith(".type"))]
    shipped = read_config(file, {})
    return file if any(_get({"model": model}, k) == _get(shipped, k) for k in keys) else former


def find_corrections(cfg: Mapping[str, Any]) -> list[Correction]:
    """Return the corrections that a config may have inherited."""
    return [
        each
        for each in CORRECTIONS
        if _get(cfg, f"{each.part[0]}.type") == each.part[1]
        and any(_get(cfg, key) is not ABSENT for key in each.added)
    ]


def allow_muon(cfg: dict[str, Any], options: Mapping[str, Any]) -> dict[str, Any]:
    """Return a config without the optimizer that DVE has gained, if the user asks for Muon."""
    muon = options.get("train.muon", _get(cfg, "train.muon"))
    if muon is ABSENT or not muon or _get(cfg, "optim_wrapper.optimizer") != DVE_OPTIMIZER:
        return cfg
    if not any("optim_wrapper" in each.added for each in find_corrections(cfg)):
        return cfg
    return {key: value for key, value in cfg.items() if key != "optim_wrapper"}


def without_corrections(cfg: Mapping[str, Any], stored: Mapping[str, Any]) -> Mapping[str, Any]:
    """Return ``cfg`` with an earlier run's value for each corrected key that no option changed.

    For any other run, return ``cfg`` itself.

    Args:
        cfg, stored: resolved configs of the command and of the run.
    """
    for correction in find_corrections(cfg):
        with suppress(ConfigError, TypeError, LookupError, AttributeError):  # a damaged config
            cfg = _undo(correction, cfg, translate_config(stored))
    return cfg


def _undo(
    correction: Correction, cfg: Mapping[str, Any], stored: Mapping[str, Any]
) -> Mapping[str, Any]:
    lacking = {key for key in correction.added if _get(stored, key) is ABSENT}
    if all(_get(cfg, key) is ABSENT for key in lacking):
        return cfg
    given = json.loads(json.dumps(cfg))
    shipped = [each for name in correction.configs for each in _read_shipped(name, given, stored)]
    untouched = [
        key
        for key in (*correction.added, *correction.changed)
        if _get(given, key) is not ABSENT
        and any(_get(given, key) == _get(each, key) for each in shipped)
    ]
    if lacking.isdisjoint(untouched):
        return cfg
    for key in untouched:
        path, _, name = key.rpartition(".")
        node = _get(given, path)
        if (value := _get(stored, key)) is ABSENT:
            del node[name]
        else:
            node[name] = value
    return dict(given)


def _read_shipped(name: str, given: Mapping[str, Any], stored: Mapping[str, Any]) -> list[Any]:
    """Return a config with a run's variables, before and after its schedule is stretched."""
    file = SHIPPED_CONFIG_DIR / f"{name}.py"
    names = read_config(file, {}).keys() & given.keys() & set(VARIABLES)
    cfg = read_config(file, {key: given[key] for key in names if given[key] == stored.get(key)})
    train = {**cfg["train"], "iterations": given["train"]["iterations"]}
    rescale_lr_schedule(train, cfg["train"])
    return list(json.loads(json.dumps([cfg, {**cfg, "train": train}])))


def _get(node: Any, key: str) -> Any:
    """Return the value at a dotted key, which may index lists, or ``ABSENT``."""
    for name in filter(None, key.split(".")):
        if isinstance(node, (list, tuple)):
            node = {str(index): item for index, item in enumerate(node)}
        node = node.get(name, ABSENT) if isinstance(node, Mapping) else ABSENT
    return node
