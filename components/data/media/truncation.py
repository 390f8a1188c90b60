"""Tell from the layout of a video file whether it is complete, whatever length its header states.

Most containers are a chain of elements that each begin with their size. The chain of a complete
file ends at its last byte. FFmpeg reads what is there, and mentions the rest only in its log.
"""

import enum
import re
from collections.abc import Callable
from pathlib import Path
from typing import NamedTuple

from components.data.media.files import read_signature

_HEAD_BYTES = 24  # enough for the type and the size of any element
_TS_PACKET_BYTES = 188  # M2TS puts 4 more before each packet
# Source: RFC 9559. The header, a segment and a cluster; then the other children of a segment.
_EBML_HEADER, _SEGMENT, _CLUSTER = b"\x1a\x45\xdf\xa3", b"\x18\x53\x80\x67", b"\x1f\x43\xb6\x75"
_SEGMENT_CHILDREN = re.compile(
    rb"\x11M\x9bt|\x15I\xa9f|\x16T\xaek|\x1cS\xbbk|\x12T\xc3g|\x19A\xa4i|\x10C\xa7p"
)
_CLUSTER_CHILDREN = b"\xa0\xa3\xa7\xab\xbf\xe7\xec"  # with the checksum and the padding
_MP4_BOXES = re.compile(rb"[fs]typ|moo[fv]|mdat|mfra|sidx|free|skip|wide|uuid|meta|udta")
_ASF_HEADER, _ASF_DATA = b"\x30\x26\xb2\x75", b"\x36\x26\xb2\x75"  # how their GUIDs begin
_ASF_INDICES = (b"\x90\x08\x00\x33", b"\xd3\x29\xe2\xd6")


class Ending(enum.Enum):
    """How the chain of elements ends."""

    COMPLETE = enum.auto()
    CUT_SHORT = enum.auto()  # within an element
    UNKNOWN = enum.auto()  # at bytes that are no element, or the format has no such chain


class _Element(NamedTuple):
    """The sizes of an element in bytes; that of its content is None if it was never filled in."""

    header: int
    content: int | None
    has_children: bool = False


def find_ending(path: Path, *, thorough: bool = False) -> Ending:
    """Follow the elements of an MP4, Matroska, AVI, FLV, ASF or MPEG-TS file to its end.

    Args:
        path: the file.
        thorough: also follow the elements within others, which finds overwritten parts.
    """
    signature, size = read_signature(path, 1024), path.stat().st_size
    for prefix in (0, 4):
        stride = prefix + _TS_PACKET_BYTES
        if signature[prefix::stride][:4] == b"GGGG":
            return _find_ts_ending(path, size)
    if (parse := _choose_parser(signature)) is None:
        return Ending.UNKNOWN
    position = 0
    with path.open("rb") as file:
        while position < size:
            file.seek(position)
            if (element := parse(file.read(_HEAD_BYTES).ljust(_HEAD_BYTES, b"\0"))) is None:
                return Ending.UNKNOWN
            position += element.header
            if element.content is None and not element.has_children:
                return Ending.UNKNOWN
            if position + (element.content or 0) > size:
                return Ending.CUT_SHORT
            if not (element.has_children and thorough):
                position += element.content or 0
    return Ending.COMPLETE


def is_mp4(path: Path) -> bool:
    """Return whether a file begins like an .mp4 or a .mov."""
    return _choose_parser(read_signature(path)) is _parse_mp4


def _find_ts_ending(path: Path, size: int) -> Ending:
    """Look for the last packet, since recordings that were joined may have shifted the others."""
    with path.open("rb") as file:
        file.seek(size - _TS_PACKET_BYTES)
        last = file.read()
    if last.startswith(b"G"):
        return Ending.COMPLETE
    return (
        Ending.CUT_SHORT
        if size % _TS_PACKET_BYTES and size % (_TS_PACKET_BYTES + 4)
        else Ending.UNKNOWN
    )


def _choose_parser(signature: bytes) -> Callable[[bytes], _Element | None] | None:
    if _MP4_BOXES.match(signature, 4):
        return _parse_mp4
    parsers = {
        _EBML_HEADER: _parse_matroska,
        b"RIFF": _parse_avi,
        b"FLV\1": _parse_flv,
        _ASF_HEADER: _parse_asf,
    }
    return parsers.get(signature[:4])


def _parse_mp4(head: bytes) -> _Element | None:
    if not _MP4_BOXES.match(head, 4):  # some phones append data of their own
        return None
    header, size = 8, int.from_bytes(head[:4], "big")
    if size == 1:
        header, size = 16, int.from_bytes(head[8:16], "big")
    return _Element(header, size - header if size >= header else None)


def _parse_matroska(head: bytes) -> _Element | None:
    is_parent = head.startswith((_SEGMENT, _CLUSTER))
    if is_parent or head.startswith(_EBML_HEADER) or _SEGMENT_CHILDREN.match(head):
        start = 4
    elif head[0] in _CLUSTER_CHILDREN:
        start = 1
    else:
        return None
    # The size has one byte more than it has leading zero bits; all other bits set mean "unknown".
    if (width := 9 - head[start].bit_length()) > 8:
        return None
    unknown = 2 ** (7 * width) - 1
    size = int.from_bytes(head[start : start + width], "big") & unknown
    return _Element(start + width, None if size == unknown else size, is_parent)


def _parse_avi(head: bytes) -> _Element | None:
    if not re.match(rb"[\w ]{4}", head):
        return None
    size = int.from_bytes(head[4:8], "little")
    if not head.startswith((b"RIFF", b"LIST")):
        return _Element(8, size + size % 2)
    return _Element(12, size - 4 if 4 <= size < 2**32 - 1 else None, has_children=True)


def _parse_flv(head: bytes) -> _Element | None:
    if head.startswith(b"FLV"):
        return _Element(13, 0)
    is_tag = head[0] in (8, 9, 18)  # sound, picture or metadata; each is followed by its size
    return _Element(11, int.from_bytes(head[1:4], "big") + 4) if is_tag else None


def _parse_asf(head: bytes) -> _Element | None:
    if not head.startswith((_ASF_HEADER, _ASF_DATA, *_ASF_INDICES)):
        return None
    size = int.from_bytes(head[16:24], "little")
    return _Element(24, size - 24 if size >= 24 else None)
