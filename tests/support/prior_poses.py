"""Generated poses of a person, their tables, and clips in which a square moves."""

from pathlib import Path

import cv2
import numpy as np

NAMES = ("nose", "left_shoulder", "right_shoulder", "left_wrist", "right_wrist")
SIZE = (64, 64)


def make_poses(count=20):
    """Return upright poses (count, 5, 2) in the middle of an image of `SIZE`, in pixels."""
    mean = np.array([[32, 14], [41, 26], [23, 26], [46, 48], [18, 48]]) - 0.5
    return mean + np.random.default_rng(0).uniform(-2, 2, (count, 5, 2))


def make_body_25b(count=6):
    """Return x, y and scores (count, 25, 3) of a standing person, in fractions of the image."""
    # eye, ear, shoulder, elbow, wrist, hip, knee and ankle
    left = [(2, 12), (4, 13), (10, 24), (13, 38), (14, 50), (6, 52), (7, 70), (7, 88)]
    foot = [(8, 93), (11, 92), (6, 90)]
    points = [(0, 14), *((side * x, y) for x, y in left for side in (1, -1)), (0, 19), (0, 6)]
    points += [(side * x, y) for side in (1, -1) for x, y in foot]
    xy = np.add(points, (50, 0)) + np.random.default_rng(0).uniform(-1, 1, (count, 25, 2))
    return np.dstack([xy / 100, np.ones((count, 25))])


def write_rows(rows, file="poses.csv"):
    Path(file).parent.mkdir(exist_ok=True)
    Path(file).write_text("".join(",".join(map(str, row)) + "\n" for row in rows))
    return file


def write_poses(values, file="poses.csv", names=NAMES, axes="xy", title="{name}_{axis}"):
    """Write values (N, K, axes) as a wide table that has a class, but names no image."""
    header = [title.format(name=name, axis=axis) for name in names for axis in axes]
    return write_rows([["class", *header], *(["wave", *pose.ravel()] for pose in values)], file)


def read_all(prior):
    return np.stack([prior.keypoints(index) for index in range(len(prior))])


def write_clip(folder, length=4, size=SIZE, box=(18, 16, 24), step=2, name="{:03d}", scene=0):
    """Write frames in which a square (left, top, side) moves to the right."""
    Path(folder).mkdir(parents=True, exist_ok=True)
    coarse = np.random.default_rng(scene).integers(0, 170, (12, 12, 1), np.uint8).repeat(3, axis=2)
    left, top, side = box
    for t in range(length):
        image = cv2.resize(coarse, size, interpolation=cv2.INTER_NEAREST)
        image[top : top + side, left + step * t :][:, :side] = 255
        cv2.imwrite(f"{folder}/{name.format(t)}.png", image)
