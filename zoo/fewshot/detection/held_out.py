"""Crop labelled frames with a detector that has not seen them, to validate the whole chain."""

from __future__ import annotations

import json
import shutil
from collections.abc import Iterable, Sequence
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any

import cv2
import numpy as np
import torch
from torch import nn

from components.data.media.resize import Crop, fit_affine, fit_image, to_normalized, to_pixels
from components.data.store.reader import FrameStore
from components.data.tracking.motion.windows import detection_window
from registry.io import checkpoint
from registry.io.atomic import atomic_write
from registry.runtime.progress import track_progress
from registry.thresholds import DEFAULT_THRESHOLDS
from registry.type_aliases import Array
from zoo.fewshot.detection.detector_training import Targets, build_detector, fit_detector
from zoo.fewshot.detection.frames import (
    FrameKey,
    Frames,
    collect_frames,
    crop_prefix,
    iter_whole_frames,
    window_crops,
)
from zoo.fewshot.recipe import Recipe
from zoo.training.labels.label_table import FrameId

# in the folder of the trials
BOXES_FILE, CROPS_FILE, RUN_DIR = "held_out_boxes.json", "held_out_crops.pth", "half_detector"
ITERATION_SHARE = 0.4  # of the detector's steps, for each of the two that learn half of the frames

Boxes = dict[FrameKey, Array]  # centre x, y and side (N, 3) in pixels, the most confident first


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


def held_out_boxes(
    recipe: Recipe,
    store: FrameStore,
    frames: Frames,
    targets: Targets,
    folder: Path,
    initial: nn.Module | None,
    iterations: int,
    digest: str,
) -> Boxes:
    """Return the detections in each labelled frame by a detector of the other half of them.

    It starts from ``initial``, as the model's does. The detections are kept in ``folder`` under
    the ``digest`` of the labels.

    Raises:
        RecordingError: the whole frames cannot be read.
    """
    file, keys = folder / BOXES_FILE, list(targets)
    if not (file.is_file() and json.loads(file.read_text("utf-8"))["labels"] == digest):
        found: Boxes = {}
        for learned, tested in halves(keys):
            shutil.rmtree(folder / RUN_DIR, ignore_errors=True)  # short, so it begins again
            half, steps = {key: targets[key] for key in learned}, ITERATION_SHARE * iterations
            trained = fit_detector(recipe, store, frames, half, folder / RUN_DIR, initial, steps)
            found |= _detect(build_detector(*trained), store, {key: frames[key] for key in tested})
        shutil.rmtree(folder / RUN_DIR, ignore_errors=True)
        rows = [found[key].round(2).tolist() for key in keys if key in found]
        with atomic_write(file) as temporary:
            temporary.write_text(json.dumps({"labels": digest, "boxes": rows}), encoding="utf-8")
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


def cut(image: Array, window: Crop, size: int) -> Array:
    """Return a window of a whole frame as (size, size, 3); beyond the frame, its border repeats."""
    return fit_image(image, size, "stretch", window, cv2.BORDER_REPLICATE)[0]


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
        tested = {key: frame for key, frame in frames.items() if key in keys.values()}
        if (folder / BOXES_FILE).is_file():
            boxes = _read_boxes(folder / BOXES_FILE, [k for k, f in frames.items() if f.labels])
        else:
            boxes = _detect(detector, whole, tested)
        rows, num_missed = [], 0
        for key, image in iter_whole_frames(whole, {k: f for k, f in tested.items() if k in boxes}):
            for frame in (frame for frame in held_out if keys[frame] == key):
                [(x, y, side)] = window_crops([store.window(*frame)])
                if (window := find_box(boxes[key], np.array([x, y]), side)) is None:
                    num_missed += 1
                else:
                    rows.append([list(frame), list(window), torch.tensor(cut(image, window, size))])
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


def _detect(detector: Any, store: FrameStore, frames: Frames) -> Boxes:
    boxes = {}
    for key, image in track_progress(iter_whole_frames(store, frames), len(frames), "detecting"):
        [found] = detector.find_instances([image], DEFAULT_THRESHOLDS.min_instance_score, 1.0)
        boxes[key] = np.column_stack((found.centers, found.sides))[: 1 if detector.single else None]
    return boxes


def _read_boxes(file: Path, keys: Sequence[FrameKey]) -> Boxes:
    rows = json.loads(file.read_text("utf-8"))["boxes"]
    return {key: np.array(row, float).reshape(-1, 3) for key, row in zip(keys, rows)}
