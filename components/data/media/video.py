"""Read videos, animated GIFs and TIFF stacks as (H, W, 3) uint8 RGB frames."""

from __future__ import annotations

import contextlib
import os
import warnings
import zlib
from array import array
from collections.abc import Iterable, Iterator
from itertools import islice
from pathlib import Path
from typing import Any, cast

import cv2
import numpy as np
from numpy.typing import NDArray

from components.data.media.fallback_decoders import (
    DEFAULT_GIF_FPS,
    GifCapture,
    TiffCapture,
    open_capture,
)
from components.data.media.files import (
    RECOPY_HINT,
    check_readable,
    is_image,
    is_still_image,
    natural_sort_key,
)
from components.data.media.grayscale import LumaCapture, expand_gray, is_gray_444
from components.data.media.images import Frame, read_frame, read_image
from components.data.media.timestamps import clean_timestamps
from components.data.media.video_container import (
    END_SLACK_FRAMES,
    container_duration,
    has_missing_frames,
    is_raw_stream,
)

DEFAULT_FPS = 25.0
MAX_PLAYBACK_FPS = 1000.0
MAX_SCAN_FRAMES = 6000  # decoding that many large frames takes half a minute
MIN_SEEK_FRAMES = 100  # shorter distances are decoded faster than they are sought
_RATE_PROBE_FRAMES = 32

# Captures opened before a fork. FFmpeg's threads do not survive it, and releasing the capture in
# the child would wait for them forever: the child keeps it here and opens its own.
_inherited_captures: list[Any] = []


