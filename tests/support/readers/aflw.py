"""AFLW with five points: lists, and keypoints as (y, x)."""

import cv2
import numpy as np
import scipy.io

XY = np.array([[30.0, 40], [70, 40], [50, 60], [35, 80], [65, 80]])


def write(root):
    """Write three faces for training and two for testing."""
    (root / "output").mkdir(parents=True)
    for split, count in (("train", 3), ("test", 2)):
        names = [f"{split}_{k}.jpg" for k in range(count)]
        for k, name in enumerate(names):
            cv2.imwrite(str(root / "output" / name), np.full((100, 100, 3), 40 * k, np.uint8))
        (root / f"aflw_{split}_images.txt").write_text("\n".join(names))
        gt = np.tile(XY[:, ::-1], (count, 1, 1))
        scipy.io.savemat(
            root / f"aflw_{split}_keypoints.mat", {"gt": gt, "hw": np.full((count, 2), 100.0)}
        )
