"""Find the picture between the plain bars that fit a video to another aspect ratio."""

from __future__ import annotations

from collections.abc import Sequence

import cv2
import numpy as np

from registry.type_aliases import Array

MAX_BAR_NOISE = 8  # grey levels
MAX_MARKED_SHARE = 0.1  # of the bars, which a logo or a caption may cover
MIN_EDGE_SHARE = 0.5  # of the picture's outermost line, which must differ from the bars
EDGE_WIDTH = 1  # pixels in which resizing has mixed a bar with the picture
# Shares of the frame's side. They tell a picture from a subject before a plain background.
MIN_PICTURE, MAX_ASYMMETRY = 0.25, 0.1


def find_picture(frames: Sequence[Array]) -> tuple[slice, slice]:
    """Return the rows and columns within the bars that all frames (H, W, 3) uint8 share."""
    colour = frames[0][0, 0].astype(np.float64)
    if np.abs(frames[-1][-1, -1] - colour).max() > MAX_BAR_NOISE:  # the quick answer for most
        return slice(0, frames[0].shape[0]), slice(0, frames[0].shape[1])
    low, high = colour - MAX_BAR_NOISE, colour + MAX_BAR_NOISE
    differs = ~np.all([cv2.inRange(frame, low, high) for frame in frames], axis=0)
    columns = _between_bars(differs.mean(axis=0))
    rows = _between_bars(differs[:, columns].mean(axis=1))
    return rows, _between_bars(differs[rows].mean(axis=0))


def _between_bars(shares: Array) -> slice:
    """Return the picture's lines, given the share of each line that lacks the bars' colour."""
    length = len(shares)
    is_picture = shares > MIN_EDGE_SHARE
    before, after = int(is_picture.argmax()), int(is_picture[::-1].argmax())
    inside = slice(before + EDGE_WIDTH, length - after - EDGE_WIDTH)
    has_bars = (
        min(before, after) > EDGE_WIDTH
        and abs(before - after) <= MAX_ASYMMETRY * length
        and inside.stop - inside.start >= MIN_PICTURE * length
        and np.r_[shares[:before], shares[-after:]].mean() <= MAX_MARKED_SHARE
    )
    return inside if has_bars else slice(0, length)
