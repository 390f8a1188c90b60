"""Read videos, animated GIFs and TIFF stacks as (H, W, 3) uint8 RGB frames."""

from __future__ import annotations

import contextlib
import os
from array import array
from collections.abc import Callable, Iterable, Iterator, Sequence
from functools import partial
from itertools import chain, islice, pairwise
from typing import TYPE_CHECKING, Any

import numpy as np
from numpy.typing import NDArray

from components.data.media.files import (
    RECOPY_HINT,
    check_readable,
    read_signature,
)
from components.data.media.grayscale import expand_gray
from components.data.media.images import Pixels
from components.data.media.part import END, spread
from components.data.media.seeking import FrameCursor, checksum, clean_timestamps, index_to_ms
from components.data.media.tiff import TIFF_SIGNATURES, TiffDecoder
from registry.findings import Finding, warn

if TYPE_CHECKING:
    from components.data.media.decoder import VideoDecoder

DEFAULT_FPS = 25.0
MAX_PLAYBACK_FPS = 1000.0
MAX_SCAN_FRAMES = 6000  # decoding that many large frames takes half a minute
MIN_SEEK_FRAMES = 100  # shorter distances are decoded faster than they are sought
MAX_WITHHELD_FRAMES = 16  # that a decoder holds back to reorder them. Source: ITU-T H.264
SAMPLE_LEAD_FRAMES = 2  # samples are taken this much earlier, as the last frames may not decode


