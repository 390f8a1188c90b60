"""Draw recorded poses as stick figures, to show how their files were understood."""

from __future__ import annotations

from collections.abc import Sequence
from pathlib import Path

import cv2
import numpy as np

from components.data.figure_rendering.posing import forward_kinematics
from components.data.figure_rendering.skeleton import LEFT, RIGHT, Skeleton
from components.visualization.text import title_strip
from registry.type_aliases import Array

ROWS, COLUMNS, SIDE = 3, 4, 160  # a pose has two views, each of SIDE x SIDE pixels
COLOURS = {LEFT: (0, 114, 178), RIGHT: (230, 120, 0), "": (70, 70, 70)}
TITLE = "Each pose from the front and from its right. Its left side is blue, and its right orange."
# The rows give the image's x and y, and the nearness to the viewer.
VIEWS = np.array([[(1, 0, 0), (0, -1, 0), (0, 0, 1)], [(0, 0, 1), (0, -1, 0), (-1, 0, 0)]])


def draw_pose_sheet(skeleton: Skeleton, files: Sequence[Path], poses: Sequence[Array]) -> Array:
    """Return twelve poses from all over the files as one image (H, W, 3) uint8 RGB.

    Args:
        skeleton: the species.
        files: whose names are written above their poses.
        poses: of each file, rotation vectors (N, J, 3); NaN for a joint that stays at rest.
    """
    # Each file gets the same room, so that a short one which was misread shows too.
    places = (np.arange(ROWS * COLUMNS) + 0.5) * len(files) / (ROWS * COLUMNS)
    cells = []
    for place in places:
        file, own = files[int(place)], poses[int(place)]
        pose = np.nan_to_num(own[int(place % 1 * len(own))])
        joints, _ = forward_kinematics(skeleton, skeleton.rest, pose)
        views = np.hstack([_draw_view(skeleton, joints @ view.T) for view in VIEWS])
        cells.append(np.vstack((title_strip(file.name, 2 * SIDE), views)))
    rows = [np.hstack(cells[start : start + COLUMNS]) for start in range(0, len(cells), COLUMNS)]
    return np.vstack((title_strip(TITLE, 2 * SIDE * COLUMNS), *rows))


def _draw_view(skeleton: Skeleton, joints: Array) -> Array:
    image = np.full((SIDE, SIDE, 3), 245, np.uint8)
    low, high = joints[:, :2].min(axis=0), joints[:, :2].max(axis=0)
    scale = 0.9 * SIDE / max(skeleton.size, *(high - low))
    pixels = np.rint((joints[:, :2] - (low + high) / 2) * scale + SIDE / 2).astype(int).tolist()
    for joint in np.argsort(joints[:, 2]):
        colour = next(c for side, c in COLOURS.items() if skeleton.names[joint].startswith(side))
        if (parent := skeleton.parents[joint]) >= 0:
            cv2.line(image, pixels[parent], pixels[joint], colour, 2, cv2.LINE_AA)
        if joint in skeleton.keypoints:
            cv2.circle(image, pixels[joint], 3, colour, -1, cv2.LINE_AA)
    return image
