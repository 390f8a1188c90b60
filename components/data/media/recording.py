"""The one way from a video, image files or images in memory to their frames."""

import contextlib
import re
from array import array
from collections import deque
from collections.abc import Callable, Iterator, Sequence
from copy import copy
from dataclasses import replace
from functools import cached_property
from itertools import islice
from pathlib import Path
from typing import Any, ClassVar, Self

import numpy as np

from components.data.media.displayed import read_displayed
from components.data.media.files import is_single_image, recording_name
from components.data.media.frame import Frame
from components.data.media.frame_cache import FrameCache
from components.data.media.frame_iterators import (
    iter_images,
    iter_video_frames,
    list_images,
    replace_unreadable,
)
from components.data.media.grayscale import expand_gray
from components.data.media.image_stack import ImageStack
from components.data.media.images import Pixels, image_size, read_frame, read_image
from components.data.media.part import END, check_not_empty, limit, spread
from components.data.media.resize import DEFAULT_CROP_SCALE, fit_affine
from components.data.media.skipped_files import report_skipped
from components.data.media.transparency import Colour, read_on
from components.data.media.video import DEFAULT_FPS, VideoReader
from registry.findings import Finding
from registry.instances import PossibleIdSwitch
from registry.runtime.progress import track_progress, write_line
from registry.subject_selection import SearchOptions, Selection
from registry.subjects import Prompt
from registry.type_aliases import Array

IN_MEMORY = "images"  # names the images that a program gives, in messages and in results
MIN_DOWNSCALED_PIXELS = 640 * 480  # smaller frames gain little if the decoder shrinks them


