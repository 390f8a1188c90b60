"""Tai-Chi-HD: people practising Tai Chi, filmed from far."""

from __future__ import annotations

from collections.abc import Iterator

from components.data.sources.train_test_videos import LAYOUT, SplitVideos
from registry.raw import About, RawClip
from registry.roles import READERS


@READERS.register_module("readers/taichi")
class Taichi:
    """One clip per video.

    Args:
        raw: folder with train and test, or with the videos themselves.

    Raises:
        FileNotFoundError: there is no video.

    Source: fomm sec 4
    """

    about = About(
        title="Tai-Chi-HD",
        origin="github.com/AliaksandrSiarohin/video-preprocessing: a list of YouTube videos, and a "
        "script that cuts them",
        licence="videos of YouTube users; research",
        layout=LAYOUT,
    )
    keypoint_names = edges = flip_pairs = ()
    image_size = 256

    def __init__(self, *, raw: str) -> None:
        self.videos = SplitVideos(raw, "taichi", self.about.origin)

    def clips(self) -> Iterator[RawClip]:
        """Yield ``train/<video>`` ..., then ``test/<video>`` ..."""
        yield from self.videos
