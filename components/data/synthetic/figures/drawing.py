"""Project the points of posed figures, keep the nearest one in each pixel, and light it."""

from collections.abc import Sequence
from typing import NamedTuple

import cv2
import numpy as np

from components.data.synthetic.figures.surfaces import Figure
from components.data.synthetic.noise import Rng, random_tint
from registry.type_aliases import Array

FAR = -1e4  # the depth of the background, in pixels; depths grow towards the camera


class Placed(NamedTuple):
    """A posed figure in an image: x points to the right, y down and z to the camera, in pixels."""

    figure: Figure
    joints: Array  # (J, 3)
    rotations: Array  # (J, 3, 3), from the figure at rest to the image, without the scale
    scale: float  # pixels per unit of length


class Layers(NamedTuple):
    """What each pixel shows."""

    identities: Array  # (H, W) uint8: 0 for the background, then the figures from 1
    depth: Array  # (H, W) float32
    normals: Array  # (H, W, 3)
    colours: Array  # (H, W, 4)


class Light(NamedTuple):
    """A sun and a sky."""

    direction: Array  # (3,), towards the sun
    sun: Array  # RGB (3,)
    sky: Array


def random_light(rng: Rng) -> Light:
    """Return anything from an overcast sky to a hard sun, which is mostly above and in front."""
    direction, hardness = rng.normal((0, -0.7, 0.6), (0.7, 0.35, 0.45)), rng.uniform(0.15, 0.75)
    brightness = rng.uniform(0.8, 1.35)
    return Light(
        (direction / np.linalg.norm(direction)).astype(np.float32),
        brightness * hardness * 1.3 * random_tint(rng, 0.05),
        brightness * (1 - hardness) * random_tint(rng, 0.06),
    )


def rasterize(figures: Sequence[Placed], size: tuple[int, int]) -> Layers:
    """Return the nearest surface in each pixel of an image of this width and height."""
    width, height = size
    parts = []
    for identity, (figure, joints, rotations, scale) in enumerate(figures, 1):
        for joint, points, normals, colours in figure:
            turn = rotations[joint].T.astype(np.float32)
            x, y, z = (points @ (np.float32(scale) * turn)).T + joints[joint, :, None].astype("f4")
            x, y = np.rint(x), np.rint(y)
            is_inside = (x >= 0) & (x < width) & (y >= 0) & (y < height)
            kept = np.flatnonzero(is_inside & (normals @ turn[:, 2] > -0.5))
            pixels = y[kept].astype(np.intp) * width + x[kept].astype(np.intp)
            parts.append((identity, pixels, z[kept], kept, normals, turn, colours))
    depth = np.full(height * width, FAR, np.float32)
    for _, pixels, z, *_ in parts:
        np.maximum.at(depth, pixels, z)
    identities = np.zeros(height * width, np.uint8)
    all_normals, all_colours = (np.zeros((height * width, n), np.float32) for n in (3, 4))
    for identity, pixels, z, kept, normals, turn, colours in parts:
        is_nearest = z == depth[pixels]
        pixels, kept = pixels[is_nearest], kept[is_nearest]
        identities[pixels] = identity
        all_normals[pixels], all_colours[pixels] = normals[kept] @ turn, colours[kept]
    flat = identities, depth, all_normals, all_colours
    return Layers(*(values.reshape(height, width, *values.shape[1:]) for values in flat))


def shade(layers: Layers, background: Array, light: Light, unit: float) -> Array:
    """Return the lit figures on a background, (H, W, 4) float32 as both.

    Args:
        layers: from :func:`rasterize`.
        background: RGB in [0, 1], and a fourth channel that is not used.
        light: the scene's.
        unit: the size of a figure in pixels.
    """
    mask = (layers.identities > 0).astype(np.float32)
    inside = np.nonzero(mask)
    # blurred, so that two limbs meet without a seam
    blurred: Array = cv2.GaussianBlur(layers.normals, (0, 0), unit / 110)
    normals = layers.normals[inside] + 2 * blurred[inside]
    normals /= np.linalg.norm(normals, axis=-1, keepdims=True).clip(1e-6)
    depth = layers.depth * mask
    around = [cv2.GaussianBlur(values, (0, 0), unit / 45)[inside] for values in (depth, mask)]
    hollow = ((around[0] / around[1] - depth[inside]) * 25 / unit).clip(0, 1)
    # a point is in shadow if something a little way towards the sun rises above the ray
    sunlit = np.ones_like(hollow)
    for distance in unit * np.array([0.015, 0.035, 0.07, 0.12]):
        x, y, z = distance * light.direction
        rows = (inside[0] + round(y)).clip(0, mask.shape[0] - 1)
        columns = (inside[1] + round(x)).clip(0, mask.shape[1] - 1)
        rise = (layers.depth[rows, columns] - depth[inside] - z) / unit
        sunlit *= np.where((rise > 0.012) & (rise < 0.12), np.float32(0.55), np.float32(1))
    sun = sunlit * (0.9 * normals @ light.direction + 0.1).clip(0)
    sky = (1 - 0.55 * hollow) * (0.75 + 0.2 * normals[:, 2] - 0.25 * normals[:, 1])
    halfway = light.direction + np.array([0, 0, 1], np.float32)
    colours = layers.colours[inside]
    gloss = sunlit * colours[:, 3] * (normals @ (halfway / np.linalg.norm(halfway))).clip(0) ** 12
    lit = (sun[:, None] * light.sun + sky[:, None] * light.sky) ** 0.8
    image = background.copy()
    image[inside[0], inside[1], :3] = (colours[:, :3] * lit + gloss[:, None] * light.sun).clip(0, 1)
    return image
