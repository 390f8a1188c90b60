"""The surroundings of generated rodents: floors, walls, droppings and objects."""

import math
from typing import Any, NamedTuple

import cv2
import numpy as np

from components.data.synthetic.noise import (
    Rng,
    colourize,
    log_uniform,
    random_direction,
    random_tint,
    smooth_noise,
    to_fixed_point,
)
from registry.type_aliases import Array

FLOORS = {"plain": 0.3, "bedding": 0.25, "grid": 0.15, "wood": 0.07, "dark": 0.13, "mottled": 0.1}
MIN_CONTRAST = 0.15  # between the brightness of the floor and of the first animal, if it can be had
_CORNERS = np.array([1 + 1j, 1 - 1j, -1 - 1j, -1 + 1j])
_OCTAGON = np.exp(2j * np.pi * np.arange(8) / 8)


class Arena(NamedTuple):
    """A rectangle with rounded corners, or a circle, around 0; lengths are in body lengths."""

    half_width: float
    half_height: float
    rounding: float
    turn: complex  # the direction of its width

    def distance(self, z: Array) -> Any:
        """Return how far complex positions lie beyond the foot of the wall; negative inside."""
        z = z * self.turn.conjugate()
        x = abs(z.real) - (self.half_width - self.rounding)
        y = abs(z.imag) - (self.half_height - self.rounding)
        outside = np.sqrt(np.maximum(x, 0) ** 2 + np.maximum(y, 0) ** 2)
        return outside + np.minimum(np.maximum(x, y), 0) - self.rounding

    def nearest_wall(self, z: complex) -> tuple[float, complex]:
        """Return `distance` of one position, and the direction in which it grows."""
        z *= self.turn.conjugate()
        x = abs(z.real) - (self.half_width - self.rounding)
        y = abs(z.imag) - (self.half_height - self.rounding)
        if x > 0 and y > 0:  # in a corner
            beyond = math.hypot(x, y)
            x, y = x / beyond, y / beyond
        else:
            beyond, x, y = max(x, y), float(x > y), float(x <= y)
        outward = complex(math.copysign(x, z.real), math.copysign(y, z.imag))
        return beyond - self.rounding, self.turn * outward


def random_arena(rng: Rng, half_width: float, half_height: float, turn: complex) -> Arena:
    """Return a box, a cage with round corners or a round arena, of at most this size."""
    shorter, kind = min(half_width, half_height), rng.random()
    if kind < 0.25:
        return Arena(shorter, shorter, shorter, turn)
    return Arena(half_width, half_height, shorter * rng.uniform(0.05, 0.4) * (kind < 0.5), turn)


