"""UvA-NEMO: faces that begin to smile."""

from components.data.sources.train_test_videos import LAYOUT, SplitVideoReader
from registry.raw import About
from registry.roles import READERS


@READERS.register_module("readers/nemo")
class Nemo(SplitVideoReader):
    """One clip per video.

    Args:
        raw: folder with train and test, or with the videos themselves.

    Raises:
        FileNotFoundError: there is no video.

    Source: monkeynet sec 4; fomm sec 4
    """

    about = About(
        title="UvA-NEMO smiles",
        origin="www.uva-nemo.org, on request; cut as in github.com/AliaksandrSiarohin/monkey-net",
        licence="research only",
        layout=LAYOUT,
    )
