"""Penn Action: frames and labels; some label files store small unsigned integers."""

import cv2
import numpy as np
import scipy.io

FRAMES = 4


def write(root, videos=4, actions=("squat",)):
    """Write videos; joint j of frame t (from 0) is at pixel (20 + t + 3 j, 10 + 4 j)."""
    number = 0
    for action in actions:
        for _ in range(videos):
            number += 1
            frames = root / f"frames/{number:04d}"
            frames.mkdir(parents=True)
            (root / "labels").mkdir(exist_ok=True)
            for t in range(FRAMES):
                cv2.imwrite(
                    str(frames / f"{t + 1:06d}.jpg"), np.full((90, 120, 3), 40 * t, np.uint8)
                )
            t, j = np.arange(FRAMES)[:, None], np.arange(13)
            labels = {
                "action": action,
                "pose": "front",
                "x": 21.0 + t + 3 * j,  # counted from 1
                "y": 11.0 + 0 * t + 4 * j,
                "visibility": np.ones((FRAMES, 13)),
                "train": 1 if number % 4 else -1,
                "bbox": np.tile([11.0, 6.0, 81.0, 66.0], (FRAMES, 1)),
                "dimensions": np.array([[90, 120, FRAMES]], np.uint8),
                "nframes": FRAMES,
            }
            scipy.io.savemat(root / f"labels/{number:04d}.mat", labels)
