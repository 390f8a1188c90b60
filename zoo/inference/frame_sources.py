"""Recordings as the inference loop sees them: a video, image files, or clips of a prepared set."""

from __future__ import annotations

from abc import ABC, abstractmethod
from collections.abc import Callable, Iterator, Sequence
from itertools import islice
from pathlib import Path
from typing import Any

import numpy as np
from numpy.typing import NDArray

from components.data.media.downscale import MIN_PIXELS, iter_downscaled
from components.data.media.files import VIDEO_SUFFIXES, is_image, is_video, natural_sort_key
from components.data.media.images import image_size, read_frame, read_image
from components.data.media.resize import fit_affine
from components.data.media.video import VideoReader
from components.data.sources.find_clips import describe_skipped, find_clips
from components.data.store.reader import AUTOCROP_READERS, STORE_FILE, FrameStore, is_prepared
from registry.runtime.progress import track_progress, write_line
from zoo.inference.tracks import FrameNames, assign_individuals
from zoo.models.preprocess import Preprocess

Array = NDArray[Any]
# uint8, (H, W, 3) RGB or (H, W) gray. With an affine (2, 3) from pixels of the recording to
# [-1, 1], the image already has the model's size; with None, it has yet to be preprocessed.
Frame = tuple[NDArray[np.uint8], Array | None]


class FrameSource(ABC):
    """One recording. Its frames come in clips, which `merge_clips` puts on one time axis.

    Attributes:
        path: the video, image or folder that the results are named after.
        clips: ids of its clips; only a prepared set has more than one.
        reader: the video, if the recording is one and still exists.
        images: the file of each frame, if the recording is made of image files.
    """

    path: Path
    clips: Sequence[int] = (0,)
    reader: VideoReader | None = None
    images: Sequence[Path] = ()

    @abstractmethod
    def iter_frames(self, clip: int, start: int) -> Iterator[Frame]:
        """Yield the frames of a clip from index ``start`` on, with a progress bar."""

    @abstractmethod
    def frame_names(self, name: str, num_frames: int) -> Sequence[str]:
        """Return the name of each frame, for a recording whose results are called ``name``."""

    @abstractmethod
    def frame_sizes(self, num_frames: int) -> Array | None:
        """Return width and height (T, 2) once all frames have been read; None if unknown."""

    def stated_length(self) -> int | None:
        """Return the number of frames in all clips without reading any; None if unknown."""
        return len(self.images) if self.reader is None else self.reader.stated_length or None

    def is_from_video(self) -> bool:
        """Return whether the frames come from a video; images may be unrelated photographs."""
        return self.reader is not None

    def merge_clips(self, points: Sequence[Array]) -> Array:
        """Merge the points of each clip, (length, K, 3), into (T, N, K, 3) of N individuals."""
        return points[0][:, None]

    def timestamps(self) -> Array | None:
        """Return the recording's own times (T,) in seconds; None if it has none."""
        return None

    def frame_indices(self, num_frames: int) -> Array | None:
        """Return each frame's position (T,) in the recording; None if unknown."""
        return np.arange(num_frames)

    def read_image(self, t: int) -> NDArray[np.uint8]:
        """Read ``images[t]``; those of a folder share one scale if they have over 8 bits."""
        file = self.images[t]
        return read_image(file) if file == self.path else read_frame(file)

    def media(self) -> str | list[str]:
        """Return the absolute path of the video, or those of the images."""
        return [str(image.absolute()) for image in self.images] or str(self.path.absolute())


class VideoSource(FrameSource):
    """A video file or multi-page TIFF, decoded in one pass.

    Attributes:
        on_frame: is given each frame that a pass yields at its full size.
    """

    reader: VideoReader
    on_frame: Callable[[NDArray[np.uint8]], None] | None = None

    def __init__(self, path: Path, preprocess: Preprocess) -> None:
        self.path, self.preprocess = path, preprocess
        self.reader = VideoReader(path)
        self.size = _video_size(self.reader)

    def iter_frames(self, clip: int, start: int) -> Iterator[Frame]:
        """Yield the frames; those before ``start`` are decoded too, for their timestamps."""
        is_stretched = self.preprocess.fit == "stretch" and self.preprocess.crop is None
        if not is_stretched or self.size[0] * self.size[1] < MIN_PIXELS:
            return ((image, None) for image in self.iter_whole_frames(start))
        images = iter_downscaled(self.reader, self.preprocess.image_size)
        images = track_progress(images, self.reader.stated_length, str(self.path))
        affine = fit_affine(self.size)
        return ((image, affine) for image in islice(images, start, None))

    def iter_whole_frames(self, start: int) -> Iterator[NDArray[np.uint8]]:
        """Yield the frames as `iter_frames` does, but at their full size; some as gray (H, W)."""
        self.reader.skip_color_if_gray()
        images = track_progress(
            self.reader.iter_gray_or_rgb(), self.reader.stated_length, str(self.path)
        )
        for image in islice(images, start, None):
            if self.on_frame is not None:
                self.on_frame(image)
            yield image

    def frame_names(self, name: str, num_frames: int) -> Sequence[str]:
        """Return ``name/000000``, ..."""
        return FrameNames(name, num_frames)

    def frame_sizes(self, num_frames: int) -> Array:
        """Return the video's size for each frame."""
        return np.broadcast_to(self.size, (num_frames, 2))

    def timestamps(self) -> Array | None:
        """Return the times that the container states."""
        return self.reader.timestamps()


