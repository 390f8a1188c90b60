"""Decode videos and animated GIFs with PyAV; `VideoReader` is the interface for other modules."""

import bisect
import contextlib
import functools
import gc
import itertools
import os
import threading
from collections.abc import Callable, Iterable, Iterator, Sequence
from fractions import Fraction
from pathlib import Path
from typing import Any, cast

import av
import cv2
import numpy as np
from av.video.reformatter import VideoReformatter
from numpy.typing import NDArray

from components.data.media import gif
from components.data.media.bit_depth import estimate_white_level, sample_indices, to_uint8
from components.data.media.display_matrix import Orientation
from components.data.media.images import Pixels
from components.data.media.limits import MAX_FRAME_PIXELS, check_pixel_count
from components.data.media.resize import fit_image
from components.data.media.seeking import index_to_ms
from components.data.media.video_container import (
    count_stated_frames,
    frame_rate,
    has_missing_frames,
    has_timestamps,
    is_length_confirmed,
    iter_packets,
    list_frame_ticks,
    measure_frame_rate,
    open_container,
    scan_packets,
)

_BLACK, _WHITE, _NEUTRAL_CHROMA = 16, 235, 128  # in the limited range. Source: ITU-R BT.601
_COMMON_FORMATS = ("yuv420p", "yuvj420p", "yuv444p")
_BICUBIC, _AREA_WITH_FULL_CHROMA = 0x4, 0x2020  # Source: libswscale/swscale.h
# Codes of colour primaries and transfer functions. Source: ITU-T H.273
_BT709 = 1
_WIDE_PRIMARIES = (9, 11, 12)  # BT.2020, DCI-P3 and Display P3
_HDR_TRANSFERS = (16, 18)  # PQ and HLG
_ALPHA_DECODERS = {"vp8": "libvpx", "vp9": "libvpx-vp9"}  # FFmpeg's own drop the alpha of WebM
_NUM_PROBED_FRAMES = 8  # whose times must be those of their packets, before a seek relies on these

# What was open at a fork. FFmpeg's threads do not survive it, and freeing their owner in the child
# would wait for them forever, so the child keeps it here.
_inherited: list[Any] = []
# PyAV's reference cycles keep closed decoders too, which the child must not collect either.
if hasattr(os, "register_at_fork"):
    os.register_at_fork(after_in_child=gc.freeze)

# PyAV allocates each image anew, and glibc would fetch fresh pages for it, which takes a third
# longer. Freeing one large block raises its thresholds; see M_MMAP_THRESHOLD in mallopt(3).
np.empty(30 * 2**20, np.uint8)


