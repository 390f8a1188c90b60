"""Real mice for ``named-rodent``: labelled by a model, cut out, recoloured and put on other floors.

Both recordings show dark mice under a static camera, so a mouse is what darkens the background.
"""

from __future__ import annotations

from collections.abc import Sequence
from pathlib import Path
from typing import Any, NamedTuple

import cv2
import numpy as np
from recordings import Array
from rodent_sets import (
    ABSENT,
    CROP_SIDE,
    CROP_SIZE,
    FRAME_SIZE,
    LENGTH_IN_CROP,
    LENGTH_IN_FRAME,
    TRUNK,
    Example,
)

from components.data.generated.cameras import random_camera, record
from components.data.generated.noise import Rng, log_uniform, random_direction, smooth_noise
from components.data.media.resize import resize_by_halving
from components.data.media.video import VideoReader
from components.data.rodents.arenas import FLOORS, draw_arena, random_arena
from components.data.rodents.body import KEYPOINT_NAMES
from components.data.rodents.scenes import CROP_JITTER
from registry.data.loader import evenly_spaced
from zoo.distillation.self_labels import SelfLabeller
from zoo.recordings.frame import Frame

TAIL_BASE = KEYPOINT_NAMES.index("tail_base")
NUM_FRAMES = 250  # of each recording
MAX_LENGTH = 64  # pixels; frames with longer mice are reduced, so that warping does not alias
UNCHANGED_SHARE = 0.3  # of the examples keep their own floor and colour


class RealFrame(NamedTuple):
    """An image (H, W, 3), its mice's opacity (H, W), keypoints (N, J, 2), and their body length."""

    image: Array
    opacity: Array
    xy: Array
    length: float


