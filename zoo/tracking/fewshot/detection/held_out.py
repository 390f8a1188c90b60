"""Test a detector on frames that it has not seen: the whole chain, and whether crops pay."""

import json
import shutil
from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any

import numpy as np
import torch

from components.data.media.resize import (
    Crop,
    cut_window,
    fit_affine,
    fit_image,
    to_normalized,
    to_pixels,
)
from components.data.motion.windows import detection_window
from components.data.store.reader import FrameStore
from components.visualization.images import write_png
from registry.config.loader import load_config
from registry.contract import need
from registry.data.loader import evenly_spaced
from registry.io import checkpoint
from registry.io.atomic import write_json
from registry.runtime.progress import log_to, track_progress, write_line
from registry.thresholds import DEFAULT_THRESHOLDS
from registry.training.networks import length_options, train_network
from registry.type_aliases import Array
from zoo.tracking.fewshot.detection.detector_training import (
    DetectorTask,
    Targets,
    build_detector,
    fit_detector,
)
from zoo.tracking.fewshot.detection.frames import (
    FrameKey,
    Frames,
    collect_frames,
    crop_prefix,
    iter_whole_frames,
)
from zoo.tracking.fewshot.evaluation.batch_predict import to_batch
from zoo.tracking.fewshot.recipe import PIXELS
from zoo.tracking.training.labelled_images import window_crops, write_image_dataset
from zoo.tracking.training.labels.label_table import FrameId

# in the folder of the trials
BOXES_FILE, CROPS_FILE, RUN_DIR = "held_out_boxes.json", "held_out_crops.pth", "half_detector"
ITERATION_SHARE = 0.4  # of the detector's steps, for each of the two that learn half of the frames

Boxes = dict[FrameKey, Array]  # centre x, y and side (N, 3) in pixels, the most confident first
TRIAL_DIR = "crop_trial"  # in the folder of the trials
MAX_TRIAL_FRAMES = 60
# Whole frames must be clearly better, since crops carry over to other cameras and arenas.
MAX_ERROR_RATIO = 0.9

View = tuple[Array, Crop]  # an image (S, S, 3) uint8, and its window in the whole frame


@dataclass(frozen=True)
class DetectedCrops:
    """Held-out frames as a detector cuts them; without a detector, there are none.

    Attributes:
        images: (S, S, 3) uint8 of each frame whose animal was found.
        windows: of each, its own window and that of the stored frame.
        num_missed: the animals that were not found.
    """

    images: dict[FrameId, Array] = field(default_factory=dict)
    windows: dict[FrameId, tuple[Crop, Crop]] = field(default_factory=dict)
    num_missed: int = 0

    def restore(self, frame: FrameId, xy: Array) -> Array:
        """Convert points (J, 2) in [-1, 1] from a frame's detected crop to its stored one."""
        if frame not in self.windows:
            return xy
        detected, stored = (fit_affine((0, 0), crop=window) for window in self.windows[frame])
        return to_normalized(to_pixels(xy, detected), stored)


