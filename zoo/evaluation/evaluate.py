"""Evaluating any model, on its own data or on the data of a config."""

import json
import os
from collections.abc import Iterator, Mapping, Sequence
from copy import deepcopy
from pathlib import Path
from typing import Any

import torch

from components.data.store.reader import is_prepared
from components.datasets.frames import Frames
from registry.config.data_facts import (
    FRAMES,
    KEYPOINT_METRICS,
    OWN_ROOTS,
    find_reader,
    holds_dataset,
    make_scored_splits,
    without_dataset_facts,
)
from registry.config.data_override import locate_data
from registry.config.files import read_config
from registry.config.loaded import ConfigRef
from registry.config.loader import load_config, plain_options
from registry.config.locations import SHIPPED_CONFIG_DIR
from registry.config.sections import parse_section
from registry.data.loader import LazyDatasets
from registry.data.record_framing import find_differences
from registry.data.subject_crops import crop_to_subjects
from registry.errors import ConfigError, did_you_mean
from registry.evaluation.evaluator import build_metrics, evaluate
from registry.io import checkpoint
from registry.io.start_weights import read_start
from registry.migrations.former_configs import config_of_model, find_former_config
from registry.migrations.thresholds import migrate_threshold_overrides
from registry.runtime import shell
from registry.runtime.distributed import leave_together
from registry.runtime.progress import write_line
from registry.runtime.work_sharing import init_work_sharing
from registry.type_aliases import PathLike
from zoo.catalog import index
from zoo.catalog.model_refs import parse_reference
from zoo.evaluation.label_free_scores import score_without_labels
from zoo.models.architecture import get_architecture
from zoo.models.load import best_device, load
from zoo.models.model import Model
from zoo.models.runs import open_run

# configs with these words in their name use data that no paper has
NON_PAPER_DATA = (
    "gestures",
    "mafl",
    "discovery_pose",
    "student",
    "photos",
    "bees",
    "mouse",
    "treadmill",
    "worm",
    "frames",
    "puppets",
    "video",
)
# metric arguments that refer to the keypoints or activities of one particular dataset
DATASET_SPECIFIC_ARGUMENTS = ("eyes", "activities", "flip_pairs", "landmarks", "keypoints")