def label_video(model: Any, video: Path, count: int, stop: int | None = None) -> list[RealFrame]:
    """Return those frames before ``stop`` in which the model is sure of all ``count`` mice."""
    reader = VideoReader(video)
    images = list(reader.pick(evenly_spaced(stop or len(reader), NUM_FRAMES)))
    labeller = SelfLabeller(model, [Frame(image) for image in images[:: NUM_FRAMES // 6]])
    found = [(image, labeller(Frame(image))) for image in images]
    found = [(image, each) for image, each in found if each.is_animal.sum() == count]
    length = np.median([each.crops[each.is_animal, 2] for _, each in found]) / CROP_SIDE
    scale = min(MAX_LENGTH / float(length), 1)
    width, height = (round(scale * side) for side in images[0].shape[1::-1])
    greys = [resize_by_halving(image, width, height).mean(axis=2) for image in images[::5]]
    background, frames = np.percentile(greys, 80, axis=0), []
    for image, labels in found:
        rows = labels.is_animal
        if labels.is_sure[rows, TRUNK].all():
            image, xy = (
                resize_by_halving(image, width, height),
                scale * (labels.xy[rows] + 0.5) - 0.5,
            )
            opacity = _cut_out(image, background, xy, scale * length)
            xy[~labels.is_sure[rows]] = np.nan
            frames.append(RealFrame(image, opacity, xy, scale * float(length)))
    # The detector's sides are too rough to teach it sizes.
    poses = np.concatenate([frame.xy for frame in frames])
    walking = np.nanpercentile(np.linalg.norm(poses[:, 0] - poses[:, TAIL_BASE], axis=1), 80)
    return [frame._replace(length=float(walking)) for frame in frames]


def _cut_out(image: Array, background: Array, poses: Array, length: float) -> Array:
    near = np.zeros(background.shape, np.uint8)
    for xy in np.rint(poses).astype(np.int32):
        cv2.polylines(
            near, [xy[[0, TRUNK - 1, TRUNK, TAIL_BASE]]], False, (1,), round(0.6 * length)
        )
        cv2.polylines(near, [xy[TAIL_BASE:]], False, (1,), round(0.14 * length))
    darkness = 1 - image.mean(axis=2) / background.clip(1)
    opacity: Array = (near * ((darkness - 0.15) / 0.3).clip(0, 1)).astype(np.float32)
    return opacity


def real_crop(recordings: Sequence[Sequence[RealFrame]], index: int) -> Example:
    """Return a crop around the trunk of a real mouse."""
    rng = np.random.default_rng((2, index))
    place = CROP_SIZE * (0.5 + CROP_JITTER * rng.normal(size=2).clip(-2, 2))
    return _draw(rng, recordings, CROP_SIZE, log_uniform(rng, *LENGTH_IN_CROP), place)


def real_background(recordings: Sequence[Sequence[RealFrame]], index: int) -> Example:
    """Return a crop of a real frame whose centre is far from all mice."""
    rng = np.random.default_rng((5, index))
    frames = recordings[rng.integers(len(recordings))]
    frame = frames[rng.integers(len(frames))]
    centers = rng.uniform(0, frame.image.shape[1::-1], (32, 2))
    distances = np.linalg.norm(centers[:, None] - frame.xy[:, TRUNK], axis=-1).min(axis=1)
    center, length = centers[(distances > frame.length).argmax()], log_uniform(rng, 44, 110)
    affine = cv2.getRotationMatrix2D((0, 0), rng.uniform(0, 360), length / frame.length)
    affine[:, 2] = CROP_SIZE / 2 - affine[:, :2] @ center
    image = cv2.warpAffine(frame.image, affine, (CROP_SIZE,) * 2, borderMode=cv2.BORDER_REPLICATE)
    return Example(image, ABSENT, np.array([length]))


def real_frame(recordings: Sequence[Sequence[RealFrame]], index: int) -> Example:
    """Return a wider view, with a real mouse anywhere in it."""
    rng = np.random.default_rng((3, index))
    place = rng.uniform(0, FRAME_SIZE, 2)
    return _draw(rng, recordings, FRAME_SIZE, log_uniform(rng, *LENGTH_IN_FRAME), place)


def _draw(
    rng: Rng, recordings: Sequence[Sequence[RealFrame]], size: int, length: float, place: Array
) -> Example:
    frames = recordings[rng.integers(len(recordings))]
    frame = frames[rng.integers(len(frames))]
    xy, scale = rng.permutation(frame.xy), length / frame.length
    affine = cv2.getRotationMatrix2D((0, 0), rng.uniform(0, 360), scale)
    affine[:, 2] = place - affine[:, :2] @ xy[0, TRUNK]
    image, opacity = (
        cv2.warpAffine(
            cv2.GaussianBlur(layer, (0, 0), 0.4 / scale) if scale < 0.7 else layer,
            affine,
            (size, size),
            borderMode=cv2.BORDER_REPLICATE,
        )
        for layer in (frame.image, frame.opacity)
    )
    if rng.random() > UNCHANGED_SHARE and opacity.max() > 0.9:
        image = _paste(rng, image, opacity, length)
    return Example(image, xy @ affine[:, :2].T + affine[:, 2], np.full(len(xy), length))


def _paste(rng: Rng, image: Array, opacity: Array, length: float) -> Array:
    """Return the mice in another coat, on a generated floor, as a generated camera sees them."""
    # the minimum keeps the light floor out of the mouse's rim
    grey = cv2.erode(image.mean(axis=2, dtype=np.float32), np.ones((2, 2), np.uint8)) + 12
    shading = (grey / np.median(grey[opacity > 0.9])).clip(0.4, 2.5)[..., None]
    # Ears, paws and tail are paler than dark fur, and darker than white fur.
    white = rng.uniform(0.7, 0.97) * shading ** rng.uniform(-0.35, 0.15)
    tint = np.array([1, 0.77, 0.55]) ** (rng.random() < 0.35)
    dark = log_uniform(rng, 0.06, 0.55) * tint * shading ** rng.uniform(0.3, 1)
    patches = (4 * smooth_noise(rng, opacity.shape, 0.3 * length) + 0.5).clip(0, 1)[..., None]
    whiteness = (0, 0, 1, 1, patches)[rng.integers(5)]
    fur = whiteness * white + (1 - whiteness) * dark

    axis = (np.arange(len(image)) - len(image) / 2) / length
    half_sides = rng.uniform(1.5, 5, 2)
    offset = complex(*rng.uniform(-1, 1, 2) * (half_sides.min() - 0.6) * 0.8)
    z = (axis + 1j * axis[:, None] + offset).astype(np.complex64)
    arena = random_arena(rng, *half_sides, random_direction(rng))
    kind = rng.choice(list(FLOORS), p=np.array([*FLOORS.values()]) / sum(FLOORS.values()))
    floor, _ = draw_arena(rng, arena, kind, float(fur[opacity > 0.9].mean()), z, length)
    shift = np.column_stack((np.eye(2), 0.06 * length * rng.normal(size=2)))
    shadow = cv2.GaussianBlur(cv2.warpAffine(opacity, shift, opacity.shape), (0, 0), 0.04 * length)
    floor = floor * (1 - rng.uniform(0, 0.5) * shadow[..., None])
    scene = (floor + opacity[..., None] * (fur - floor)).astype(np.float32)
    camera = random_camera(rng, length, enlarges=False)
    return record(camera, cv2.cvtColor(scene, cv2.COLOR_RGB2RGBA), rng)
