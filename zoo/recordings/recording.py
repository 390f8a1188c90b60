"""Recordings as the chain sees them: a video, or image files."""

from __future__ import annotations

import contextlib
import glob
import re
from abc import ABC, abstractmethod
from array import array
from collections.abc import Iterator, Sequence
from itertools import islice
from pathlib import Path
from typing import ClassVar

import numpy as np
from numpy.typing import NDArray

from components.data.formats.frame_names import FrameNames
from components.data.formats.regions import Regions
from components.data.media.downscale import MIN_PIXELS, iter_downscaled
from components.data.media.files import VIDEO_SUFFIXES, is_heif, is_image
from components.data.media.frame_iterators import list_images
from components.data.media.images import read_frame, read_image
from components.data.media.own_results import CUTOUT_SUFFIXES, MASKS_SUFFIX, TABLE_SUFFIX
from components.data.media.resize import fit_affine
from components.data.media.skipped_files import report_skipped
from components.data.media.transparency import Colour, read_on
from components.data.media.video import VideoReader
from registry.data.loader import evenly_spaced
from registry.data.out_of_distribution import NUM_CHECKED_IMAGES
from registry.findings import Finding
from registry.instances import PossibleIdSwitch
from registry.runtime.progress import track_progress, write_line
from registry.type_aliases import Array
from zoo.models.preprocess import Preprocess
from zoo.recordings.fingerprint import UNKNOWN_CONTENT, take_fingerprint
from zoo.recordings.frame import Frame
from zoo.recordings.part import check_not_empty, limit

TIMESTAMP_RESOLUTION_S = 1e-3  # of the coarsest common container, Matroska


