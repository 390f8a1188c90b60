"""KTH actions: grey videos of 25 persons, cut to the ranges in which the person is visible."""

import re
from collections.abc import Iterator
from functools import partial
from pathlib import Path
from typing import Literal

from components.data.media.files import natural_sort_key
from components.data.media.frame_iterators import iter_video_frames
from registry.raw import About, RawClip
from registry.roles import READERS

VIDEO_PATTERN = re.compile(r"person(\d\d)_([a-z]+)_d(\d)_uncomp\.avi")
RANGES_FILE = "00sequences.txt"
TEST_PERSONS = {  # persons for testing
    "17-25": range(17, 26),  # PredRNN and its followers
    "21-25": range(21, 26),  # SVG, DRNET
    "original": (2, 3, 5, 6, 7, 8, 9, 10, 22),  # Schuldt et al.
}


@READERS.register_module("readers/kth")
class KTH:
    """One clip per range of 00sequences.txt: between two ranges, the person is often out of view.

    Args:
        raw: folder with the videos of the six zips, in one folder or in one per action, and
            00sequences.txt.
        test_persons: which persons are the test set.

    Raises:
        FileNotFoundError: there is no video or no 00sequences.txt.
    """

    about = About(
        title="KTH human actions",
        origin="www.csc.kth.se/cvap/actions",
        licence="none stated; cite Schuldt, Laptev, Caputo, ICPR 2004",
        size="1.1 GB",
        layout="person01_boxing_d1_uncomp.avi ... of the six zips, in one folder or in one per "
        "action, and 00sequences.txt",
        counts={"": (2391, 0)},
    )
    keypoint_names = edges = flip_pairs = ()

    def __init__(
        self, *, raw: str, test_persons: Literal["17-25", "21-25", "original"] = "17-25"
    ) -> None:
        self.videos = sorted(Path(raw).rglob("person*_uncomp.avi"), key=natural_sort_key)
        tables = sorted(Path(raw).rglob(RANGES_FILE))
        if not self.videos or not tables:
            missing = f"no {RANGES_FILE}" if self.videos else "no person*_uncomp.avi"
            raise FileNotFoundError(
                f"readers/kth: there is {missing} in '{raw}' or below. Get the six zips and "
                f"{RANGES_FILE} from {self.about.origin}."
            )
        text = tables[0].read_text(encoding="latin-1")
        self.ranges = {
            name: [(int(a), int(b)) for a, b in re.findall(r"(\d+)\s*-\s*(\d+)", rest)]
            for name, rest in re.findall(r"(person\d\d_[a-z]+_d\d)\s+frames\s+(.*)", text)
        }
        self.test = TEST_PERSONS[test_persons]

    def clips(self) -> Iterator[RawClip]:
        """Yield ``person01/boxing_d1/1`` ..., in the order of the persons."""
        for path in self.videos:
            match = VIDEO_PATTERN.fullmatch(path.name)
            if not match:
                continue
            person, action, scene = match.groups()
            for number, (first, last) in enumerate(self.ranges.get(path.name[:-11], ()), 1):
                frames = range(first - 1, last)
                yield RawClip(
                    name=f"person{person}/{action}_d{scene}/{number}",
                    images=partial(iter_video_frames, path, frames),
                    split="test" if int(person) in self.test else "train",
                    identity=f"person{person}",
                    file=path.name,
                    frames=[f"{t:06d}" for t in frames],
                )