class VideoDecoder:
    """The first video stream of a file. Decoding and conversion to an image are separate steps.

    Args:
        path, quarter_turns_only: as for `VideoReader`.

    Attributes:
        fps: the frame rate in the header, which FFmpeg guesses for raw streams; 0 if unknown.
        has_times: whether the frames have timestamps.
        has_failed: whether a frame was too damaged to be decoded.
        stated_length: the number of frames according to the header; 0 if it does not say.

    Raises:
        OSError: the file is not a video, or its frames exceed the size limit.
    """

    _container: Any = None
    _thread_type = "AUTO"

    def __init__(self, path: Path, *, quarter_turns_only: bool = False) -> None:
        self._read_matrix = Orientation.of_quarter_turns if quarter_turns_only else Orientation.of
        self.path, self._pid = path, os.getpid()
        self._reformatter, self._lock = VideoReformatter(), threading.Lock()
        self._open()
        self._size = self._stream.codec_context.width, self._stream.codec_context.height
        check_pixel_count(path, self._size, MAX_FRAME_PIXELS)
        self.fps, self.has_times = frame_rate(self._stream), has_timestamps(self._container)
        self.stated_length = count_stated_frames(self._container)
        self._is_gif = self._container.format.name == "gif"
        if self._is_gif:
            delays = gif.read_delays(path)
            self.has_times = any(delays)
            self.fps = round(len(delays) / sum(delays), 9) if any(delays) else gif.DEFAULT_GIF_FPS

    def __del__(self) -> None:
        self._close()

    def decode(self, start_ms: float = 0.0) -> Iterator[tuple[float, av.VideoFrame]]:
        """Yield the time in milliseconds (0 if unknown) and the frame, skipping damaged frames.

        It begins with the first frame at or after `start_ms`, and yields nothing if the file does
        not allow that seek. Each call invalidates the iterator of the previous one.
        """
        if not start_ms:
            if not self._is_at_start:
                self._open()
            yield from self._decode_packets()
        elif self.has_times:
            yield from itertools.dropwhile(lambda item: item[0] < start_ms, self._seek(start_ms))

    def skip(self, count: int) -> tuple[list[float], Iterator[tuple[float, av.VideoFrame]]]:
        """Return the times of the first `count` frames, and what `decode` yields after them.

        If a seek cannot be shown to reach that very frame, no frame is skipped.
        """
        if times := self.list_times(count + 1):
            frames = self.decode(times[-1])
            if (first := next(frames, None)) is not None and first[0] == times[-1]:
                self.has_failed = False  # what precedes a keyframe may need earlier frames
                return times[:-1], itertools.chain([first], frames)
        return [], self.decode()

    def list_times(self, count: int) -> list[float]:
        """Return the times that `decode` gives the first frames; none unless packets tell them."""
        ticks = list_frame_ticks(self.path, count) or ()
        times = [float(1000 * (tick - self._origin) * self._stream.time_base) for tick in ticks]
        probed = times[:_NUM_PROBED_FRAMES]
        decoded = [time for time, _ in itertools.islice(self.decode(), len(probed))]
        return times if decoded == probed else []

    def decode_numbers(self, numbers: Iterable[int]) -> Iterator[av.VideoFrame]:
        """Yield the frames with these ascending numbers, or neighbours, without using any times.

        It counts packets, and decodes only those from the last keyframe before each frame.
        """
        keyframes = scan_packets(self.path).keyframes
        self._open()
        num_read, last = 0, -1

        def iter_counted() -> Iterator[av.Packet[Any]]:
            nonlocal num_read
            for packet in self._demux():
                num_read += 1
                yield packet

        packets = iter_counted()
        for number in numbers:
            first, start = keyframes[bisect.bisect(keyframes, number, key=lambda k: k[0]) - 1]
            if start >= num_read:
                if start and not num_read:  # only the first packet may have the palette
                    next(self._decode_packets(itertools.islice(packets, 1)), None)
                self._stream.codec_context.flush_buffers()
                frames = self._decode_packets(itertools.islice(packets, start - num_read, None))
                last = first - 1
            if number > last:
                found = next(itertools.islice(frames, number - last - 1, None), None)
            if found is None:
                return
            last = number
            yield found[1]

    def sample(self, choose: Callable[[int], Sequence[int]]) -> Iterator[av.VideoFrame]:
        """Yield about the frames whose ascending numbers `choose` returns for the length."""
        if not is_length_confirmed(self.path):
            yield from self.decode_numbers(choose(scan_packets(self.path).length))
            return
        for number in choose(self.stated_length):
            for _, frame in itertools.islice(self.decode(index_to_ms(number, self.fps)), 1):
                yield frame

    def estimate_length(self) -> int:
        """Return the length in the header if the packets confirm it, or else their number."""
        is_confirmed = is_length_confirmed(self.path)
        return self.stated_length if is_confirmed else scan_packets(self.path).length

    def measure_fps(self) -> float:
        """Return `fps`, or the mean rate if the times of the frames contradict it."""
        return self.fps if self._is_gif else measure_frame_rate(self.path)

    def start_time(self) -> Fraction:
        """Return the seconds on the file's own clock at which its first frame is shown."""
        time_ms = next((time_ms for time_ms, _ in self.decode()), 0)
        return Fraction(self._origin * self._stream.time_base) + Fraction(time_ms) / 1000

    def orientation(self) -> Orientation:
        """Return how the first frame is turned and mirrored."""
        return next((self._orient(frame) for _, frame in self.decode()), Orientation())

    def to_rgb(self, frame: av.VideoFrame, side: int | None = None) -> Pixels:
        """Return a frame upright as (H, W, 3) uint8 RGB, or stretched to (side, side, 3)."""
        orientation = self._orient(frame)
        if side is not None and orientation.is_oblique:  # stretching would change the angle
            return fit_image(self.to_rgb(frame), side)[0]
        if self._white_level < 2**16:
            image = to_uint8(self._to_uint16(frame), self._white_level)
            if side is not None:
                image = cast(Pixels, cv2.resize(image, (side, side), interpolation=cv2.INTER_AREA))
            if image.ndim == 2:
                image = cast(Pixels, cv2.cvtColor(image, cv2.COLOR_GRAY2RGB))
        elif side is not None:
            image = self._convert(frame, "rgb24", (side, side), _AREA_WITH_FULL_CHROMA).copy()
        elif frame.format.name in _COMMON_FORMATS:
            image = np.ascontiguousarray(self._convert(frame, "rgb24", self._size))
        else:  # FFmpeg rounds these differently to RGB and to BGR, which stored models have seen
            bgr = self._convert(frame, "bgr24", self._size)
            image = cast(Pixels, cv2.cvtColor(bgr, cv2.COLOR_BGR2RGB))
        return orientation.apply(image)

    def read_first_rgba(self) -> Pixels | None:
        """Return the first frame as (H, W, 4) uint8; None without an alpha channel, or of a GIF."""
        tags = {key.lower(): value for key, value in self._stream.metadata.items()}
        name = _ALPHA_DECODERS.get(self._stream.codec_context.name, "")
        if tags.get("alpha_mode") == "1" and name in av.codecs_available:
            codec: Any = av.CodecContext.create(name, "r")
            self._open()
            self._is_at_start = False
            with contextlib.suppress(av.FFmpegError):
                for packet in self._demux():
                    for decoded in codec.decode(packet):
                        return cast(Pixels, decoded.to_ndarray(format="rgba"))
        for _, frame in itertools.islice(self.decode(), 1):
            if not self._is_gif and any(part.is_alpha for part in frame.format.components):
                return cast(Pixels, frame.to_ndarray(format="rgba"))
        return None

    def to_gray(self, frame: av.VideoFrame) -> Pixels:
        """Return the luma of a frame, upright as (H, W) uint8; valid where `is_gray_444` holds."""
        luma, gain = _plane(frame, 0), 255 / (_WHITE - _BLACK)
        return self._orient(frame).apply(cv2.addWeighted(luma, gain, luma, 0, -_BLACK * gain))

    def is_gray_444(self) -> bool:
        """Return whether this is H.264 4:4:4 without color, for which `to_gray` is faster.

        FFmpeg writes this format by default when it is given RGB frames, and converting it back
        takes longer than decoding it. Only keyframes are examined for color.
        """
        codec = self._stream.codec_context
        if (codec.name, codec.pix_fmt) != ("h264", "yuv444p"):
            return False
        codec.skip_frame = "NONKEY"
        keyframes = (frame for _, frame in self.decode())
        if (first := next(keyframes, None)) is None:
            return False
        # A black frame cannot show whether the range of luma is the limited one.
        rgb = self.to_rgb(first)
        if not rgb.any() or (rgb != self.to_gray(first)[..., None]).any():
            return False
        return all(
            (frame.width, frame.height, frame.format.name) == (*self._size, "yuv444p")
            and all((_plane(frame, index) == _NEUTRAL_CHROMA).all() for index in (1, 2))
            for frame in itertools.chain([first], keyframes)
        )

    def pixel_aspect_ratio(self) -> float:
        """Return width / height at which players show a pixel of the upright frames."""
        ratio = float(self._stream.sample_aspect_ratio or 1)
        return 1 / ratio if ratio != 1 and self.orientation().degrees % 180 == 90 else ratio

    def has_missing_frames(self, times_ms: Sequence[float]) -> bool:
        """Return whether frames were lost, given the times of a full pass."""
        if not (self.has_times or self._is_gif):  # a raw stream may end anywhere
            return False
        if has_missing_frames(self.path, self.stated_length, self.fps, times_ms):
            return True
        is_short = self.has_times and len(times_ms) < self.stated_length
        return is_short and self._fails_after(max(times_ms))

    def _orient(self, frame: av.VideoFrame) -> Orientation:
        """Return a frame's orientation. One that H.264 or HEVC states lasts until the next."""
        return self._read_matrix(frame) or self._last_orientation

    def _fails_after(self, time_ms: float) -> bool:
        """Return whether a frame after the last keyframe before a time cannot be decoded.

        With a thread per frame, the last frames arrive together, and PyAV's ``decode`` drops an
        error that follows a good one. They are therefore decoded again without such threads.
        """
        self._thread_type = "SLICE"
        self._open()
        frames = self._seek(time_ms)
        self.has_failed = False  # what comes before the keyframe may need earlier frames
        for _ in frames:
            pass
        return self.has_failed

    def _open(self) -> None:
        self._close()
        self._container = open_container(self.path)
        self._stream = self._container.streams.video[0]
        self._stream.codec_context.thread_type = self._thread_type
        # The frames may grow beyond the size in the header.
        self._stream.codec_context.options = {"max_pixels": str(2 * MAX_FRAME_PIXELS)}
        self._origin = self._stream.start_time or 0
        self._is_at_start, self.has_failed = True, False
        self._last_orientation = Orientation()

    def _close(self) -> None:
        container, self._container = self._container, None
        if self._pid != os.getpid():
            _inherited.append(container)
        elif container is not None:
            # Stops the threads of the decoder, which may need the GIL to log while PyAV frees it.
            self._stream.codec_context.flush_buffers()
            container.close()  # or the garbage collector would, perhaps in a forked process

    def _seek(self, time_ms: float) -> Iterator[tuple[float, av.VideoFrame]]:
        """Decode from a keyframe at or before a time."""
        if self._is_at_start:  # only the first packet may have the palette or the encoder's quirks
            next(self._decode_packets(), None)
        margin_ms = 0.0
        while margin_ms < time_ms:
            ticks = round((time_ms - margin_ms) / 1000 / self._stream.time_base)
            try:
                self._container.seek(self._origin + ticks, stream=self._stream)
            except av.FFmpegError:
                return iter(())
            frames = self._decode_packets()
            if (first := next(frames, None)) is not None and first[0] <= time_ms:
                return itertools.chain([first], frames)
            margin_ms = 4 * margin_ms + 500  # without an index, a seek can pass the keyframe
        return self.decode()

    def _decode_packets(
        self, packets: Iterable[av.Packet[Any]] | None = None
    ) -> Iterator[tuple[float, av.VideoFrame]]:
        """Decode some packets, or all from the current position, and then drain the decoder."""
        self._is_at_start, has_begun = False, False
        for packet in itertools.chain(self._demux() if packets is None else packets, [None]):
            try:
                frames = self._stream.codec_context.decode(packet)
            except av.FFmpegError:
                # A capture of a stream, which has no frame count, may begin before a keyframe.
                self.has_failed |= has_begun or self._stream.frames > 0
                continue
            for frame in frames:
                has_begun, self._last_orientation = True, self._orient(frame)
                ticks = frame.dts if frame.pts is None else frame.pts
                time = 0 if ticks is None else (ticks - self._origin) * self._stream.time_base
                yield float(1000 * time), frame

    def _demux(self) -> Iterator[av.Packet[Any]]:
        """Yield the packets that are worth decoding."""
        codec = self._stream.codec_context
        # Such a decoder refuses half a packet, and PyAV then loses the frames that it still holds.
        has_sizes = codec.name in ("h264", "hevc") and (codec.extradata or b"").startswith(b"\1")
        for packet in iter_packets(self._container):
            if has_sizes and packet.is_corrupt:
                self.has_failed = True
            elif not self._is_gif or gif.is_whole_frame(bytes(packet)):
                yield packet

    def _convert(
        self, frame: av.VideoFrame, pixel_format: str, size: tuple[int, int], flags: int = _BICUBIC
    ) -> NDArray[Any]:
        """Convert a frame; wide gamut and high dynamic range map to BT.709."""
        colors: dict[str, Any] = {}
        reformatter, lock = self._reformatter, self._lock
        is_hdr = frame.color_trc in _HDR_TRANSFERS
        if is_hdr or frame.color_primaries in _WIDE_PRIMARIES:
            colors["dst_color_primaries"] = _BT709
            colors["dst_color_trc"] = _BT709 if is_hdr else frame.color_trc
            source = frame.format.name, frame.width, frame.height, frame.color_trc
            reformatter, lock = _shared_reformatter(os.getpid(), *source, pixel_format, size)
        try:
            with lock:
                return reformatter.reformat(
                    frame, *size, pixel_format, interpolation=flags, threads=1, **colors
                ).to_ndarray()
        except av.FFmpegError as error:
            raise OSError(
                f"the colours of '{self.path}' cannot be converted to RGB. Convert it, e.g. to "
                "H.264 .mp4, or move it away."
            ) from error

    def _to_uint16(self, frame: av.VideoFrame) -> NDArray[np.uint16]:
        is_gray = len(frame.format.components) < 3
        return self._convert(frame, "gray16le" if is_gray else "rgb48le", self._size)

    @functools.cached_property
    def _white_level(self) -> float:
        """The value that maps to white; below 2**16 if 12 to 16 bits are only partly used."""
        pixel_format = self._stream.codec_context.format
        if pixel_format is None or not 12 <= pixel_format.components[0].bits <= 16:
            return 2**16
        return _estimate_white_level(self.path.absolute(), self.path.stat().st_mtime_ns)


@functools.lru_cache(maxsize=2**12)
def _estimate_white_level(path: Path, _mtime_ns: int) -> float:
    decoder = VideoDecoder(path)
    return estimate_white_level(map(decoder._to_uint16, decoder.sample(sample_indices)))


@functools.lru_cache(maxsize=8)
def _shared_reformatter(_pid: int, *_conversion: Any) -> tuple[VideoReformatter, threading.Lock]:
    """Return the reformatter of a process for one conversion; mapping colours takes it seconds.

    Threads share it, because a server starts a new one for each frame that it is asked for.
    """
    return VideoReformatter(), threading.Lock()


def _plane(frame: av.VideoFrame, index: int) -> NDArray[np.uint8]:
    plane: Any = frame.planes[index]
    return np.frombuffer(plane, np.uint8).reshape(-1, plane.line_size)[:, : plane.width]
