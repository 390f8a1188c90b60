"""A few frames of tracked points."""

import numpy as np

from zoo.tracking.results.tracks import Tracks


def make_tracks(individuals=1):
    """Two points in 12 frames; the first individual is away in frames 4 and 5."""
    t = np.arange(12.0)
    xy = np.empty((12, individuals, 2, 2), np.float32)
    for index in range(individuals):
        xy[:, index, 0] = np.stack((10 + t, 20 + 2 * t + index), -1)
        xy[:, index, 1] = np.stack((30.25 - t, 5 + t + index), -1)
    xy[4:6, 0] = np.nan
    scores = np.linspace(0.5, 1, 24 * individuals, dtype=np.float32).reshape(12, individuals, 2)
    frames = [f"clip/{i:06d}" for i in range(12)]
    return Tracks(["nose", "tail"], [(0, 1)], frames, xy, scores, "clip.mp4", fps=20.0)