class ImageSource(FrameSource):
    """One image, or the images of a folder in natural order.

    Raises:
        FileNotFoundError: the folder has no images.
    """

    def __init__(self, path: Path) -> None:
        self.path = path
        self.images = _list_images(path) if path.is_dir() else [path]
        if path.is_dir():
            _report_skipped_files(path, self.images)
        if not self.images:
            raise FileNotFoundError(f"the folder '{path}' has no images. Give images or a video.")
        self._sizes = np.zeros((len(self.images), 2), int)

    def iter_frames(self, clip: int, start: int) -> Iterator[Frame]:
        """Yield the images at their own sizes."""
        indices = range(start, len(self.images))
        for t in track_progress(indices, len(indices), str(self.path)):
            image = self.read_image(t)
            self._sizes[t] = image.shape[1], image.shape[0]
            yield image, None

    def frame_names(self, name: str, num_frames: int) -> Sequence[str]:
        """Return the file names."""
        return [image.name for image in self.images]

    def frame_sizes(self, num_frames: int) -> Array:
        """Return the size of each image."""
        return self._sizes


class PreparedSource(FrameSource):
    """The clips that a prepared set holds of one recording.

    Clips that overlap in time are different individuals; one that starts after another has ended
    may continue it. Frames that no clip covers stay on the time axis, without points.
    """

    def __init__(self, store: FrameStore, file: str, clips: Sequence[int]) -> None:
        self.store, self.path, self.clips = store, Path(file), clips
        self.is_whole_set = len(clips) == len(store.lengths)
        self.is_uncropped = store.about["reader"] in AUTOCROP_READERS and not store.crop_scale
        self.database = store.root / STORE_FILE
        if self.path.is_file() and is_video(self.path):
            self.reader = VideoReader(self.path)
        self._times: Array | None = None
        self._indices: Array | None = None
        self._file_names: list[str] = []  # empty if frames are numbered, as those of a video
        self._rows: list[Array] = []  # of each clip, the positions of its frames on the time axis

    def iter_frames(self, clip: int, start: int) -> Iterator[Frame]:
        """Yield the stored crops, each with its place in the recording."""
        indices = range(start, int(self.store.lengths[clip]))
        for t in track_progress(indices, len(indices), self.store.name(clip)):
            yield self.store.image(clip, t), fit_affine((0, 0), crop=self.store.window(clip, t))

    def stated_length(self) -> int:
        """Return the number of stored crops."""
        return sum(int(self.store.lengths[clip]) for clip in self.clips)

    def is_from_video(self) -> bool:
        """Return whether the set was made of a video, which may be gone."""
        if self.path.suffix.lower() in VIDEO_SUFFIXES and not self.path.is_dir():
            return True
        return super().is_from_video() or self.store.recording_timestamps(self.clips[0]) is not None

    def merge_clips(self, points: Sequence[Array]) -> Array:
        """Assign the clips to individuals; NaN where an individual is absent."""
        stored_names = (name for clip in self.clips for name in self._stored_names(clip))
        is_numbered = all(name.isdecimal() and name == f"{int(name):06d}" for name in stored_names)
        num_frames = self._index_video() if is_numbered else self._index_images()
        spans = [(int(rows[0]), int(rows[-1]) + 1) for rows in self._rows]
        order = sorted(range(len(spans)), key=spans.__getitem__)
        centres = [self._first_and_last_centre(self.clips[i]) for i in order]
        individuals = list(assign_individuals([spans[i] for i in order], centres))
        shape = num_frames, max(individuals) + 1, *points[0].shape[1:]
        merged = np.full(shape, np.nan, np.float32)
        for i, individual in zip(order, individuals):
            merged[self._rows[i], individual] = points[i]
        return merged

    def frame_names(self, name: str, num_frames: int) -> Sequence[str]:
        """Return ``name/000000``, ... or ``name/FILE``."""
        return [f"{name}/{file}" for file in self._file_names] or FrameNames(name, num_frames)

    def frame_sizes(self, num_frames: int) -> Array | None:
        """Return the sizes of the recording's frames, not those of the crops."""
        if self.images and all(image.is_file() for image in self.images):
            return np.array([image_size(image) for image in self.images])
        size = self.store.recording_size(self.clips[0])
        if size is None and self.reader is not None:
            size = _video_size(self.reader)
        return None if size is None else np.broadcast_to(size, (num_frames, 2))

    def timestamps(self) -> Array | None:
        """Return the times that were stored with the set, or else those of its video."""
        return self._times

    def frame_indices(self, num_frames: int) -> Array | None:
        """Return the positions, which have gaps if the set holds only some images of a folder."""
        return self._indices

    def _stored_names(self, clip: int) -> Iterator[str]:
        return (self.store.frame_name(clip, t) for t in range(self.store.lengths[clip]))

    def _first_and_last_centre(self, clip: int) -> Array:
        last = int(self.store.lengths[clip]) - 1
        windows = np.array([self.store.window(clip, t) for t in (0, last)], np.float64)
        return windows[:, :2] + windows[:, 2:] / 2

    def _index_video(self) -> int:
        """Make the time axis from frame numbers; return its length."""
        self._rows = [np.fromiter(map(int, self._stored_names(c)), np.int64) for c in self.clips]
        num_frames = max(int(rows.max()) for rows in self._rows) + 1
        times = self.store.recording_timestamps(self.clips[0])
        if times is None and self.reader is not None:
            times = self.reader.timestamps()
        if times is not None and len(times) >= num_frames:  # a shorter video is another one
            self._times, num_frames = times, len(times)
        elif self.reader is not None:
            num_frames = max(num_frames, len(self.reader))
        self._indices = np.arange(num_frames)
        return num_frames

    def _index_images(self) -> int:
        """Make the time axis from file names; return its length."""
        names = {name for clip in self.clips for name in self._stored_names(clip)}
        on_disk = [image.name for image in _list_images(self.path)] if self.path.is_dir() else []
        is_cropped = self.store.crop_scale is not None
        if is_cropped:  # the set lacks the frames in which nothing was seen
            names.update(on_disk)
        self._file_names = sorted(names, key=natural_sort_key)
        self.images = [self.path / name for name in self._file_names]
        row_by_name = {name: row for row, name in enumerate(self._file_names)}
        for clip in self.clips:
            self._rows.append(np.array([row_by_name[name] for name in self._stored_names(clip)]))
        index_by_name = {name: index for index, name in enumerate(on_disk)}
        if names <= index_by_name.keys():
            self._indices = np.array([index_by_name[name] for name in self._file_names])
        elif len(self.clips) == 1:  # between several clips, an unknown number of frames is missing
            self._indices = np.arange(len(names))
        return len(names)


