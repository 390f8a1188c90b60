"""Frames in which a dark animal crosses a light floor, and its keypoints."""

import json

import cv2
import numpy as np

NAMES = ("snout", "left_ear", "right_ear", "tail")
SIZE = np.array((320, 240))
CENTERS = np.array([(50 + 30 * t, 40 + 9 * t + 25 * (t % 3)) for t in range(8)], float)
POINTS = CENTERS[:, None] + [(16, 0), (8, -6), (8, 6), (-16, 0)]  # (8, 4, 2)


def picture(t):
    """Return frame t, (240, 320) uint8."""
    frame = np.full(SIZE[::-1], 170, np.uint8)
    cv2.ellipse(frame, CENTERS[t].astype(int).tolist(), (19, 10), 0, 0, 360, 25, -1)
    return frame


def write_frames(folder, name="{}.png"):
    """Write all frames, and return their folder."""
    folder.mkdir(parents=True, exist_ok=True)
    for t in range(len(POINTS)):
        cv2.imwrite(str(folder / name.format(t)), picture(t))
    return folder


def write_table(file, points, names=NAMES, size=None):
    """Write a wide table, which states `size` if it is given; return its path as text."""
    header = ["file", *(f"{name}_{axis}" for name in names for axis in "xy")]
    rows = [[f"{t}.png", *xy.ravel()] for t, xy in enumerate(points)]
    if size is not None:
        header, rows = [*header, "width", "height"], [[*row, *size] for row in rows]
    file.write_text("".join(",".join(map(str, row)) + "\n" for row in (header, *rows)))
    return str(file)


def write_coco(file, instances, name="{}.png", size=SIZE):
    """Write pairs of a frame number and its keypoints; return the path as text."""
    instances, (width, height) = list(instances), map(int, size)
    images = [
        {"id": t, "file_name": name.format(t), "width": width, "height": height}
        for t in dict(instances)
    ]
    objects = [
        {"image_id": t, "category_id": 1, "keypoints": [v for p in xy.tolist() for v in (*p, 2)]}
        for t, xy in instances
    ]
    categories = [{"id": 1, "keypoints": NAMES}]
    file.write_text(
        json.dumps({"images": images, "annotations": objects, "categories": categories})
    )
    return str(file)
