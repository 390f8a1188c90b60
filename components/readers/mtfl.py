"""MTFL: photographs of faces with five points; its test part is the AFLW of the papers."""

from collections import Counter
from collections.abc import Iterator
from functools import partial
from pathlib import Path, PurePosixPath

import numpy as np

from components.data.formats.text import local_name, read_text
from components.data.media.frame_iterators import iter_images
from registry.raw import About, RawClip
from registry.roles import READERS
from registry.type_aliases import Array

NUM_TRAIN, NUM_AFLW_FIT, NUM_AFLW_TEST = 10000, 1995, 1000
NUM_POINTS = 5
NUM_ATTRIBUTES = 4  # gender, smile, glasses and head pose, which are not kept


@READERS.register_module("readers/mtfl")
class MTFL:
    """Whole photographs, stored without loss; splits "train", "aflw_fit" and "aflw_test".

    "train" is training.txt, whose faces are not cropped as those of AFLW are. "aflw_fit" is the
    first 1,995 rows of testing.txt and "aflw_test" the other 1,000; together they are the test set
    of AFLW in Thewlis et al. Each photograph is a clip of its own, such as
    ``AFLW/0001-image20056``, so that intervals and cross-validation treat it as one sample and
    nothing is tracked from one face to the next. Read the set with ``pair="same"``.

    Args:
        raw: folder with testing.txt and AFLW, and optionally training.txt, lfw_5590 and net_7876.

    Attributes:
        notes: warnings about parts of the release that the folder lacks.

    Raises:
        FileNotFoundError: there is no testing.txt.
        ValueError: a row of a list is damaged; the message names its line.

    Source: imm sec 4
    Differs: the papers fit on 10,122 other faces of AFLW, which are not part of MTFL, and score all
        of testing.txt; Zhang et al. and IMM use other crops of AFLW, those of readers/aflw
    """

    about = About(
        title="MTFL, with the test faces of AFLW",
        origin="mmlab.ie.cuhk.edu.hk/projects/TCDCN.html",
        licence="none stated; cite Zhang, Luo, Loy, Tang, ECCV 2014",
        layout="testing.txt and AFLW, and if at hand training.txt, lfw_5590 and net_7876",
        counts={
            "train": (NUM_TRAIN, NUM_TRAIN),
            "aflw_fit": (NUM_AFLW_FIT, NUM_AFLW_FIT),
            "aflw_test": (NUM_AFLW_TEST, NUM_AFLW_TEST),
        },
    )
    keypoint_names = ("left_eye", "right_eye", "nose", "left_mouth", "right_mouth")  # in the image
    edges = ((0, 2), (1, 2), (2, 3), (2, 4), (3, 4))
    flip_pairs = ((0, 1), (3, 4))
    image_size = 150  # of the AFLW faces
    lossless = True

    def __init__(self, *, raw: str) -> None:
        self.raw = Path(raw)
        training, testing = self.raw / "training.txt", self.raw / "testing.txt"
        if not testing.is_file():
            raise self.about.not_found(f"readers/mtfl: no '{testing}'", "that holds this list")
        aflw = _read_list(testing)
        self.splits = {"aflw_fit": aflw[:NUM_AFLW_FIT], "aflw_test": aflw[NUM_AFLW_FIT:]}
        self.notes: list[str] = []
        if len(aflw) != NUM_AFLW_FIT + NUM_AFLW_TEST:
            self.notes.append(
                f"'{testing}' has {len(aflw)} faces, not the {NUM_AFLW_FIT + NUM_AFLW_TEST} of the "
                "release: scores cannot be compared with others"
            )
        if training.is_file():
            self.splits["train"] = _read_list(training)
        else:
            self.notes.append(f"no '{training}', so the set has no split 'train'")

    def clips(self) -> Iterator[RawClip]:
        """Yield a clip of one frame per row, in the order of testing.txt, then of training.txt."""
        seen: Counter[str] = Counter()
        for split, rows in self.splits.items():
            for file, xy in rows:
                name = file.removesuffix(PurePosixPath(file).suffix)
                seen[name] += 1  # a photograph may be listed once for each of its faces
                yield RawClip(
                    name=name if seen[name] == 1 else f"{name} ({seen[name]})",
                    images=partial(iter_images, [self.raw / file]),
                    split=split,
                    file=file,
                    xy=xy[None],
                )


def _read_list(path: Path) -> list[tuple[str, Array]]:
    """Return the file and the points (5, 2) of each row, with pixel centres at integers from 0."""
    rows = []
    for number, line in enumerate(read_text(path).splitlines(), 1):
        if not line.strip():
            continue
        file, *fields = line.strip().rsplit(maxsplit=2 * NUM_POINTS + NUM_ATTRIBUTES)
        try:
            values = np.array(fields, float)
        except ValueError:
            values = np.empty(0)
        if len(values) != 2 * NUM_POINTS + NUM_ATTRIBUTES:
            raise ValueError(
                f"readers/mtfl: '{path}', line {number}: expected a file, x1 to x5, y1 to y5 and "
                "four attributes. Correct the line, or download the list again."
            )
        xy = values[: 2 * NUM_POINTS].reshape(2, NUM_POINTS).T - 1  # MATLAB counts from 1
        rows.append((local_name(file), xy))
    return rows
