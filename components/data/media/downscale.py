"""Downscale the frames of a large video without converting their colours at full size."""

from __future__ import annotations

import subprocess
import tempfile
from array import array
from collections.abc import Iterator
from itertools import islice
from pathlib import Path
from typing import Any

import numpy as np
from imageio_ffmpeg import get_ffmpeg_exe

from components.data.media.images import Frame
from components.data.media.resize import fit_image
from components.data.media.video import VideoReader

MIN_PIXELS = 640 * 480  # smaller frames gain little
MAX_MEAN_DIFFERENCE = 3.0  # grey levels between the two decoders; rounding causes 1 or 2


def iter_downscaled(reader: VideoReader, side: int) -> Iterator[Frame]:
    """Yield all frames of a video, stretched to (side, side, 3) uint8 RGB.

    FFmpeg downscales large frames before it converts their colours, which is over twice as fast.
    The reader takes over at the first damaged frame, or from the start if the two decoders disagree
    on the first frame, as they may for mirrored videos. Either way the frames are numbered as the
    reader's, and afterwards it knows their timestamps and how many are missing.

    Raises:
        OSError: no frame can be decoded.
    """
    first, count = next(iter(reader)), 0
    if first[..., 0].size >= MIN_PIXELS and reader.is_plain_video:
        expected = fit_image(first, side)[0].astype(np.int16)
        with tempfile.TemporaryDirectory() as folder:
            times_file = Path(folder, "times")
            with _start_ffmpeg(reader.path, side, times_file) as process:
                assert process.stdout is not None
                while len(data := process.stdout.read(expected.size)) == expected.size:
                    frame = np.frombuffer(data, np.uint8).reshape(expected.shape)
                    if not count and np.abs(frame - expected).mean() > MAX_MEAN_DIFFERENCE:
                        break
                    count += 1
                    yield frame
            if count and not process.returncode:
                reader.finish_pass(_read_times_ms(times_file))
                return
    for frame in islice(reader, count, None):
        yield fit_image(frame, side)[0]


def _read_times_ms(times_file: Path) -> array[float]:
    """Return milliseconds from the first frame, given lines such as ``512 1/15360``."""
    times_ms, first_pts = array("d"), None
    with times_file.open(encoding="ascii") as lines:
        for line in lines:
            pts, numerator, denominator = map(int, line.replace("/", " ").split())
            first_pts = pts if first_pts is None else first_pts
            times_ms.append(1000 * (pts - first_pts) * numerator / denominator)
    return times_ms


def _start_ffmpeg(video: Path, side: int, times_file: Path) -> subprocess.Popen[bytes]:
    """Start decoding into a pipe; it ends at the first error, or when the pipe is closed."""
    command: list[Any] = [get_ffmpeg_exe(), "-nostdin", "-loglevel", "quiet", "-xerror"]
    command += ["-i", video.absolute(), "-map", "0:v:0", "-fps_mode", "passthrough"]
    command += ["-enc_time_base", "demux", "-stats_mux_pre", times_file]
    command += ["-stats_mux_pre_fmt", "{pts} {tb}"]  # exact, whereas {t} has only six digits
    command += ["-filter_threads", "1", "-vf", f"scale={side}:{side}:flags=area+full_chroma_int"]
    command += ["-threads", "1", "-pix_fmt", "rgb24", "-f", "rawvideo", "pipe:1"]
    return subprocess.Popen(command, stdout=subprocess.PIPE)
