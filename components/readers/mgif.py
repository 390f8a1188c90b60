"""MGIF: animated GIFs of running animals."""

from components.data.sources.train_test_videos import LAYOUT, SplitVideoReader
from registry.raw import About
from registry.roles import READERS


@READERS.register_module("readers/mgif")
class MGif(SplitVideoReader):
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
