"""Encode video and audio with PyAV; `write_video` is the interface for other modules."""

import contextlib
import heapq
import itertools
import os
from collections.abc import Iterable, Iterator
from fractions import Fraction
from pathlib import Path
from typing import Any

import av
import cv2
from av.container import OutputContainer

from components.data.media.decoder import VideoDecoder
from components.data.media.images import Pixels
from components.data.media.video_container import DEMUX_ERRORS, open_container

_BT709, _BT601 = 1, 6  # Source: ITU-T H.273
_SAMPLE_RATE = 48_000  # in Hz; AAC allows only some
_CLOCK_RATE = 90_000  # in Hz, for frames at uneven times; MPEG's usual one
_MAX_OVERLAP_S = 0.1  # of two frames of sound, whose times are rounded or jitter

# Larger frames are threaded by slices, since the thread of a frame holds several copies of it.
MAX_THREADED_PIXELS = 2**22
Codec = tuple[str, str, dict[str, str]]  # its name, its pixel format and its options

_RGBA_CODECS: dict[str, Codec] = {
    ".webm": (
        "libvpx-vp9",
        "yuva420p",
        {"crf": "20", "b": "0", "deadline": "realtime", "cpu-used": "6"},
    ),
    ".mov": ("prores_ks", "yuva444p10le", {"profile": "4444"}),
}


def choose_codec(path: Path, transparent: bool, quantizer: int | None) -> Codec:
    """Return H.264, or the codec with an alpha channel that suits the suffix."""
    if transparent:
        return _RGBA_CODECS[path.suffix.lower()]
    options = {"preset": "ultrafast"} | ({} if quantizer is None else {"qp": str(quantizer)})
    return "libx264", "yuv420p", options


def encode_video(
    path: Path,
    frames: Iterable[Pixels],
    fps: float,
    codec: Codec,
    sound: str | os.PathLike[str] | None,
    pixel_aspect_ratio: float,
    times: Iterable[float] | None,
    comment: str | None,
) -> None:
    """Write frames into the container that the suffix names; see `write_video`.

    Raises:
        av.FFmpegError: the file cannot be written.
        OSError: the container cannot hold H.264, or `sound` is not a video.
    """
    with contextlib.ExitStack() as stack:
        try:
            output = stack.enter_context(av.open(f"file:{path.absolute()}", "w"))
            stream = _add_video_stream(output, fps, pixel_aspect_ratio, *codec)
            tracks = [_encode_video(stream, frames, times)]
        except ValueError as error:
            raise OSError(f"cannot write H.264 into a '{path.suffix}' file. Use .mp4.") from error
        if comment is not None:
            output.metadata["comment"] = comment
        if sound is not None:
            with open_container(Path(sound)) as source:
                indices = [stream.index for stream in source.streams.audio if stream.codec_context]
            start_s = VideoDecoder(Path(sound)).start_time() if indices else Fraction()
            for index in indices:  # each is read at its own pace
                source = stack.enter_context(open_container(Path(sound)))
                tracks.append(_encode_audio(output, source.streams[index], start_s))
        # `merge` starts every track, and so completes its stream, before the header is written.
        for packet in heapq.merge(*tracks, key=lambda packet: packet.dts * packet.time_base):
            output.mux(packet)


def _add_video_stream(
    output: OutputContainer,
    fps: float,
    pixel_aspect_ratio: float,
    name: str,
    pixel_format: str,
    options: dict[str, str],
) -> Any:
    rate = Fraction(fps).limit_denominator(100_000)
    stream: Any = output.add_stream(name, rate, options)
    codec = stream.codec_context
    codec.pix_fmt = pixel_format
    codec.thread_type = "AUTO"
    codec.sample_aspect_ratio = Fraction(pixel_aspect_ratio).limit_denominator(1000)
    # Without colour tags, players guess the matrix from the frame size. BT.601 is the one that
    # OpenCV 4 assumes, whatever the tags say.
    codec.color_primaries, codec.color_trc, codec.colorspace = _BT709, _BT709, _BT601
    return stream


def _start_clock(stream: Any, times: Iterable[float] | None) -> Iterator[int]:
    """Give a stream the clock that its frames' times need, and return their timestamps."""
    if times is None:
        return itertools.count()
    stream.codec_context.time_base = Fraction(1, _CLOCK_RATE)
    rounded = (round(_CLOCK_RATE * time) for time in times)
    # the muxer refuses two frames at one time
    return itertools.accumulate(rounded, lambda last, tick: max(tick, last + 1))


def _encode_video(
    stream: Any, frames: Iterable[Pixels], times: Iterable[float] | None
) -> Iterator[Any]:
    ticks = _start_clock(stream, times)
    for index, image in enumerate(frames):
        if stream.codec_context.pix_fmt == "yuv420p":
            height, width = (side // 2 * 2 for side in image.shape[:2])
            frame = av.VideoFrame.from_numpy_buffer(_to_yuv420(image[:height, :width]), "yuv420p")
        else:
            frame = av.VideoFrame.from_ndarray(image, "rgba")
        if not index:
            stream.codec_context.width, stream.codec_context.height = frame.width, frame.height
            if frame.width * frame.height > MAX_THREADED_PIXELS:
                stream.codec_context.thread_type = "SLICE"
        frame.pts = next(ticks)
        yield from stream.encode(frame)
    yield from stream.encode(None)


def _to_yuv420(image: Pixels) -> Any:
    """Return the planes (3 H / 2, W) in BT.601's limited range; FFmpeg's scaler is slower."""
    height, width = image.shape[:2]
    planes = cv2.cvtColor(image, cv2.COLOR_RGB2YUV_I420)
    # OpenCV takes the chroma of one pixel in four, which would shift colours by half a pixel.
    half = cv2.resize(image, (width // 2, height // 2), interpolation=cv2.INTER_LINEAR)
    _, red, blue = cv2.split(cv2.cvtColor(half, cv2.COLOR_RGB2YCrCb))
    gain = 224 / 255  # from the full range of chroma to the limited one
    for plane, chroma in zip(planes[height:].reshape(2, *red.shape), (blue, red)):
        plane[:] = cv2.convertScaleAbs(chroma, alpha=gain, beta=128 * (1 - gain))
    return planes


def _encode_audio(output: OutputContainer, source: Any, start_s: Fraction) -> Iterator[Any]:
    """Yield the packets of an audio track from `start_s` on, which becomes 0, in mono or stereo."""
    layout = "mono" if source.codec_context.channels == 1 else "stereo"
    stream = output.add_stream("aac", _SAMPLE_RATE, layout=layout)
    end_s = None  # of the previous frame
    with contextlib.suppress(ValueError):  # its format changes
        for frame in _decode_audio(source):
            time_s = (end_s or 0) if frame.pts is None else frame.pts * source.time_base - start_s
            if end_s is not None and time_s < end_s:
                if time_s < end_s - _MAX_OVERLAP_S:  # the clock of joined recordings restarts
                    start_s -= end_s - time_s
                time_s = end_s
            end_s = time_s + Fraction(frame.samples, frame.sample_rate)
            if end_s > 0:
                frame.pts = round(time_s * frame.sample_rate)
                frame.time_base = Fraction(1, frame.sample_rate)
                yield from stream.encode(frame)
    yield from stream.encode(None)


def _decode_audio(source: Any) -> Iterator[Any]:
    """Yield the frames of an audio track, skipping damaged ones."""
    with contextlib.suppress(*DEMUX_ERRORS):
        for packet in source.container.demux(source):
            with contextlib.suppress(av.FFmpegError):
                yield from packet.decode()