class Recording(ABC):
    """One recording. Its frames come in clips, which `merge_clips` puts on one time axis.

    Attributes:
        path: the video, image or folder that the results are named after.
        clips: ids of its clips; only a prepared set has more than one.
        reader: the video, if the recording is one and still exists.
        images: the file of each frame, if the recording is made of image files.
        size: the width and height of its frames, if that is known before they are read.
        regions, part: to which `restrict` has limited it; None for all of it.
        background: the colour behind transparent pixels; None for the colours stored there.
        is_images: whether it was given as image files, which may be unrelated photographs.
        is_prepared: whether its frames come from a prepared set, each cropped to one individual.
    """

    path: Path
    clips: Sequence[int] = (0,)
    reader: VideoReader | None = None
    images: Sequence[Path] = ()
    size: tuple[int, int] | None = None
    regions: Regions | None = None
    part: range | None = None
    background: Colour | None = None
    is_images: ClassVar[bool] = False
    is_prepared: ClassVar[bool] = False

    @property
    def is_single_image(self) -> bool:
        """Whether it is one image, unlike a folder, a video or a multi-page TIFF."""
        return is_single_image(self.path)

    @property
    def may_be_photographs(self) -> bool:
        """Whether its frames may be unrelated, unless the user gives their rate."""
        return self.is_images

    @property
    def data_file(self) -> Path:
        """The file that the frames are read from."""
        return self.path

    @property
    def is_replaced(self) -> bool:
        """Whether `path` shows something else than the frames that it yields; then draw nothing."""
        return False

    def restrict(self, regions: Regions | None, part: range | None) -> None:
        """Limit the recording to regions of its frames, and to the frames with some numbers.

        Raises:
            ValueError: it is known by now that its frames have another size, or are too few.
        """
        if regions is not None and self.size is not None:
            regions.check_size(self.size, self.path)
        self.regions, self.part = regions, part

    def predicted_frames(self, count: int) -> Array | None:
        """Return where the ``count`` frames of a pass are on the time axis; None without a part."""
        return None if self.part is None else np.array(self.part[:count])

    @abstractmethod
    def iter_frames(self, clip: int, start: int) -> Iterator[Frame]:
        """Yield a clip's frames in `part`, but for the first ``start``, with a progress bar."""

    @abstractmethod
    def frame_names(self, name: str, num_frames: int) -> Sequence[str]:
        """Return the name of each frame, for a recording whose results are called ``name``."""

    @abstractmethod
    def frame_sizes(self, num_frames: int) -> Array | None:
        """Return width and height (T, 2) once all frames have been read; None if unknown."""

    def expected_length(self) -> int | None:
        """Return about the number of frames in all clips without decoding any; None if unknown."""
        length = len(self.images) if self.reader is None else self.reader.expected_length or None
        return length and len(limit(self.part, length))

    def stated_fps(self) -> float | None:
        """Return the nominal frame rate of its video; None if there is none."""
        return None if self.reader is None else self.reader.native_fps

    def num_unreadable(self) -> int:
        """Return how many of the declared frames a pass could not decode."""
        return 0

    def sample(self, count: int) -> list[Frame]:
        """Return up to ``count`` frames from all over the recording, at their own size."""
        if self.reader is not None:
            return [Frame(image) for image in self.reader.sample(count, self.part)]
        frames, indices = [], limit(self.part, len(self.images))
        for t in (indices[i] for i in evenly_spaced(len(indices), count)):
            with contextlib.suppress(OSError):  # the pass over all frames reports it
                frames.append(Frame(self.read_image(t)))
        return frames

    def frames_to_check(self) -> set[int]:
        """Return the indices of the frames to compare with the training images."""
        length = self.expected_length() or 10 * NUM_CHECKED_IMAGES
        return set(evenly_spaced(length, NUM_CHECKED_IMAGES))

    def is_from_video(self) -> bool:
        """Return whether the frames come from a video; images may be unrelated photographs."""
        return self.reader is not None

    def is_numbered(self) -> bool:
        """Return whether it is a folder of images whose names differ only in a number."""
        patterns = {re.sub(r"\d+", "0", image.name) for image in self.images}
        return self.is_images and len(self.images) > 1 and len(patterns) == 1

    def merge_clips(self, points: Sequence[Array]) -> Array:
        """Merge the points of each clip, (length, n, K, 3), into (T, N, K, 3).

        The time axis of a part begins at frame 0, and ends with the last frame of the part.
        """
        if (rows := self.predicted_frames(len(points[0]))) is None:
            return points[0]
        merged = np.full((rows[-1] + 1, *points[0].shape[1:]), np.nan, np.float32)
        merged[rows] = points[0]
        return merged

    def cuts(self) -> list[PossibleIdSwitch]:
        """Return where `merge_clips` has continued an individual with a clip of any animal."""
        return []

    def find_lost_frames(self, clip: int) -> Array:
        """Return the indices of those frames of a pass in which the subject is known to be lost."""
        return np.zeros(0, int)

    def list_doubts(self) -> list[str]:
        """Return why a subject finder is unsure that it has cropped the right subject."""
        return []

    def timing(self, num_frames: int, fps: float | None) -> tuple[float | None, Array | None]:
        """Return the frame rate and the times (T,) in seconds, once the clips are merged.

        Args:
            num_frames: T.
            fps: the user's rate, for a recording without timestamps. A line on stderr says if it
                is ignored.
        """
        if (times := self.timestamps()) is not None:
            times = times[:num_frames]
            if fps is not None:
                reason = "--fps is ignored, since it has its own timestamps."
                report_ignored(self.path, "--fps", reason)
            return _frame_rate(times, self.stated_fps()), times
        if fps is None:
            return None, None
        if (indices := self.frame_indices(num_frames)) is None:
            reason = "--fps is ignored, since the folder's frames are gone."
            report_ignored(self.path, "--fps", reason)
            return None, None
        return fps, indices[:num_frames] / fps

    def timestamps(self) -> Array | None:
        """Return the recording's own times (T,) in seconds; None if it has none."""
        return None

    def frame_indices(self, num_frames: int) -> Array | None:
        """Return each frame's position (T,) in the recording; None if unknown."""
        return np.arange(num_frames)

    def read_image(self, t: int) -> NDArray[np.uint8]:
        """Read ``images[t]``; those of a folder share one scale if they have over 8 bits."""
        file = self.images[t]
        return read_on(file, self.background, read_image if file == self.path else read_frame)

    def media(self) -> str | list[str]:
        """Return the absolute path of the video, or those of the images."""
        return [str(image.absolute()) for image in self.images] or str(self.path.absolute())

    def fingerprint(self) -> str:
        """Return ``Tracks.source_digest`` for `media`."""
        return take_fingerprint(self.media(), UNKNOWN_CONTENT if self.is_replaced else None)


