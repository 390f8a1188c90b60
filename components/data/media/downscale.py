"""Small pictures of a large video, without ever converting its frames at their full size."""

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

from components.data.media.resize import fit_image
from components.data.media.video import Frame, VideoReader

LARGE = 1280 * 720  # pixels; smaller frames gain little
ALIKE = 3.0  # mean difference in grey levels; rounding makes one or two


def iter_downscaled(reader: VideoReader, side: int) -> Iterator[Frame]:
    """Yield all frames of a video, stretched to (side, side, 3) uint8 RGB.

    FFmpeg shrinks large ones before it converts their colours, which takes less than half the time.
    The reader takes over from the first damaged frame on, or from the start if the two disagree on
    the first picture, as they may about mirrored videos. So frames have the reader's numbers, and
    it reports those that are missing.

    Raises:
        OSError: no frame can be decoded.
    """
    first, count = next(iter(reader)), 0
    if first[..., 0].size >= LARGE:
        expected = fit_image(first, side)[0].astype(np.int16)
        with tempfile.TemporaryDirectory() as folder:
            times = Path(folder, "times")
            with _ffmpeg(reader.path, side, times) as program:
                assert program.stdout is not None
                while len(data := program.stdout.read(expected.size)) == expected.size:
                    frame = np.frombuffer(data, np.uint8).reshape(expected.shape)
                    if not count and np.abs(frame - expected).mean() > ALIKE:
                        break
                    count += 1
                    yield frame
            if count and not program.returncode:
                seconds = np.loadtxt(times, ndmin=1)
                reader.look_for_missing(array("d", 1000 * (seconds - seconds[0])))
                return
    for frame in islice(reader, count, None):
        yield fit_image(frame, side)[0]


def _ffmpeg(video: Path, side: int, times: Path) -> subprocess.Popen[bytes]:
    """Start decoding into a pipe; it ends at the first error, or when the pipe is closed."""
    words: list[Any] = [get_ffmpeg_exe(), "-nostdin", "-loglevel", "quiet", "-xerror"]
    words += ["-i", video.absolute(), "-map", "0:v:0", "-fps_mode", "passthrough"]
    words += ["-enc_time_base", "demux", "-stats_mux_pre", times, "-stats_mux_pre_fmt", "{t}"]
    words += ["-filter_threads", "1", "-vf", f"scale={side}:{side}:flags=area+full_chroma_int"]
    words += ["-threads", "1", "-pix_fmt", "rgb24", "-f", "rawvideo", "pipe:1"]
    return subprocess.Popen(words, stdout=subprocess.PIPE)