def draw_arena(
    rng: Rng, arena: Arena, floor: str, coat_brightness: float, z: Array, unit: float
) -> tuple[Array, Array | None]:
    """Return an image (H, W, 3) float32, and how much each pixel mirrors (H, W), if any does.

    Args:
        rng: for all choices.
        arena: where the walls are.
        floor: one of `FLOORS`.
        coat_brightness: of an animal that should stand out from the floor.
        z: the position (H, W) complex64 of each pixel, in body lengths.
        unit: pixels per body length.
    """
    low, high = {"dark": (0.03, 0.25), "bedding": (0.35, 0.95)}.get(floor, (0.2, 0.97))
    levels = rng.uniform(low, high, 4)
    level = float(levels[np.minimum(np.abs(levels - coat_brightness), MIN_CONTRAST).argmax()])
    tint = random_tint(rng, 0.25 if rng.random() < 0.2 else 0.03)
    if floor in ("bedding", "wood"):
        tint = np.array([1.1, 0.95, 0.7], np.float32) ** rng.uniform(0.2, 1.5)
    pattern = 1 + rng.uniform(0, 0.04) * smooth_noise(rng, z.shape, unit * rng.uniform(0.2, 1))
    if floor == "bedding":
        pattern *= _bedding(rng, z.shape, unit)
    elif floor == "grid":
        pattern *= _grid(rng, z * arena.turn.conjugate(), unit)
    elif floor == "wood":
        across = (z * arena.turn.conjugate()).imag + 0.04 * smooth_noise(rng, z.shape, 0.8 * unit)
        rings = smooth_noise(rng, (1, 2048), 1, 12)[0]
        grain = rings.take((across * rng.uniform(100, 280)).astype(np.intp), mode="wrap")
        pattern *= 1 + rng.uniform(0.04, 0.13) * grain
    elif floor == "mottled":
        for cell in (0.02, 0.08, 0.3):
            noise = smooth_noise(rng, z.shape, unit * cell * rng.uniform(0.6, 1.6))
            pattern *= 1 + rng.uniform(0, 0.16) * noise
    image = colourize(pattern, level * tint)
    _scatter(rng, image, unit)
    distance = arena.distance(z)
    if distance.max() < -0.15:
        return image, None

    height = log_uniform(rng, 0.25, 1.6)
    wall_level = level * rng.uniform(0.6, 1.15) if rng.random() < 0.6 else rng.uniform(0.03, 0.9)
    # a wall's brightness from its foot to the room beyond it, with seams and a rim
    profile = wall_level * (1 + rng.uniform(-0.35, 0.35) * np.arange(128, dtype=np.float32) / 64)
    profile[64:] = rng.uniform(0.03, 0.9)
    for start in (0, 62, *rng.integers(0, 70, rng.integers(4))):
        profile[start : start + rng.integers(1, 6)] *= rng.uniform(0.45, 1.4)
    profile = cv2.resize(profile[None], (1024, 1))[0]
    walls = profile.take((distance * (512 / height)).astype(np.intp), mode="clip")
    clutter = np.clip(3 * smooth_noise(rng, z.shape, unit * rng.uniform(0.4, 1.5)), -1, 1)
    walls *= 1 + clutter * np.where(distance > height, *rng.uniform(0, (0.4, 0.1)).astype("f"))
    cover = np.clip(distance * unit + 0.5, 0, 1)
    corner = 1 - rng.uniform(0, 0.35) * np.clip(1 + distance / 0.15, 0, 1)
    image *= cv2.merge([(1 - cover) * corner] * 3)
    image += colourize(walls * cover, tint if rng.random() < 0.5 else random_tint(rng, 0.08))
    if rng.random() < 0.5:
        return image, None
    return image, cover * (distance < height) * np.float32(rng.uniform(0.1, 0.55))


def _bedding(rng: Rng, shape: tuple[int, ...], unit: float) -> Array:
    """Return the brightness (H, W), around 1, of chips or pellets that may leave bare patches."""
    size = max(unit * log_uniform(rng, 0.018, 0.055), 1.3)
    slender, contrast = rng.uniform(0.35, 1), rng.uniform(0.25, 1)
    count = int(shape[0] * shape[1] / size**2 * 0.3) + 1
    x, y, angle, scale, chance = rng.random((5, count))
    heaps = smooth_noise(rng, (32, 32), 32 * unit * rng.uniform(0.6, 2) / max(shape))
    is_kept = heaps[(32 * y).astype(int), (32 * x).astype(int)] + rng.uniform(0, 3) > 1.5 * chance
    outline = _CORNERS.real + 1j * slender * _CORNERS.imag + 0.25 * rng.standard_normal((count, 4))
    chips = (size * (0.4 + 0.8 * scale) * np.exp(2j * np.pi * angle))[:, None] * outline
    corners = to_fixed_point((chips + (x * shape[1] + 1j * y * shape[0])[:, None])[is_kept])
    heights = np.zeros(shape, np.uint8)
    for layer, group in enumerate(np.array_split(corners, 6)):
        cv2.fillPoly(heights, list(group), (40 * layer + 40,), shift=4)
    table = np.full(256, 128, np.uint8)
    table[::40] = (118, *rng.integers(100, 150, 6))
    tones = cv2.LUT(heights, table)
    cv2.fillPoly(tones, list(corners[: int(len(corners) * rng.uniform(0, 0.04))]), (30,), shift=4)
    # a chip is darker where higher ones surround it
    hollow = cv2.subtract(cv2.blur(heights, (2 * round(size / 2) + 1,) * 2), heights)
    pattern = 1 + contrast * (tones.astype(np.float32) / 128 - 0.95 - hollow * np.float32(0.006))
    return cv2.GaussianBlur(pattern, (3, 3), 0.6)


