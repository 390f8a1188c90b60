"""A YOLO pose dataset as Roboflow exports it: two mice in one image, and none in another."""

import cv2
import numpy as np

CONFIG = """train: ../train/images
val: ../valid/images
test: ../test/images

kpt_shape: [3, 3]
flip_idx: [0, 2, 1]

nc: 1
names: ['mouse']
"""


def write(root):
    """Write 6 + 2 + 2 images of 200 x 100; mouse k has its nose at (20 + 100 k, 20)."""
    for split, count in (("train", 6), ("valid", 2), ("test", 2)):
        for folder in ("images", "labels"):
            (root / split / folder).mkdir(parents=True)
        for number in range(count):
            stem = f"{split}{number}_jpg.rf.0a1b"
            image = np.full((100, 200, 3), 40 * number, np.uint8)
            cv2.imwrite(str(root / split / "images" / f"{stem}.jpg"), image)
            mice = {0: 2, 5: 0}.get(number, 1) if split == "train" else 1
            lines = [
                f"0 {0.15 + k / 2} 0.4 0.1 0.4 {0.1 + k / 2} 0.2 2 {0.2 + k / 2} 0.6 1 0 0 0"
                for k in range(mice)
            ]
            (root / split / "labels" / f"{stem}.txt").write_text("\n".join(lines))
    (root / "data.yaml").write_text(CONFIG)
