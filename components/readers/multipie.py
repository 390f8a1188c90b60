"""Multi-PIE: the landmarks of faces seen from the front, as a prior."""

import re
from collections import defaultdict
from collections.abc import Iterator
from pathlib import Path

import numpy as np

from components.data.formats.mat_cdf import read_mat
from components.data.formats.pts import FACE_EDGES, FACE_FLIPS, FACE_NAMES
from components.data.media.boxes import squares_around
from components.data.media.files import natural_sort_key
from registry.raw import About, RawClip
from registry.roles import READERS

# subject, session, recording, camera, flash
LABEL_PATTERN = re.compile(r"(\d+)_\d+_\d+_.*_lm\.mat")


@READERS.register_module("readers/multipie")
class MultiPIE:
    """Poses without images, in square crops around the points; one clip per person.

    Profile views, which have 39 points instead of 68, are not used.

    Args:
        raw: folder with the landmark files 001_01_01_051_07_lm.mat ..., at any depth.
        scale: side of the square crop, as a multiple of the longer side of the points' bounding
            box.

    Raises:
        FileNotFoundError: there is no such file.

    Source: keypointgan sec 5.2
    Differs: the paper does not say how faces are placed
    """

    about = About(
        title="CMU Multi-PIE, landmarks",
        origin="www.cs.cmu.edu/afs/cs/project/PIE/MultiPie, on application",
        licence="commercial licence agreement, research use",
        layout="the landmark files <subject>_<session>_<recording>_<camera>_<flash>_lm.mat, with "
        "the variable pts; images are not needed",
    )
    keypoint_names = FACE_NAMES
    edges = FACE_EDGES
    flip_pairs = FACE_FLIPS

    def __init__(self, *, raw: str, scale: float = 1.7) -> None:
        self.scale = scale
        self.files: defaultdict[str, list[Path]] = defaultdict(list)
        for path in sorted(Path(raw).rglob("*_lm.mat"), key=natural_sort_key):
            if match := LABEL_PATTERN.fullmatch(path.name):
                self.files[match[1]].append(path)
        if not self.files:
            raise FileNotFoundError(
                f"readers/multipie: no file such as 001_01_01_051_07_lm.mat in '{raw}' or below."
            )

    def clips(self) -> Iterator[RawClip]:
        """Yield ``001`` ..., a clip per person."""
        for person, files in sorted(self.files.items()):
            points = {path.name[:-7]: np.asarray(read_mat(path)["pts"], float) for path in files}
            frontal = {name: xy - 1 for name, xy in points.items() if xy.shape == (68, 2)}
            if frontal:
                xy = np.stack(list(frontal.values()))
                yield RawClip(
                    name=person,
                    images=None,
                    split="prior",
                    identity=person,
                    frames=list(frontal),
                    boxes=squares_around(xy, self.scale),
                    xy=xy,
                )
