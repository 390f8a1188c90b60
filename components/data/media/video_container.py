"""Open a video file with PyAV, check what its header declares, and notice missing frames.

The length in a header is only a hint. A recorder that streams or is interrupted leaves none, a
placeholder, or that of its first part. Intact files can also have fewer frames: an edit list hides
frames of an .mp4, an .avi repeats frames by empty entries, the audio of an .mkv can outlast its
video, and frames of varying duration are counted as if the rate were constant.
"""

import contextlib
import functools
import io
from collections.abc import Iterator, Sequence
from itertools import islice
from pathlib import Path
from typing import Any, NamedTuple

import av
import numpy as np
from av.container import InputContainer

from components.data.media import gif
from components.data.media.files import RECOPY_HINT, has_video_signature, read_signature
from components.data.media.truncation import Ending, find_ending, is_mp4

END_SLACK_FRAMES = 2  # decoders withhold one or two frames at the end of some files
END_SLACK_S = 0.002  # containers round their duration to milliseconds
MAX_GAP_FRAMES = 5.5  # shorter gaps are taken for dropped frames without checking the stream
MAX_HEADER_BYTES = 256  # between two packets of an intact Matroska or FLV file
DEMUX_ERRORS = (av.FFmpegError, IndexError)  # the latter if damage looks like a further stream
RATE_PROBE_FRAMES = 32  # whose times are compared with the rate in the header
MAX_RATE_RATIO = 1.5  # between that rate and the true one; a few dropped frames do not change it
_NO_TIMESTAMPS, _CLOCK_MAY_JUMP = 0x80, 0x200  # flags of formats. Source: libavformat/avformat.h
_MP4, _MATROSKA = "mov,mp4,m4a,3gp,3g2,mj2", "matroska,webm"  # FFmpeg's names
# Each packet of these is one frame. MPEG-4 part 2, for one, may pack two or none.
_CODECS_WITH_WHOLE_FRAMES = ("h264", "hevc", "mjpeg", "ffv1", "prores", "rawvideo")
MAX_REORDERED_FRAMES = 16  # Source: ITU-T H.264


def open_container(path: Path) -> InputContainer:
    """Open a local file that has a video stream; neither its name nor its content can be a URL.

    Raises:
        OSError: it is not a video, it is unfinished, or FFmpeg lacks its codec.
    """
    # PyAV asks FFmpeg to invent missing times, which puts the B-frames of an AVI out of order.
    options = {"protocol_whitelist": "file", "fflags": "-genpts"}
    source: str | io.BytesIO = f"file:{path.absolute()}"
    if read_signature(path).startswith(b"GIF8"):
        data = path.read_bytes()
        if (completed := gif.add_control_blocks(data)) != data:
            source = io.BytesIO(completed)
    has_video = None
    with contextlib.suppress(av.FFmpegError):
        container = av.open(source, "r", container_options=options)
        has_video = bool(container.streams.video)
        if has_video and container.streams.video[0].codec_context is not None:
            return container
        container.close()
    raise OSError(f"'{path}' cannot be opened as a video. {_explain_failure(path, has_video)}")


def _explain_failure(path: Path, has_video: bool | None) -> str:
    """Return the cause and the cure; `has_video` is None if FFmpeg cannot even list the streams."""
    ending = find_ending(path)
    if has_video is None and is_mp4(path):
        return (
            "Its index (the moov box) is missing or damaged, as when a recording or a copy is "
            "unfinished. Copy it again once it is complete. If the recording was interrupted, a "
            "repair tool such as untrunc may rebuild the index."
        )
    if ending is Ending.CUT_SHORT:
        return f"It is unfinished or cut short. {RECOPY_HINT}"
    if has_video is False and ending is Ending.COMPLETE:
        return "It has no video track. Give another file, or move it away."
    if not has_video and (has_video_signature(path) or not any(read_signature(path, 1024))):
        return f"It is damaged or unfinished. {RECOPY_HINT}"
    return "Convert it, e.g. to H.264 .mp4, or move it away."


def has_timestamps(container: InputContainer) -> bool:
    """Return whether frames have times; raw streams and concatenated images have none."""
    is_raw = container.format.flags & _NO_TIMESTAMPS
    return not (is_raw or container.format.name.endswith(("_pipe", "image2", "obu")))


def frame_rate(stream: av.VideoStream) -> float:
    """Return the mean frames per second, or else FFmpeg's guess; 0 if there is neither."""
    return float(stream.average_rate or stream.guessed_rate or 0)


def iter_packets(container: InputContainer) -> Iterator[av.Packet[Any]]:
    """Yield the packets of the video stream, up to the end or to an unreadable part."""
    with contextlib.suppress(*DEMUX_ERRORS):
        # An empty packet repeats a frame, but would tell the decoder that the stream ends.
        yield from (packet for packet in container.demux(video=0) if packet.size)


