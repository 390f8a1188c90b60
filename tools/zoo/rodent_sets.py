"""The sets that the rodent models learn from: crops with keypoints, and frames with boxes."""

from collections.abc import Callable
from functools import partial
from pathlib import Path
from typing import Any, NamedTuple

import generated_sets
import numpy as np
from recordings import Array

from components.data.synthetic.rodents.body import EDGES, KEYPOINT_NAMES
from components.data.synthetic.rodents.scenes import Scene

SUBJECT = generated_sets.Subject("rodents", KEYPOINT_NAMES, EDGES, ((1, 2),))
TRUNK = KEYPOINT_NAMES.index("trunk")
CROP_SIDE = 2.4  # body lengths: around the trunk, it holds all but the longest straight tails
CROP_SIZE, FRAME_SIZE = 128, 160  # pixels
# Ranges of the body's length in pixels. A detector's crops are never exactly CROP_SIDE wide.
LENGTH_IN_CROP, LENGTH_IN_FRAME = (44.0, 68.0), (18.0, 42.0)
# The keypoints of a crop without an animal. They teach low scores, which weed out false detections.
ABSENT = np.full((1, len(KEYPOINT_NAMES), 2), -2.0 * CROP_SIZE)


class Example(NamedTuple):
    """An image (H, W, 3) with the keypoints (N, J, 2) and body lengths (N,) of its animals."""

    image: Array
    xy: Array
    lengths: Array


Draw = Callable[[int], Example]


def generate_crop(index: int, **options: Any) -> Example:
    """Return a crop around the trunk of a generated animal, which may have neighbours.

    The options, here and below, are those of ``Scene``.
    """
    scene = Scene((0, index), (CROP_SIZE,) * 2, 1, LENGTH_IN_CROP, (1, 3), [TRUNK], **options)
    frame = scene.render(0)
    return Example(frame.image, frame.xy, scene.body_lengths)


def generate_background(index: int, **options: Any) -> Example:
    """Return a crop of the floor or the wall beside a generated animal."""
    size = 5 * CROP_SIZE // 2, CROP_SIZE
    scene = Scene((4, index), size, 1, LENGTH_IN_CROP, (1, 1), [TRUNK], **options)
    return Example(scene.render(0).image[:, :CROP_SIZE].copy(), ABSENT, scene.body_lengths)


def generate_frame(index: int, **options: Any) -> Example:
    """Return a whole arena, or a part of a larger one around an animal."""
    follow = None if index % 2 else [TRUNK]
    scene = Scene((1, index), (FRAME_SIZE,) * 2, 1, LENGTH_IN_FRAME, (1, 3), follow, **options)
    frame = scene.render(0)
    return Example(frame.image, frame.xy, scene.body_lengths)


def generate_empty_frame(index: int, **options: Any) -> Example:
    """Return such a view without its animal."""
    follow = None if index % 2 else [TRUNK]
    scene = Scene((6, index), (FRAME_SIZE,) * 2, 1, LENGTH_IN_FRAME, (1, 1), follow, **options)
    return Example(scene.render(0, absent=[0]).image, ABSENT[:0], np.empty(0))


def write_crops(out: Path, **parts: tuple[Draw, range]) -> None:
    """Write a prepared set of the first animal's keypoints, or add to it."""

    def crop(draw: Draw, index: int) -> tuple[Array, Array]:
        example = draw(index)
        return example.image, example.xy[0]

    crops = {name: (partial(crop, draw), indices) for name, (draw, indices) in parts.items()}
    generated_sets.write_crops(out, SUBJECT, CROP_SIZE, **crops)


def write_frames(out: Path, **parts: tuple[Draw, range]) -> None:
    """Write frames in which each animal's box is its crop, or add to them."""

    def frame(draw: Draw, index: int) -> tuple[Array, Array]:
        example = draw(index)
        return example.image, np.column_stack((example.xy[:, TRUNK], CROP_SIDE * example.lengths))

    frames = {name: (partial(frame, draw), indices) for name, (draw, indices) in parts.items()}
    generated_sets.write_frames(out, **frames)