def score(
    ref: PathLike | Model,
    config: ConfigRef | None = None,
    *,
    data: PathLike | None = None,
    options: Mapping[str, Any] | None = None,
    device: str | None = None,
    without_labels: bool = False,
    protocols: Sequence[str] = (),
    landmarks: str | Path | None = None,
    launcher: str = "none",
) -> list[dict[str, Any]]:
    """Evaluate a model beside its baselines.

    Args:
        ref: any reference that :func:`zoo.load` accepts, or a loaded model, which has no baseline
            ``start``.
        config: the config whose data and metrics are used; None for the config of the run, or the
            one that the package was trained with.
        data: another config, whose data are used instead, or frames; see :func:`zoo.evaluate`.
        options: dotted key -> value, applied to the config.
        device: where the model runs; None for a GPU if available.
        without_labels: use :func:`score_without_labels` instead of the config's metrics.
        protocols: use these metrics instead of the config's; see :func:`get_protocol_metrics`.
        landmarks: folder in which predicted landmarks are cached, see :func:`evaluate`.
        launcher: none, pytorch (torchrun), slurm or mpi; its processes share the batches, and
            only the first one returns rows.

    Returns:
        The rows of a metrics.json, see :func:`evaluate`. Their ``selection`` is ``last`` or
        ``best`` for a run, otherwise the reference.

    Raises:
        ConfigError: the config is of another model, or its data are missing.
        ZooError: the model does not exist.
    """
    rank, world_size = init_work_sharing(launcher)
    run = None
    if isinstance(ref, torch.nn.Module):
        model = _copy_model(ref).to(device or best_device(), torch.float32).eval()
        name = model.entry.name
    else:
        path = Path(ref) if isinstance(ref, os.PathLike) else ref
        model = load(path, device=device or best_device())
        reference = parse_reference(path)
        run = open_run(reference.value) if reference.kind == "run" else None
        name = str(path)
    run_cfg = model.run_config if run is None else run.config
    source = run_cfg if config is None else config
    overrides = plain_options(options)
    if source is None:
        source, training_overrides = find_training_config(model, name, bool(data), overrides)
        overrides = {**training_overrides, **overrides}
    frames = None if data is None or locate_data(data) else os.path.expanduser(data)
    cfg = load_config(source, overrides, data=None if frames else data)
    architecture = get_architecture(run_cfg or _model_section(model))
    _check_same_architecture(
        architecture,
        get_architecture(cfg),
        name,
        config if config is None or isinstance(config, (str, Path)) else "the given config",
    )
    if protocols and not without_labels:
        metrics = get_protocol_metrics(protocols, cfg)
        cfg["evaluate"] = {**cfg.get("evaluate", {}), "metrics": metrics}
    if frames:
        if not protocols and not without_labels:
            cfg["evaluate"] = _evaluation_of_frames(cfg, frames, overrides)
        cfg["data"] = _data_of_frames(model, cfg, frames, without_labels)
        cfg = load_config(cfg, {k: v for k, v in (options or {}).items() if k.startswith("data.")})
        _check_has_labels(cfg["data"]["test"])
    datasets = LazyDatasets(parse_section(cfg, "data"))
    start = None if run is None else read_start(run.state or checkpoint.load(run.checkpoint))
    crop_to_subjects(datasets, model, cfg)
    if without_labels:
        with leave_together():
            rows = [] if rank else score_without_labels(model, cfg, datasets, start)
        _warn_of_other_framing(model, datasets)
        return rows
    if reason := datasets.absence("test"):
        raise ConfigError(
            f"nothing to evaluate: {reason}. Give test data with --data, or evaluate with "
            "--without-labels."
        )
    if model.keypoints["semantics"] == "annotated":  # the config's data may be others by now
        cfg["keypoint_names"] = model.keypoints["names"]
    selection = run.checkpoint.stem if run is not None else name
    cache_dir = None if landmarks is None else Path(landmarks)
    with leave_together():
        rows = evaluate(
            model,
            cfg,
            selection,
            datasets,
            landmarks=cache_dir,
            together=world_size > 1,
            start=start,
        )
    if not rank:
        _warn_of_other_framing(model, datasets)
    return rows


def _copy_model(module: torch.nn.Module) -> Model:
    """Return a copy of a loaded model, which may be compiled or wrapped for several devices."""
    model = next((each for each in module.modules() if isinstance(each, Model)), None)
    if model is None or (model.package is None and model.run_config is None):
        raise ConfigError(
            f"this {type(module).__name__} does not say how it was trained. Give a run, or a "
            "trained model from zoo.load."
        )
    return deepcopy(model)


def _data_of_frames(
    model: Model, cfg: Mapping[str, Any], root: str, without_labels: bool
) -> dict[str, Any]:
    """Return the ``data`` section that scores a model on a prepared set, a video or a folder."""
    data = dict(cfg.get("data", {}))
    size = model.preprocess.image_size if model.preprocess else cfg.get("image_size")
    frames = {"type": "datasets/frames", "root": root, "image_size": size}
    if model.preprocess and not is_prepared(root):
        frames["fit"] = model.preprocess.to_record().get("fit", "stretch")
    if model.needs_own_crops and model.instance_detector is not None:
        data["finder"] = "model"
    if without_labels:
        return {"test": frames, "finder": data.get("finder")}
    if (data.get("test") or {}).get("type") == "datasets/motions":
        raise ConfigError(
            f"this model is scored on recorded motion, and '{root}' has frames. Name a file of "
            "motion with --cfg-options data.test.source=FILE, or watch the result of "
            "`keypoint-zoo forecast`."
        )
    needs_fit = any(metric.fits for metric in build_metrics(cfg).values())
    metrics = parse_section(cfg, "evaluate").metrics
    splits = make_scored_splits(data.get("test"), frames, metrics, needs_fit=needs_fit)
    return {**data, **splits, "val": None, "optional": []}


