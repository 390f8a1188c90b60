"""Tai-Chi of MoCoGAN: people practising Tai Chi, at 64 pixels."""

from components.data.sources.train_test_videos import LAYOUT, SplitVideoReader
from registry.raw import About
from registry.roles import READERS


@READERS.register_module("readers/taichi64")
class Taichi64(SplitVideoReader):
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
    image_size = 64
