"""MPI-INF-3DHP: poses of the training sequences as a prior, and the annotated test frames."""

import re
from collections.abc import Iterator
from functools import partial
from pathlib import Path

import numpy as np

from components.data.formats.mat_cdf import read_mat
from components.data.media.boxes import squares_around
from components.data.media.files import natural_sort_key
from components.data.media.frame_iterators import iter_images
from registry.raw import About, RawClip
from registry.roles import READERS

ARM_JOINTS = ("clavicle", "shoulder", "elbow", "wrist", "hand")
LEG_JOINTS = ("hip", "knee", "ankle", "foot", "toe")
# the 17 joints of the test annotations, among the 28
TEST_JOINTS = (7, 5, 14, 15, 16, 9, 10, 11, 23, 24, 25, 18, 19, 20, 4, 3, 6)
BOX_SCALE = 1.25  # side of the squares, as a multiple of the longer side of the joints' box


@READERS.register_module("readers/mpi_3dhp")
class MPI3DHP:
    """Poses without images of S1 to S8, split "prior", and frames of TS1 to TS6, split "test".

    Args:
        raw: folder with S1/Seq1/annot.mat ... and, for the test, TS1/annot_data.mat and
            TS1/imageSequence/img_000001.jpg ..., also in mpi_inf_3dhp_test_set.
        cameras: indices among the 14 cameras; the defaults are at chest height and below.
        stride: use every stride-th pose of the training sequences.

    Raises:
        FileNotFoundError: there is neither an annot.mat nor an annot_data.mat.

    Source: keypointgan sec 5.1
    """

    about = About(
        title="MPI-INF-3DHP",
        origin="vcai.mpi-inf.mpg.de/3dhp-dataset",
        licence="non-commercial research",
        layout="S1 ... S8, each with Seq1/annot.mat and Seq2/annot.mat; for the test also "
        "mpi_inf_3dhp_test_set/TS1 ... TS6 with annot_data.mat and imageSequence",
    )
    keypoint_names = (
        *("spine3", "spine4", "spine2", "spine", "pelvis", "neck", "head", "head_top"),
        *(f"{side}_{part}" for side in ("left", "right") for part in ARM_JOINTS),
        *(f"{side}_{part}" for side in ("left", "right") for part in LEG_JOINTS),
    )
    edges = (
        *((4, 3), (3, 2), (2, 0), (0, 1), (1, 5), (5, 6), (6, 7)),
        *((5, 8), (8, 9), (9, 10), (10, 11), (11, 12), (5, 13), (13, 14), (14, 15), (15, 16)),
        *((16, 17), (4, 18), (18, 19), (19, 20), (20, 21), (21, 22), (4, 23), (23, 24), (24, 25)),
        *((25, 26), (26, 27)),
    )
    flip_pairs = (*((j, j + 5) for j in range(8, 13)), *((j, j + 5) for j in range(18, 23)))

    def __init__(
        self, *, raw: str, cameras: tuple[int, ...] = (0, 1, 2, 4, 5, 6, 7, 8), stride: int = 10
    ) -> None:
        self.cameras, self.stride = cameras, stride
        self.training = sorted(Path(raw).rglob("annot.mat"), key=natural_sort_key)
        self.testing = sorted(Path(raw).rglob("annot_data.mat"), key=natural_sort_key)
        if not self.training and not self.testing:
            raise self.about.not_found(
                f"readers/mpi_3dhp: no S1/Seq1/annot.mat in '{raw}' or below"
            )

    def clips(self) -> Iterator[RawClip]:
        """Yield ``S1/Seq1/camera0`` ..., then ``TS1`` ..."""
        for path in self.training:
            subject, sequence = path.parts[-3:-1]
            cells = read_mat(path)["annot2"].ravel()
            for camera in self.cameras:
                xy = np.asarray(cells[camera], np.float64).reshape(-1, 28, 2)[:: self.stride]
                yield RawClip(
                    name=f"{subject}/{sequence}/camera{camera}",
                    images=None,
                    split="prior",
                    identity=subject,
                    file=f"{subject}/{sequence}/annot.mat",
                    frames=[f"{t * self.stride:06d}" for t in range(len(xy))],
                    boxes=squares_around(xy, BOX_SCALE),
                    xy=xy,
                )
        for path in self.testing:
            name, mat = path.parent.name, read_mat(path)
            # MATLAB's axes: (2, 17, 1, T)
            points = np.asarray(mat["annot2"], np.float64).reshape(2, 17, -1, order="F")
            valid = np.flatnonzero(np.asarray(mat["valid_frame"]).ravel())
            xy = np.full((points.shape[2], 28, 2), np.nan)
            xy[:, TEST_JOINTS] = points.transpose(2, 1, 0)
            files = [path.parent / "imageSequence" / f"img_{t + 1:06d}.jpg" for t in valid]
            yield RawClip(
                name=name,
                images=partial(iter_images, files),
                split="test",
                identity=re.sub(r"\W", "", name),
                file=f"{name}/imageSequence",
                frames=[file.stem for file in files],
                boxes=squares_around(xy, BOX_SCALE)[valid],
                xy=xy[valid],
            )
