"""What lies behind figures, and in front of them."""

from __future__ import annotations

from collections.abc import Callable

import cv2
import numpy as np

from components.data.generated.noise import Rng, log_uniform, random_tint, smooth_noise
from registry.type_aliases import Array

PHOTO_SHARE = 0.6  # of the backdrops, if there are photographs


def random_backdrop(size: tuple[int, int], photo: Callable[[Rng], Array] | None, rng: Rng) -> Array:
    """Return an image (H, W, 4) float32 of this width and height; the last channel is not used.

    Args:
        size: width and height.
        photo: returns any photograph (H, W, 3) uint8. Only a small part of it is used, so that a
            figure in it is not shown whole. None for drawn backdrops alone.
        rng: the source of all choices.
    """
    if photo is None or rng.random() > PHOTO_SHARE:
        image = _draw_place(size, rng)
    else:
        image = _enlarged_part(photo(rng), size, rng)
        if rng.random() < 0.5:  # another ground
            horizon = int(size[1] * rng.uniform(0.3, 0.85))
            image[horizon:] = _enlarged_part(photo(rng), size, rng)[horizon:]
    return cv2.cvtColor(image, cv2.COLOR_RGB2RGBA).astype(np.float32) / 255


def plain_backdrop(size: tuple[int, int], rng: Rng) -> Array:
    """Return a wall of one colour in uneven light, as `random_backdrop` would."""
    brightness = rng.uniform(-0.1, 1.15)  # so that some are black or white
    colour = brightness * random_tint(rng, rng.uniform(0, 0.5))
    light = 1 + rng.uniform(0, 0.15) * smooth_noise(rng, size[::-1], max(size) / 2)
    wall = (light[..., None] * np.append(colour, 1)).clip(0, 1)
    return np.asarray(wall, np.float32)


def draw_thing(image: Array, at: Array, unit: float, seed: int) -> Array:
    """Draw a ball, a stick or a board at a pixel (2,); return what it covers, (H, W) bool."""
    rng, mask = np.random.default_rng(seed), np.zeros(image.shape[:2], np.uint8)
    start, kind = np.rint(at).astype(int), rng.integers(3)
    end = np.rint(at + unit * rng.normal(0, 0.2 if kind == 1 else 0.05, 2) * (kind > 0)).astype(int)
    thickness = unit * (rng.uniform(0.008, 0.03) if kind == 1 else rng.uniform(0.04, 0.16))
    cv2.line(mask, start.tolist(), end.tolist(), 1, max(round(thickness), 1))
    covered: Array = mask > 0
    grain = 1 + 0.15 * smooth_noise(rng, mask.shape, unit * rng.uniform(0.02, 0.1))[covered]
    image[covered] = grain[:, None] * (*_dull_colour(rng) / 255, 0)
    return covered


def _enlarged_part(photo: Array, size: tuple[int, int], rng: Rng) -> Array:
    zoom = rng.uniform(0.15, 0.4) * min(photo.shape[1] / size[0], photo.shape[0] / size[1])
    width, height = (max(round(zoom * side), 1) for side in size)
    # near the borders, since the subject is mostly in the middle
    top, left = (
        round(rng.beta(0.25, 0.25) * n) for n in np.subtract(photo.shape[:2], (height, width))
    )
    part = photo[top : top + height, left : left + width]
    return cv2.resize(part, size, interpolation=cv2.INTER_CUBIC)


def _dull_colour(rng: Rng) -> Array:
    colour: Array = 255 * (rng.uniform(0.1, 0.9) * random_tint(rng, rng.uniform(0, 0.5))).clip(0, 1)
    return colour


def _draw_place(size: tuple[int, int], rng: Rng) -> Array:
    """Return a wall and a floor with boxes, lines and blotches, (H, W, 3) uint8."""
    width, height = size
    image, side = np.empty((height, width, 3), np.uint8), max(size)
    image[:] = _dull_colour(rng)
    horizon = int(height * rng.uniform(0.2, 0.9))
    for index in range(count := int(log_uniform(rng, 4, 120))):
        if index == count * 4 // 5:
            image[horizon:] = _dull_colour(rng)
        centre, kind, colour = rng.random(2) * size, rng.integers(4), _dull_colour(rng).tolist()
        extent = side * np.array([log_uniform(rng, 0.01, 1.2 / count**0.5) for _ in "xy"])
        first, last = (np.rint(centre + sign * extent).astype(int).tolist() for sign in (-1, 1))
        if kind < 2:
            cv2.rectangle(image, first, last, colour, int(rng.choice((-1, -1, 1, 3))))
        elif kind == 2:
            far = np.rint(centre + side * rng.normal(0, (0.5, 0.3))).astype(int).tolist()
            cv2.line(image, first, far, colour, int(rng.integers(1, 4)), cv2.LINE_AA)
        else:
            cv2.ellipse(image, (centre.tolist(), extent.tolist(), rng.uniform(0, 180)), colour, -1)
    grain = sum(
        rng.uniform(0, 0.12) * smooth_noise(rng, image.shape, cell)
        for cell in (2, side / 24, side / 3)
    )
    rough = cv2.convertScaleAbs(image * np.maximum(1 + grain, 0)[..., None])
    return cv2.GaussianBlur(rough, (0, 0), log_uniform(rng, 0.3, 2.5))