class VideoRecording(Recording):
    """A video file or multi-page TIFF, decoded in one pass.

    Args:
        path: the file.
        preprocess: if frames go whole to a model with it, the decoder may shrink large ones.

    Raises:
        OSError: the file is not a video.
    """

    reader: VideoReader
    size: tuple[int, int]

    def __init__(self, path: Path, preprocess: Preprocess | None = None) -> None:
        self.path, self.reader = path, VideoReader(path)
        self.size = width, height = video_size(self.reader)
        self._downscaled_size = None
        self._part_times_ms: array[float] | None = None
        if preprocess and preprocess.fit == "stretch" and preprocess.crop is None:
            size = preprocess.image_size
            if isinstance(size, int) and width * height >= MIN_PIXELS:  # the decoder gives squares
                self._downscaled_size = size

    def iter_frames(self, clip: int, start: int) -> Iterator[Frame]:
        """Yield the frames; those before ``start`` are decoded too, for their timestamps.

        Raises:
            ValueError: the video ends before its part begins.
        """
        if self.part is not None:
            return islice(self._iter_part(self.part), start, None)
        if self._downscaled_size is None:
            self.reader.skip_color_if_gray()
            images, affine = self.reader.iter_gray_or_rgb(), None
        else:
            images = iter_downscaled(self.reader, self._downscaled_size)
            affine = fit_affine(self.size)
        images = track_progress(images, self.reader.expected_length, str(self.path))
        return (Frame(image, affine) for image in islice(images, start, None))

    def _iter_part(self, part: range) -> Iterator[Frame]:
        if (side := self._downscaled_size) is None:
            self.reader.skip_color_if_gray()
        times_ms = self._part_times_ms = array("d")
        images = self.reader.iter_part(part, times_ms, side)
        for image in track_progress(images, self.expected_length() or 0, str(self.path)):
            yield Frame(image, None if side is None else fit_affine(self.size))
        check_not_empty(part, len(times_ms), self.path)

    def num_unreadable(self) -> int:
        """Return how many of the declared frames a pass could not decode."""
        return self.reader.missing

    def frame_names(self, name: str, num_frames: int) -> Sequence[str]:
        """Return ``name/000000``, ..."""
        return FrameNames(name, num_frames)

    def frame_sizes(self, num_frames: int) -> Array:
        """Return the video's size for each frame."""
        return np.broadcast_to(self.size, (num_frames, 2))

    def timestamps(self) -> Array | None:
        """Return the times that the container states."""
        return self.reader.timestamps(self._part_times_ms)


