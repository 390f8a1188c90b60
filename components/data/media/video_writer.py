"""Write (H, W, 3) uint8 RGB frames as an H.264 video or an animated GIF."""

from __future__ import annotations

import contextlib
import errno
import itertools
import math
import os
import subprocess
import tempfile
from collections.abc import Iterable, Iterator
from pathlib import Path
from typing import Any

import numpy as np
from imageio_ffmpeg import get_ffmpeg_exe
from PIL import GifImagePlugin, Image

from components.data.media.images import Frame
from registry.io.atomic import atomic_write

PALETTE_PIXELS = 5000  # at most about so many choose the colours of a GIF's frame


def write_video(
    path: str | os.PathLike[str],
    frames: Iterable[Frame],
    fps: float,
    sound: str | os.PathLike[str] | None = None,
    *,
    pixel_aspect_ratio: float = 1.0,
) -> None:
    """Write RGB frames as H.264, which browsers, phones and presentation software can play.

    An odd width or height loses its last column or row.

    Args:
        path: .mp4 or another container of H.264.
        frames: (H, W, 3), of one size.
        fps: frames per second.
        sound: a video whose audio track is copied, if it has any.
        pixel_aspect_ratio: width / height at which players show a pixel.

    Raises:
        ValueError: there are no frames, or they differ in size.
        OSError: the file cannot be written.
    """
    first, frames = _peek(path, frames)
    height, width = (side // 2 * 2 for side in first.shape[:2])
    command: list[Any] = [get_ffmpeg_exe(), "-y", "-loglevel", "error", "-f", "rawvideo"]
    command += ["-pix_fmt", "rgb24", "-s", f"{width}x{height}", "-r", str(fps), "-i", "pipe:0"]
    if sound is not None:  # absolute: FFmpeg takes a name with a colon for a protocol
        command += ["-i", Path(sound).absolute(), "-map", "0:v", "-map", "1:a?"]
    command += ["-c:v", "libx264", "-preset", "ultrafast"]
    # Without colour tags, players guess the matrix from the frame size. BT.601 is the one that
    # OpenCV 4 assumes, whatever the tags say.
    color_tags = "color_primaries=bt709:color_trc=bt709:colorspace=smpte170m"
    filters = f"scale=out_color_matrix=bt601,format=yuv420p,setparams={color_tags}"
    command += ["-vf", f"{filters},setsar={pixel_aspect_ratio}:max=1000"]
    with atomic_write(path) as temporary, tempfile.TemporaryFile() as log:
        command.append(temporary.absolute())
        with subprocess.Popen(command, stdin=subprocess.PIPE, stderr=log) as process:
            assert process.stdin is not None
            try:
                with _ignore_broken_pipe():  # FFmpeg has exited; its log says why
                    for frame in frames:
                        process.stdin.write(np.ascontiguousarray(frame[:height, :width]).data)
            except BaseException:
                process.kill()
                raise
            finally:
                with _ignore_broken_pipe():
                    process.stdin.close()
        if process.returncode:
            log.seek(0)
            reason = log.read().decode(errors="replace").strip() or "FFmpeg was stopped"
            raise OSError(f"cannot write '{path}': {reason.splitlines()[-1]}")


@contextlib.contextmanager
def _ignore_broken_pipe() -> Iterator[None]:
    """Suppress the error of writing to a process that has exited; Windows reports it as EINVAL."""
    try:
        yield
    except OSError as error:
        closed = os.name == "nt" and error.errno == errno.EINVAL and error.filename is None
        if not closed and not isinstance(error, BrokenPipeError):
            raise


def write_gif(path: str | os.PathLike[str], frames: Iterable[Frame], fps: float) -> None:
    """Write RGB frames as a GIF that loops forever.

    Raises:
        ValueError: there are no frames, or they differ in size.
    """
    _, frames = _peek(path, frames)
    with atomic_write(path) as temporary, temporary.open("wb") as file:
        # Pillow's own writer would buffer all frames; stream them, each with its own palette
        for index, frame in enumerate(frames):
            rgb = Image.fromarray(frame)
            # a subsample of the pixels suffices to choose the palette
            step = 1 + math.isqrt(rgb.width * rgb.height // PALETTE_PIXELS)
            palette = Image.fromarray(frame[::step, ::step]).quantize(256)
            image = rgb.quantize(palette=palette, dither=Image.Dither.NONE)
            if index == 0:
                file.writelines(GifImagePlugin.getheader(image, info={"loop": 0})[0])
            # in 1/100 s; rounding the end times, not the durations, avoids drift
            start, end = (round(100 * n / fps) for n in (index, index + 1))
            options: dict[str, Any] = {"include_color_table": True}
            options["duration"] = 10 * (end - start)
            file.writelines(GifImagePlugin.getdata(image, **options))
        file.write(b";")  # the GIF trailer


def _peek(path: str | os.PathLike[str], frames: Iterable[Frame]) -> tuple[Frame, Iterator[Frame]]:
    """Return the first frame, and an iterator over all frames that checks their shapes."""
    frames = iter(frames)
    first = next(frames, None)
    if first is None:
        raise ValueError(f"no frames to write to '{path}'.")

    def iter_checked() -> Iterator[Frame]:
        for frame in itertools.chain([first], frames):
            if frame.shape != first.shape:
                raise ValueError(
                    f"frames for '{path}' differ in shape: {first.shape} and {frame.shape}."
                )
            yield frame

    return first, iter_checked()