def list_frame_ticks(path: Path, count: int) -> list[int] | None:
    """Return the presentation times of the first frames, from their packets, without decoding.

    It is None if the file has fewer frames, or unless each packet surely gives one frame.
    """
    with open_container(path) as container:
        codec = container.streams.video[0].codec_context.name
        is_indexed = container.format.name in (_MP4, _MATROSKA, "avi")
        if not is_indexed or codec not in _CODECS_WITH_WHOLE_FRAMES:
            return None
        ticks: list[int] = []
        for packet in islice(iter_packets(container), count + MAX_REORDERED_FRAMES):
            is_plain = not (packet.is_corrupt or packet.is_discard or _is_broken(packet, codec))
            if packet.pts is None or not is_plain or not (ticks or packet.is_keyframe):
                return None
            ticks.append(packet.pts)
    if len(ticks) < count or len(set(ticks)) < len(ticks):
        return None
    is_in_order = np.abs(np.argsort(ticks) - np.arange(len(ticks))).max() <= MAX_REORDERED_FRAMES
    return sorted(ticks)[:count] if is_in_order else None


def _is_broken(packet: av.Packet[Any], codec: str) -> bool:
    """Return whether a packet's framing is damaged, so that the decoder would drop its frame."""
    data = memoryview(packet)
    if codec in ("h264", "hevc"):
        position = 0  # each unit begins with its length, or in AVI with a start code
        while position < len(data) and (size := int.from_bytes(data[position:][:4], "big")):
            position += 4 + size
        return position != len(data) and bytes(data[:4]) != b"\0\0\0\1"
    return codec == "mjpeg" and bytes(data[:2]) != b"\xff\xd8"


def measure_frame_rate(path: Path) -> float:
    """Return the rate in the header, or the mean rate of the frames if that is clearly another.

    Some files declare the rate of their clock instead, such as 600, 1000 or 90000 Hz.
    """
    with open_container(path) as container:
        fps = frame_rate(container.streams.video[0])
        if not has_timestamps(container) or _begins_at_rate(container, fps):
            return fps
    scan = scan_packets(path)
    return fps if not scan.fps or _is_same_rate(fps, scan.fps) else scan.fps


def count_stated_frames(container: InputContainer) -> int:
    """Return the number of frames in the header, or that of its duration; 0 if it has neither."""
    stream = container.streams.video[0]
    num_shown = int((container.duration or 0) / av.time_base * frame_rate(stream) + 0.5)
    count = stream.frames or num_shown
    if container.format.name == _MP4 and 0 < num_shown < count - END_SLACK_FRAMES:
        return num_shown  # an edit list hides the others
    return count if 0 < count < (container.size or 0) else 0  # a larger one is a placeholder


def is_length_confirmed(path: Path) -> bool:
    """Return whether the first and the last packets agree with the length in the header.

    It reads only those, and so saves counting the frames of most files.
    """
    with open_container(path) as container:
        stream, length = container.streams.video[0], count_stated_frames(container)
        fps, origin = frame_rate(stream), stream.start_time or 0
        if not (length and fps and stream.time_base and has_timestamps(container)):
            return False
        if container.format.flags & _CLOCK_MAY_JUMP or not _begins_at_rate(container, fps):
            return False
        # The index of an .mp4 lists every frame, but their times need not be even.
        is_listed = container.format.name == _MP4 and length == stream.frames
        slack_s = END_SLACK_S + (0.5 + END_SLACK_FRAMES * is_listed) / fps
        last_s, end_s = float(origin * stream.time_base) + (length - 1) / fps, -np.inf
        try:
            container.seek(max(round((last_s - slack_s) / stream.time_base), origin), stream=stream)
        except av.FFmpegError:
            return False
        for packet in iter_packets(container):
            if not packet.is_discard and (end_s := max(end_s, _time_s(packet))) > last_s + slack_s:
                return False
        return end_s >= last_s - slack_s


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
        return not gif.has_trailer(path) or len(gif.read_delays(path)) > decoded
    steps = np.diff(times_ms, prepend=times_ms[0]) * fps / 1000  # in frame periods
    is_regular = np.abs(steps - np.round(steps)) < 0.1
    has_long_gap = is_regular.mean() > 0.9 and np.max(steps) > MAX_GAP_FRAMES
    if expected == decoded and not has_long_gap and _is_length_recorded(path):
        return False
    if (ending := find_ending(path)) is Ending.CUT_SHORT:
        return True
    if ending is Ending.COMPLETE and expected <= decoded and not has_long_gap:
        return False
    scan, slack = scan_packets(path), max(END_SLACK_FRAMES, fps * END_SLACK_S)
    has_lost_packets = scan.length - decoded > END_SLACK_FRAMES
    if scan.is_truncated or (has_long_gap and (has_lost_packets or scan.has_holes is not False)):
        return True
    if max(decoded, max(times_ms) * fps / 1000 + 1) >= expected - slack:
        return False
    if has_lost_packets or scan.has_holes:
        return True
    # The header promises more, which counts only if the file is not demonstrably complete.
    return scan.ends_early and find_ending(path, thorough=True) is not Ending.COMPLETE


