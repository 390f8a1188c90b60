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
SKELETON_KEYS = ("data.prior.select", "data.prior.edges")
NEEDS_MASKS = "pipelines/articulated"
NO_PACKAGE = (
    "this model is not from a package. To go on from a run, train its config with the option "
    "train.init.pipeline=RUN."
)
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
        ref, start = _plan_tuning(ref, data, poses is not None)
        options = start | options
    if poses is None:
        return load_config(ref, options, data=data)
    # the former poses may lack the keypoints that are selected among the new ones
    others = {key: value for key, value in options.items() if key not in SKELETON_KEYS}
    cfg = load_config(ref, others, data=data)
    return load_config(ref, _name_poses(cfg, poses, options) | options, data=data)


def is_model(ref: Any) -> bool:
    """Return whether the first argument of ``train`` is a trained model, and no config or run."""
    if not isinstance(ref, (str, os.PathLike)):
        return hasattr(ref, "pipeline_class")
    text = os.fspath(ref)
    if text.startswith(("hf:", "dir:")) or Path(text, "manifest.json").is_file():
        return True
    return isinstance(ref, str) and index.is_known(text.partition("@")[0])


def _plan_tuning(ref: Any, data: PathLike | None, has_poses: bool) -> tuple[Path, dict[str, Any]]:
    """Return the config and the options that go on training a model."""
    # these import torch, for which a mistake in a config need not wait
    from components.data.store.reader import is_prepared
    from zoo.evaluation.evaluate import find_training_config

    name, model = _load_start(ref, data)
    assert data is not None
    values = {"model": shell.quote(name), "data": shell.quote(os.fspath(data))}
    architecture = model.package.config["architecture"]["type"]
    if way := OTHER_WAYS.get(architecture):
        raise ConfigError(f"{name} {way.format(**values)}")
    if architecture == NEEDS_MASKS and not is_prepared(data):
        raise ConfigError(
            f"{name} learns from the masks of a prepared set. Run `keypoint-zoo prepare video "
            f"{values['data']} --subject person --out data/video`, and give that set as --data."
        )
    file, trained_with = find_training_config(model, name, True, {})
    written = read_config(file, {})
    start = {"train.init": {"pipeline": name}}
    if TUNING_VARIABLE in written and _is_like_bundled(model):  # whose poses that config takes
        return file.with_stem(written[TUNING_VARIABLE]), start
    if is_recipe(written) or get_node(written, "data.annotated") or not takes_pictures(written):
        raise ConfigError(f"{name} {FROM_LABELS.format(**values)}")
    kept = {
        key: value
        for key, value in trained_with.items()
        if key.startswith("data.transforms") or not key.startswith(("data.", "train.init"))
    }
    if has_poses and get_node(written, "data.prior") and model.keypoints.get("names"):
        # The file may have the model's keypoints in another order, or suggest other limbs.
        kept["data.prior.select"] = model.keypoints["names"]
        kept["data.prior.edges"] = model.keypoints.get("edges") or []
    return file, kept | start


def _load_start(ref: Any, data: PathLike | None) -> tuple[str, Any]:
    """Return the reference of a model that is to be tuned, and the model, which has a package."""
    from zoo.errors import NoWeightsError
    from zoo.models.load import load

    is_entry = isinstance(ref, str) and index.is_known(ref)
    if is_entry and data is None:
        raise ConfigError(_explain_name(ref))
    is_loaded = hasattr(ref, "pipeline_class")
    name = _locate_weights(ref) if is_loaded else os.fspath(ref)
    if data is None:
        raise ConfigError(f"'{name}' is a trained model. To tune it, name your pictures in --data.")
    try:
        model = ref if is_loaded else load(name)
    except ZooError as error:
        lacks_weights = is_entry and isinstance(error, NoWeightsError)
        raise ConfigError(_explain_name(name) if lacks_weights else str(error)) from error
    if model.package is None:
        raise ConfigError(NO_PACKAGE)
    return name, model


def _is_like_bundled(model: Any) -> bool:
    """Return whether a model has the parts and keypoints of a bundled one."""
    from zoo.models.architecture import get_architecture
    from zoo.package.reader import open_package

    def describe(config: Mapping[str, Any]) -> Any:
        stored = config["architecture"]
        section = {"model": {"type": stored["type"], **stored["args"]}}
        return get_architecture(section), config["keypoints"].get("names")

    own = model.package.config
    return any(
        describe(open_package(entry.folder, weights=False).config) == describe(own)
        for entry in index.all_entries().values()
        if entry.folder and entry.architecture == own["architecture"]["type"]
    )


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
        raise ConfigError(NO_PACKAGE)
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
    from components.data.store.reader import is_prepared  # imports torch

    source = os.path.expanduser(poses)
    named: dict[str, Any] = {"data.prior.source": source}
    if prior["type"] != OWN_POSES["type"]:
        prior, named = OWN_POSES, {"data.prior": OWN_POSES | {"source": source}}
    elif prior.get("split") and not is_prepared(source):
        named["data.prior.split"] = None
    is_placed = prior.get("fit") or prior.get("size") or options.keys() & {*PLACEMENT_KEYS}
    if not is_placed and get_node(cfg, "data.train"):
        from zoo.training.pose_placement import place_poses_in  # imports torch

        named |= {f"data.prior.{k}": v for k, v in place_poses_in(cfg, source).items()}
    return named