class VideoReader:
    """Frames of a video, animated GIF or TIFF stack, in order by iteration or by index with `read`.

    Headers can overstate the length, and seeking can land on a neighbouring frame. The first use of
    `len` or `read` therefore decodes the file once and keeps a checksum per frame; `read` compares,
    and decodes from the start if seeking was wrong. Every process opens the file itself, so an
    instance can be used in forked and in spawned data loader workers.

    Frames of more than 8 bits per channel are scaled once per file; see `bit_depth`. If the file is
    damaged or cut short, its frames are those that can be decoded, and a warning follows the last.

    Args:
        path: the video file.
        warn: give that warning; otherwise, check `missing`.

    Attributes:
        missing: a lower bound on the number of undecodable frames; known after a full pass.

    Raises:
        FileNotFoundError: the file does not exist.
        OSError: the file is empty, not a video, has no frame that can be decoded, or its frames
            exceed the size limit.
    """

    def __init__(self, path: str | os.PathLike[str], *, warn: bool = True) -> None:
        self.path, self.warn = check_readable(path), warn
        self.missing = 0
        self._checksums: array[int] | None = None
        self._times_ms: array[float] | None = None  # as the decoder reports them
        self._capture: Any = None
        self._pid = -1
        self._position = 0  # the frame that the open capture yields next
        self._seekable = True
        self._luma_only = False

    def __getstate__(self) -> dict[str, Any]:
        return {**self.__dict__, "_capture": None}

    def __len__(self) -> int:
        return len(self._get_checksums())

    def __bool__(self) -> bool:
        return True  # without counting the frames

    def __iter__(self) -> Iterator[Frame]:
        yield from map(expand_gray, self.iter_gray_or_rgb())

    def iter_gray_or_rgb(self) -> Iterator[Frame]:
        """Yield all frames, as (H, W) where `skip_color_if_gray` applies and else as (H, W, 3)."""
        capture, checksums, times_ms = self._open(), array("I"), array("d")
        while True:
            success, frame = capture.read()
            if not success:
                break
            checksums.append(_checksum(frame))
            times_ms.append(capture.get(cv2.CAP_PROP_POS_MSEC))
            yield frame if frame.ndim == 2 else _to_rgb(frame)
        if not checksums:
            raise OSError(f"'{self.path}' has no frame that can be decoded. {RECOPY_HINT}")
        self.finish_pass(times_ms)
        self._checksums = checksums

    def skip_color_if_gray(self) -> None:
        """Decode twice as fast from now on if this is a grayscale video in H.264 4:4:4.

        Frames are unchanged, except that color which appears in no keyframe is read as gray.
        """
        with contextlib.suppress(OSError):  # raised again when frames are read
            if not self._luma_only and is_gray_444(self.path, self._open()):
                self._luma_only, self._checksums = True, None
                self.close()

    def finish_pass(self, times_ms: array[float]) -> None:
        """Record the times of all decoded frames; set `missing` and warn once if some are lost."""
        self._times_ms = times_ms
        expected, decoded = self.stated_length, len(times_ms)
        fps = self._header_fps() or DEFAULT_FPS
        if not self.missing and has_missing_frames(self.path, expected, fps, times_ms):
            self.missing = max(expected - decoded, 1)
            if not self.warn:
                return
            count = f"{decoded} of {expected}" if expected > decoded else f"only {decoded}"
            warnings.warn(
                f"'{self.path}' is damaged or cut short: {count} frames could be read. If you "
                "can, copy or download it again.",
                stacklevel=3,
            )

    def timestamps(self) -> NDArray[np.float64] | None:
        """Return the time of each frame (T,) in seconds from the first, from the container.

        The first call decodes the file, unless a full pass has already done so.

        Returns:
            None if the source has no times, as raw H.264 or MJPEG streams and TIFF stacks.
        """
        if is_raw_stream(self.path):
            return None
        if self._times_ms is None:
            self._get_checksums()
        assert self._times_ms is not None
        return clean_timestamps(self._times_ms, self._header_fps())

    @property
    def native_fps(self) -> float | None:
        """The recording's frame rate, nominal or mean if it varies; None if it has no times."""
        fps = self._header_fps()
        if fps is None or fps < MAX_PLAYBACK_FPS:
            return fps
        # files without a constant rate may declare their clock, such as 1000 or 90000 Hz, instead
        capture, times_ms = self._open(), list[float]()
        while len(times_ms) < _RATE_PROBE_FRAMES and capture.grab():
            times_ms.append(capture.get(cv2.CAP_PROP_POS_MSEC))
        times = clean_timestamps(times_ms, fps) if times_ms else None
        if times is not None and times[-1] * fps > 2 * len(times):
            return float((len(times) - 1) / times[-1])
        return fps

    @property
    def fps(self) -> float:
        """A rate for playback: the file's, or 25 if it has none or one of 1000 and more."""
        capture = self._open()
        fps = capture.get(cv2.CAP_PROP_FPS)
        if 0 < fps < MAX_PLAYBACK_FPS:
            return float(fps)
        return DEFAULT_GIF_FPS if isinstance(capture, GifCapture) else DEFAULT_FPS

    @property
    def stated_length(self) -> int:
        """Number of frames in the header, which may be wrong; 0 if the file does not say."""
        count = self._open().get(cv2.CAP_PROP_FRAME_COUNT)
        if not 0 < count < 2**31:
            return 0
        duration = container_duration(self.path)
        if duration is None:
            return int(count)
        # an edit list may hide frames
        num_shown = round(duration * (self._header_fps() or DEFAULT_FPS))
        return num_shown if num_shown < count - END_SLACK_FRAMES else int(count)

    @property
    def pixel_aspect_ratio(self) -> float:
        """Width / height at which players show a pixel, such as 4 / 3 for AVCHD of 1440 x 1080."""
        capture = self._open()
        width, height = capture.get(cv2.CAP_PROP_SAR_NUM), capture.get(cv2.CAP_PROP_SAR_DEN)
        if width <= 0 or height <= 0:
            return 1.0
        is_rotated = capture.get(cv2.CAP_PROP_ORIENTATION_META) % 180 == 90
        return float(height / width if is_rotated else width / height)

    @property
    def is_plain_video(self) -> bool:
        """Whether FFmpeg's default conversion gives these frames; not so for rescaled sources."""
        return isinstance(self._open(), cv2.VideoCapture)

    def read(self, index: int) -> Frame:
        """Return frame `index`, counted from 0.

        Raises:
            IndexError: the video does not have that frame.
        """
        checksums = self._get_checksums()
        if not 0 <= index < len(checksums):
            raise IndexError(f"'{self.path}' has frames 0 to {len(checksums) - 1}, not {index}.")
        if self._capture is None or self._pid != os.getpid():
            self._restart()
        if not 0 <= index - self._position < 16:  # decoding a few frames is cheaper than seeking
            if self._seekable:
                self._capture.set(cv2.CAP_PROP_POS_FRAMES, index)
                self._position = index
            elif index < self._position:
                self._restart()
        while self._position < index and self._capture.grab():
            self._position += 1
        success, frame = self._capture.read()
        self._position += 1
        if success and _checksum(frame) == checksums[index]:
            return _to_rgb(frame)
        if not self._seekable:
            raise OSError(f"frame {index} of '{self.path}' changed since the file was first read.")
        self._seekable = False
        self._restart()
        return self.read(index)

    def pick(self, numbers: Iterable[int]) -> Iterator[Frame]:
        """Yield the frames with these ascending numbers, in one pass.

        The frames in between are decoded too, unless a full pass has been made before: only its
        checksums can tell where a seek has landed.

        Raises:
            OSError: the video ends before one of them.
        """
        capture, position = self._open(), 0
        for number in numbers:
            if self._checksums is not None and number - position > MIN_SEEK_FRAMES:
                position = self._seek(capture, number) or 0
                capture = capture if position else self._open()
            while position < number and capture.grab():
                position += 1
            success, frame = capture.read() if position == number else (False, None)
            if not success or frame is None:
                raise OSError(f"'{self.path}' ends before frame {number}.")
            position += 1
            yield _to_rgb(frame)

    def sample(self, count: int) -> list[Frame]:
        """Return up to `count` frames (H, W, 3) from all over the video, without a full pass.

        They are evenly spaced as far as seeking is exact. A file that does not state its length
        gives only its first frame. Damage shortens the list; a full pass reports it.

        Raises:
            OSError: the file is not a video, or its frames exceed the size limit.
        """
        length = self.stated_length or 1
        frames: list[Frame] = []
        for index in np.linspace(0, length - 1, min(count, length)):
            try:
                frames += islice(self.iter_candidates(round(index)), 1)
            except OSError:
                break
        return frames

    def _seek(self, capture: Any, number: int) -> int | None:
        """Seek to shortly before a frame; return the next frame's number, or None if unknown."""
        if isinstance(capture, TiffCapture):  # its seeks are exact
            capture.set(cv2.CAP_PROP_POS_FRAMES, number)
            return number
        checksums, times_ms = np.asarray(self._checksums, np.uint32), np.asarray(self._times_ms)
        target = number - 8
        while target > 0:
            capture.set(cv2.CAP_PROP_POS_FRAMES, target)
            candidates, num_read = np.arange(len(checksums)), 0  # where the seek may have landed
            while num_read < 2 or (len(candidates) > 1 and num_read < MIN_SEEK_FRAMES):
                success, frame = capture.read()
                if not success:  # beyond the end
                    break
                candidates = candidates[candidates + num_read < len(checksums)]
                candidates = candidates[checksums[candidates + num_read] == _checksum(frame)]
                # timestamps tell identical frames apart, as in a still scene or a looped clip
                same_time = times_ms[candidates + num_read] == capture.get(cv2.CAP_PROP_POS_MSEC)
                if same_time.any():
                    candidates = candidates[same_time]
                num_read += 1
            if num_read > 1 and len(candidates) != 1:
                return None
            position = int(candidates[0]) + num_read if num_read > 1 else len(checksums)
            if position <= number:
                return position
            target -= position - number + 8
        return None

    def iter_candidates(self, index: int) -> Iterator[Frame]:
        """Yield frames of which one is probably frame `index`, cheapest first, without a full pass.

        A seek finds it in most videos, but lands elsewhere if the frame rate varies. The last
        candidate is therefore decoded from the start, for an index below `MAX_SCAN_FRAMES`.
        """
        capture = self._open()
        capture.set(cv2.CAP_PROP_POS_FRAMES, max(index - 2, 0))
        for _ in range(5):
            success, frame = capture.read()
            if not success:
                break
            yield _to_rgb(frame)
        if index < MAX_SCAN_FRAMES:
            yield from self.pick((index,))

    def close(self) -> None:
        """Close the file; the next use opens it again."""
        if self._capture is not None and self._pid != os.getpid():
            _inherited_captures.append(self._capture)
        self._capture = None

    def _header_fps(self) -> float | None:
        fps = self._open().get(cv2.CAP_PROP_FPS)
        # for raw streams, FFmpeg reports its default of 25
        return float(fps) if fps > 0 and not is_raw_stream(self.path) else None

    def _get_checksums(self) -> array[int]:
        if self._checksums is None:
            for _ in self:
                pass
        assert self._checksums is not None
        return self._checksums

    def _open(self) -> Any:
        return LumaCapture(self.path) if self._luma_only else open_capture(self.path)

    def _restart(self) -> None:
        self.close()
        self._capture, self._pid, self._position = self._open(), os.getpid(), 0


def _to_rgb(frame: Frame) -> Frame:
    code = cv2.COLOR_GRAY2RGB if frame.ndim == 2 else cv2.COLOR_BGR2RGB
    return cast(Frame, cv2.cvtColor(frame, code))


def _checksum(frame: Frame) -> int:
    return zlib.crc32(np.ascontiguousarray(frame[::8]).data)  # every 8th row tells frames apart


def iter_frames(path: str | os.PathLike[str]) -> Iterator[Frame]:
    """Yield the frames of an image, of a folder of images (in natural order) or of a video.

    Raises:
        FileNotFoundError: the path does not exist, or the folder contains no images.
        OSError: a file is empty or cannot be decoded.
    """
    path = Path(path)
    if path.is_dir():
        files = sorted(filter(is_image, path.iterdir()), key=natural_sort_key)
        if not files:
            raise FileNotFoundError(f"no image in folder '{path}'. Pass images or a video.")
        yield from map(read_frame, files)
    elif is_still_image(check_readable(path)):
        yield read_image(path)
    else:
        yield from VideoReader(path)
