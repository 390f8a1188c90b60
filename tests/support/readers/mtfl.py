"""MTFL: lists written on Windows, with all x before all y, counted from 1."""

import cv2
import numpy as np

XY = np.array([[45, 50], [100, 52], [75, 80], [55, 105], [95, 108]])  # column and row, from 0
ROWS_WITH_IMAGE = (0, 1, 2, 3, 4, 1994, 1995, 1996)
NUM_ROWS = 1997


def points(row):
    """Return the points of a row of a list."""
    return XY + row % 7


def aflw_name(row):
    """Return the name of a row of testing.txt; the rows are not in the order of their names."""
    return f"AFLW/{NUM_ROWS - row:04d}-image{row:05d}"


def write(root):
    """Write two training faces, and a test list that passes row 1995, with a few of its images."""
    lists = {
        "training.txt": ["lfw_5590/Ann_A_0001", "net_7876/12_0_0"],
        "testing.txt": [aflw_name(row) for row in range(NUM_ROWS)],
    }
    for file, names in lists.items():
        lines = []
        for row, name in enumerate(names):
            x, y = points(row).T
            numbers = " ".join(f"{value + 1:.6f}" for value in (*x, *y))
            lines.append(name.replace("/", "\\") + f".jpg {numbers} 1 2 2 3")
            if row in ROWS_WITH_IMAGE:
                side = 150 if file == "testing.txt" else 250
                image = np.random.default_rng(row).integers(0, 100, (side, side, 3), np.uint8)
                image[y, x] = 255
                (root / name).parent.mkdir(parents=True, exist_ok=True)
                cv2.imwrite(str(root / f"{name}.jpg"), image)
        (root / file).write_bytes("\r\n ".join([*lines, ""]).encode())