class Recording:
    """The frames of a video, a multi-page TIFF, an image, a folder of images, or a list of images.

    Nothing is decoded before a frame or its size is asked for. Iteration and `read` give frames
    (H, W, 3) uint8 RGB, and raise OSError for an image that cannot be read. `cached`,
    `transformed`, `head` and `with_search` return views, which share its source.

    Args:
        path: the file or folder, after which results are named.
        images: its frames, if they are not simply those at ``path``; none for a video.
        name: that of its clips in a dataset; by default, that of the file or folder.
        background: the colour behind transparent pixels; None for the colours stored there.
        as_displayed: whether images are converted to sRGB by their colour profiles.
        fps: the playback rate of images; a video has its own.

    Attributes:
        reader: the video, if it is one.
        images: the file of each frame, if it is made of image files.
        regions, part: to which `restrict` has limited it; None for all of it.
        input_side: if set, `iter_frames` may stretch a large video to a square of this side. The
            decoder does that before it converts the colours, which is faster and changes them by
            about one grey level.
        clips: what `iter_frames` takes. Only the crops of several subjects make more than one.
        doubts, doubtful: why a finder doubts those crops, and the moments at which it does.
        is_prepared: whether its frames are such crops.
        search: what a subject finder is told about it.
        analysis: the result of `components.data.motion.analysis.analyze`, which keeps it here.

    Raises:
        OSError: the file cannot be opened, or the folder has no images.
    """

    reader: VideoReader | None = None
    images: Sequence[Path] = ()
    regions: Any = None  # `formats.regions.Regions`, which builds on this package
    part: range | None = None
    input_side: int | None = None
    clips: Sequence[int] = (0,)
    doubts: Sequence[str] = ()
    doubtful: Sequence[PossibleIdSwitch] = ()
    is_prepared: ClassVar[bool] = False
    search = SearchOptions(crop_scale=DEFAULT_CROP_SCALE)
    analysis: Any = None  # `motion.analysis.Analysis`, which builds on this package

    def __init__(
        self,
        path: Path,
        images: Sequence[Path] | ImageStack | None = None,
        *,
        name: str | None = None,
        background: Colour | None = None,
        as_displayed: bool = False,
        fps: float = DEFAULT_FPS,
    ) -> None:
        self.path = path
        self.name = name or recording_name(path.absolute())
        self.background = background
        self._as_displayed = as_displayed
        self._fps = fps
        if images is None and path.is_dir():
            report_skipped(path, images := list_images(path))
            if not images:
                raise FileNotFoundError(
                    f"the folder '{path}' has no images. Give images or a video."
                )
        elif images is None:
            images = [path] if is_single_image(path) else []
        self._stack = images if isinstance(images, ImageStack) else None
        self.images = images.files if isinstance(images, ImageStack) else images
        if not len(images) and not self.is_prepared:
            self.reader = VideoReader(path)
        self._indices: Array = np.arange(len(images))  # in the folder, of the images that are kept
        self._sizes: Array = np.zeros((len(images), 2), int)  # of those that a pass has read
        self._num_left_out = 0
        self._is_checked = False  # whether `drop_unreadable` has read the images
        self._times_ms: array[float] | None = None  # of a video's frames, as far as a pass came
        self._num_frames: int | None = None  # as the last complete iteration has counted them
        # Views set these.
        self._cache: tuple[FrameCache, Callable[[Exception], None]] | None = None
        self._transforms: tuple[Callable[[Pixels], Pixels], ...] = ()
        self._max_frames: int | None = None

    @classmethod
    def of_images(cls, images: Any, fps: float = DEFAULT_FPS) -> Recording:
        """Return the recording of what a program gives; see `ImageStack`."""
        return cls(Path(IN_MEMORY), ImageStack(images), fps=fps)

    def cached(self, cache: FrameCache, on_error: Callable[[Exception], None]) -> Self:
        """Return a view for repeated iteration, which decodes each frame once if all fit the cache.

        Its iteration passes errors to ``on_error`` instead of raising them. A neighbour replaces an
        unreadable image, so that all frames keep their numbers.
        """
        view = self._copy_unmeasured()
        view._cache = cache, on_error
        return view

    def transformed(self, transform: Callable[[Pixels], Pixels]) -> Self:
        """Return a view whose frames pass through a function, which must also take gray (H, W)."""
        view = self._copy_unmeasured()
        view._transforms += (transform,)
        return view

    def head(self, count: int) -> Self:
        """Return a view of its first frames, at most ``count``."""
        view = self._copy_unmeasured()
        view._max_frames = count
        view.part = range(count)
        return view

    def with_search(self, **options: Any) -> Self:
        """Return a view of the same frames, with these fields of `search` replaced."""
        view = copy(self)
        view.search = replace(self.search, **options)
        return view

    def _copy_unmeasured(self) -> Self:
        """Return a copy without what was measured of the frames, since a view changes them."""
        view = copy(self)
        view.analysis = view._num_frames = None
        vars(view).pop("size", None)
        return view

    @property
    def selection(self) -> Selection:
        """The subjects that the user has chosen."""
        return self.search.selection

    @property
    def prompt(self) -> Prompt | None:
        """The first point or box of the selection."""
        return next(iter(self.selection.all_prompts), None)

    @property
    def is_on_disk(self) -> bool:
        """Whether ``path`` is a file or folder, and not only a name for images in memory."""
        return self._stack is None

    @property
    def is_images(self) -> bool:
        """Whether it was given as images, unlike a video or a prepared set."""
        return bool(len(self._indices)) and not self.is_prepared

    @property
    def is_single_image(self) -> bool:
        """Whether it was given as one image, unlike a folder that holds only one."""
        return is_single_image(self.path) if self._stack is None else len(self._stack) == 1

    @property
    def is_from_video(self) -> bool:
        """Whether its frames are consecutive for certain."""
        return self.reader is not None

    @property
    def may_be_photographs(self) -> bool:
        """Whether its frames may be unrelated, unless the user gives their rate."""
        return self.is_images

    @property
    def is_replaced(self) -> bool:
        """Whether ``path`` now shows something else than its frames; then draw nothing on it."""
        return False

    @property
    def is_numbered(self) -> bool:
        """Whether its images may be in the order of time: their names differ only in a number."""
        patterns = {re.sub(r"\d+", "0", image.name) for image in self.images}
        return self.is_images and len(self._indices) > 1 and len(patterns) <= 1

    @property
    def files(self) -> Sequence[Path]:
        """The files that the frames are read from."""
        return self.images or [self.path]

    @cached_property
    def size(self) -> tuple[int, int] | None:
        """The width and height of a video's frames; None for images, which may differ."""
        if self.is_images or self.is_prepared:
            return None
        height, width = next(iter(self)).shape[:2]
        return width, height

    @property
    def fps(self) -> float:
        """A rate for playback: that of its video, or else 25 unless another was given."""
        return self._fps if self.reader is None else self.reader.fps

    @property
    def stated_fps(self) -> float | None:
        """The nominal frame rate of its video; None if it has no timestamps."""
        return None if self.reader is None else self.reader.native_fps

    @property
    def expected_length(self) -> int:
        """About the number of frames in its part, without decoding any; 0 if that is unknown."""
        length = len(self._indices) if self.reader is None else self.reader.expected_length
        return len(limit(self.part, length))

    @property
    def num_frames(self) -> int:
        """The exact number of frames that iteration yields; counting them may take a pass."""
        if self._num_frames is None:
            return sum(1 for _ in self.iter_gray_or_rgb())
        return self._num_frames

    @property
    def num_unreadable(self) -> int:
        """How many of the declared frames a pass could not decode."""
        return self._num_left_out if self.reader is None else self.reader.missing

    def restrict(self, regions: Any, part: range | None) -> None:
        """Limit `iter_frames` and `sample` to a part, whose numbers count the frames from 0.

        Raises:
            ValueError: it is known by now that its frames are too few, or do not fit the regions.
        """
        if self.is_images:
            check_not_empty(part, len(self._indices), self.path)
        elif regions is not None and self.size is not None:
            regions.check_size(self.size, self.path)
        self.regions = regions
        self.part = part

    def __iter__(self) -> Iterator[Pixels]:
        return map(expand_gray, self.iter_gray_or_rgb())

    def iter_gray_or_rgb(self) -> Iterator[Pixels]:
        """Yield the same frames as iteration, except that gray ones may be (H, W)."""
        count = 0
        for frame in islice(self._iter_source(), self._max_frames):
            count += 1
            yield self._transform(frame)
        self._num_frames = count

    def _iter_source(self) -> Iterator[Pixels]:
        """Yield all frames before their transforms, from the cache if that holds them."""
        numbers = range(len(self._indices))
        if self._cache is None:
            if self.reader is None:
                return map(self._read_source, numbers)
            return self.reader.iter_gray_or_rgb()
        if self.reader is None:
            frames = iter_images(numbers, self._read_source)
        else:
            frames = iter_video_frames(self.reader, keep_gray=True)
        cache, on_error = self._cache
        return cache.read_through(replace_unreadable(frames, on_error, keeps_count=self.is_images))

    def _transform(self, frame: Pixels) -> Pixels:
        for transform in self._transforms:
            frame = transform(frame)
        return frame

    def read(self, t: int) -> Pixels:
        """Return frame ``t``; the images of a folder share one scale if they have over 8 bits."""
        return self._transform(self._read_source(t))

    def _read_source(self, t: int) -> Pixels:
        if self.reader is not None:
            return self.reader.read(t)
        if self._stack is not None and not (self.images and self._as_displayed):
            return self._stack.read(t, self.background)
        file = self.images[t]
        read = read_image if file == self.path else read_frame
        if self._as_displayed:
            return read_displayed(file, read, self.background)
        return read_on(file, self.background, read)

    def size_of(self, t: int) -> tuple[int, int]:
        """Return the width and height of frame ``t``, from the header of an image file."""
        if self.images and not self._transforms:
            return image_size(self.images[t])
        return self.size or self.read(t).shape[1::-1]

    def sample(self, count: int) -> list[Frame]:
        """Return up to ``count`` frames from all over its part, without a full pass."""
        if self.reader is not None:
            return [Frame(self._transform(each)) for each in self.reader.sample(count, self.part)]
        frames = []
        for t in spread(limit(self.part, len(self._indices)), count):
            with contextlib.suppress(OSError):  # the pass over all frames reports it
                frames.append(Frame(self.read(t)))
        return frames

    def iter_spaced(self, step: int) -> Iterator[Frame]:
        """Yield every so many frames of its part, as far as they can be read."""
        if self.reader is not None:
            for image in self.reader.iter_part((self.part or range(END))[::step]):
                yield Frame(self._transform(image))
            return
        for t in limit(self.part, len(self._indices))[::step]:
            with contextlib.suppress(OSError):  # the pass over all frames reports it
                yield Frame(self.read(t))

    def iter_readable(self) -> Iterator[Pixels]:
        """Yield the frames that can be read; see `iter_frames` for the others."""
        return iter(self) if self.reader is not None else self._iter_images(0)

    def drop_unreadable(self) -> None:
        """Read the images of its part once, so that iteration leaves out the unreadable ones."""
        if self.is_images and not self._is_checked:
            deque(self._iter_images(0), maxlen=0)
            self._is_checked = True

    def iter_frames(self, clip: int = 0, start: int = 0) -> Iterator[Frame]:
        """Yield the frames of its part but for the first ``start``, with a progress bar.

        A grey video gives frames (H, W). The unreadable images of a folder are named at the end,
        and leave `images`.

        Raises:
            OSError: no frame can be read, or an image of a list, which must keep its index.
            ValueError: the video ends before the part, or an image does not fit the regions.
        """
        if self.reader is not None:
            frames = self._iter_video(self.reader, start)
        else:
            frames = map(Frame, self._iter_images(start))
        if self.is_single_image:
            return frames
        return iter(track_progress(frames, max(self.expected_length - start, 0), str(self.path)))

    def _iter_video(self, reader: VideoReader, start: int) -> Iterator[Frame]:
        assert self.size is not None
        side = self.input_side if self.size[0] * self.size[1] >= MIN_DOWNSCALED_PIXELS else None
        if side is None:
            reader.skip_color_if_gray()
        affine = None if side is None else fit_affine(self.size)
        # One frame earlier, so that even a finished part is reached and gets its timestamps.
        first = max(start - 1, 0)
        self._times_ms = times_ms = array("d")
        images = reader.iter_part((self.part or range(END))[first:], times_ms, side)
        for image in islice(images, start - first, None):
            yield Frame(self._transform(image), affine)
        check_not_empty(self.part, len(times_ms), self.path)

    def _iter_images(self, start: int) -> Iterator[Pixels]:
        indices = limit(self.part, len(self._indices))
        errors = {}
        for t in indices[start:]:
            try:
                image = self.read(t)
            except OSError as error:
                if not self.is_on_disk:
                    raise
                errors[t] = error
                continue
            self._sizes[t] = size = image.shape[1::-1]
            if self.regions is not None:
                self.regions.check_size(size, self.images[t] if self.images else f"image {t}")
            yield image
        if not (read := [t for t in indices if t not in errors]):
            raise errors[indices[0]]
        for problem in map(str, errors.values()):
            write_line(Finding("unreadable_image", "left out: {problem}", "info", problem=problem))
        kept = [t for t in range(read[-1] + 1) if t not in errors]
        self.images = self.images and [self.images[t] for t in kept]
        self._sizes = self._sizes[kept]
        self._indices = self._indices[kept]
        self._num_frames = None
        self._num_left_out += len(errors)

    # The rest describes the time axis of T frames, once `iter_frames` has been through them.

    def predicted_frames(self, count: int) -> Array | None:
        """Return where the ``count`` frames of a pass are on the time axis; None without a part."""
        if self.part is None:
            return None
        if self.reader is not None:
            return np.array(self.part[:count])
        return np.flatnonzero([index in self.part for index in self._indices.tolist()])

    def merge_clips(self, values: Sequence[Array]) -> Array:
        """Put the values (length, n, ...) of each clip on the time axis, as (T, N, ...).

        The time axis of a part begins at frame 0, and ends with the last frame of the part.
        """
        if (rows := self.predicted_frames(len(values[0]))) is None:
            return values[0]
        merged = np.full((rows[-1] + 1, *values[0].shape[1:]), np.nan, values[0].dtype)
        merged[rows] = values[0]
        return merged

    def image_names(self, name: str, num_frames: int) -> Sequence[str]:
        """Return the names of its images, or their paths if these repeat; none for other frames."""
        images = self.images[:num_frames]
        names = [image.name for image in images]
        return names if len(set(names)) == len(names) else [each.as_posix() for each in images]

    def frame_sizes(self, num_frames: int) -> Array | None:
        """Return width and height (T, 2); an image that a part skips has those of the next."""
        if self.size is not None:
            return np.broadcast_to(self.size, (num_frames, 2))
        read = np.flatnonzero(self._sizes[:, 0])
        return np.asarray(self._sizes[read[read.searchsorted(np.arange(len(self._sizes)))]])

    def frame_indices(self, num_frames: int) -> Array | None:
        """Return each frame's position (T,), with gaps for unreadable images; None if unknown."""
        return self._indices if self.is_images else np.arange(num_frames)

    def timestamps(self) -> Array | None:
        """Return the times (T,) in seconds that its video states; None if there are none."""
        return None if self.reader is None else self.reader.timestamps(self._times_ms)

    def media(self) -> str | list[str]:
        """Return the absolute path of the video, or those of the images; "" for arrays."""
        paths = [str(image.absolute()) for image in self.images]
        return paths or (str(self.path.absolute()) if self.is_on_disk else "")
