"""AFLW as IMM uses it: cropped faces, with five points."""

from collections.abc import Iterator
from functools import partial
from pathlib import Path

import numpy as np

from components.data.formats.mat_cdf import read_mat
from components.data.media.frame_iterators import iter_images
from registry.raw import About, RawClip
from registry.roles import READERS


@READERS.register_module("readers/aflw")
class AFLW:
    """Whole images of the release of Zhang et al. (TCDCN); splits "train" and "test".

    Args:
        raw: folder with aflw_train_images.txt, aflw_train_keypoints.mat, the same for test, and the
            images in output.

    Raises:
        FileNotFoundError: a list or its keypoints are missing.

    Source: imm sec 4
    """

    about = About(
        title="AFLW, five points",
        origin="www.tugraz.at/institute/icg/research/team-bischof/lrs/downloads/aflw; lists: "
        "github.com/tomasjakab/imm",
        licence="non-commercial research",
        layout="aflw_train_images.txt, aflw_train_keypoints.mat, aflw_test_images.txt, "
        "aflw_test_keypoints.mat, and output with the images",
    )
    keypoint_names = ("left_eye", "right_eye", "nose", "left_mouth", "right_mouth")  # in the image
    edges = ((0, 2), (1, 2), (2, 3), (2, 4), (3, 4))
    flip_pairs = ((0, 1), (3, 4))

    def __init__(self, *, raw: str) -> None:
        self.raw = Path(raw)
        for split in ("train", "test"):
            for name in (f"aflw_{split}_images.txt", f"aflw_{split}_keypoints.mat"):
                if not (self.raw / name).is_file():
                    raise FileNotFoundError(
                        f"readers/aflw: no '{self.raw / name}'. The lists are part of "
                        "github.com/tomasjakab/imm."
                    )

    def clips(self) -> Iterator[RawClip]:
        """Yield ``train`` and ``test``."""
        for split in ("train", "test"):
            lines = (self.raw / f"aflw_{split}_images.txt").read_text(encoding="utf-8").split()
            # (y, x) on disk
            points = np.asarray(read_mat(self.raw / f"aflw_{split}_keypoints.mat")["gt"], float)
            yield RawClip(
                name=split,
                images=partial(iter_images, [self.raw / "output" / line for line in lines]),
                split=split,
                frames=[Path(line).with_suffix("").as_posix() for line in lines],
                xy=points[..., ::-1],
            )
