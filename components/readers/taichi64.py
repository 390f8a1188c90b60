"""Tai-Chi of MoCoGAN: people practising Tai Chi, at 64 pixels."""

from __future__ import annotations

from collections.abc import Iterator

from components.data.sources.train_test_videos import LAYOUT, SplitVideos
from registry.raw import About, RawClip
from registry.roles import READERS


@READERS.register_module("readers/taichi64")
class Taichi64:
    """One clip per video.

    Args:
        raw: folder with train and test, or with the videos themselves.

    Raises:
        FileNotFoundError: there is no video.

    Source: monkeynet sec 4
    """

    about = About(
        title="Tai-Chi of MoCoGAN",
        origin="the authors of MoCoGAN (github.com/sergeytulyakov/mocogan), on request",
        licence="videos of YouTube users; research",
        layout=LAYOUT,
    )
    keypoint_names = edges = flip_pairs = ()
    image_size = 64

    def __init__(self, *, raw: str) -> None:
        self.videos = SplitVideos(raw, "taichi64", self.about.origin)

    def clips(self) -> Iterator[RawClip]:
        """Yield ``train/<video>`` ..., then ``test/<video>`` ..."""
        yield from self.videos
