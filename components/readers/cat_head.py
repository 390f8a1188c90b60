"""Cat Head: photographs of cats with nine points on the head."""

from collections.abc import Iterator
from functools import partial
from pathlib import Path

import numpy as np

from components.data.formats.text import read_text
from components.data.media.boxes import squares_around
from components.data.media.files import natural_sort_key
from components.data.media.frame_iterators import iter_images
from registry.raw import About, RawClip
from registry.roles import READERS

SPLIT_LISTS = {"train": "cat_train_images.txt", "test": "cat_test_images.txt"}
USED_POINTS = (0, 1, 2, 3, 5, 6, 8)  # of the nine: without the tips of the ears, as Zhang et al. do


@READERS.register_module("readers/cat_head")
class CatHead:
    """Square crops around the points; one clip per split.

    If the lists of Zhang et al. (cat_train_images.txt, cat_test_images.txt) are present, they
    define the split "test"; otherwise every tenth image is in "test". The remaining images
    alternate between "train" and "prior", so that the poses of a prior are never those of the
    training images.

    Args:
        raw: folder with CAT_00 ... CAT_06, each image with its .cat file beside it, and the lists.
        scale: side of the square crop, as a multiple of the longer side of the points' bounding
            box.

    Raises:
        FileNotFoundError: there is no .cat file.

    Source: keypointgan sec 5.3
    Differs: Zhang et al. rotate and scale the heads to align the eyes; here they are
        only cropped
    """

    about = About(
        title="Cat Head",
        origin="archive.org/details/CAT_DATASET; lists: github.com/YutingZhang/lmdis-rep",
        licence="none stated; cite Zhang, Sun, Tang, ECCV 2008",
        size="2 GB",
        layout="CAT_00 ... CAT_06, each with 00000001_000.jpg and 00000001_000.jpg.cat ..., and if "
        "at hand cat_train_images.txt and cat_test_images.txt",
    )
    keypoint_names = (
        *("left_eye", "right_eye", "mouth"),
        *("left_ear_outside", "left_ear_inside", "right_ear_inside", "right_ear_outside"),
    )
    edges = ((0, 1), (0, 2), (1, 2), (0, 3), (3, 4), (4, 5), (5, 6), (6, 1))
    flip_pairs = ((0, 1), (3, 6), (4, 5))

    def __init__(self, *, raw: str, scale: float = 1.5) -> None:
        self.scale = scale
        label_files = {
            path.stem: path for path in sorted(Path(raw).rglob("*.cat"), key=natural_sort_key)
        }
        if not label_files:
            raise self.about.not_found(f"readers/cat_head: no .cat file in '{raw}' or below")
        listed = {
            split: [Path(line).name for line in path.read_text(encoding="utf-8").split()]
            for split, name in SPLIT_LISTS.items()
            for path in Path(raw).rglob(name)
        }
        names = listed.get("train", []) + listed.get("test", []) or list(label_files)
        test_names = set(listed.get("test", names[::10]))
        remaining = [name for name in names if name not in test_names]
        split_names = {
            "train": remaining[::2],
            "prior": remaining[1::2],
            "test": [n for n in names if n in test_names],
        }
        self.splits = {
            split: [label_files[name] for name in members if name in label_files]
            for split, members in split_names.items()
        }

    def clips(self) -> Iterator[RawClip]:
        """Yield ``train``, ``prior`` and ``test``."""
        for split, labels in self.splits.items():
            rows = [_read_points(label) for label in labels]
            xy = np.stack([row if row is not None else np.full((9, 2), np.nan) for row in rows])
            xy = xy[:, USED_POINTS]
            yield RawClip(
                name=split,
                images=partial(iter_images, [label.with_suffix("") for label in labels]),
                split=split,
                frames=[Path(label.stem).stem for label in labels],
                boxes=squares_around(xy, self.scale),
                xy=xy,
            )


def _read_points(label: Path) -> np.ndarray | None:
    """Return the nine points of a .cat file; None if it is one of the broken ones."""
    try:
        count, *numbers = map(float, read_text(label).split())
        return np.reshape(numbers[: 2 * int(count)], (9, 2)).astype(np.float64)
    except ValueError:
        return None
