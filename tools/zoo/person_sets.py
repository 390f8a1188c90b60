"""The images that ``named-person`` learns from: crops with keypoints, and frames with boxes."""

from __future__ import annotations

from functools import cache
from pathlib import Path

import cv2
import numpy as np
from generated_sets import Subject
from recordings import Array

from components.data.figure_rendering.backdrops import random_backdrop
from components.data.figure_rendering.skeleton import read_skeleton
from components.data.media.resize import fit_image
from components.datasets.figures import Figures

DATA = Path("data/mocap")
_PERSON = read_skeleton("person")
SUBJECT = Subject("figures", _PERSON.keypoint_names, _PERSON.edges, _PERSON.flip_pairs)
SIZE = 256  # of crops and frames, in pixels
FILLED_SHARE = 0.74  # of a crop's side by the keypoints that the frame shows
MIN_KEYPOINTS = 4  # within the frame, for a figure to count
CLOSE_UP_SHARE = 0.25  # of the crops lack the lower part of the figure
# The place of a keypoint that a crop does not show. It teaches a low score.
ABSENT = -2.0 * SIZE


@cache
def _figures(view: str, least: float, most: float, count: int) -> Figures:
    return Figures(
        image_size=SIZE,
        poses=str(DATA / "poses.npz"),
        view=view,
        figure_size=(least, most),
        figures=(1, count),
        seed=count,
    )


def generate_crop(index: int) -> tuple[Array, Array]:
    """Return a crop as a detector would cut it, and the keypoints (14, 2) of its figure."""
    rng = np.random.default_rng((0, index))
    frame = _figures("crop", 0.6, 0.9, 2).render(index)
    image, xy = frame.image, frame.xy[0]
    if rng.random() < CLOSE_UP_SHARE:
        image = _cut_below(image, xy, rng)
    is_shown = _is_inside(xy, image)
    x, y, side = crop_around(xy[is_shown] if is_shown.sum() >= MIN_KEYPOINTS else xy)
    side = round(side * np.exp(rng.normal(0, 0.1)))
    corner = np.rint(np.array([x, y]) + side * (rng.normal(0, 0.04, 2) - 0.5)).astype(int)
    crop, _ = fit_image(image, SIZE, "stretch", (*corner, side, side), cv2.BORDER_REPLICATE)
    return crop, np.where(is_shown[:, None], (xy - corner + 0.5) * SIZE / side - 0.5, ABSENT)


def generate_background(index: int) -> tuple[Array, Array]:
    """Return a crop without a figure, and absent keypoints."""
    image = random_backdrop((SIZE, SIZE), None, np.random.default_rng((1, index)))
    return (255 * image[..., :3]).round().astype(np.uint8), np.full((14, 2), ABSENT)


def generate_frame(index: int) -> tuple[Array, Array]:
    """Return a frame with up to four figures, and their crops (N, 3)."""
    rng = np.random.default_rng((2, index))
    frame = _figures("frame", 0.2, 0.75, 4).render(index)
    image = frame.image
    if rng.random() < CLOSE_UP_SHARE:
        image = _cut_below(image, frame.xy[0], rng)
    crops = [
        crop_around(xy[is_shown])
        for xy, visible in zip(frame.xy, frame.visible)
        if (is_shown := _is_inside(xy, image)).sum() >= MIN_KEYPOINTS and visible[is_shown].any()
    ]
    return image, np.reshape(crops, (-1, 3))


def crop_around(xy: Array) -> tuple[float, float, float]:
    """Return centre x, centre y and side of the crop of some keypoints (N, 2)."""
    x, y = (xy.min(axis=0) + xy.max(axis=0)) / 2
    return float(x), float(y), max(float(np.ptp(xy, axis=0).max()) / FILLED_SHARE, 8.0)


def _cut_below(image: Array, xy: Array, rng: np.random.Generator) -> Array:
    """End an image above a figure's lowest keypoint, as a camera that is close to a person does."""
    bottom = xy[:, 1].min() + rng.uniform(0.4, 0.95) * np.ptp(xy[:, 1])
    return image[: max(round(float(bottom)), len(image) // 3)]


def _is_inside(xy: Array, image: Array) -> Array:
    inside: Array = ((xy >= -0.5) & (xy <= np.array(image.shape[1::-1]) - 0.5)).all(axis=1)
    return inside
