"""A reader for ``keypoint-zoo prepare``, of videos that are sorted into splits."""

from collections.abc import Iterator
from functools import partial
from pathlib import Path

from components.data.media.frame_iterators import iter_video_frames
from registry import READERS
from registry.raw import About, RawClip


@READERS.register_module("readers/example/splits")
class Splits:
    """Read each video as one clip, of the split that its folder is named after.

    Args:
        raw: the folder that holds train/*.mp4 and test/*.mp4.

    Raises:
        FileNotFoundError: it has no such video.

    Shapes:
        a video -> RawClip whose images yields frames (H, W, 3) uint8 RGB
    """

    about = About(
        title="Videos by split",
        origin="your own recordings",
        licence="yours",
        layout="train/*.mp4 and test/*.mp4",
    )
    keypoint_names = ()  # with J names, a RawClip can have xy (T, J, 2), in pixels
    edges = ()
    flip_pairs = ()

    def __init__(self, *, raw: str) -> None:
        self.videos = [
            video for split in ("train", "test") for video in sorted(Path(raw, split).glob("*.mp4"))
        ]
        if not self.videos:
            raise FileNotFoundError(f"{raw} has no videos. It must hold {self.about.layout}.")

    def clips(self) -> Iterator[RawClip]:
        """Yield the clips, in the same order at every call."""
        for video in self.videos:
            split = video.parent.name
            # Another process reads the frames, and a lambda could not be sent to it.
            images = partial(iter_video_frames, video)
            yield RawClip(name=f"{split}/{video.stem}", images=images, split=split, file=str(video))
