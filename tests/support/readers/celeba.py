"""CelebA and MAFL: twenty faces."""

from pathlib import Path

import cv2
import numpy as np

EYE = (69, 109)


def file(n):
    return f"{n:06d}.jpg"


def celeba(root, count, suffix=".jpg"):
    """Faces 1 ... count: MAFL trains on the first ten and tests on the next two.

    The one after these is CelebA's validation, the one after that its test.
    """
    root = Path(root)
    folder = root / "Img" / ("img_align_celeba_png" if suffix == ".png" else "img_align_celeba_hq")
    for part in (folder, root / "Anno", root / "Eval", root / "MAFL"):
        part.mkdir(parents=True)
    numbers = range(1, count + 1)
    for n in numbers:
        image = np.zeros((218, 178, 3), np.uint8)
        image[..., 2] = 10 * n  # red, as OpenCV stores blue first
        cv2.circle(image, EYE, 4, (255, 255, 255), -1)
        cv2.imwrite(
            str(folder / file(n)) if suffix == ".jpg" else str(folder / f"{n:06d}.png"), image
        )
    rows = [f"{file(n)} {EYE[0]}  {EYE[1]} 107 109  {n} 135  70 152 108 154" for n in numbers]
    header = f"{count}\nlefteye_x lefteye_y righteye_x righteye_y ...\n"
    (root / "Anno/list_landmarks_align_celeba.txt").write_text(header + "\n".join(rows) + "\n")
    part = {13: 1, 14: 2}
    rows = [f"{file(n)} {part.get(n, 0)}" for n in numbers]
    (root / "Eval/list_eval_partition.txt").write_text("\n".join(rows))
    # not in order: the last tenth is that of the list
    (root / "MAFL/training.txt").write_text("\n".join(map(file, range(10, 0, -1))))
    (root / "MAFL/testing.txt").write_text(f"{file(11)}\r\n{file(12)}\r\n")
    return str(root)


def write(root):
    """Write the faces and lists."""
    celeba(root, 20)
