"""Simplified Human3.6M: frames with their masks and joints."""

import cv2
import numpy as np
import scipy.io

SUBJECTS = ("S1", "S5", "S6", "S7", "S8", "S9", "S11")
ACTIVITIES = ("Directions", "Discussion", "Greeting", "Posing", "Waiting", "Walking")


def write(root, sequences=tuple(f"{name}.5484" for name in ACTIVITIES), last=24):
    """Write frames 2, 4 ... last, whose red tells the number, of each subject."""
    for subject in SUBJECTS:
        for sequence in sequences:
            for kind in ("WithBackground", "BackgroudMask", "Landmarks"):
                (root / subject / kind / sequence).mkdir(parents=True)
            for n in range(2, last + 2, 2):
                image = np.zeros((128, 128, 3), np.uint8)
                image[..., 2] = 10 * n  # red, as OpenCV stores blue first
                mask = np.zeros((128, 128), np.uint8)
                mask[:, :64] = 255
                y, x = np.linspace(0, 0.31, 32), np.full(32, n / 128)
                folder = root / subject
                cv2.imwrite(str(folder / "WithBackground" / sequence / f"{n}.jpg"), image)
                cv2.imwrite(str(folder / "BackgroudMask" / sequence / f"{n}.png"), mask)
                scipy.io.savemat(
                    folder / "Landmarks" / sequence / f"{n}.mat",
                    {"keypoints_2d": np.column_stack([y, x])},
                )