class ImageRecording(Recording):
    """One image, or the images of a folder in natural order.

    Raises:
        FileNotFoundError: the folder has no images.
    """

    is_images = True

    def __init__(self, path: Path) -> None:
        self.path = path
        self.images = list_images(path) if path.is_dir() else [path]
        report_skipped(path, self.images)
        if not self.images:
            raise FileNotFoundError(f"the folder '{path}' has no images. Give images or a video.")
        self._sizes = np.zeros((len(self.images), 2), int)
        self._indices = np.arange(len(self.images))  # in the folder, of the images that are kept
        self._num_unreadable = 0

    def restrict(self, regions: Regions | None, part: range | None) -> None:
        """Limit it; the numbers of a part count the images in natural order, from 0."""
        check_not_empty(part, len(self.images), self.path)
        super().restrict(regions, part)

    def predicted_frames(self, count: int) -> Array | None:
        """Return the places of the part's images among those that are kept."""
        if self.part is None:
            return None
        return np.flatnonzero([index in self.part for index in self._indices.tolist()])

    def iter_frames(self, clip: int, start: int) -> Iterator[Frame]:
        """Yield the images at their own sizes; unreadable ones are named, and leave ``images``.

        Raises:
            OSError: no image can be read.
            ValueError: an image has another size than the regions.
        """
        indices, errors = limit(self.part, len(self.images))[start:], {}
        for t in track_progress(indices, len(indices), str(self.path)):
            try:
                image = self.read_image(t)
            except OSError as error:
                errors[t] = error
                continue
            self._sizes[t] = image.shape[1], image.shape[0]
            if self.regions is not None:
                self.regions.check_size(self._sizes[t].tolist(), self.images[t])
            yield Frame(image)
        if not (read := [t for t in limit(self.part, len(self.images)) if t not in errors]):
            raise errors[indices[0]]
        for problem in errors.values():
            write_line(
                Finding("unreadable_image", "left out: {problem}", "info", problem=str(problem))
            )
        kept = [t for t in range(read[-1] + 1) if t not in errors]
        self.images = [self.images[t] for t in kept]
        self._sizes, self._indices = self._sizes[kept], self._indices[kept]
        self._num_unreadable += len(errors)

    def num_unreadable(self) -> int:
        """Return how many images could not be read."""
        return self._num_unreadable

    def frame_indices(self, num_frames: int) -> Array:
        """Return the positions in the folder, which have gaps where an image is unreadable."""
        return self._indices

    def frame_names(self, name: str, num_frames: int) -> Sequence[str]:
        """Return the file names."""
        return [image.name for image in self.images]

    def frame_sizes(self, num_frames: int) -> Array:
        """Return the size of each image."""
        return complete_sizes(self._sizes)


def complete_sizes(sizes: Array) -> Array:
    """Give each image that a part has skipped the size of the next one that was read."""
    read = np.flatnonzero(sizes[:, 0])
    return sizes[read[read.searchsorted(np.arange(len(sizes)))]]


def is_single_image(path: Path) -> bool:
    """Return whether a path is one image, unlike a folder, a video or a multi-page TIFF."""
    return not path.is_dir() and (is_image(path) or is_heif(path))


def check_exists(path: Path) -> None:
    """Raise FileNotFoundError if there is no such input, before a model is loaded for it."""
    if not path.exists():
        is_cut = path.name and any(path.parent.glob(f"{glob.escape(path.name)} *"))
        hint = " Put a name that has spaces in quotes." if is_cut else ""
        raise FileNotFoundError(
            f"there is no input '{path}'. Give an image, a folder of images, or a video.{hint}"
        )


def recording_name(path: Path) -> str:
    """Return a file's name without its suffix, or the whole name of a folder, which may be gone."""
    return (
        path.stem
        if path.is_file() or (path.suffix.lower() in VIDEO_SUFFIXES and not path.is_dir())
        else path.name
    )


def name_of_drawn(path: Path) -> str | None:
    """Return NAME if a path is an overlay ``NAME_landmarks``, or the masks or cut-out of NAME."""
    if path.stem.endswith("_landmarks"):
        return path.stem.removesuffix("_landmarks")
    name = path.name.rpartition("_")[0]
    is_named_so = path.name.endswith((MASKS_SUFFIX, *CUTOUT_SUFFIXES.values()))
    # Users' own clips have such names too, but the table is written before the masks.
    return name if is_named_so and path.with_name(name + TABLE_SUFFIX).exists() else None


def video_size(reader: VideoReader) -> tuple[int, int]:
    """Return the width and height of a video's first frame."""
    height, width = next(iter(reader)).shape[:2]
    return width, height


def report_ignored(path: Path, option: str, reason: str) -> None:
    """Say that an option has no effect on a recording; ``reason`` is the rest of the line."""
    write_line(Finding("ignored_option", "{name}: " + reason, "info", name=path, option=option))


def _frame_rate(times: Array, declared_fps: float | None) -> float | None:
    """Return the declared rate if the timestamps agree with it, else their mean rate."""
    duration = float(times[-1] - times[0])
    if declared_fps is not None:
        tolerance = min(TIMESTAMP_RESOLUTION_S, 0.5 / declared_fps)
        if abs(duration - (len(times) - 1) / declared_fps) <= tolerance:
            return declared_fps
    return float(f"{(len(times) - 1) / duration:.9g}") if duration > 0 else None
