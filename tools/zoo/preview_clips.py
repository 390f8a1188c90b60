"""Calm clips for the manual's pictures: dressed people who exercise, gesture or walk.

The generators of training data vary clothes, light and clutter as far as they can, which makes
their images hard to read.
"""

from dataclasses import replace

import cv2
import numpy as np

from components.data.synthetic.figures.drawing import Light, Placed, rasterize, shade
from components.data.synthetic.figures.posing import forward_kinematics
from components.data.synthetic.figures.skeleton import Skeleton, read_skeleton
from components.data.synthetic.figures.surfaces import random_figure
from registry.type_aliases import Array

PERIOD = 24  # frames, so that a clip of this length loops
SUPERSAMPLING = 2
SHIRTS = ((200, 50, 45), (30, 110, 190), (30, 140, 90), (225, 150, 25), (120, 70, 160))
TROUSERS = ((40, 50, 80), (55, 55, 60), (90, 70, 55))
WALLS = ((214, 224, 232), (232, 226, 212), (216, 230, 218), (230, 218, 222))
LIGHT = Light(
    np.float32([0.3, -0.5, 0.81]), np.full(3, 0.5, np.float32), np.full(3, 0.65, np.float32)
)
# By the name of a left joint, the rotation vectors between which it swings, in degrees.
EXERCISES = (
    {"shoulder": ((0, 0, 15), (0, 0, 115)), "hip": ((0, 0, 2), (0, 0, 18))},
    {
        "shoulder": ((0, 0, 20), (0, 0, 85)),
        "elbow": ((0, 0, 5), (0, 0, 70)),
        "hip": ((0, 0, 8),) * 2,
    },
    {
        "shoulder": ((0, 0, 75), (0, 0, 25)),
        "hip": ((0, 0, 4), (-25, 0, 22)),
        "knee": ((0, 0, 0), (45, 0, 0)),
    },
)
# By joint, the middle of its forward bend, its swing and its lead in the stride, in degrees.
GAIT = {"hip": (-10, -22, 0), "knee": (27, 24, 100), "shoulder": (0, 20, 0), "elbow": (-22, 10, 0)}
STRIDE_SECONDS, WALKING_SPEED = 1.1, 1.2  # the second in metres per second
GESTURE = {"shoulder": ((-15, -60, 12), (-35, 5, 28)), "elbow": ((-85, 0, 0), (-125, 0, 0))}


def dress(number: int) -> Skeleton:
    """Return a person with a plain shirt, long trousers and shoes."""
    person = read_skeleton("person")
    colours = {"shirt": SHIRTS, "trousers": TROUSERS, "shoes": ((35, 35, 38),)}
    layers = []
    for layer in person.layers:
        if choices := colours.get(layer.name):
            colour = np.array([choices[number % len(choices)]]) / 255
            cut = layer.covers[-2:][:1]  # long sleeves and legs
            layers.append(replace(layer, covers=cut, probability=1, patterned=0, colours=colour))
        elif layer.probability > 0.9:
            layers.append(replace(layer, probability=1))
    return replace(person, layers=tuple(layers))


def draw_wall(number: int, width: int, height: int, has_floor: bool = True) -> Array:
    """Return a backdrop (height, width, 4) from 0 to 1."""
    backdrop = np.ones((height, width, 4), np.float32)
    backdrop[..., :3] = np.divide(WALLS[number % len(WALLS)], 255)
    backdrop *= np.linspace(1, 0.92, height, dtype=np.float32)[:, None, None]
    if has_floor:
        backdrop[round(0.82 * height) :] *= 0.85
    return backdrop


def draw_walker(number: int, size: tuple[int, int], frames: int, fps: float = 25) -> Array:
    """Return a clip (frames, height, width, 3) uint8 of a person who walks in from the left."""
    person, rng = dress(number), np.random.default_rng(number)
    width, height = (SUPERSAMPLING * side for side in size)
    scale, backdrop = 0.43 * height, draw_wall(number, width, height)
    figure = random_figure(person, 1.4 * scale, rng)
    view, images = np.array([[0.0, 0, 1], [0, -1, 0], [-1, 0, 0]]), []
    for seconds in np.arange(frames) / fps:
        pose = np.zeros((len(person.names), 3))
        for side, delay in ("left", 0), ("right", np.pi):
            phase = 2 * np.pi * seconds / STRIDE_SECONDS + delay
            for joint, (middle, swing, lead) in GAIT.items():
                angle = middle + swing * np.sin(phase + np.radians(lead))
                pose[person.names.index(f"{side}_{joint}"), 0] = np.radians(angle)
        joints, rotations = forward_kinematics(person, person.rest, pose)
        joints = scale * joints @ view.T
        place = (scale * (0.45 + WALKING_SPEED * seconds), 0.93 * height - joints[:, 1].max(), 0)
        placed = Placed(figure, joints + place, view @ rotations, scale)
        layers = rasterize([placed], (width, height))
        image = shade(layers, backdrop.copy(), LIGHT, scale * person.size)
        images.append(cv2.resize(image[..., :3], size, interpolation=cv2.INTER_AREA))
    return (255 * np.clip(images, 0, 1)).round().astype(np.uint8)


def draw_person(number: int, side: int, frames: int = PERIOD, upper_body: bool = False) -> Array:
    """Return a clip (frames, side, side, 3) uint8 of a person who exercises, or else gestures."""
    person, size, rng = dress(number), SUPERSAMPLING * side, np.random.default_rng(number)
    scale = size * (0.9 if upper_body else 0.43 * rng.uniform(0.93, 1))
    figure = random_figure(person, 1.4 * scale, rng)  # with more points, so that it has no holes
    backdrop = draw_wall(number, size, size, has_floor=not upper_body)
    swings = GESTURE if upper_body else EXERCISES[number % len(EXERCISES)]
    view, start, images = np.diag((1.0, -1, 1)), rng.uniform(0, 2 * np.pi), []
    for t in range(frames):
        pose = np.zeros((len(person.names), 3))
        for hand, mirror, delay in ("left", (1, 1, 1), 0), ("right", (1, -1, -1), 2 * upper_body):
            share = (1 - np.cos(2 * np.pi * t / PERIOD + start + delay)) / 2
            for joint, (first, last) in swings.items():
                angles = np.multiply(first, 1 - share) + np.multiply(last, share)
                pose[person.names.index(f"{hand}_{joint}")] = np.radians(angles) * mirror
        joints, rotations = forward_kinematics(person, person.rest, pose)
        joints = scale * joints @ view
        top = 0.85 * size if upper_body else 0.93 * size - joints[:, 1].max()
        placed = Placed(figure, joints + np.array([size / 2, top, 0]), view @ rotations, scale)
        image = shade(
            rasterize([placed], (size, size)), backdrop.copy(), LIGHT, scale * person.size
        )
        images.append(cv2.resize(image[..., :3], (side, side), interpolation=cv2.INTER_AREA))
    return (255 * np.clip(images, 0, 1)).round().astype(np.uint8)