def _grid(rng: Rng, z: Array, unit: float) -> Array:
    """Return the brightness (H, W) of rods, a wire mesh, a perforated plate or tiles."""
    kind = rng.integers(4)
    period = max(log_uniform(rng, *((0.7, 2) if kind == 3 else (0.07, 0.25))), 3 / unit)
    x, y = (np.abs(each / period - np.rint(each / period)) for each in (z.real, z.imag))
    distance = (x, np.minimum(x, y), np.hypot(x, y), np.minimum(x, y))[kind]
    radius = rng.uniform(*((0.1, 0.25), (0.05, 0.15), (0.15, 0.35), (0.005, 0.025))[kind])
    cover = np.clip((radius - distance) * (period * unit) + 0.5, 0, 1)
    factor = rng.uniform(0.2, 0.75) if kind == 2 or rng.random() < 0.6 else rng.uniform(1.3, 2)
    return 1 + (factor - 1) * (cover - 0.5 * cover.mean())


def _scatter(rng: Rng, image: Array, unit: float) -> None:
    """Draw objects, stains and droppings on a floor (H, W, 3)."""
    height, width = image.shape[:2]
    area = min(height * width / unit**2, 40)

    def place(outline: Array) -> Array:
        position = complex(width * rng.random(), height * rng.random())
        return position + unit * random_direction(rng) * outline

    def fill(outline: Array, colour: Array, opacity: float = 1.0) -> None:
        left, top = max(int(outline.real.min()) - 1, 0), max(int(outline.imag.min()) - 1, 0)
        right, bottom = (max(int(each.max()) + 3, 0) for each in (outline.real, outline.imag))
        if (region := image[top:bottom, left:right]).size:
            cover = np.zeros(region.shape[:2], np.uint8)
            corners = to_fixed_point(outline - complex(left, top))
            cv2.fillPoly(cover, [corners], (255,), cv2.LINE_AA, shift=4)
            region += cover[..., None] * np.float32(opacity / 255) * (colour.astype("f") - region)

    for _ in range(min(rng.poisson(0.06 * area), 3)):  # a toy, a cup, a shelter or a rod
        circle = np.exp(2j * np.pi * np.arange(24) / 24)
        box = _CORNERS.real + 1j * log_uniform(rng, 0.06, 1) * _CORNERS.imag
        outline = place(rng.uniform(0.15, 0.5) * (circle if rng.random() < 0.4 else box))
        colour = rng.uniform(0.05, 0.9) * random_tint(rng, 0.3)
        fill(outline + 0.04 * unit * random_direction(rng), np.zeros(3), 0.25)
        fill(outline, colour)
        fill(
            outline + rng.uniform(0.1, 0.4) * (outline.mean() - outline),
            colour * rng.uniform(0.6, 1.4),
        )
    if rng.random() < 0.2:
        puddle = rng.uniform(0.05, 0.2) * _OCTAGON * rng.uniform(0.7, 1.2, 8)
        fill(place(puddle), np.array([0.4, 0.35, 0.15]), rng.uniform(0.05, 0.25))
    for _ in range(rng.poisson(area * rng.uniform(0.1, 0.7)) * (rng.random() < 0.4)):
        pellet = rng.uniform(0.018, 0.038) * (_OCTAGON.real + 0.4j * _OCTAGON.imag)
        fill(place(pellet), rng.uniform(0.04, 0.25) * np.array([1, 0.8, 0.6]))
