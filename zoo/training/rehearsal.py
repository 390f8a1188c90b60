"""Rehearse a config without its dataset: a short run at full size, on figures or on other clips.

A few scored frames give an estimate of the memory that the scoring of a whole dataset needs.
``tools/docs/measure_scale.py`` prints it beside the memory that it measures.
"""

import copy
from collections.abc import Iterable, Mapping, Sequence
from contextlib import suppress
from itertools import cycle, islice
from pathlib import Path
from statistics import median
from typing import Any

import numpy as np

from components.data.media.image_spool import MAX_MEMORY_BYTES
from components.data.synthetic.figures.skeleton import read_skeleton
from components.ops.stats.ridge import MAX_FIT_FRAMES
from registry.build import build, resolve
from registry.composition.inferences import get_inferences
from registry.config.loader import load_config
from registry.config.sections import parse_section
from registry.data.loader import LazyDatasets
from registry.errors import ConfigError
from registry.findings import Finding, format_line
from registry.runtime.allocator import peak_memory
from registry.runtime.progress import write_line
from registry.training.job import Job
from registry.training.trial.dry_run import dry_run
from zoo.errors import ZooError
from zoo.formatting import format_duration
from zoo.models.publishing.package_run import package_run
from zoo.models.pull import UNKNOWN_LICENSE
from zoo.package.reader import check_publishable, open_package

METHOD_KEYS = ("transforms", "train_size", "views", "finder")  # of the section data
ITERATIONS, LOG_EVERY, PANELS_EVERY = 200, 5, 50
FRAMES_PER_CLIP = 40
PRIOR_POSES = 2000
FLOW_PAIRS = "datasets/flow_pairs"
SCORED_CLIPS = {"fit": 12, "test": 4}
SCORED_FRAMES_PER_CLIP = 8
# Joints of datasets, and the nearest ones of a figure, whatever their side.
STAND_INS = {"thorax": "spine", "head_center": "skull", "ball": "toes", "hand": "wrist"}
STAND_INS |= {"thumb": "fingers", "little": "wrist", "little_tip": "fingers", "head": "skull"}
# the frames that are assumed while a dataset is missing; those of Human3.6M for an unlisted one
HUMAN36M_FRAMES = {"fit": 800_000, "test": 90_000}
ASSUMED_FRAMES = {
    "datasets/bbc_pose": {"fit": 600_000, "test": 1000},
    "datasets/celeba": {"fit": 19_000, "test": 1000},
}
NUM_NETWORKS = 2  # each metric scores the trained and the untrained one
WORKING_COPIES = 3  # of a metric's arrays, while it computes its score
INDEX_BYTES = 500  # for each frame: its name, and its place in the datasets
BASELINE_BYTES = 30_000  # for each frame that the baselines learn from


def rehearsal_config(
    cfg: Mapping[str, Any], clips: str | Path | None, iterations: int = ITERATIONS
) -> dict[str, Any]:
    """Return a resolved config with other data and few steps, but the same model, losses and batch.

    The configs that it starts from are changed alike. A prior that a dataset of people would
    provide, or whose file is missing, is replaced by the poses of figures. So are the labels of
    such a dataset, and the metrics score a few figures.

    Args:
        cfg: resolved config that learns from pairs of frames, or from a benchmark's labels.
        clips: a video, a folder or a prepared set; None for generated figures.
        iterations: the most steps of each run.

    Raises:
        ConfigError: the config learns from the user's labels or from sequences.
    """
    short, data = copy.deepcopy(dict(cfg)), cfg.get("data", {})
    train = data.get("train") or {}
    has_flow = train.get("type") == FLOW_PAIRS
    train = train["frame_dataset"] if has_flow else train
    labels = _keypoint_names(train, "data.train") if data.get("annotated") and not clips else ()
    if (data.get("annotated") and not labels) or "frame_dataset" in train or "data" not in cfg:
        raise ConfigError(
            "--rehearse is for configs that learn from pairs of unlabelled frames, and not from "
            "labels, sequences or tracks. For a short run of this one on "
            "its own data, give --cfg-options train.iterations=20."
        )
    size = train.get("image_size") or cfg.get("image_size", 128)
    figures = {"type": "datasets/figures", "image_size": size, "figures": (1, 1)}
    new = {key: data[key] for key in METHOD_KEYS if key in data}
    new["workers"] = data.get("workers", 0)  # all of them, to show if the memory has room for them
    if train:
        frames = {"type": "datasets/frames", "root": str(clips), "image_size": size}
        new["train"] = frames if clips else {**figures, "frames_per_clip": FRAMES_PER_CLIP}
    if labels:
        new["train"] |= {"keypoints": _figure_joints(labels), "label_hidden": True}
        new["annotated"] = True
        short.setdefault("keypoint_names", list(labels))
    if has_flow:  # stored flow is of other frames
        new["train"] = {**data["train"], "frame_dataset": new["train"], "flow": "dis"}
    if prior := data.get("prior"):
        names = _keypoint_names(prior, "data.prior")
        joints = _figure_joints(names)
        if not names and _is_missing_benchmark(prior) and "num_landmarks" in cfg:
            joints = _repeat_joints(cfg["num_landmarks"])
            names = [f"point_{index}" for index in range(len(joints))]
        count = max(PRIOR_POSES, data.get("prior_size") or 0)
        drawn = {**figures, "split": "prior", "clips": count, "keypoints": joints}
        new["prior"] = drawn if names else prior
        new |= {"prior_size": data["prior_size"]} if "prior_size" in data else {}
        if names:  # a package needs distinct names, and the figure's joints repeat
            short.setdefault("keypoint_names", list(names))
    short["data"] = new
    short.pop("evaluate", None)
    if data.get("test") and isinstance(size, int) and (metrics := _rehearsed_metrics(cfg)):
        short["evaluate"] = {**cfg["evaluate"], "metrics": metrics, "crop": "none"}
        scored = {**figures, "keypoints": _scored_joints(cfg), "label_hidden": True}
        scored["frames_per_clip"] = SCORED_FRAMES_PER_CLIP
        new["test"] = {**scored, "split": "test", "clips": SCORED_CLIPS["test"]}
        # always, or the mean pose would be that of the training clips, with their keypoints
        new["fit"] = {**scored, "clips": SCORED_CLIPS["fit"]}
    short["train"].pop("evaluate_every", None)
    short["train"] |= {"iterations": min(cfg["train"]["iterations"], iterations)}
    short["train"] |= {"log_every": LOG_EVERY, "measure_images": False}
    short["train"] |= dict.fromkeys(("panels_every", "checkpoint_every"), PANELS_EVERY)
    for name, origin in cfg.get("origins", {}).items():
        short["origins"][name] = rehearsal_config({**origin, "evaluate": {}}, clips, iterations)
    return load_config(short)


