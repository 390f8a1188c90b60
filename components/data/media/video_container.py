"""What container formats declare about a video, to notice that frames are missing.

The frame count in a header is not enough, since intact files can have fewer frames: an edit list
hides frames of an .mp4, an .avi repeats frames by empty entries, the audio of an .mkv can outlast
its video, and frames of varying duration are counted as if the rate were constant.
"""

from __future__ import annotations

import os
import re
import struct
import subprocess
import tempfile
from collections.abc import Iterator, Sequence
from pathlib import Path
from typing import Any, BinaryIO

import numpy as np
from imageio_ffmpeg import get_ffmpeg_exe

from components.data.media.files import read_signature
from components.data.media.tiff import TIFF_SIGNATURES

END_SLACK_FRAMES = 2  # decoders withhold one or two frames at the end of some files
END_SLACK_S = 0.002  # containers round their duration to milliseconds
MAX_GAP_FRAMES = 5.5  # shorter gaps are taken for dropped frames without checking the stream
AUDIO_SLACK_S = 1.0  # by which the audio of a Matroska file may outlast its video
_UNKNOWN_SIZES = (0, 2**32 - 1)  # in an .avi whose writer could not seek back
_EBML, _SEGMENT = b"\x1a\x45\xdf\xa3", b"\x18\x53\x80\x67"
_AUDIO_TRACK = re.compile(rb"\x86[\x80-\xff]A_[A-Z]")  # Matroska's element CodecID
_FIRST_BOX_TYPES = (b"ftyp", b"moov", b"mdat", b"wide", b"free", b"skip")
# a start code of H.264, H.265 or MPEG video (0xBA begins a program stream, which has times), an AV1
# temporal delimiter, or concatenated images
_RAW_STREAM = re.compile(rb"\0{2,}\x01[^\xba]|\x12\0\x0a|\xff\xd8|\x89PNG")
_TRANSPORT_STREAM = re.compile(rb"(G.{187}){4}|(.{4}G.{187}){4}", re.DOTALL)
# MP4, AVI, Matroska, ASF, FLV, Ogg Theora, MXF, Y4M, an MPEG start code, MPEG-TS and M2TS
_VIDEO_SIGNATURE = re.compile(
    rb".{4}(ftyp|moov|mdat)|RIFF.{4}AVI |\x1a\x45\xdf\xa3|\x30\x26\xb2\x75|FLV\x01|OggS.{25}theora"
    rb"|\x06\x0e\x2b\x34|YUV4MPEG2|\0{2,3}\x01[^\0]|(G.{187}){4}|(.{4}G.{187}){4}",
    re.DOTALL,
)


def has_video_signature(path: Path) -> bool:
    """Return whether a file begins like a common video format, whatever its suffix."""
    return bool(_VIDEO_SIGNATURE.match(read_signature(path, 1024)))


def is_raw_stream(path: Path) -> bool:
    """Return whether a file holds frames without a container, and thus without timestamps."""
    header = read_signature(path)
    if header.startswith(TIFF_SIGNATURES):
        return True
    return bool(_RAW_STREAM.match(header)) and header[4:8] not in _FIRST_BOX_TYPES


def is_truncated(path: Path) -> bool:
    """Return whether an .avi, .mp4, .mov, .mkv, .webm or .gif is shorter than it declares."""
    with path.open("rb") as file:
        header = file.read(4096)
        size = path.stat().st_size
        if header[:4] == b"GIF8":
            file.seek(max(size - 4096, 0))
            return not file.read().rstrip(b"\0").endswith(b";")
        if header[:4] == b"RIFF":
            return _riff_end(file, size) > size + 1  # the last byte may be padding
        if header[:4] == _EBML:
            return _segment_end(header) > size
        return any(end > size for _, _, end in _iter_boxes(file, size))


def container_duration(path: Path) -> float | None:
    """Return the seconds that an .mp4 or .mov plays, without the frames that an edit list hides."""
    with path.open("rb") as file:
        for box_type, start, end in _iter_boxes(file, path.stat().st_size):
            if box_type == b"moov":
                file.seek(start)
                _, marker, header = file.read(end - start).partition(b"mvhd")
                offset, layout = (20, ">IQ") if header[:1] == b"\1" else (12, ">II")
                if marker and len(header) >= offset + struct.calcsize(layout):
                    timescale, duration = struct.unpack_from(layout, header, offset)
                    return duration / timescale if timescale and duration else None
    return None


