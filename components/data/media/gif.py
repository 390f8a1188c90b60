"""What FFmpeg does not do for an animated GIF: find every frame, the mean rate and damage."""

import contextlib
import re
from collections.abc import Iterator
from pathlib import Path

DEFAULT_GIF_FPS = 10.0  # at which players show a GIF without delays
_DELAY = re.compile(rb"!\xf9\x04.(..).\0[,!]", re.DOTALL)  # in a graphic control extension
_CONTROL, _IMAGE = b"!\xf9", b","  # how these blocks begin. Source: the GIF89a specification
_NEUTRAL_CONTROL = _CONTROL + b"\x04" + bytes(5)  # no delay, disposal or transparency


def read_delays(path: Path) -> list[float]:
    """Return the seconds for which each frame is shown; frames that state none are left out."""
    return [int.from_bytes(delay, "little") / 100 for delay in _DELAY.findall(path.read_bytes())]


def has_trailer(path: Path) -> bool:
    """Return whether a GIF ends as it must."""
    return path.read_bytes().rstrip(b"\0").endswith(b";")


def is_whole_frame(data: bytes) -> bool:
    """Return whether the data of a frame ends with an empty block, perhaps before the trailer."""
    return data.endswith(b"\0") or b"\0;" in data


def add_control_blocks(data: bytes) -> bytes:
    """Return a GIF in which each frame but the first has a graphic control extension.

    The format does not require one, but FFmpeg drops a frame that lacks it, and does not say so.
    """
    cuts, has_control = [0], True
    for start in _iter_blocks(data):
        if data.startswith(_IMAGE, start):
            cuts += [] if has_control else [start]
            has_control = False
        has_control |= data.startswith(_CONTROL, start)
    return _NEUTRAL_CONTROL.join(data[a:b] for a, b in zip(cuts, [*cuts[1:], None], strict=True))


def _iter_blocks(data: bytes) -> Iterator[int]:
    """Yield the offset of each extension and image, up to the trailer or to damage."""
    with contextlib.suppress(IndexError):
        offset = 13 + _palette_bytes(data[10])
        while data[offset] in b"!,":
            yield offset
            offset += 11 + _palette_bytes(data[offset + 9]) if data[offset] in _IMAGE else 2
            while data[offset]:
                offset += data[offset] + 1
            offset += 1


def _palette_bytes(flags: int) -> int:
    return 3 * 2 ** ((flags & 7) + 1) if flags & 0x80 else 0
