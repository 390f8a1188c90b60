"""Tai-Chi-HD: people practising Tai Chi, filmed from far."""

from components.data.sources.train_test_videos import LAYOUT, SplitVideoReader
from registry.raw import About
from registry.roles import READERS


@READERS.register_module("readers/taichi")
class Taichi(SplitVideoReader):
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
