"""Write (H, W, 3) uint8 RGB frames as an H.264 video or a GIF, or RGBA frames as a video."""

import itertools
import math
import os
from collections.abc import Iterable, Iterator, Sequence
from typing import Any

import numpy as np
from numpy.typing import NDArray
from PIL import GifImagePlugin, Image

from components.data.media.images import Pixels
from components.data.media.own_results import NOTE
from registry.findings import Finding
from registry.io.atomic import atomic_write
from registry.runtime.progress import write_line

Times = Sequence[float] | NDArray[np.float64]

PALETTE_PIXELS = 5000  # at most about so many choose the colours of a GIF's frame
MIN_GIF_DELAY = 2  # in 1/100 s; browsers show a frame with a shorter one for 1/10 s
GIF_TIME_TOLERANCE = 0.1  # in 1/100 s; timestamps may be rounded to a millisecond
TRANSPARENT_SUFFIXES = (".webm", ".mov")


def write_video(
    path: str | os.PathLike[str],
    frames: Iterable[Pixels],
    fps: float,
    sound: str | os.PathLike[str] | None = None,
    *,
    pixel_aspect_ratio: float = 1.0,
    times: Times | None = None,
    quantizer: int | None = None,
    synthetic: bool = False,
    note: str | None = None,
    transparent: bool = False,
) -> None:
    """Write RGB frames as H.264, which browsers, phones and presentation software can play.

    An odd width or height loses its last column or row.

    Args:
        path: .mp4 or another container of H.264.
        frames: (H, W, 3), of one size.
        fps: frames per second.
        sound: a video whose audio tracks, if any, are copied as AAC. The audio is aligned so that
            the first frame of that video coincides with the first of `frames`.
        pixel_aspect_ratio: width / height at which players show a pixel.
        times: the seconds at which the frames are shown, one each, if their rate varies.
        quantizer: x264's ``qp`` for all frames, from 0 (lossless) to 51. With None, the encoder
            chooses one for each frame, which takes longer.
        synthetic: say in the file's comment that a model drew the frames.
        note: the file's comment if ``synthetic`` is False.
        transparent: write frames (H, W, 4) RGBA instead, at their full size, as VP9 in a .webm
            file or as ProRes 4444 in a .mov file.

    Raises:
        ValueError: there are no frames, or they differ in size.
        OSError: the file cannot be written.
    """
    # PyAV is loaded only for videos: its libraries can disturb OpenCV's windows and cameras.
    from av import FFmpegError

    from components.data.media.encoder import choose_codec, encode_video

    frames, comment = _check_frames(path, frames), NOTE if synthetic else note
    with atomic_write(path) as temporary:
        try:
            codec = choose_codec(temporary, transparent, quantizer)
            encode_video(temporary, frames, fps, codec, sound, pixel_aspect_ratio, times, comment)
        except FFmpegError as error:
            raise OSError(f"cannot write '{path}': {error.strerror}") from error


def write_gif(
    path: str | os.PathLike[str],
    frames: Iterable[Pixels],
    fps: float,
    *,
    times: Times | None = None,
    synthetic: bool = False,
    note: str | None = None,
) -> None:
    """Write RGB frames as a GIF that loops forever; the arguments are those of `write_video`.

    A GIF plays at most 50 frames per second. Of a faster clip, frames are left out evenly so that
    it keeps its speed, and a line says so.

    Raises:
        ValueError: there are no frames, or they differ in size.
    """
    frames = _check_frames(path, frames)
    with atomic_write(path) as temporary, temporary.open("wb") as file:
        # Pillow's own writer would buffer all frames; stream them, each with its own palette
        for index, (image, delay) in enumerate(_iter_gif_frames(path, frames, fps, times)):
            if index == 0:
                info = {"loop": 0, "comment": NOTE if synthetic else note}
                file.writelines(GifImagePlugin.getheader(image, info=info)[0])
            options: dict[str, Any] = {"include_color_table": True, "duration": 10 * delay}
            file.writelines(GifImagePlugin.getdata(image, **options))
        file.write(b";")  # the GIF trailer


def _iter_gif_frames(
    path: str | os.PathLike[str], frames: Iterator[Pixels], fps: float, times: Times | None
) -> Iterator[tuple[Image.Image, int]]:
    """Yield the frames that a GIF has time to show, each with its delay in 1/100 s."""
    shown, start = _quantize(next(frames)), _centiseconds(0, fps, times)
    num_frames = num_shown = 1
    for frame in frames:
        end = _centiseconds(num_frames, fps, times)
        num_frames += 1
        delay = round(end) - round(start)  # rounding the times, not the durations, avoids drift
        if min(delay, end - start + GIF_TIME_TOLERANCE) >= MIN_GIF_DELAY:
            yield shown, delay
            shown, start = _quantize(frame), end
            num_shown += 1
    yield shown, max(round(_centiseconds(num_frames, fps, times)) - round(start), MIN_GIF_DELAY)
    if num_shown < num_frames:
        message = (
            "'{path}' has {count} of the {total} frames, since a GIF plays at most 50 per second. "
            "Write an .mp4 file to keep all."
        )
        write_line(
            Finding("gif_frames", message, "note", path=path, count=num_shown, total=num_frames)
        )


def _quantize(frame: Pixels) -> Image.Image:
    """Return a frame as an image with a palette of 256 colours."""
    # a subsample of the pixels suffices to choose the palette
    step = 1 + math.isqrt(frame.shape[0] * frame.shape[1] // PALETTE_PIXELS)
    sample = Image.fromarray(frame[::step, ::step])
    # the octree, which is Pillow's default since 13.1, leaves a grey video only 16 levels
    palette = sample.quantize(256, Image.Quantize.MEDIANCUT)
    image = Image.fromarray(frame).quantize(palette=palette, dither=Image.Dither.NONE)
    # Pillow looks colours up by their upper six bits, which would turn a white background grey.
    # So each entry becomes the mean of the pixels that it was given.
    entries = np.asarray(image).ravel()
    counts = np.bincount(entries).clip(min=1)
    means = [np.bincount(entries, channel) / counts for channel in frame.reshape(-1, 3).T]
    image.putpalette(np.stack(means, axis=1).round().astype(np.uint8).tobytes())
    return image


def _centiseconds(index: int, fps: float, times: Times | None) -> float:
    """Return when a frame starts; after the last of `times`, frames follow at `fps`."""
    if times is None:
        return 100 * index / fps
    known = min(index, len(times) - 1)
    return float(100 * times[known] + 100 * (index - known) / fps)


def _check_frames(path: str | os.PathLike[str], frames: Iterable[Pixels]) -> Iterator[Pixels]:
    """Check that there is a frame, and return an iterator over all that checks their shapes."""
    frames = iter(frames)
    first = next(frames, None)
    if first is None:
        raise ValueError(f"no frames to write to '{path}'.")

    def iter_checked() -> Iterator[Pixels]:
        for frame in itertools.chain([first], frames):
            if frame.shape != first.shape:
                raise ValueError(
                    f"frames for '{path}' differ in shape: {first.shape} and {frame.shape}."
                )
            yield frame

    return iter_checked()
