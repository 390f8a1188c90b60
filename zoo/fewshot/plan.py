"""What a ``fit`` trains: one run on all labels, and one trial without each fold of them."""

from __future__ import annotations

from collections.abc import Mapping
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
from zoo.fewshot.config_options import BASE_CONFIG
from zoo.fewshot.detection.stage import Detection
from zoo.fewshot.labels import (
    Array,
    FrameId,
    format_label_table,
    labelled_points,
    locate_frames,
    write_label_table,
)
from zoo.fewshot.self_training import NUM_PSEUDO_LABEL_FRAMES, TRIALS_DIR
from zoo.fewshot.unchecked import read_unchecked

NUM_UNLABELLED_WITH_FEATURES = 200  # fewer than without: the backbone takes 0.2 s for each
MAX_HELD_OUT = 50  # crops that a trial is tested on, for the same reason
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
        trials, final: the runs.
        folds: (F,) the trial that each labelled frame is held out from.
        by_recording: whether whole recordings are held out, rather than stretches of frames.
        backbone: config of the pretrained encoder; None to do without.
        images: (S, S, 3) uint8 of every labelled and unlabelled frame, as the model takes them.
        detection: the detector that the model gets, if any.
    """

    store: FrameStore
    trials: list[Run]
    final: Run
    folds: Array
    by_recording: bool
    backbone: dict[str, Any] | None
    images: dict[FrameId, Array]
    detection: Detection | None = None

    @property
    def runs(self) -> list[Run]:
        """The trials, then the final run."""
        return [*self.trials, self.final]


def make_plan(
    labelled: FrameStore,
    options: Mapping[str, Any],
    out: Path,
    backbone: dict[str, Any] | None,
    detection: Detection | None = None,
) -> Plan:
    """Divide the labels into folds, and write each trial's labels into ``out``.

    A trial takes no pseudo-labels from the recordings or stretches that it is tested on.
    """
    options = {"losses.hidden.probabilities": _checked_share(labelled), **options}
    neighbours = detection is not None and not detection.config["single"]
    cfg = _config({**options, "data.fit": None, "data.test": None}, neighbours)
    dataset, settings = cfg["data"]["train"], cfg["train"]
    store = FrameStore(labelled.root, dataset["image_size"], annotations=dataset["annotations"])
    points = labelled_points(store)
    recordings = [store.file(clip) or store.name(clip) for clip in range(len(store.lengths))]
    folds = cv.folds_by_recording([recordings[clip] for clip, _ in points])
    by_recording = folds is not None
    folds = cv.assign_folds(len(points)) if folds is None else folds
    testable = dict(zip(points, cv.mask_unlearnable(np.stack(list(points.values())), folds)))

    count = NUM_UNLABELLED_WITH_FEATURES if backbone else NUM_PSEUDO_LABEL_FRAMES
    count = min(count, settings["iterations"] * settings["batch_size"])
    sampled = np.array(evenly_spaced(int(store.lengths.sum()), count))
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
        trial_cfg = _config({**options, **paths}, neighbours)
        runs.append(
            Run(trial_cfg, folder / f"first_{name}", folder / name, labels, held_out, unlabelled)
        )
    unlabelled = [frame for frame in frames if frame not in points]
    final = Run(cfg, folder / "first_all", folder / "all", points, {}, unlabelled)
    images = _read_images(store, sorted({*points, *frames}), detailed=backbone is not None)
    return Plan(store, runs, final, folds, by_recording, backbone, images, detection)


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


def _config(options: Mapping[str, Any], neighbours: bool) -> dict[str, Any]:
    """Return the base config, which published models need as it is, with what ``fit`` adds."""
    hidden = {key: value for key, value in options.items() if key.startswith("losses.hidden")}
    cfg = load_config(BASE_CONFIG, {k: v for k, v in options.items() if k not in hidden})
    cfg["losses"]["hidden"] = {"type": "losses/hidden"}
    if neighbours:
        paste = {"type": "transforms/paste_neighbour", "rotation": cfg["rotation"]}
        cfg["data"]["transforms"].insert(-1, paste)
    return load_config(cfg, hidden)


def _read_images(store: FrameStore, frames: list[FrameId], detailed: bool) -> dict[FrameId, Array]:
    if not detailed:
        return {frame: store.image(*frame) for frame in frames}
    if store.about["image_size"] >= 2 * store.image_size:
        large = FrameStore(store.root, 2 * store.image_size, cache=False)
        return {frame: large.image(*frame) for frame in frames}
    shown = track_progress(frames, len(frames), "reading frames")
    return {frame: fit_image(store.detailed(*frame), 2 * store.image_size)[0] for frame in shown}
