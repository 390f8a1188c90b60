"""MGIF: animated GIFs of running animals."""

from __future__ import annotations

from collections.abc import Iterator

from components.data.sources.train_test_videos import LAYOUT, SplitVideos
from registry.raw import About, RawClip
from registry.roles import READERS


@READERS.register_module("readers/mgif")
class MGif:
    """One clip per video.

    Args:
        raw: folder with train and test, or with the videos themselves.

    Raises:
        FileNotFoundError: there is no video.

    Source: fomm sec 4
    """

    about = About(
        title="MGIF (moving GIFs)",
        origin="github.com/AliaksandrSiarohin/first-order-model, under data",
        licence="none stated",
        layout=LAYOUT,
    )
    keypoint_names = edges = flip_pairs = ()
    image_size = 256

    def __init__(self, *, raw: str) -> None:
        self.videos = SplitVideos(raw, "mgif", self.about.origin)

    def clips(self) -> Iterator[RawClip]:
        """Yield ``train/<video>`` ..., then ``test/<video>`` ..."""
        yield from self.videos