def _evaluation_of_frames(
    cfg: Mapping[str, Any], root: str, options: Mapping[str, Any]
) -> dict[str, Any]:
    """Return the section ``evaluate`` without what holds only for the config's own test set."""
    section = dict(cfg.get("evaluate", {}))
    _, reader = find_reader(cfg.get("data", {}).get("test"), "data.test")
    is_users = reader.get("root") in (None, *OWN_ROOTS) and reader.get("type") == FRAMES
    is_given = any(key.startswith("evaluate.metrics") for key in options)
    if is_users or is_given or holds_dataset(root, reader) or "metrics" not in section:
        return section
    names = Frames.read_about(root).get("names", ())
    return {**section, "metrics": without_dataset_facts(section["metrics"], names)}


def _check_has_labels(node: Mapping[str, Any]) -> None:
    if node.get("labelled_only") and not (node.get("annotations") or is_prepared(node["root"])):
        raise ConfigError(
            f"'{node['root']}' has no labels to score on. Prepare it with its labels, or add "
            "--without-labels."
        )


def _warn_of_other_framing(model: Model, datasets: LazyDatasets) -> None:
    """Name the datasets in use whose frames are not made as the model's training frames were."""
    if model.preprocess is not None:
        for line in find_differences(model.preprocess.to_record(), datasets):
            write_line(line)


def get_protocol_metrics(protocols: Sequence[str], cfg: Mapping[str, Any]) -> dict[str, Any]:
    """Return the metrics of other configs, by protocol name.

    Args:
        protocols: ``imm_bbc:accuracy`` is a metric of that config, ``imm_bbc`` all of them, and
            ``all`` every distinct keypoint metric of the shipped configs: those for the same test
            data, and those for other data that do not refer to particular keypoints.
        cfg: resolved config of the model.

    Raises:
        ConfigError: there is no such config or metric.
    """
    metrics: dict[str, Any] = {}
    for name in protocols:
        if name == "all":
            metrics |= _find_all_protocols(cfg)
            continue
        config, _, metric = name.partition(":")
        available = parse_section(load_config(config), "evaluate").metrics
        if metric and metric not in available:
            hint = did_you_mean(metric, available)
            raise ConfigError(f"{config} has no metric '{metric}'.{hint}")
        metrics |= {
            f"{config}:{key}": available[key] for key in ([metric] if metric else available)
        }
    return metrics


def _find_all_protocols(cfg: Mapping[str, Any]) -> dict[str, Any]:
    """Return every distinct keypoint metric of the shipped configs that applies to ``cfg``."""
    cfg_metrics = parse_section(cfg, "evaluate").metrics.values()
    predicts_keypoints = any(metric["type"] == "metrics/keypoint_error" for metric in cfg_metrics)
    test_data = _identify_test_data(cfg["data"])
    metrics: dict[str, Any] = {}
    # a metric is named after the first config that has it, preferably one for a paper's dataset
    for file in sorted(SHIPPED_CONFIG_DIR.glob("*.py"), key=_papers_first):
        other_cfg = read_config(file, {})
        same_data = _identify_test_data(other_cfg.get("data", {})) == test_data
        for name, metric in other_cfg.get("evaluate", {}).get("metrics", {}).items():
            if metric["type"] == "metrics/keypoint_error":
                applies = same_data and predicts_keypoints
            else:
                applies = same_data or not any(key in metric for key in DATASET_SPECIFIC_ARGUMENTS)
            if metric["type"] in KEYPOINT_METRICS and applies and metric not in metrics.values():
                metrics[f"{file.stem}:{name}"] = metric
    return metrics


def _papers_first(file: Path) -> tuple[bool, str]:
    return any(word in file.stem for word in NON_PAPER_DATA), file.stem


