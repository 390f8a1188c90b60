"""The piecewise linear schedule of ``train.lr_factors``."""

from __future__ import annotations

from typing import Any


def lr_factor(points: Any, iteration: int) -> float:
    """Interpolate ``(iteration, factor)`` points linearly; constant beyond both ends.

    Two points at the same iteration make a step: the second holds from there on.

    Example:
        >>> lr_factor([(100, 1.0), (200, 0.0)], 150)
        0.5
        >>> [lr_factor([(60, 1.0), (60, 0.1)], i) for i in (59, 60)]
        [1.0, 0.1]
    """
    if not points:
        return 1.0
    before = [p for p in points if p[0] <= iteration]
    after = [p for p in points if p[0] > iteration]
    if not before:
        return float(after[0][1])
    if not after:
        return float(before[-1][1])
    (start, start_factor), (end, end_factor) = before[-1], after[0]
    return float(start_factor + (end_factor - start_factor) * (iteration - start) / (end - start))
