"""Any folder of photographs, or of clips as folders of frames, without cropping."""

from collections.abc import Iterator
from functools import partial
from pathlib import Path

from components.data.media.frame_iterators import iter_images, iter_video_frames
from components.data.media.skipped_files import describe_skipped
from components.data.sources.find_clips import (
    RecordedClip,
    find_clips,
    make_names_unique,
)
from registry.io.folders import LeftOut
from registry.raw import About, RawClip
from registry.roles import READERS


@READERS.register_module("readers/images")
class Images:
    """One clip per folder that holds images, and per video; nothing is cropped.

    Args:
        raw: the folder.

    Attributes:
        notes: the files that were skipped.

    Raises:
        FileNotFoundError: there is no image or video.
    """

    about = About(
        title="your own photographs or clips",
        origin="your disk",
        licence="yours",
        layout="images in any folders; each folder is a clip",
    )
    keypoint_names = edges = flip_pairs = ()

    def __init__(self, *, raw: str) -> None:
        skipped: list[Path] = []
        self._clips = find_clips(Path(raw), skipped, left_out := LeftOut(OSError))
        make_names_unique(self._clips)
        self.notes = [*describe_skipped(skipped), *left_out.describe()]

    def clips(self) -> Iterator[RawClip]:
        """Yield the clips in natural order."""
        for clip in self._clips:
            if clip.reader is None:
                yield RawClip(
                    name=clip.name,
                    images=partial(iter_images, clip.images),
                    file=str(clip.path.absolute()),
                    frames=[path.name for path in clip.images],
                )
            else:
                clip.reader.warn = False  # missing frames are reported as skipped
                yield RecordedClip(
                    name=clip.name,
                    images=partial(iter_video_frames, clip.reader),
                    file=str(clip.path.absolute()),
                    reader=clip.reader,
                )