def drop_impossible_scoring(cfg: dict[str, Any]) -> dict[str, Any]:
    """Return a rehearsal's config; without its metrics, if they need more than figures have."""
    if "evaluate" not in cfg or get_inferences(cfg, "failure"):  # the run explains a misfit
        return cfg
    try:
        dry_run(cfg)
    except ConfigError as error:
        unscored = {key: value for key, value in cfg.items() if key != "evaluate"}
        with suppress(ConfigError):  # the run itself explains a fault that lies elsewhere
            dry_run(unscored)
            message = "generated figures cannot be scored by this config: {error}"
            write_line(Finding("rehearsal_unscored", message, error=str(error)))
            return unscored
    return cfg


def conclude_rehearsal(job: Job, cfg: Mapping[str, Any], iterations: int) -> list[str]:
    """Package a finished rehearsal as ``publish`` would, and return lines on the real run.

    Args:
        job: the rehearsal.
        cfg, iterations: the resolved config and the steps of the real run.
    """
    lines = ["rehearsal: nothing was scored, since the config has no metric for such figures"]
    if job.rows:
        lines = ["rehearsal: the scores are of generated figures, and say nothing of the method"]
        lines.append(f"rehearsal: {describe_scoring_memory(job, cfg)}")
    folder = job.work_dir / "package"
    try:
        package_run(job.work_dir, folder, name="rehearsal", license=UNKNOWN_LICENSE, overwrite=True)
        check_publishable(open_package(folder))
    except (ZooError, ConfigError) as error:
        message = "this model could not be published: {error}"
        lines.append(format_line(Finding("unpublishable", message, error=str(error))))
    else:
        lines.append(f"rehearsal: {folder} loads and could be published; nothing was sent")
    return lines + describe_speed(job.progress.records, iterations)


def describe_speed(records: Sequence[Mapping[str, Any]], iterations: int) -> list[str]:
    """Return a line with the time of a step, and with that of the real run of so many steps."""
    times = [row["seconds_per_iteration"] for row in records if "seconds_per_iteration" in row]
    if not times:
        return []
    total = format_duration(median(times) * iterations)
    return [
        f"rehearsal: a step took {median(times):.3g} s, so the {iterations:,} steps of the real "
        f"run would take {total} on this device"
    ]


def _rehearsed_metrics(cfg: Mapping[str, Any]) -> dict[str, Any]:
    """Return the config's metrics without the names of its clips; say which cannot be built."""
    metrics = {}
    for name, node in cfg.get("evaluate", {}).get("metrics", {}).items():
        try:
            build(node, f"evaluate.metrics.{name}", "metrics")
        except ConfigError as error:
            message = "{name} is not rehearsed, and would stop the real run: {error}"
            write_line(Finding("not_rehearsed", message, name=name, error=str(error)))
        else:
            metrics[name] = {key: value for key, value in node.items() if key != "activities"}
    return metrics


