"""Leeds Sports Pose: photographs of athletes with 14 joints."""

from collections.abc import Iterator
from functools import partial
from pathlib import Path

import numpy as np

from components.data.formats.mat_cdf import read_mat
from components.data.media.frame_iterators import iter_images
from components.data.media.images import image_size
from components.data.media.resize import source_window
from registry.raw import About, RawClip
from registry.roles import READERS
from registry.type_aliases import Array

NUM_TRAIN, NUM_TEST = 1000, 1000


@READERS.register_module("readers/lsp")
class LSP:
    """Whole photographs, padded to squares; the first 1,000 are "train" and the others "test".

    The crop does not depend on the labels. Left and right are the person's own. Each photograph is
    a clip of its own, such as ``im0001``, so read the set with ``pair="same"``.

    Args:
        raw: folder with joints.mat and images.

    Attributes:
        notes: warnings about parts of the release that the folder lacks.

    Raises:
        FileNotFoundError: there is no joints.mat.
        ValueError: joints.mat is damaged, or belongs to another dataset.

    Source: none; Johnson and Everingham (2010)
    """

    about = About(
        title="Leeds Sports Pose",
        origin="sam.johnson.io/research/lsp.html",
        licence="none stated; cite Johnson and Everingham, BMVC 2010",
        layout="joints.mat and images/im0001.jpg to im2000.jpg",
        counts={"train": (NUM_TRAIN, NUM_TRAIN), "test": (NUM_TEST, NUM_TEST)},
    )
    keypoint_names = (
        *("right_ankle", "right_knee", "right_hip", "left_hip", "left_knee", "left_ankle"),
        *("right_wrist", "right_elbow", "right_shoulder"),
        *("left_shoulder", "left_elbow", "left_wrist", "neck", "head_top"),
    )
    edges = (
        *((0, 1), (1, 2), (2, 12), (3, 12), (3, 4), (4, 5)),
        *((6, 7), (7, 8), (8, 12), (9, 12), (9, 10), (10, 11), (12, 13)),
    )
    flip_pairs = ((3, 2), (4, 1), (5, 0), (9, 8), (10, 7), (11, 6))
    image_size = 256
    lossless = True

    def __init__(self, *, raw: str) -> None:
        self.raw = Path(raw)
        if not (file := self.raw / "joints.mat").is_file():
            raise self.about.not_found(f"readers/lsp: no '{file}'", "that holds this file")
        self._joints = _read_joints(file, len(self.keypoint_names))
        self.notes: list[str] = []
        if len(self._joints) != NUM_TRAIN + NUM_TEST:
            self.notes.append(
                f"'{file}' has {len(self._joints)} people, not the {NUM_TRAIN + NUM_TEST} of the "
                "release: scores cannot be compared with others"
            )

    def clips(self) -> Iterator[RawClip]:
        """Yield a clip of one frame per photograph."""
        for number, joints in enumerate(self._joints, 1):
            file = f"images/im{number:04d}.jpg"
            yield RawClip(
                name=Path(file).stem,
                images=partial(iter_images, [self.raw / file]),
                split="train" if number <= NUM_TRAIN else "test",
                file=file,
                boxes=_square_around(self.raw / file),
                xy=joints[None, :, :2] - 1,  # MATLAB counts from 1
                visible=np.where(joints[None, :, 2] > 0, 1, 2),  # the flag marks hidden joints
            )


def _read_joints(file: Path, count: int) -> Array:
    """Return x, y and the flag (N, count, 3)."""
    try:
        joints: Array = read_mat(file)["joints"]
        if joints.ndim != 3 or joints.shape[:2] != (3, count):
            raise ValueError(f"the shape is {joints.shape}, not (3, {count}, people)")
    except (OSError, ValueError, KeyError, IndexError, TypeError) as error:
        raise ValueError(
            f"readers/lsp: '{file}' has no joints of Leeds Sports Pose ({error}). Download the "
            "original set again; the extended one is another set."
        ) from error
    return joints.T.astype(float)


def _square_around(file: Path) -> Array | None:
    """Return the box (1, 4) that pads a photograph to a square; None if it is unreadable."""
    try:
        return np.array([source_window(image_size(file), "pad", None)], float)
    except OSError:
        return None
