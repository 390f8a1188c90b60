"""Leeds Sports Pose: joints.mat of all 2,000 people, and the photographs of a few."""

import cv2
import numpy as np
import scipy.io

NUMBERS = (1, 2, 3, 4, 1001, 1002, 1003, 1004)  # that have a photograph
XY = np.array([[6.0 + 8 * (j % 4), 8 + 4 * j] for j in range(14)])  # from 0, in 40 x 64 pixels


def write(root):
    """Write photographs with a white dot on the last joint."""
    (root / "images").mkdir(parents=True)
    for number in NUMBERS:
        image = np.full((64, 40, 3), 10 * (number % 10), np.uint8)
        cv2.circle(image, XY[-1].astype(int).tolist(), 2, (255, 255, 255), -1)
        cv2.imwrite(str(root / f"images/im{number:04d}.jpg"), image)
    joints = np.tile(np.column_stack((XY + 1, np.arange(14) == 0)), (2000, 1, 1))
    scipy.io.savemat(root / "joints.mat", {"joints": joints.T})