def _scored_joints(cfg: Mapping[str, Any]) -> list[str]:
    """Return joints of a figure for the test set's keypoints: the same ones, or else as many."""
    joints = read_skeleton("person", {}).names
    names = _keypoint_names(cfg["data"]["test"], "data.test")
    if names and set(_figure_joints(names)) <= set(joints):
        return _figure_joints(names)
    count = len(names) or cfg.get("num_keypoints") or cfg.get("num_landmarks", len(joints))
    for node in cfg["evaluate"]["metrics"].values():
        if node.get("landmarks") and not node.get("keypoints"):
            count = len(node["landmarks"])
            break
        for key in ("keypoints", "eyes", "reference", "flip_pairs"):
            if node.get(key):
                count = max(count, 1 + int(np.hstack(node[key]).max()))
    return _repeat_joints(count)


def _repeat_joints(count: int) -> list[str]:
    return list(islice(cycle(read_skeleton("person", {}).names), count))


def _keypoint_names(dataset: Mapping[str, Any], key: str) -> Sequence[str]:
    """Return the names of a dataset's keypoints; none if only its files know them."""
    names = getattr(resolve(dataset["type"], key), "keypoint_names", ()) if dataset else ()
    return names if isinstance(names, Sequence) else ()


def _is_missing_benchmark(prior: Mapping[str, Any]) -> bool:
    """Return whether a prior is the split of a prepared set that is not there."""
    source = prior.get("source")
    return bool(prior.get("split")) and isinstance(source, str) and not Path(source).exists()


def _figure_joints(names: Sequence[str]) -> list[str]:
    def joint(name: str) -> str:
        side = next((each for each in ("left_", "right_") if name.startswith(each)), "")
        part = name.removeprefix(side)
        return "pelvis" if name == "hip" else side + STAND_INS.get(part, part)

    return [joint(name) for name in names]


def describe_scoring_memory(job: Job, cfg: Mapping[str, Any]) -> str:
    """Return a line on the memory that scoring ``cfg`` needs, given its finished rehearsal."""
    try:
        frames = _scored_frames(cfg, _count_frames(LazyDatasets(parse_section(cfg, "data"))))
    except ConfigError, OSError:
        frames = {}
    verb = "has"
    if "test" not in frames:
        frames = _scored_frames(
            cfg, ASSUMED_FRAMES.get(cfg["data"]["test"]["type"], HUMAN36M_FRAMES)
        )
        verb = "is missing, and assumed to have"
    rehearsed = _scored_frames(job.cfg, _count_frames(job.datasets))
    growth = estimate_growth(job.report.metrics.values(), rehearsed, frames)
    counts = " and ".join(f"{count:,} {split} frames" for split, count in frames.items())
    peak = peak_memory()
    need = f"about {(peak + growth) / 1e9:.1f} GB of memory{'' if peak else ' beside the model'}"
    return f"scoring will need {need}; the dataset {verb} {counts}"


def estimate_growth(
    metrics: Iterable[Any], seen: Mapping[str, int], frames: Mapping[str, int]
) -> float:
    """Return the bytes that scoring needs for its frames, beside those of the model.

    Args:
        metrics: after they have scored some frames.
        seen: the numbers of these frames, under ``fit`` and ``test``.
        frames: the numbers of frames to estimate for.
    """
    sizes = []
    for metric in metrics:
        size = 0.0
        for name, value in vars(metric).items():
            split = "fit" if name.startswith("fit_") else "test"
            if isinstance(value, list) and seen.get(split):
                held = sum(each.nbytes for each in value if isinstance(each, np.ndarray))
                size += held * frames.get(split, 0) / seen[split]
        sizes.append(size)
    baselines = BASELINE_BYTES * min(frames.get("fit", 0), MAX_FIT_FRAMES)
    working = max(WORKING_COPIES * max(sizes), baselines)  # one is freed before the other begins
    images = MAX_MEMORY_BYTES * len(frames)  # at most; the baselines keep the rest on the disk
    return NUM_NETWORKS * sum(sizes) + working + images + INDEX_BYTES * sum(frames.values())


def _count_frames(datasets: LazyDatasets) -> dict[str, int]:
    return {name: len(datasets(name)) for name in ("fit", "test") if datasets(name) is not None}


def _scored_frames(cfg: Mapping[str, Any], frames: Mapping[str, int]) -> dict[str, int]:
    """Return how many of the frames of each split a config scores."""
    settings = parse_section(cfg, "evaluate")
    limits = {"fit": settings.fit_items, "test": settings.max_items}
    splits = [split for split in frames if cfg["data"].get(split)]
    return {split: min(frames[split], limits[split] or frames[split]) for split in splits}
