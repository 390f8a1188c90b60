"""Turn the times that a decoder reports into one timestamp per frame."""

from __future__ import annotations

from collections.abc import Sequence

import numpy as np
from numpy.typing import NDArray

# Matroska and ASF round times to milliseconds, which above this rate is a tenth of a frame period
MAX_MILLISECOND_FPS = 100.0


def index_to_ms(index: int, fps: float) -> float:
    """Return a time half a period before a frame at a constant rate, from which to decode it."""
    return max(index - 0.5, 0) * 1000 / fps if fps else 0.0


def clean_timestamps(times_ms: Sequence[float], fps: float | None) -> NDArray[np.float64] | None:
    """Return non-decreasing seconds (T,) from the first frame; None if no frame has a time.

    Args:
        times_ms: presentation time of each frame; 0 where the decoder does not know it, as for the
            last frames of an AVI with B-frames.
        fps: the frame rate in the header, if there is one.
    """
    times = np.array(times_ms, np.float64)
    indices = np.arange(len(times))
    if fps is not None and fps > MAX_MILLISECOND_FPS:
        nominal = indices * 1000 / fps
        is_rounded = np.abs(times - times.round()).max() < 1e-6
        if is_rounded and np.abs(times - times[0] - nominal).max() < 0.501:
            return nominal / 1000
    known = np.flatnonzero((times != 0) | (indices == 0))
    if len(known) == 1:
        return np.zeros(1) if len(times) == 1 and fps is not None else None
    steps = np.diff(times[known]) / np.diff(known)
    period = float(np.median(steps[steps > 0])) if (steps > 0).any() else 0.0
    times = np.interp(indices, known, times[known]) + period * np.maximum(indices - known[-1], 0)
    # where recordings were concatenated the clock jumps back; players continue one period later
    steps = np.diff(times, prepend=times[0])
    times += np.cumsum(np.where(steps < 0, period - steps, 0))
    return np.round((times - times[0]) / 1000, 9)
