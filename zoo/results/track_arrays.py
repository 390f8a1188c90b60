"""Tracks as the rows and arrays that the writers of all formats take."""

from __future__ import annotations

from pathlib import Path
from typing import TYPE_CHECKING

import numpy as np

from components.data.formats.labels import Array, Labels, from_dense

if TYPE_CHECKING:
    from zoo.results.tracks import Tracks

SCORER = "keypoint-zoo"


def to_labels(tracks: Tracks, decimals: int | None = None) -> Labels:
    """Return a row for each frame and individual; ``decimals`` rounds scores, and NaN to 0."""
    scores, count = tracks.scores, tracks.xy.shape[1]
    if scores is not None and decimals is not None:
        scores = np.nan_to_num(scores).round(decimals).astype(np.float32, copy=False)
    return from_dense(
        tracks.names,
        tracks.frames,
        np.asarray(tracks.xy, np.float32),
        scores,
        tracks.sizes,
        tracks.individuals if len(tracks.individuals) == count else (),
        tracks.filled,
        edges=tuple(tracks.edges),
        times=None if tracks.times is None else np.asarray(tracks.times),
        media=tracks.source,
        fps=tracks.fps,
        tracked=tracks.tracked,
        doubtful=tracks.doubtful,
        calibrated=tracks.calibrated,
        regions=tracks.regions,
        predicted_frames=tracks.predicted_frames,
    )


def scores_or_ones(tracks: Tracks) -> Array:
    """Return the scores (T, N, K); if the model has none, 1, or 0 for a filled point."""
    if tracks.scores is not None:
        return tracks.scores
    if tracks.filled is not None:
        return (~tracks.filled).astype(np.float32)
    return np.broadcast_to(np.float32(1), tracks.xy.shape[:3])


def stack_scores(tracks: Tracks) -> Array:
    """Return x, y and score (T, N, K, 3) float64; the score is 1 if the model has none."""
    points = np.empty((*tracks.xy.shape[:3], 3))
    points[..., :2] = tracks.xy
    points[..., 2] = scores_or_ones(tracks)
    points[np.isnan(tracks.xy[..., 0])] = np.nan
    return points


def absolute_paths(tracks: Tracks) -> list[str]:
    """Return the path of the video, or those of the images."""
    paths = [tracks.source] if isinstance(tracks.source, str) else tracks.source
    return [str(Path(path).absolute()) for path in paths]
