"""Any folder of photographs, or of clips as folders of frames: whole images."""

from __future__ import annotations

from collections.abc import Iterator
from functools import partial
from pathlib import Path

from components.data.media.frame_iterators import iter_images, iter_video_frames
from components.data.sources.find_clips import find_clips
from registry.raw import About, RawClip
from registry.roles import READERS


@READERS.register_module("readers/images")
class Images:
    """One clip per folder that holds images, and per video; nothing is cut out.

    Args:
        raw: the folder.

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
        self.found = find_clips(Path(raw))

    def clips(self) -> Iterator[RawClip]:
        """Yield the clips in natural order."""
        for clip in self.found:
            images, names = partial(iter_images, clip.paths), [path.name for path in clip.paths]
            file = clip.paths[0].parent
            if clip.one_file:
                file, names = clip.paths[0], []
                images = partial(iter_video_frames, file)
            yield RawClip(name=clip.name, images=images, file=str(file.absolute()), frames=names)