def has_missing_frames(path: Path, expected: int, fps: float, times_ms: Sequence[float]) -> bool:
    """Return whether fewer frames were decoded than an intact file would have given.

    Args:
        path: the file.
        expected: the frame count in its header, 0 if unknown.
        fps: frames per second.
        times_ms: presentation time of each decoded frame.
    """
    header, decoded = read_signature(path, 2**16), len(times_ms)
    if header.startswith((b"GIF8", *TIFF_SIGNATURES)):  # their frame counts are exact
        return decoded < expected or is_truncated(path)
    if is_truncated(path) and (not expected or decoded < expected):
        return True  # otherwise only its index is lost
    has_audio = header[:4] == _EBML and _AUDIO_TRACK.search(header)
    slack = max(END_SLACK_FRAMES, fps * (AUDIO_SLACK_S if has_audio else END_SLACK_S))
    if expected - decoded <= slack:
        return False
    if max(decoded, max(times_ms) * fps / 1000 + 1) < expected - slack:
        # It ends early. But the duration of these two includes a start offset and the audio.
        is_complete = header[:4] == _EBML and _segment_end(header) > 0
        return not ((is_complete or _TRANSPORT_STREAM.match(header)) and _is_intact(path, decoded))
    steps = np.diff(times_ms) * fps / 1000  # in frame periods
    is_regular = np.abs(steps - np.round(steps)) < 0.1
    has_long_gap = is_regular.mean() > 0.9 and np.max(steps) > MAX_GAP_FRAMES
    return bool(has_long_gap) and not _is_intact(path, decoded)


def _is_intact(path: Path, num_decoded: int) -> bool:
    """Return whether FFmpeg demuxes a video without errors, into the frames that were decoded.

    This tells frames that the camera never recorded from those that were lost in the file. It is
    False for formats in which FFmpeg skips damage without a word, such as ASF and MPEG-PS.
    """
    header = read_signature(path, 1024)
    if stream := _TRANSPORT_STREAM.match(header):
        if not _has_sync_bytes(path, 188 if stream[1] else 192):
            return False
    elif not header.startswith((_EBML, b"RIFF", b"FLV")) and header[4:8] not in _FIRST_BOX_TYPES:
        return False
    command: list[Any] = [get_ffmpeg_exe(), "-nostdin", "-loglevel", "error", "-xerror"]
    if header.startswith(b"RIFF"):  # follow the index; a scan skips damage silently
        command += ["-fflags", "+sortdts"]
    command += ["-i", path.absolute(), "-map", "0:v:0", "-c", "copy", "-f", "framecrc", "pipe:1"]
    with tempfile.TemporaryFile() as log:
        with subprocess.Popen(command, stdout=subprocess.PIPE, stderr=log) as process:
            assert process.stdout is not None
            num_packets = sum(not line.startswith(b"#") for line in process.stdout)
        has_errors = process.returncode or log.seek(0, os.SEEK_END)
    return not has_errors and num_packets - num_decoded <= END_SLACK_FRAMES


def _has_sync_bytes(path: Path, packet_size: int) -> bool:
    """Return whether every packet of an MPEG transport stream is whole and has its sync byte."""
    with path.open("rb") as file:
        while data := file.read(packet_size * 2**12):
            if len(data) % packet_size or data[packet_size - 188 :: packet_size].strip(b"G"):
                return False
    return True


def _riff_end(file: BinaryIO, size: int) -> int:
    """Return the offset at which the last RIFF list ends; large files have several."""
    end = 0
    while end < size:
        file.seek(end)
        chunk_type, length = struct.unpack("<4sI", file.read(8).ljust(8, b"\0"))
        if chunk_type != b"RIFF" or length in _UNKNOWN_SIZES:
            break
        end += 8 + length + length % 2
    return end


def _segment_end(header: bytes) -> int:
    """Return the offset at which the segment of a Matroska file ends; 0 if it does not say."""
    try:
        length, offset = _read_varint(header, 4)
        if length is None or header[offset + length : offset + length + 4] != _SEGMENT:
            return 0
        length, offset = _read_varint(header, offset + length + 4)
    except IndexError:
        return 0
    return 0 if length is None else offset + length


def _read_varint(data: bytes, offset: int) -> tuple[int | None, int]:
    """Return Matroska's variable-length integer, None for "unknown", and the offset after it."""
    length = 9 - data[offset].bit_length()
    mask = 2 ** (7 * length) - 1
    value = int.from_bytes(data[offset : offset + length], "big") & mask
    return None if value == mask else value, offset + length


def _iter_boxes(file: BinaryIO, size: int) -> Iterator[tuple[bytes, int, int]]:
    """Yield type, start and end of the top-level boxes of an .mp4 or .mov; none of other files."""
    offset = 0
    while offset + 8 <= size:
        file.seek(offset)
        length, box_type, large_length = struct.unpack(">I4sQ", file.read(16).ljust(16, b"\0"))
        if not offset and box_type not in _FIRST_BOX_TYPES:
            return
        header_size = 16 if length == 1 else 8
        length = {0: size - offset, 1: large_length}.get(length, length)
        if length < header_size:
            return
        yield box_type, offset + header_size, offset + length
        offset += length