class Scan(NamedTuple):
    """What the packets of a file show without being decoded.

    Attributes:
        length: the number of frames, without hidden ones and those before the first keyframe.
        keyframes: the number of each, and the position of its packet among those of the video.
        fps: the mean rate; 0 if the frames have no times.
        is_truncated: whether the last packet is incomplete, or the index lists later ones.
        ends_early: whether all streams end before the time that the header states.
        has_holes: whether packets were lost; None for formats that hide it, as ASF and MPEG-PS.
    """

    length: int
    keyframes: Sequence[tuple[int, int]]
    fps: float
    is_truncated: bool
    ends_early: bool
    has_holes: bool | None


def scan_packets(path: Path) -> Scan:
    """Read a whole file without decoding it; the result is kept until the file changes."""
    status = path.stat()
    return _scan(path.absolute(), status.st_size, status.st_mtime_ns)


@functools.lru_cache(maxsize=4)
def _scan(path: Path, size: int, _mtime_ns: int) -> Scan:
    with open_container(path) as container:
        stream, name = container.streams.video[0], container.format.name
        index_ends = [entry.pos + entry.size for entry in stream.index_entries]
        times_s: list[float] = []
        keyframes: list[tuple[int, int]] = []
        num_packets, num_corrupt, is_last_corrupt = 0, 0, False
        end_s, end_byte, max_skipped = 0.0, None, 0
        try:
            for packet in container.demux():
                if not packet.size:
                    continue
                time_s = _time_s(packet)
                if packet.stream is stream:
                    if packet.is_keyframe:
                        if not keyframes:
                            times_s.clear()  # a capture of a stream may begin before a keyframe
                        keyframes.append((len(times_s), num_packets))
                    if not packet.is_discard:
                        times_s.append(time_s)
                    num_packets += 1
                num_corrupt += (is_last_corrupt := packet.is_corrupt)
                end_s = max(end_s, time_s + (packet.duration or 0) * float(packet.time_base))
                if packet.pos is not None:
                    max_skipped = max(max_skipped, packet.pos - (end_byte or packet.pos))
                    end_byte = max(end_byte or 0, packet.pos) + packet.size
        except DEMUX_ERRORS:
            is_last_corrupt = True
        fps, stated_s = frame_rate(stream) or 1, (container.duration or 0) / av.time_base
        has_holes = None
        if name in (_MATROSKA, "flv"):  # their demuxers skip what they cannot parse
            has_holes = max_skipped > MAX_HEADER_BYTES
        elif name == "avi":
            has_holes, stated_s = num_packets < len(index_ends), stream.frames / fps
        elif name in (_MP4, "mpegts"):
            has_holes, stated_s = False, 0  # FFmpeg derives their duration from the packets
    return Scan(
        length=len(times_s),
        keyframes=keyframes or [(0, 0)],
        fps=_mean_rate(times_s),
        is_truncated=is_last_corrupt or max(index_ends, default=0) > size,
        ends_early=end_s + END_SLACK_FRAMES / fps < stated_s,
        has_holes=bool(num_corrupt) or has_holes,
    )


def _time_s(packet: av.Packet[Any]) -> float:
    ticks = packet.dts if packet.pts is None else packet.pts
    return (ticks or 0) * float(packet.time_base)


def _is_length_recorded(path: Path) -> bool:
    """Return whether the stated length was recorded, not derived from what is left of a file."""
    with open_container(path) as container:
        is_derived = container.format.name in (_MP4, "mpegts")  # the former if it has fragments
        return not is_derived or container.streams.video[0].frames == count_stated_frames(container)


def _mean_rate(times_s: Sequence[float]) -> float:
    """Return frames per second, in any order; 0 if they are too close for a millisecond clock."""
    duration = max(times_s, default=0) - min(times_s, default=0)
    return round((len(times_s) - 1) / duration, 6) if duration > 2 * END_SLACK_S else 0.0


def _is_same_rate(first: float, second: float) -> bool:
    return max(first, second) <= MAX_RATE_RATIO * min(first, second)


def _begins_at_rate(container: InputContainer, fps: float) -> bool:
    """Return whether the first packets do not contradict a rate; this consumes them."""
    if container.format.name == _MP4 and container.streams.video[0].frames > RATE_PROBE_FRAMES:
        return True  # FFmpeg has computed it from the times of all frames
    measured = _mean_rate([*map(_time_s, islice(iter_packets(container), RATE_PROBE_FRAMES))])
    return not measured or _is_same_rate(fps, measured)
