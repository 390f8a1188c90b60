"""Give the detector's config the labelled whole frames, and train it."""

from __future__ import annotations

import math
import shutil
from collections.abc import Mapping, Sequence
from pathlib import Path
from typing import Any

import numpy as np
from torch import nn

from components.data.formats.coco import write_coco
from components.data.formats.labels import make_labels
from components.data.media.resize import resize_by_halving
from components.data.store.reader import FrameStore
from components.visualization.images import write_png
from registry.build import build
from registry.config.loader import load_config
from registry.runtime.device import select_device
from registry.runtime.progress import track_progress
from registry.type_aliases import Array
from zoo.fewshot.detection.frames import FrameKey, Frames, iter_whole_frames
from zoo.fewshot.recipe import DETECTOR, Recipe, is_trainable
from zoo.training.part_training import Weights, length_options, train_part

RUN_DIR, FRAMES_DIR = "detector", "whole_frames"  # in the folder of the trials
MAX_FRAMES = 400  # the dataset keeps them in memory
INPUT_PIXELS = 256**2  # of a resized frame, as far as `INPUT_SIDES` allows
INPUT_SIDES = (32, 64)  # of a crop in it: enough to part neighbours, and within the receptive field
MAX_INPUT_SIDE_OF_SEVERAL = 80  # bodies that touch are told apart by their outlines
OVERSAMPLING = 1.4  # frames are written this much larger than the detector sees them

# Of each frame: centre x, centre y and side of the crops to learn (N, 3), and to ignore (M, 3).
Targets = Mapping[FrameKey, tuple[Array, Array]]


def train_detector(
    recipe: Recipe,
    store: FrameStore,
    frames: Frames,
    targets: Targets,
    folder: Path,
    initial: nn.Module | None,
    iterations: float,
    empty: Sequence[Array] = (),
) -> tuple[dict[str, Any], Weights]:
    """Return the config and the weights of the recipe's detector, trained in ``folder``.

    The recipe's variables ``crop_sides`` and ``input_side`` are derived from the targets. A
    detector without trainable parameters is only built. ``empty`` are whole frames (H, W, 3)
    without an animal.

    Raises:
        RecordingError: the whole frames cannot be read.
    """
    keys = list(targets)[:: math.ceil(len(targets) / MAX_FRAMES)]
    _, first_image = next(iter_whole_frames(store, {keys[0]: frames[keys[0]]}))
    sides = np.concatenate([targets[key][0][:, 2] for key in keys])
    crop_sides = [round(float(side), 1) for side in np.percentile(sides, (0, 50, 100))]
    zoom = np.sqrt(INPUT_PIXELS / first_image[..., 0].size)
    is_single = all(len(targets[key][0]) == 1 for key in keys)
    largest = INPUT_SIDES[1] if is_single else MAX_INPUT_SIDE_OF_SEVERAL
    input_side = round(float(np.clip(zoom * crop_sides[1], INPUT_SIDES[0], largest)), 1)
    recipe = recipe.derive({"crop_sides": crop_sides, "input_side": input_side})
    # The patches must show the animals at the size that the detector was given.
    input_side = recipe.model[DETECTOR].get("input_side", recipe.cfg["input_side"])
    recipe = recipe.derive({"input_side": input_side})
    config = recipe.model[DETECTOR]
    detector = build(config, f"model.{DETECTOR}", "detectors")
    if not is_trainable(detector):
        return config, detector.state_dict()
    scale = min(OVERSAMPLING * input_side / crop_sides[1], 1.0)
    selected = {key: frames[key] for key in keys}
    file = _write_coco(store, selected, targets, empty, scale, folder / FRAMES_DIR)
    cfg = recipe.configs[DETECTOR]
    options = {"data.train.annotations": str(file.absolute()), **length_options(cfg, iterations)}
    cfg = load_config(cfg, options)
    weights = None if initial is None else initial.state_dict()
    return config, train_part(cfg, folder / RUN_DIR, recipe.source(DETECTOR), weights)


def build_detector(config: dict[str, Any], weights: Weights) -> Any:
    """Return a trained detector in evaluation mode, on the selected device."""
    detector = build(config, f"model.{DETECTOR}", "detectors")
    detector.load_state_dict(weights)
    return detector.eval().to(select_device())


def _write_coco(
    store: FrameStore,
    frames: Frames,
    targets: Targets,
    empty: Sequence[Array],
    scale: float,
    folder: Path,
) -> Path:
    """Write the frames, resized by ``scale``, and a COCO file of their crops; return that file."""
    shutil.rmtree(folder, ignore_errors=True)  # an interrupted call may have had other labels
    files, sizes, boxes, poses, is_crowd = [], [], [], [], []
    unknown = np.full((len(store.keypoint_names), 2), np.nan)
    whole_frames = track_progress(
        iter_whole_frames(store, frames), len(frames), "reading whole frames"
    )

    def write(number: int, image: Array) -> tuple[int, int]:
        width, height = (max(round(scale * side), 1) for side in image.shape[1::-1])
        write_png(folder / f"{number}.png", resize_by_halving(image, width, height))
        return width, height

    for number, (key, image) in enumerate(whole_frames, 1):
        width, height = write(number, image)
        factors = np.array([width, height]) / image.shape[1::-1]
        for is_ignored, crops in enumerate(targets[key]):
            xy = frames[key].labels.xy[: 0 if is_ignored else None]
            for index, (x, y, side) in enumerate(crops):
                corner = (np.array([x, y]) + 0.5) * factors - scale * side / 2
                files.append(f"{number}.png")
                sizes.append((width, height))
                boxes.append([*corner, scale * side, scale * side])
                poses.append((xy[index] * factors).round(2) if index < len(xy) else unknown)
                is_crowd.append(bool(is_ignored))
    for number, image in enumerate(empty, len(frames) + 1):  # a row without a box
        files.append(f"{number}.png")
        sizes.append(write(number, image))
        boxes.append([np.nan] * 4)
        poses.append(unknown)
        is_crowd.append(False)
    fields: dict[str, Any] = {"boxes": np.array(boxes, float), "is_crowd": np.array(is_crowd)}
    labels = make_labels(store.keypoint_names, files, poses, sizes=sizes, **fields)
    # Under another name, a run that began without the empty frames starts again.
    write_coco(file := folder / f"instances{'_and_empty' if empty else ''}.json", labels)
    return file
