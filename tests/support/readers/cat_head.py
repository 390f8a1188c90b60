"""Cat Head: images with a .cat file each, one of them broken, and the lists of Zhang et al."""

import cv2
import numpy as np

POINTS = np.array(
    [[40, 50], [70, 50], [55, 70], [30, 40], [28, 10], [45, 30], [65, 30], [82, 10], [80, 40]]
)


def write(root):
    """Write 12 images in two folders; points move 1 pixel right in each."""
    names = []
    for number in range(12):
        folder = root / f"CAT_0{number // 6}"
        folder.mkdir(parents=True, exist_ok=True)
        path = folder / f"{number:08d}_{number:03d}.jpg"
        cv2.imwrite(str(path), np.full((100, 120, 3), 20 * number, np.uint8))
        numbers = " ".join(map(str, (POINTS + np.array([number, 0])).ravel()))
        path.with_name(f"{path.name}.cat").write_text("9 1 2" if number == 1 else f"9 {numbers} ")
        names.append(f"{folder.name}/{path.name}")
    (root / "cat_train_images.txt").write_text("\n".join(names[:9]))
    (root / "cat_test_images.txt").write_text("\n".join(names[9:]) + "\n")
