"""Fashion videos: a woman turns in front of a white wall."""

from __future__ import annotations

from collections.abc import Iterator

from components.data.sources.train_test_videos import LAYOUT, SplitVideos
from registry.raw import About, RawClip
from registry.roles import READERS


@READERS.register_module("readers/fashion")
class Fashion:
    """One clip per video.

    Args:
        raw: folder with train and test, or with the videos themselves.

    Raises:
        FileNotFoundError: there is no video.

    Source: fomm sec 4
    """

    about = About(
        title="Fashion videos (DwNet)",
        origin="vision.cs.ubc.ca/datasets/fashion",
        licence="CC BY-NC 4.0, as far as remembered",
        layout=LAYOUT,
    )
    keypoint_names = edges = flip_pairs = ()
    image_size = 256

    def __init__(self, *, raw: str) -> None:
        self.videos = SplitVideos(raw, "fashion", self.about.origin)

    def clips(self) -> Iterator[RawClip]:
        """Yield ``train/<video>`` ..., then ``test/<video>`` ..."""
        yield from self.videos