def is_single_image(path: Path) -> bool:
    """Return whether a path is one image, unlike a folder, a video or a multi-page TIFF."""
    return not path.is_dir() and is_image(path)


def check_input(path: Path) -> None:
    """Fail now, not after hours of work on other inputs, if an input cannot be opened.

    Raises:
        OSError: it does not exist, or is a file that is neither an image nor a video.
    """
    if not path.exists():
        raise FileNotFoundError(
            f"there is no input '{path}'. Give an image, a folder of images, or a video."
        )
    if not path.is_dir() and not is_single_image(path):
        next(iter(VideoReader(path)))


def open_sources(path: Path, preprocess: Preprocess) -> Iterator[FrameSource]:
    """Yield the recordings at a path; only a prepared set can hold several."""
    if is_prepared(path):
        # each frame is read once, so a cache would only take memory
        store = FrameStore(path, preprocess.image_size, cache=False)
        clips_by_file: dict[str, list[int]] = {}
        for clip in range(len(store.lengths)):
            clips_by_file.setdefault(store.file(clip), []).append(clip)
        for file, clips in clips_by_file.items():
            yield PreparedSource(store, file, clips)
    elif path.is_dir() or is_single_image(path):
        yield ImageSource(path)
    else:
        yield VideoSource(path, preprocess)


def list_recordings(path: Path, crop: bool) -> list[Path]:
    """Return, without reading frames, all paths that the results of an input are named after."""
    if is_prepared(path):
        store = FrameStore(path)
        return [Path(store.file(clip)) for clip in range(len(store.lengths))]
    clips = find_clips(path) if crop else []
    return [path, *(clip.paths[0] if clip.one_file else clip.paths[0].parent for clip in clips)]


def _report_skipped_files(folder: Path, images: Sequence[Path]) -> None:
    """Name the files of a folder that are not among its images, except hidden ones."""
    others = []
    for file in sorted(set(folder.iterdir()).difference(images)):
        if is_video(file):
            write_line(f"{file} is skipped: it is no image. Add it as an input.")
        elif file.is_file() and not file.name.startswith("."):
            others.append(file)
    for note in describe_skipped(others):
        write_line(note)


def _list_images(folder: Path) -> list[Path]:
    return sorted(filter(is_image, folder.iterdir()), key=natural_sort_key)


def _video_size(reader: VideoReader) -> tuple[int, int]:
    height, width = next(iter(reader)).shape[:2]
    return width, height
