"""Open a video file with PyAV, read what its header declares, and notice missing frames.

The frame count in a header is not enough, since intact files can have fewer frames: an edit list
hides frames of an .mp4, an .avi repeats frames by empty entries, the audio of an .mkv can outlast
its video, and frames of varying duration are counted as if the rate were constant.
"""

from __future__ import annotations

import contextlib
import io
from collections.abc import Sequence
from pathlib import Path
from typing import Any, NamedTuple

import av
import numpy as np
from av.container import InputContainer

from components.data.media import gif
from components.data.media.files import read_signature

END_SLACK_FRAMES = 2  # decoders withhold one or two frames at the end of some files
END_SLACK_S = 0.002  # containers round their duration to milliseconds
MAX_GAP_FRAMES = 5.5  # shorter gaps are taken for dropped frames without checking the stream
MAX_HEADER_BYTES = 256  # between two packets of an intact Matroska or FLV file
DEMUX_ERRORS = (av.FFmpegError, IndexError)  # the latter if damage looks like a further stream
_NO_TIMESTAMPS = 0x80  # a flag of formats. Source: libavformat/avformat.h
_MP4, _MATROSKA = "mov,mp4,m4a,3gp,3g2,mj2", "matroska,webm"  # FFmpeg's names
# Before version 19, PyAV refuses a file whose metadata is not UTF-8, unless it is given this.
_ANY_METADATA: dict[str, Any] = (
    {"metadata_errors": "replace"} if int(av.__version__.partition(".")[0]) < 19 else {}
)


def open_container(path: Path) -> InputContainer:
    """Open a local file that has a video stream; neither its name nor its content can be a URL.

    Raises:
        OSError: it is not a video, or FFmpeg lacks its codec.
    """
    # PyAV asks FFmpeg to invent missing times, which puts the B-frames of an AVI out of order.
    options = {"protocol_whitelist": "file", "fflags": "-genpts"}
    source: str | io.BytesIO = f"file:{path.absolute()}"
    if read_signature(path).startswith(b"GIF8"):
        data = path.read_bytes()
        if (completed := gif.add_control_blocks(data)) != data:
            source = io.BytesIO(completed)
    with contextlib.suppress(av.FFmpegError):
        container = av.open(source, "r", container_options=options, **_ANY_METADATA)
        if container.streams.video and container.streams.video[0].codec_context is not None:
            return container
        container.close()
    raise OSError(
        f"'{path}' cannot be opened as a video. Convert it, e.g. to H.264 .mp4, or move it away."
    )


def has_timestamps(container: InputContainer) -> bool:
    """Return whether frames have times; raw streams and concatenated images have none."""
    is_raw = container.format.flags & _NO_TIMESTAMPS
    return not (is_raw or container.format.name.endswith(("_pipe", "image2", "obu")))


def frame_rate(stream: av.VideoStream) -> float:
    """Return the mean frames per second, or else FFmpeg's guess; 0 if there is neither."""
    return float(stream.average_rate or stream.guessed_rate or 0)


def count_stated_frames(container: InputContainer) -> int:
    """Return the number of frames in the header, or that of its duration; 0 if it has neither."""
    stream = container.streams.video[0]
    num_shown = int((container.duration or 0) / av.time_base * frame_rate(stream) + 0.5)
    count = stream.frames or num_shown
    if container.format.name == _MP4 and 0 < num_shown < count - END_SLACK_FRAMES:
        return num_shown  # an edit list hides the others
    return count if 0 < count < 2**31 else 0


def container_duration(path: Path) -> float | None:
    """Return the seconds that a video plays, without the frames that an edit list hides."""
    with open_container(path) as container:
        return container.duration / av.time_base if container.duration else None


def is_truncated(path: Path) -> bool:
    """Return whether a video ends before its header or its index says. It reads the whole file."""
    if read_signature(path).startswith(b"GIF8"):
        return not gif.has_trailer(path)
    return _scan(path).is_truncated


def has_missing_frames(path: Path, expected: int, fps: float, times_ms: Sequence[float]) -> bool:
    """Return whether fewer frames were decoded than an intact file would have given.

    Args:
        path: the file.
        expected: the frame count in its header, 0 if unknown.
        fps: frames per second.
        times_ms: presentation time of each decoded frame.
    """
    decoded = len(times_ms)
    if read_signature(path).startswith(b"GIF8"):  # FFmpeg counts only the frames that it reaches
        return is_truncated(path) or len(gif.read_delays(path)) > decoded
    if decoded >= expected:
        return False
    scan = _scan(path)
    slack = max(END_SLACK_FRAMES, fps * END_SLACK_S)
    if scan.is_truncated or expected - decoded <= slack:
        return scan.is_truncated
    ends_early = max(times_ms) * fps / 1000 + 1 < expected - slack
    steps = np.diff(times_ms, prepend=times_ms[0]) * fps / 1000  # in frame periods
    is_regular = np.abs(steps - np.round(steps)) < 0.1
    has_long_gap = is_regular.mean() > 0.9 and np.max(steps) > MAX_GAP_FRAMES
    is_intact = scan.is_intact and scan.num_packets - decoded <= END_SLACK_FRAMES
    return bool(ends_early or has_long_gap) and not is_intact


class _Scan(NamedTuple):
    """What the packets of a file show without being decoded."""

    num_packets: int  # of the video stream, without hidden frames
    is_truncated: bool
    is_intact: bool  # False also for formats that hide damage, such as ASF and MPEG-PS


def _scan(path: Path) -> _Scan:
    """Demux a file, to tell frames that the camera never recorded from those that were lost."""
    with open_container(path) as container:
        stream, name, size = container.streams.video[0], container.format.name, container.size or 0
        index_ends = [entry.pos + entry.size for entry in stream.index_entries]
        num_packets, num_corrupt, is_last_corrupt = 0, 0, False
        end_s, end_byte, max_skipped = 0.0, None, 0
        try:
            for packet in container.demux():
                if not packet.size:
                    continue
                num_packets += packet.stream is stream and not packet.is_discard
                num_corrupt += (is_last_corrupt := packet.is_corrupt)
                ticks = (packet.pts or packet.dts or 0) + (packet.duration or 0)
                end_s = max(end_s, float(ticks * packet.time_base))
                if packet.pos is not None:
                    max_skipped = max(max_skipped, packet.pos - (end_byte or packet.pos))
                    end_byte = max(end_byte or 0, packet.pos) + packet.size
        except DEMUX_ERRORS:
            is_last_corrupt = True
        fps = frame_rate(stream) or 1
        late_s = end_s + END_SLACK_FRAMES / fps
        if name in (_MATROSKA, "flv"):  # their demuxers skip what they cannot parse
            is_whole = late_s >= (container.duration or 0) / av.time_base
            is_intact = is_whole and max_skipped <= MAX_HEADER_BYTES
        elif name == "avi":
            is_intact = late_s >= stream.frames / fps and num_packets >= len(index_ends)
        else:
            is_intact = name in (_MP4, "mpegts")
    is_cut = is_last_corrupt or max(index_ends, default=0) > size
    return _Scan(num_packets, is_cut, is_intact and not num_corrupt)