class VideoReader:
    """Frames of a video, animated GIF or TIFF stack, in order by iteration or by index with `read`.

    Headers can omit or misstate the length, and seeking can land on a neighbouring frame. The first
    use of `len` or `read` therefore decodes the file once and keeps a checksum per frame; `read`
    compares, and decodes from the start if seeking was wrong. Every process opens the file itself,
    so an instance can be used in forked and in spawned data loader workers.

    Frames are turned and mirrored as the `ffmpeg` program shows them.

    Frames of more than 8 bits per channel are scaled once per file; see `bit_depth`. If the file is
    damaged or cut short, its frames are those that can be decoded, and a warning follows the last.

    Args:
        path: the video file.
        warn: give that warning; otherwise, check `missing`.
        quarter_turns_only: take the display matrix for a quarter turn, even if it mirrors. Some
            prepared sets hold their frames in that orientation.

    Attributes:
        missing: a lower bound on the number of undecodable frames; known after a full pass.

    Raises:
        FileNotFoundError: the file does not exist.
        OSError: the file is empty, not a video, has no frame that can be decoded, or its frames
            exceed the size limit.
    """

    def __init__(
        self, path: str | os.PathLike[str], *, warn: bool = True, quarter_turns_only: bool = False
    ) -> None:
        self._quarter_turns_only = quarter_turns_only
        self.path, self.warn = check_readable(path), warn
        self.missing = 0
        self._checksums: array[int] | None = None
        self._times_ms: array[float] | None = None  # as the decoder reports them
        self._cursor: FrameCursor | None = None  # that of `read`
        self._pid = -1
        self._luma_only = False

    def __getstate__(self) -> dict[str, Any]:
        return {**self.__dict__, "_cursor": None}

    def __len__(self) -> int:
        return len(self._get_checksums())

    def __bool__(self) -> bool:
        return True  # without counting the frames

    def __iter__(self) -> Iterator[Pixels]:
        yield from map(expand_gray, self.iter_gray_or_rgb())

    def iter_gray_or_rgb(self) -> Iterator[Pixels]:
        """Yield all frames, as (H, W) where `skip_color_if_gray` applies and else as (H, W, 3)."""
        checksums = array("I")
        for image in self.iter_part(range(END)):
            checksums.append(checksum(image))
            yield image
        self._checksums = checksums

    def iter_part(
        self, part: range, times_ms: array[float] | None = None, side: int | None = None
    ) -> Iterator[Pixels]:
        """Yield the frames with these numbers, as far as the video has them; no other is converted.

        The first is reached by a seek where that is exact, and nothing after the last is decoded.

        Args:
            part: ascending numbers, at least one.
            times_ms: an empty array, which gets the time of every frame so far, for `timestamps`.
            side: of the square to which the decoder stretches each frame, in RGB. Without it,
                frames are those of `iter_gray_or_rgb`.
        """
        decoder, times_ms = self._open(), array("d") if times_ms is None else times_ms
        convert = self._converter(decoder) if side is None else partial(decoder.to_rgb, side=side)
        is_far = part.start >= MIN_SEEK_FRAMES
        skipped, frames = decoder.skip(part.start) if is_far else ([], decoder.decode())
        times_ms.extend(skipped)
        for number, (time_ms, frame) in enumerate(frames, len(skipped)):
            times_ms.append(time_ms)
            if number in part:
                yield convert(frame)
            if number == part[-1]:
                if decoder.has_failed:
                    self._report_damage(1, "not all")
                return
        if not times_ms:
            raise OSError(f"'{self.path}' has no frame that can be decoded. {RECOPY_HINT}")
        self._times_ms = times_ms
        expected, decoded = decoder.stated_length, len(times_ms)
        if not self.missing and (decoder.has_failed or decoder.has_missing_frames(times_ms)):
            count = f"{decoded} of {expected}" if expected > decoded else f"only {decoded}"
            self._report_damage(max(expected - decoded, 1), count)

    def read_first_rgba(self) -> Pixels | None:
        """Return the first frame as (H, W, 4) uint8 if reading drops its alpha channel."""
        decoder = self._open()
        return None if isinstance(decoder, TiffDecoder) else decoder.read_first_rgba()

    def skip_color_if_gray(self) -> None:
        """Decode twice as fast from now on if this is a grayscale video in H.264 4:4:4.

        Frames are unchanged, except that color which appears in no keyframe is read as gray.
        """
        with contextlib.suppress(OSError):  # raised again when frames are read
            if not self._luma_only and self._open().is_gray_444():
                self._luma_only, self._checksums = True, None
                self.close()

    def _report_damage(self, missing: int, count: str) -> None:
        is_known, self.missing = bool(self.missing), max(self.missing, missing)
        if self.warn and not is_known:
            message = (
                "'{path}' is damaged or cut short: {count} frames could be read. If you can, copy "
                "or download it again."
            )
            warn(Finding("damaged_video", message, path=self.path, count=count), stacklevel=4)

    def timestamps(self, times_ms: Sequence[float] | None = None) -> NDArray[np.float64] | None:
        """Return the time of each frame (T,) in seconds from the first, from the container.

        The first call decodes the file, unless a full pass has already done so.

        Args:
            times_ms: as `iter_part` has collected them. Then only these frames get a time.

        Returns:
            None if the source has no times, as raw H.264 or MJPEG streams and TIFF stacks.
        """
        decoder = self._open()
        if not decoder.has_times:
            return None
        if times_ms is None and self._times_ms is None:
            self._get_checksums()
        return clean_timestamps(times_ms or self._times_ms or (), decoder.fps or None)

    @property
    def native_fps(self) -> float | None:
        """The recording's frame rate, nominal or mean if it varies; None if it has no times."""
        decoder = self._open()
        return (decoder.measure_fps() or None) if decoder.has_times else None

    @property
    def fps(self) -> float:
        """A rate for playback: the file's, or 25 if it has none or one of 1000 and more."""
        fps = self._open().measure_fps()
        return fps if 0 < fps < MAX_PLAYBACK_FPS else DEFAULT_FPS

    @property
    def expected_length(self) -> int:
        """About the number of frames, without decoding any; only `len` is exact.

        It is the length in the header if the file ends there. Otherwise the packets are counted.
        """
        return self._open().estimate_length()

    @property
    def pixel_aspect_ratio(self) -> float:
        """Width / height at which players show a pixel, such as 4 / 3 for AVCHD of 1440 x 1080."""
        return self._open().pixel_aspect_ratio()

    @property
    def is_mirrored_or_oblique(self) -> bool:
        """Whether its display matrix does more than turn the frames by quarters."""
        decoder = self._open()
        if isinstance(decoder, TiffDecoder):
            return False
        orientation = decoder.orientation()
        return orientation.is_mirrored or orientation.is_oblique

    def read(self, index: int) -> Pixels:
        """Return frame `index`, counted from 0.

        Raises:
            IndexError: the video does not have that frame.
            OSError: the file has changed since it was first read.
        """
        checksums = self._get_checksums()
        if not 0 <= index < len(checksums):
            raise IndexError(f"'{self.path}' has frames 0 to {len(checksums) - 1}, not {index}.")
        if self._cursor is None or self._pid != os.getpid():
            self._cursor, self._pid = self._make_cursor(max_skip=15), os.getpid()
        image = self._cursor.read(index)
        if image is None or checksum(image) != checksums[index]:
            raise OSError(f"frame {index} of '{self.path}' changed since the file was first read.")
        return expand_gray(image)

    def pick(self, numbers: Iterable[int]) -> Iterator[Pixels]:
        """Yield the frames with these ascending numbers, in one pass.

        Long gaps are sought over where that is exact, as in `iter_part`, or after a full pass.

        Raises:
            OSError: the video ends before one of them.
        """
        numbers = list(numbers)
        is_far = any(b - a > MIN_SEEK_FRAMES for a, b in pairwise([0, *numbers]))
        cursor = self._make_cursor(MIN_SEEK_FRAMES, numbers[-1] + 1 if is_far else 0)
        for number in numbers:
            if (image := cursor.read(number)) is None:
                raise OSError(f"'{self.path}' ends before frame {number}.")
            yield expand_gray(image)

    def sample(self, count: int, part: range | None = None) -> list[Pixels]:
        """Return up to `count` frames (H, W, 3) from all over the video, without a full pass.

        They are evenly spaced, over `part` if that is given, as far as seeking is exact. Damage
        shortens the list; a full pass reports it.

        Raises:
            OSError: the file is not a video, or its frames exceed the size limit.
        """

        def choose(length: int) -> list[int]:
            numbers = range(length) if part is None else range(length)[part.start : part.stop]
            return [max(number - SAMPLE_LEAD_FRAMES, 0) for number in spread(numbers, count)]

        decoder = self._open()
        return [expand_gray(self._converter(decoder)(frame)) for frame in decoder.sample(choose)]

    def iter_candidates(self, index: int) -> Iterator[Pixels]:
        """Yield frames of which one is probably frame `index`, cheapest first, without a full pass.

        A seek finds it in most videos, but lands elsewhere if the frame rate varies or is stated
        wrongly. Next, the packets are counted. The last candidate is that of `pick`, for
        an index below `MAX_SCAN_FRAMES`.
        """
        decoder = self._open()
        sought = islice(decoder.decode(index_to_ms(index - 2, decoder.fps)), 5)
        counted = decoder.decode_numbers(range(max(index - 2, 0), index + 3))
        for frame in chain((frame for _, frame in sought), counted):
            yield expand_gray(self._converter(decoder)(frame))
        if index < MAX_SCAN_FRAMES:
            yield from self.pick([index])

    def close(self) -> None:
        """Close the file; the next use opens it again."""
        self._cursor = None

    def _get_checksums(self) -> array[int]:
        if self._checksums is None:
            for _ in self:
                pass
        assert self._checksums is not None
        return self._checksums

    def _open(self) -> VideoDecoder | TiffDecoder:
        if read_signature(self.path).startswith(TIFF_SIGNATURES):
            return TiffDecoder(self.path)
        # PyAV is loaded only for videos: its libraries can disturb OpenCV's windows and cameras.
        from components.data.media.decoder import VideoDecoder

        return VideoDecoder(self.path, quarter_turns_only=self._quarter_turns_only)

    def _converter(self, decoder: Any) -> Callable[[Any], Pixels]:
        return decoder.to_gray if self._luma_only else decoder.to_rgb

    def _make_cursor(self, max_skip: int, count: int = 0) -> FrameCursor:
        """Before a full pass, the cursor seeks only with a ``count``, among so many frames."""
        decoder, checksums = self._open(), self._checksums or ()
        times_ms: Sequence[float] = (self._times_ms or ()) if checksums else ()
        if count and not checksums:
            times_ms = decoder.list_times(count)
        return FrameCursor(decoder.decode, self._converter(decoder), times_ms, checksums, max_skip)
