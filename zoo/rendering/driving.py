"""The video, GIF or folder of images that drives a picture, and the video that results from it."""

from __future__ import annotations

from collections.abc import Iterable, Iterator
from itertools import chain, islice
from pathlib import Path

import numpy as np
from numpy.typing import NDArray

from components.data.media.displayed import iter_displayed
from components.data.media.files import is_image
from components.data.media.skipped_files import report_all_but_images
from components.data.media.transparency import Colour, warn_of_video_alpha
from components.data.media.video import VideoReader
from components.data.media.video_writer import write_gif, write_video
from registry.framing import WHITE
from registry.io.folders import claim_file
from zoo.recordings.recording import is_single_image
from zoo.rendering.display_aspect import Image, resize

PLAYBACK_FPS = 25.0  # of a video that is made from images, which have no frame rate
QUANTIZER = 17  # of H.264; the encoder's own choice would blur teeth and eyelids
SMALL_PIXELS, SMALL_QUANTIZER = 320 * 240, 10  # players enlarge such a video, with its artefacts
SILENT_SUFFIXES = (".gif", ".tif", ".tiff")


class DrivingVideo:
    """Frames that can be read several times, without those that are damaged.

    Attributes:
        fps, expected_length: as the file states them.
        background: the colour behind the transparent pixels of images; None for the stored ones.
        errors: one for each image of a folder that could not be read.
    """

    def __init__(self, path: Path, background: Colour | None = WHITE) -> None:
        report_all_but_images(path)
        self.path, self.errors = path, set[str]()
        self.background = background
        self._reader = None if path.is_dir() or is_single_image(path) else VideoReader(path)
        if self._reader is not None:
            warn_of_video_alpha(path, background)
        num_images = sum(map(is_image, path.iterdir())) if path.is_dir() else 1
        self.fps = PLAYBACK_FPS if self._reader is None else self._reader.fps
        self.expected_length = num_images if self._reader is None else self._reader.expected_length

    def __iter__(self) -> Iterator[Image]:
        if self._reader is None:
            return iter_displayed(self.path, self.errors, self.background)
        return iter(self._reader)

    def iter_same_size(self) -> Iterator[Image]:
        """Yield the frames at the size of the first, since the images of a folder may differ."""
        size = None
        for frame in self:
            size = size or (frame.shape[1], frame.shape[0])
            yield frame if frame.shape[1::-1] == size else resize(frame, size)

    @property
    def num_unreadable(self) -> int:
        """The number of frames that were left out, once all have been read."""
        return len(self.errors) if self._reader is None else self._reader.missing

    @property
    def has_times(self) -> bool:
        """Whether it states when its frames were taken, unlike a folder or a raw stream."""
        return self._reader is not None and self._reader.native_fps is not None

    def write_alike(self, out: Path, frames: Iterable[Image], source: Path) -> None:
        """Write a frame for each of its own, with its timing and, in an .mp4, its sound."""
        has_sound = self._reader is not None and self.path.suffix.lower() not in SILENT_SUFFIXES
        sound, inputs = self.path if has_sound else None, [source, self.path]
        write_clip(out, frames, self.fps, sound, self.uneven_times(), inputs=inputs)

    def uneven_times(self) -> NDArray[np.float64] | None:
        """Return the seconds at which it shows its frames; None if they follow its frame rate."""
        times = None if self._reader is None else self._reader.timestamps()
        if times is None or np.abs(times * self.fps - np.arange(len(times))).max() < 0.5:
            return None
        return times


def write_clip(
    out: Path,
    frames: Iterable[Image],
    fps: float,
    sound: Path | None = None,
    times: NDArray[np.float64] | None = None,
    *,
    inputs: Iterable[Path],
) -> None:
    """Write a model's frames as a GIF, which has no sound, or as a video; see ``write_video``."""
    with claim_file(out, inputs=inputs):
        if out.suffix.lower() == ".gif":
            write_gif(out, frames, fps, times=times, synthetic=True)
        else:
            frames = iter(frames)
            first = list(islice(frames, 1))
            is_small = bool(first) and first[0][..., 0].size <= SMALL_PIXELS
            quantizer, frames = SMALL_QUANTIZER if is_small else QUANTIZER, chain(first, frames)
            write_video(out, frames, fps, sound, times=times, quantizer=quantizer, synthetic=True)
