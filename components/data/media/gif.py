"""What FFmpeg does not report about an animated GIF: its mean rate, and whether it is whole."""

from __future__ import annotations

import re
from pathlib import Path

DEFAULT_GIF_FPS = 10.0  # at which players show a GIF without delays
_DELAY = re.compile(rb"!\xf9\x04.(..).\0[,!]", re.DOTALL)  # in a graphic control extension


def read_delays(path: Path) -> list[float]:
    """Return the seconds for which each frame is shown; frames that state none are left out."""
    return [int.from_bytes(delay, "little") / 100 for delay in _DELAY.findall(path.read_bytes())]


def has_trailer(path: Path) -> bool:
    """Return whether a GIF ends as it must."""
    return path.read_bytes().rstrip(b"\0").endswith(b";")


def is_whole_frame(data: bytes) -> bool:
    """Return whether the data of a frame ends with an empty block, perhaps before the trailer."""
    return data.endswith(b"\0") or b"\0;" in data
