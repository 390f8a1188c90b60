"""What a ``fit`` trains: one run on all labels, and one without each fold of them."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass
from pathlib import Path
from typing import Any

import numpy as np

from components.data.media.resize import fit_image
from components.data.store.reader import FrameStore
from registry.config.loader import load_config
from registry.data.loader import evenly_spaced
from registry.runtime.progress import track_progress, write_line
from zoo.fewshot import cross_validation as cv
from zoo.fewshot.detection.stage import TrainedDetector
from zoo.fewshot.labels import (
    Array,
    FrameId,
    format_label_table,
    labelled_points,
    locate_frames,
    write_label_table,
)
from zoo.fewshot.recipe import FEATURES, PIXELS, Recipe
from zoo.fewshot.self_training import TRIALS_DIR
from zoo.fewshot.unchecked import read_unchecked

MAX_HELD_OUT = 50  # crops that a fold run is tested on; the backbone takes 0.2 s for each
INIT_DIR = "init"  # beside the runs: the weights that they start from

Points = dict[FrameId, Array]  # (J, 2) in [-1, 1], NaN where a keypoint is missing


@dataclass(frozen=True)
class Run:
    """Two stages of training on some of the labels.

    Attributes:
        cfg: resolved config of the first stage of the network on the pixels.
        first_stage, second_stage: folders.
        labels: what it learns from.
        held_out: what it is tested on; empty for the final run.
        unlabelled: the frames that may get pseudo-labels.
    """

    cfg: dict[str, Any]
    first_stage: Path
    second_stage: Path
    labels: Points
    held_out: Points
    unlabelled: list[FrameId]


@dataclass(frozen=True)
class Plan:
    """All runs of a ``fit``, and what they share.

    Attributes:
        store: the dataset, at the image size of the network on the pixels.
        fold_runs, final: the runs.
        folds: (F,) the fold run that each labelled frame is held out from.
        by_recording: whether whole recordings are held out, rather than stretches of frames.
        recipe: the parts of the model.
        head_cfg: resolved config of the head on pretrained features; None to do without.
        images: (S, S, 3) uint8 of every labelled and unlabelled frame, as the model takes them.
        detector: the detector that the model gets, if any.
    """

    store: FrameStore
    fold_runs: list[Run]
    final: Run
    folds: Array
    by_recording: bool
    recipe: Recipe
    head_cfg: dict[str, Any] | None
    images: dict[FrameId, Array]
    detector: TrainedDetector | None = None

    @property
    def runs(self) -> list[Run]:
        """The fold runs, then the final run."""
        return [*self.fold_runs, self.final]


def make_plan(
    labelled: FrameStore,
    recipe: Recipe,
    out: Path,
    has_backbone: bool,
    detector: TrainedDetector | None = None,
) -> Plan:
    """Divide the labels into folds, and write the labels of each fold run into ``out``.

    A fold run takes no pseudo-labels from the recordings or stretches that it is tested on.
    """
    base, head_cfg = recipe.configs[PIXELS], recipe.configs[FEATURES] if has_backbone else None
    shares = _checked_share(labelled)
    if (hidden := base["losses"].get("hidden")) and "probabilities" not in hidden:
        base = load_config(base, {"losses.hidden.probabilities": shares})
    if detector is not None and not detector.single:
        added = recipe.cfg["neighbour_transforms"]
        base = _insert_transforms(base, "data", "transforms", added)
        head_cfg = head_cfg and _insert_transforms(head_cfg, "model", "augmentation", added)
    cfg = load_config(base, {"data.fit": None, "data.test": None})
    dataset, settings = cfg["data"]["train"], cfg["train"]
    store = FrameStore(labelled.root, dataset["image_size"], annotations=dataset["annotations"])
    points = labelled_points(store)
    recordings = [store.file(clip) or store.name(clip) for clip in range(len(store.lengths))]
    folds = cv.folds_by_recording([recordings[clip] for clip, _ in points])
    by_recording = folds is not None
    folds = cv.assign_folds(len(points)) if folds is None else folds
    testable = dict(zip(points, cv.mask_unlearnable(np.stack(list(points.values())), folds)))

    count = round(recipe.cfg["num_unlabelled"]) * (1 if has_backbone else 2)
    count = min(count, settings["iterations"] * settings["batch_size"])
    sampled = np.array(evenly_spaced(int(store.lengths.sum()), count), int)
    frames = locate_frames(store, sampled)
    if by_recording:
        fold_of = {recordings[clip]: fold for (clip, _), fold in zip(points, folds)}
        frame_folds = np.array([fold_of.get(recordings[clip], -1) for clip, _ in frames])
    else:
        frame_folds = folds[np.abs(sampled[:, None] - store.labelled).argmin(axis=1)]

    folder, runs = (out / TRIALS_DIR).absolute(), []
    for fold in np.unique(folds):
        name = f"without_{fold + 1}"
        labels = {frame: xy for (frame, xy), k in zip(points.items(), folds) if k != fold}
        others = [frame for frame in testable if frame not in labels]
        held_out = {
            others[i]: testable[others[i]] for i in evenly_spaced(len(others), MAX_HELD_OUT)
        }
        files = {split: folder / f"{name}_{split}.csv" for split in ("train", "test")}
        for file, table in zip(files.values(), (labels, held_out)):
            write_label_table(file, format_label_table(store, store.keypoint_names, table))
        files["fit"] = files["train"]
        paths = {f"data.{split}.annotations": str(file) for split, file in files.items()}
        unlabelled = [f for f, k in zip(frames, frame_folds) if k != fold and f not in points]
        run_cfg = load_config(base, paths)
        runs.append(
            Run(run_cfg, folder / f"first_{name}", folder / name, labels, held_out, unlabelled)
        )
    unlabelled = [frame for frame in frames if frame not in points]
    final = Run(cfg, folder / "first_all", folder / "all", points, {}, unlabelled)
    images = _read_images(store, sorted({*points, *frames}), detailed=has_backbone)
    return Plan(store, runs, final, folds, by_recording, recipe, head_cfg, images, detector)


def _checked_share(store: FrameStore) -> list[float]:
    """Return for each keypoint which share of its empty labels a person has seen to be hidden."""
    points, shares = labelled_points(store), []
    unchecked = read_unchecked(store, points)
    for k, name in enumerate(store.keypoint_names):
        checked = [name not in unchecked[f] for f, xy in points.items() if np.isnan(xy[k, 0])]
        shares.append(round(float(np.mean(checked)), 3) if checked else 1.0)
        if not all(checked):
            write_line(
                f"{checked.count(False)} labelled frames lack the new point {name}; it is learned "
                "better if you place it there with keypoint-zoo annotate"
            )
    return shares


def _insert_transforms(
    cfg: dict[str, Any], section: str, key: str, added: Sequence[Any]
) -> dict[str, Any]:
    """Insert transforms before the last one of a list, which changes the colours of the result."""
    transforms = cfg[section].get(key) or []
    return load_config(cfg, {f"{section}.{key}": [*transforms[:-1], *added, *transforms[-1:]]})


def _read_images(store: FrameStore, frames: list[FrameId], detailed: bool) -> dict[FrameId, Array]:
    if not detailed:
        return {frame: store.image(*frame) for frame in frames}
    if store.about["image_size"] >= 2 * store.image_size:
        large = FrameStore(store.root, 2 * store.image_size, cache=False)
        return {frame: large.image(*frame) for frame in frames}
    shown = track_progress(frames, len(frames), "reading frames")
    return {frame: fit_image(store.detailed(*frame), 2 * store.image_size)[0] for frame in shown}
