"""Fashion videos: a woman turns in front of a white wall."""

from components.data.sources.train_test_videos import LAYOUT, SplitVideoReader
from registry.raw import About
from registry.roles import READERS


@READERS.register_module("readers/fashion")
class Fashion(SplitVideoReader):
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