def halves(keys: Sequence[FrameKey]) -> list[tuple[list[FrameKey], list[FrameKey]]]:
    """Return the frames to learn from and those to test on, in both ways; none for one frame."""
    first, second = list(keys[: len(keys) // 2]), list(keys[len(keys) // 2 :])
    return [(first, second), (second, first)] if first else []


def held_out_boxes(task: DetectorTask, targets: Targets, iterations: int, digest: str) -> Boxes:
    """Return the detections in each labelled frame by a detector of the other half of them.

    It starts as the model's does. The detections are kept in the task's folder, under
    the ``digest`` of the labels.

    Raises:
        RecordingError: the whole frames cannot be read.
    """
    file, run, keys = task.folder / BOXES_FILE, task.folder / RUN_DIR, list(targets)
    if not (file.is_file() and json.loads(file.read_text("utf-8"))["labels"] == digest):
        found: Boxes = {}
        for learned, tested in halves(keys):
            shutil.rmtree(run, ignore_errors=True)  # short, so it begins again
            half, steps = {key: targets[key] for key in learned}, ITERATION_SHARE * iterations
            trained = fit_detector(task._replace(folder=run), half, steps)
            found |= _detect(build_detector(*trained), task.read(tested), len(tested))
        shutil.rmtree(run, ignore_errors=True)
        rows = [found[key].round(2).tolist() for key in keys if key in found]
        write_json(file, {"labels": digest, "boxes": rows}, indent=None)
    return _read_boxes(file, keys)


def find_box(boxes: Array, center: Array, side: float) -> Crop | None:
    """Return the window of the detection (N, 3) nearest to a crop; None if all miss that crop."""
    distances = np.hypot(*(boxes[:, :2] - center).T)
    if not len(boxes) or distances.min() > side / 2:
        return None
    return to_window(boxes[distances.argmin()])


def to_window(box: Array) -> Crop:
    """Return left, top, width and height of centre x, y and side, as ``predict`` cuts it."""
    return detection_window(box[:2].tolist(), float(box[2]))


def detect_held_out(
    whole: FrameStore,
    store: FrameStore,
    held_out: Iterable[FrameId],
    detector: Any,
    size: int,
    folder: Path,
) -> DetectedCrops:
    """Return the held-out frames of a set as the detector cuts them; they are kept in ``folder``.

    Args:
        whole: the set that the user has labelled.
        store: the set that the keypoint networks learn from: ``whole``, or its new crops.
        held_out: frames of ``store``.
        detector: the model's. It serves unless ``folder`` has the result of `held_out_boxes`, that
            is if it has learned the set's own crops and no labels.
        size: of the images.
        folder: of the trials.

    Raises:
        RecordingError: the whole frames cannot be read.
    """
    if not (file := folder / CROPS_FILE).is_file():
        frames = collect_frames(whole, 0)
        keys = dict(zip(held_out := list(held_out), _find_keys(whole, frames, store, held_out)))
        tested = [key for key in frames if key in keys.values()]
        if (folder / BOXES_FILE).is_file():
            boxes = _read_boxes(folder / BOXES_FILE, [k for k, f in frames.items() if f.labels])
        else:
            boxes = _detect(detector, iter_whole_frames(whole, frames, tested), len(tested))
        rows, num_missed = [], 0
        for key, image in iter_whole_frames(whole, frames, (k for k in tested if k in boxes)):
            for frame in (frame for frame in held_out if keys[frame] == key):
                [(x, y, side)] = window_crops([store.window(*frame)])
                if (window := find_box(boxes[key], np.array([x, y]), side)) is None:
                    num_missed += 1
                else:
                    crop = torch.tensor(cut_window(image, window, size))
                    rows.append([list(frame), list(window), crop])
        checkpoint.save({"model": {}, "crops": rows, "num_missed": num_missed}, file)
    state = checkpoint.load(file)
    crops = {(clip, t): (window, image) for (clip, t), window, image in state["crops"]}
    return DetectedCrops(
        {frame: fit_image(image.numpy(), size)[0] for frame, (_, image) in crops.items()},
        {frame: (tuple(window), store.window(*frame)) for frame, (window, _) in crops.items()},
        state["num_missed"],
    )


def _find_keys(
    whole: FrameStore, frames: Frames, store: FrameStore, views: Sequence[FrameId]
) -> list[FrameKey]:
    """Return the whole frame that each stored frame was cut from."""
    if store.root == whole.root:
        key_of = {view: key for key, frame in frames.items() for view in frame.views}
        return [key_of[view] for view in views]
    prefixes = {crop_prefix(whole, key, frame): key for key, frame in frames.items()}
    return [prefixes[store.name(clip).rpartition("/")[0]] for clip, _ in views]


def _detect(detector: Any, images: Iterable[tuple[FrameKey, Array]], count: int) -> Boxes:
    boxes = {}
    for key, image in track_progress(images, count, "detecting"):
        [found] = detector.find_instances([image], DEFAULT_THRESHOLDS.min_instance_score, 1.0)
        boxes[key] = np.column_stack((found.centers, found.sides))[: 1 if detector.single else None]
    return boxes


def _read_boxes(file: Path, keys: Sequence[FrameKey]) -> Boxes:
    rows = json.loads(file.read_text("utf-8"))["boxes"]
    return {key: np.array(row, float).reshape(-1, 3) for key, row in zip(keys, rows)}


def crops_are_better(
    task: DetectorTask, crops: Mapping[FrameKey, Array], boxes: Boxes, iterations: float
) -> bool:
    """Train the network on the pixels both ways on each half of the labels; compare on the other.

    The crops that are tested are the detector's. A frame in which it finds nothing counts with the
    error of the mean pose.

    Args:
        task: each of its frames has one animal. Nothing stays in its folder.
        crops: around the labels of each labelled frame (1, 3).
        boxes: from ``held_out_boxes``.
        iterations: of each of the four trainings.
    """
    recipe, store, frames, folder, _ = task
    cfg, errors = recipe.configs[PIXELS], {"crops": list[Array](), "whole": list[Array]()}
    size, labelled = cfg["data"]["train"]["image_size"], list(boxes)
    keys = [labelled[i] for i in evenly_spaced(len(labelled), MAX_TRIAL_FRAMES)]
    poses = {key: frames[key].labels.xy[0] for key in keys}
    views: dict[str, dict[FrameKey, View]] = {"whole": {}, "crops": {}, "detected": {}}
    for key, image in task.read(keys):
        windows = {"whole": frames[key].windows[0], "crops": to_window(crops[key][0])}
        if len(boxes[key]):
            windows["detected"] = to_window(boxes[key][0])
        for kind, window in windows.items():
            views[kind][key] = cut_window(image, window, size), window
    for learned, tested in halves(keys):
        known = np.ma.masked_invalid([poses[key] for key in learned]).mean(axis=0).filled(np.nan)
        is_learned = np.isfinite(known[:, 0])
        for kind, shown in (("whole", views["whole"]), ("crops", views["detected"])):
            examples = [(views[kind][key], poses[key]) for key in learned]
            model = _train(cfg, store, examples, folder / TRIAL_DIR, iterations)
            for key in tested:
                xy = _predict(model, shown[key]) if key in shown else known
                errors[kind].append(np.linalg.norm(xy - poses[key], axis=-1)[is_learned])
    distances = {kind: np.concatenate([[], *rows]) for kind, rows in errors.items()}
    if not np.isfinite(distances["whole"]).any():
        return True
    in_crops, in_whole = (float(np.nanmean(distances[kind])) for kind in ("crops", "whole"))
    are_better = in_whole >= MAX_ERROR_RATIO * in_crops
    with log_to(None):
        write_line(
            f"a short trial has an error of {in_crops:.1f} pixels with a detector's crops and "
            f"{in_whole:.1f} with whole frames, so the model takes "
            f"{'crops' if are_better else 'whole frames'}"
        )
    return are_better


def _train(
    cfg: dict[str, Any],
    store: FrameStore,
    examples: list[tuple[View, Array]],
    folder: Path,
    iterations: float,
) -> Any:
    """Return the pipeline that has learned views with their keypoints (J, 2) in pixels."""
    shutil.rmtree(folder, ignore_errors=True)
    names, root = [f"{index}.png" for index in range(len(examples))], (folder / "images").absolute()
    for name, ((image, _), _) in zip(names, examples):
        write_png(root / name, image)
    xy = np.stack([to_normalized(xy, fit_affine((0, 0), crop=view[1])) for view, xy in examples])
    dataset = write_image_dataset(
        cfg["data"]["train"], root, root.with_name("points.csv"), store.keypoint_names, names, xy
    )
    options: dict[str, Any] = {"data.train": dataset, "data.fit": None, "data.test": None}
    cfg = load_config(cfg, options | length_options(cfg, iterations))
    model = train_network(cfg, folder / "run", is_temporary=True).evaluated()
    shutil.rmtree(folder)
    return model


def _predict(model: Any, view: View) -> Array:
    """Return the keypoints (J, 2) in pixels of the whole frame."""
    xy = need(model.predict(to_batch([view[0]])), "landmarks").xy[0].cpu().numpy()
    return to_pixels(xy, fit_affine((0, 0), crop=view[1]))
