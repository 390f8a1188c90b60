"""300-W: images and .pts files, with the blanks and line endings that occur."""

import cv2
import numpy as np

from components.readers.ibug_300w import PARTS


def points(row):
    """68 points on an ellipse around (100, 80 + row), in pixels from 0."""
    turn = np.arange(68) * 2 * np.pi / 68
    return np.stack([100 + 40 * np.cos(turn), 80 + row + 30 * np.sin(turn)], -1)


def write(root):
    """Write two images of each part; one name has a blank."""
    for part in PARTS:
        folder = root / part
        folder.mkdir(parents=True)
        for row in range(2):
            stem = folder / (f"image_{row} _1" if part == "ibug" else f"image_{row}")
            suffix = ".png" if row else ".jpg"
            cv2.imwrite(f"{stem}{suffix}", np.full((160, 200, 3), 100 + 50 * row, np.uint8))
            lines = "\r\n".join(f"{x:.6f} {y:.6f}" for x, y in points(row) + 1)
            text = f"version: 1\r\nn_points: {' ' * row}68\r\n{{\r\n{lines}\r\n}}\r\n"
            stem.with_name(f"{stem.name}.pts").write_text(text, newline="")
