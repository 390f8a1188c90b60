"""The clip of the README's picture: an unsteady camera follows a horse through a meadow."""

from dataclasses import replace

import cv2
import numpy as np
from preview_clips import LIGHT, PERIOD, SUPERSAMPLING

from components.data.synthetic.figures.drawing import Placed, rasterize, shade
from components.data.synthetic.figures.posing import forward_kinematics
from components.data.synthetic.figures.skeleton import Skeleton, read_skeleton
from components.data.synthetic.figures.surfaces import random_figure
from registry.type_aliases import Array

WIDTH, HEIGHT = 432, 324  # of a frame
NUM_FRAMES = 2 * PERIOD
MEADOW_WIDTH, MEADOW_HEIGHT, HORIZON = 1000, 480, 250
PIXELS_PER_METRE = 98
SPEED = 6  # pixels of the meadow per frame
SIDE_VIEW = np.array([[0.0, 0, 1], [0, -1, 0], [-1, 0, 0]])
COLOURS = {"coat": (160, 88, 44), "hair": (45, 28, 22), "horn": (35, 32, 30), "face": (40, 32, 30)}
# By the name of a left joint: its two extreme angles in degrees, and its delay in periods.
GAIT = {
    "shoulder": (-20, 16, 0.0),
    "elbow": (-14, 4, -0.1),
    "knee": (0, 42, 0.25),
    "hip": (-18, 16, 0.5),
    "hock": (-28, 2, 0.25),
}
SWAY = {"neck": (2, 22, 0.2), "tail_base": (15, 40, 0.6)}


def draw_meadow(rng: np.random.Generator) -> Array:
    """Return a landscape (MEADOW_HEIGHT, MEADOW_WIDTH, 4) float32, as ``shade`` takes it."""
    image = np.empty((MEADOW_HEIGHT, MEADOW_WIDTH, 3), np.uint8)
    image[:HORIZON] = np.linspace((135, 180, 230), (225, 235, 240), HORIZON)[:, None]
    image[HORIZON:] = np.linspace((160, 185, 110), (105, 150, 75), MEADOW_HEIGHT - HORIZON)[:, None]
    for x in range(30, MEADOW_WIDTH, 125):
        crown = np.array([x, HORIZON - 75]) + rng.integers(-25, 25, 2)
        cv2.line(image, crown.tolist(), (int(crown[0]), HORIZON + 4), (115, 110, 100), 6)
        for leaf in rng.normal(crown, (13, 16), (140, 2)).astype(int):
            green = rng.uniform(0.8, 1.2) * np.array([95, 140, 100])
            cv2.circle(image, leaf.tolist(), 6, green.tolist(), -1, cv2.LINE_AA)
    for x, y in rng.integers((0, HORIZON + 5), (MEADOW_WIDTH, MEADOW_HEIGHT), (3000, 2)).tolist():
        green = rng.uniform(0.8, 1.15) * image[y, x]
        cv2.line(image, (x, y), (x + 2, y - 6), green.tolist(), 1, cv2.LINE_AA)
    return cv2.cvtColor(image, cv2.COLOR_RGB2RGBA).astype(np.float32) / 255


def walking_pose(horse: Skeleton, t: int) -> Array:
    """Return the rotation vectors (J, 3) of the joints in frame ``t``."""
    swings = dict(SWAY)
    for joint, (first, last, delay) in GAIT.items():
        swings[f"left_{joint}"] = (first, last, delay)
        swings[f"right_{joint}"] = (first, last, delay + 0.5)
    pose = np.zeros((len(horse.names), 3))
    for joint, (first, last, delay) in swings.items():
        share = (1 - np.cos(2 * np.pi * (t / PERIOD - delay))) / 2
        pose[horse.names.index(joint), 0] = np.radians(first + share * (last - first))
    return pose


def camera_matrix(t: int) -> Array:
    """Return the map (2, 3) from the meadow to frame ``t``; the camera pans, rolls and zooms."""
    phase = 2 * np.pi * t / NUM_FRAMES
    target = np.array([335 + SPEED * t + 35 * np.sin(phase), 245 + 9 * np.sin(3 * phase)])
    matrix = cv2.getRotationMatrix2D(target, 3 * np.sin(2 * phase), 1 + 0.08 * np.cos(phase))
    matrix[:, 2] += np.array([WIDTH, HEIGHT]) / 2 - target
    return matrix


def draw_horse_clip() -> tuple[Array, dict[str, Array]]:
    """Return the frames (T, H, W, 3) uint8, and by its name each joint's pixels (T, 2)."""
    rng = np.random.default_rng(0)
    horse = read_skeleton("horse")
    layers = [
        replace(layer, colours=np.array([COLOURS[layer.name]]) / 255)
        for layer in horse.layers
        if layer.name in COLOURS
    ]
    horse = replace(horse, layers=tuple(layers))
    scale = SUPERSAMPLING * PIXELS_PER_METRE
    figure = random_figure(horse, 1.4 * scale, rng)  # with more points, so that it has no holes
    meadow = cv2.resize(draw_meadow(rng), None, fx=SUPERSAMPLING, fy=SUPERSAMPLING)
    side = SUPERSAMPLING * MEADOW_HEIGHT  # of the square in which the horse is drawn
    rest = horse.rest.copy()
    rest[[name.startswith("tail") for name in horse.names]] += (0, -0.05, 0.06)  # closes a gap
    frames, points = [], []
    for t in range(NUM_FRAMES):
        joints, rotations = forward_kinematics(horse, rest, walking_pose(horse, t))
        joints = scale * joints @ SIDE_VIEW.T
        joints += (0.42 * side - joints[0, 0], 0.73 * side - joints[:, 1].max(), 0)
        placed = Placed(figure, joints, SIDE_VIEW @ rotations, scale)
        left = SUPERSAMPLING * (80 + SPEED * t)
        scene = meadow.copy()
        square = scene[:, left : left + side]
        square[:] = shade(rasterize([placed], (side, side)), square, LIGHT, scale * horse.size)
        scene = cv2.resize(scene, (MEADOW_WIDTH, MEADOW_HEIGHT), interpolation=cv2.INTER_AREA)
        camera = camera_matrix(t)
        frames.append(cv2.warpAffine(scene, camera, (WIDTH, HEIGHT))[..., :3])
        in_meadow = np.add(joints[:, :2], (left, 0)) / SUPERSAMPLING
        points.append(in_meadow @ camera[:, :2].T + camera[:, 2])
    clip = (255 * np.clip(frames, 0, 1)).round().astype(np.uint8)
    return clip, dict(zip(horse.names, np.stack(points, axis=1)))
