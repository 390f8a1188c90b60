"""Choose the config that ``train`` runs: the given one, or that which tunes a given model."""

import os
from collections.abc import Mapping
from pathlib import Path
from typing import Any

from registry.composition.misfit import get_node
from registry.config.data_facts import OWN_POSES, takes_pictures
from registry.config.files import read_config
from registry.config.loader import TUNING_VARIABLE, load_config, plain_options
from registry.config.sections import is_recipe
from registry.errors import ConfigError
from registry.runtime import shell
from registry.type_aliases import PathLike
from zoo.catalog import index
from zoo.errors import ZooError

PLACEMENT_KEYS = ("data.prior.size", "data.prior.fit", "data.prior.units")
NEEDS_MASKS = "pipelines/articulated"
# What can teach a model of these pipelines, which has no objective for unlabelled pictures.
FROM_LABELS = (
    "learns from labels. To teach it your clip, label some frames and run `keypoint-zoo fit SET "
    "--init {model}`. Without labels, `keypoint-zoo distill {model} {data}` adapts a small copy."
)
OTHER_WAYS = {
    "pipelines/ensemble": FROM_LABELS,
    "pipelines/frozen_features": FROM_LABELS,
    "pipelines/student": FROM_LABELS,
    "pipelines/pose_forecast": (
        "has learned from recorded motion, so pictures cannot tune it. For forecasts of your own "
        "clips: keypoint-zoo train forecast_subject --data {data}"
    ),
    "pipelines/portrait": (
        "has no trained weights of its own. For a model that learns from your faces: keypoint-zoo "
        "train fomm-faces-flow --data {data}"
    ),
}


def load_training_config(
    ref: Any,
    options: Mapping[str, Any] | None,
    data: PathLike | None,
    poses: PathLike | None = None,
) -> dict[str, Any]:
    """Return the resolved config for the arguments of :func:`zoo.train`.

    Raises:
        ConfigError: the config is wrong, or the model cannot be tuned on these data.
    """
    options = plain_options(options)
    if is_model(ref):
        ref, start = _plan_tuning(ref, data)
        options = start | options
    cfg = load_config(ref, options, data=data)
    if poses is None:
        return cfg
    return load_config(ref, _name_poses(cfg, poses, options) | options, data=data)


def is_model(ref: Any) -> bool:
    """Return whether the first argument of ``train`` is a trained model, and no config or run."""
    if not isinstance(ref, (str, os.PathLike)):
        return hasattr(ref, "pipeline_class")
    text = os.fspath(ref)
    if text.startswith(("hf:", "dir:")) or Path(text, "manifest.json").is_file():
        return True
    return isinstance(ref, str) and index.is_known(text.partition("@")[0])


def _plan_tuning(ref: Any, data: PathLike | None) -> tuple[Path, dict[str, Any]]:
    """Return the config and the options that go on training a model."""
    # these import torch, for which a mistake in a config need not wait
    from components.data.store.reader import is_prepared
    from zoo.evaluation.evaluate import find_training_config
    from zoo.models.load import load

    if isinstance(ref, str) and index.is_known(ref) and (data is None or not _has_weights(ref)):
        raise ConfigError(_explain_name(ref))
    name = _locate_weights(ref) if hasattr(ref, "pipeline_class") else os.fspath(ref)
    if data is None:
        raise ConfigError(f"'{name}' is a trained model. To tune it, name your pictures in --data.")
    try:
        model = load(name)
    except ZooError as error:
        raise ConfigError(str(error)) from error
    assert model.package is not None
    values = {"model": shell.quote(name), "data": shell.quote(os.fspath(data))}
    if way := OTHER_WAYS.get(model.package.config["architecture"]["type"]):
        raise ConfigError(f"{name} {way.format(**values)}")
    if model.package.config["architecture"]["type"] == NEEDS_MASKS and not is_prepared(data):
        raise ConfigError(
            f"{name} learns from the masks of a prepared set. Run `keypoint-zoo prepare video "
            f"{values['data']} --subject person --out data/video`, and give that set as --data."
        )
    file, trained_with = find_training_config(model, name, True, {})
    written = read_config(file, {})
    if TUNING_VARIABLE in written:
        file, trained_with = file.with_stem(written[TUNING_VARIABLE]), {}
    elif is_recipe(written) or get_node(written, "data.annotated") or not takes_pictures(written):
        raise ConfigError(f"{name} {FROM_LABELS.format(**values)}")
    kept = {k: v for k, v in trained_with.items() if not k.startswith(("data.", "train.init"))}
    return file, kept | {"train.init": {"pipeline": name}}


def _has_weights(name: str) -> bool:
    from zoo.errors import NoWeightsError
    from zoo.models.load import load

    try:
        load(name)
    except NoWeightsError:
        return False
    return True


def _explain_name(name: str) -> str:
    """Return what to write in place of an entry's name that cannot be tuned as it is given."""
    entry = index.find_entry(name)
    lines = [f"there is no config '{name}'."]
    if entry.config:
        lines.append(f"Did you mean '{entry.config.stem}'?")
    if entry.folder:
        lines.append("To tune the trained model of that name, name your pictures in --data.")
    return " ".join(lines)


def _locate_weights(model: Any) -> str:
    """Return the reference of a loaded model, whose weights must be those that it was loaded with.

    Raises:
        ConfigError: it has no package, or has been changed.
    """
    from zoo.models.load import load

    package = getattr(model, "package", None)
    if package is None:
        raise ConfigError(
            "this model is not from a package. To go on from a run, train its config with the "
            "option train.init.pipeline=RUN."
        )
    is_bundled = package.root == model.entry.folder
    name = model.entry.name if is_bundled else f"dir:{package.root}"
    stored, own = load(name).state_dict(), model.state_dict()
    if own.keys() != stored.keys() or not all(own[k].cpu().equal(stored[k].cpu()) for k in own):
        raise ConfigError(
            "this model has been changed since it was loaded, and a run starts from stored "
            "weights. Write it with zoo.save, and give that folder."
        )
    return name


def _name_poses(
    cfg: Mapping[str, Any], poses: PathLike, options: Mapping[str, Any]
) -> dict[str, Any]:
    """Return the options with which a config learns from a file of poses."""
    prior = get_node(cfg, "data.prior")
    if not prior:
        raise ConfigError(
            "--poses: this config does not learn from poses. Leave them out, or take one that "
            "does, such as keypointgan_photos or keypointgan_video."
        )
    if prior["type"] == "datasets/model_poses":
        raise ConfigError(
            f"--poses: {prior['model']} is tuned with its own poses, which fit its crops. Leave "
            "them out, or train keypointgan_photos for other keypoints."
        )
    if "data.prior.source" in options:
        raise ConfigError("--poses and data.prior.source both name the poses. Give one.")
    source = os.path.expanduser(poses)
    named: dict[str, Any] = {"data.prior.source": source}
    if prior["type"] != OWN_POSES["type"]:
        prior, named = OWN_POSES, {"data.prior": OWN_POSES | {"source": source}}
    is_placed = prior.get("fit") or prior.get("size") or options.keys() & {*PLACEMENT_KEYS}
    if not is_placed and get_node(cfg, "data.train"):
        from zoo.training.pose_placement import place_poses_in  # imports torch

        named |= {f"data.prior.{k}": v for k, v in place_poses_in(cfg, source).items()}
    return named
