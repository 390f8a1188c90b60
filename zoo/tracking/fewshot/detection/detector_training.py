"""Give the detector's config the labelled whole frames, and train it."""

import math
from collections.abc import Iterable, Iterator, Mapping, Sequence
from itertools import chain
from pathlib import Path
from typing import Any, NamedTuple

import numpy as np
from torch import nn

from components.data.store.reader import FrameStore
from registry.build import build
from registry.config.loader import load_config
from registry.runtime.device import select_device
from registry.runtime.progress import track_progress
from registry.training.networks import Weights, length_options
from registry.type_aliases import Array
from zoo.tracking.fewshot.detection.frames import FrameKey, Frames, iter_whole_frames
from zoo.tracking.fewshot.recipe import DETECTOR, Recipe, is_trainable
from zoo.tracking.training.labelled_images import (
    OVERSAMPLING,
    DetectorFrame,
    train_detector,
    write_frames,
)

RUN_DIR, FRAMES_DIR = "detector", "whole_frames"  # in the folder of the trials
MAX_FRAMES = 400  # the dataset keeps them in memory
INPUT_PIXELS = 256**2  # of a resized frame, as far as `INPUT_SIDES` allows
INPUT_SIDES = (32, 64)  # of a crop in it: enough to part neighbours, and within the receptive field
MAX_INPUT_SIDE_OF_SEVERAL = 80  # bodies that touch are told apart by their outlines

# Of each frame: centre x, centre y and side of the crops to learn (N, 3), and to ignore (M, 3).
Targets = Mapping[FrameKey, tuple[Array, Array]]


class DetectorTask(NamedTuple):
    """What all trainings of a detector share.

    Attributes:
        recipe: with the options that follow from the labels.
        store, frames: the labelled set, and its whole frames.
        folder: for the runs.
        initial: a detector to start from.
    """

    recipe: Recipe
    store: FrameStore
    frames: Frames
    folder: Path
    initial: nn.Module | None = None

    def read(self, keys: Iterable[FrameKey]) -> Iterator[tuple[FrameKey, Array]]:
        """See :func:`iter_whole_frames`."""
        return iter_whole_frames(self.store, self.frames, keys)


def fit_detector(
    task: DetectorTask, targets: Targets, iterations: float, empty: Sequence[Array] = ()
) -> tuple[dict[str, Any], Weights]:
    """Return the config and the weights of the recipe's detector.

    The recipe's variables ``crop_sides`` and ``input_side`` are derived from the targets. A
    detector without trainable parameters is only built. ``empty`` are whole frames (H, W, 3)
    without an animal.

    Raises:
        RecordingError: the whole frames cannot be read.
    """
    recipe, store, frames, folder, initial = task
    keys = list(targets)[:: math.ceil(len(targets) / MAX_FRAMES)]
    _, first_image = next(task.read(keys[:1]))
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
    whole = track_progress(task.read(keys), len(keys), "reading whole frames")
    labelled = (
        DetectorFrame(image, *targets[key], frames[key].labels.xy[: len(targets[key][0])])
        for key, image in whole
    )
    # Under another name, a run that began without the empty frames starts again.
    file = folder / FRAMES_DIR / f"instances{'_with_empty' if empty else ''}.json"
    write_frames(chain(labelled, map(DetectorFrame, empty)), store.keypoint_names, file, scale)
    cfg = recipe.configs[DETECTOR]
    cfg = load_config(cfg, length_options(cfg, iterations))
    return config, train_detector(cfg, file, folder / RUN_DIR, recipe.source(DETECTOR), initial)


def build_detector(config: dict[str, Any], weights: Weights) -> Any:
    """Return a trained detector in evaluation mode, on the selected device."""
    detector = build(config, f"model.{DETECTOR}", "detectors")
    detector.load_state_dict(weights)
    return detector.eval().to(select_device())
