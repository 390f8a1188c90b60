"""DeepFashion, in-shop: six items."""

from pathlib import Path

import cv2
import numpy as np

VIEWS = ("1_front", "2_side", "3_back", "4_full", "7_additional")


def deepfashion(root, flat=False, items=6):
    """Write items of two categories; the item's number is the grey value of its images."""
    for n in range(items):
        sex, category = (("WOMEN", "Tees_Tanks"), ("MEN", "Denim"))[n % 2]
        for view in VIEWS:
            path = Path(root, f"Img/img/{sex}/{category}/id_{n:08d}/01_{view}.jpg")
            if flat:
                view = view.replace("_", "")
                path = Path(root, f"fashion{sex}{category}id{n:08d}01_{view}.jpg")
            path.parent.mkdir(parents=True, exist_ok=True)
            cv2.imwrite(str(path), np.full((12, 10, 3), 20 * n, np.uint8))
    return str(root)


def write(root):
    """Write the images."""
    deepfashion(root)