def _identify_test_data(data: Mapping[str, Any]) -> tuple[Any, Any]:
    """Return the type and root of the test dataset."""
    test = data.get("test") or {}
    test = test.get("frame_dataset", test)
    return test.get("type"), test.get("root")


def find_training_config(
    model: Model, ref: str | Path, has_data: bool, overrides: Mapping[str, Any]
) -> tuple[Path, dict[str, Any]]:
    """Return the shipped config that a package was trained with, and what to override in it."""
    assert model.package is not None  # only runs have none
    entry = model.entry
    training = model.package.config["training"]
    configs = {
        row.config.name: row.config
        for row in index.all_entries().values()
        if row.config is not None
    }
    configs |= {entry.config.name: entry.config} if entry.config else {}
    named = str(training.get("config"))  # its overrides fit that one
    config_file = configs.get(named) or find_former_config(named) or entry.config
    if config_file is None:
        raise ConfigError(
            f"{ref} does not name a shipped config. Give the config that it was trained with: "
            f"keypoint-zoo evaluate CONFIG --checkpoint {shell.quote(str(ref))}"
        )
    config_file = config_of_model(config_file, _model_section(model)["model"])
    options = migrate_threshold_overrides(training.get("overrides") or entry.options)
    written = read_config(config_file, {})
    for key in ("keypoint_names", "flip_pairs"):  # worked out for the run; the package has them
        options = options if key in written else {k: v for k, v in options.items() if k != key}
    redacted = [key for key, value in options.items() if '"PATH"' in json.dumps(value)]
    required = [key for key in redacted if key.startswith(("data.test", "data.fit", "evaluate"))]
    if required and not has_data and required[0] not in overrides:
        raise ConfigError(
            f"{ref} was measured on files whose path is not published. Give it with --cfg-options "
            f"{required[0]}=PATH, or give another config with --data."
        )
    return config_file, {key: value for key, value in options.items() if key not in redacted}


def _model_section(model: Model) -> dict[str, Any]:
    """Return the architecture of a packaged model as the ``model`` section of a config.

    The stored architecture itself lacks arguments that were added to the library later.
    """
    assert model.package is not None  # only runs have none
    architecture = model.package.config["architecture"]
    return {"model": {"type": architecture["type"], **architecture["args"]}}


def _check_same_architecture(
    model_architecture: Mapping[str, Any],
    config_architecture: Mapping[str, Any],
    ref: str | Path,
    config: str | Path | None,
) -> None:
    """Check that a config is of this model: otherwise its untrained network is not a baseline.

    Raises:
        ConfigError: they differ; the message names the first difference.
    """
    if difference := _find_difference(model_architecture, config_architecture):
        key, model_value, config_value = difference
        source = config or "its own config, with these options"
        advice = "Leave the config out to use the model's own, or change" if config else "Change"
        raise ConfigError(
            f"{ref} is not the model of {source}: {key.replace('args', 'model', 1)} is "
            f"{model_value!r} in the model and {config_value!r} in the config. {advice} that "
            "place with --cfg-options. The config.json of its run has all its options."
        )


def _find_difference(*architectures: Mapping[str, Any]) -> tuple[str, Any, Any] | None:
    """Return the first key in which two architectures differ, and its two values."""
    first, second = (dict(_iter_leaves(json.loads(json.dumps(each)))) for each in architectures)
    for key in dict.fromkeys((*first, *second)):
        values = first.get(key, "nothing"), second.get(key, "nothing")
        if values[0] != values[1]:
            return key, *values
    return None


def _iter_leaves(node: Any, prefix: str = "") -> Iterator[tuple[str, Any]]:
    """Yield the leaves of nested mappings with their dotted keys."""
    if isinstance(node, Mapping) and node:
        for key, value in node.items():
            yield from _iter_leaves(value, f"{prefix}.{key}".lstrip("."))
    else:
        yield prefix, node
