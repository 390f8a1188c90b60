"""Landmark states of whole clips, in memory."""

from collections.abc import Sequence
from typing import Any

import numpy as np
from numpy.typing import NDArray

Array = NDArray[np.float32]
MIN_INSIDE = 0.6  # the share of a resampled window that lies within its clip


def random_window(total: int, length: int, rng: np.random.Generator) -> slice:
    """Return a random window of `length` consecutive frames out of `total`."""
    start = int(rng.integers(total - length + 1))
    return slice(start, start + length)


def resample(states: Array, times: NDArray[np.float64]) -> Array:
    """Interpolate ``scored`` states (F, K, 6) at times (T,) in frames; absent ones do not count."""
    before = times.astype(int).clip(max=len(states) - 1)
    pairs = states[np.stack((before, (before + 1).clip(max=len(states) - 1)))]
    weights = np.stack((1 - times % 1, times % 1))[..., None, None] * (pairs[..., 5:] + 1e-6)
    score = weights.sum(axis=0)
    values = (weights * pairs[..., :5]).sum(axis=0) / score
    is_inside = (times <= len(states) - 1)[:, None, None]
    return np.concatenate((values, score * is_inside), axis=-1, dtype=np.float32)


class StateClips:
    """Windows of landmark states, drawn exactly as `datasets/clips` draws its frames.

    Args:
        states: (F, K, S) of all clips, one after the other.
        clips: name and number of frames of each.
        length: frames of a window.
        tempo: largest logarithm of the factor by which a window of ``scored`` states is played
            faster or slower. If it is positive, a window may run past the end of its clip, where
            the scores are 0, so that the last frames also serve as context.
        source: the ``datasets/clips`` that supplies the ``extra`` of each window, if any.
    """

    def __init__(
        self,
        states: Array,
        clips: Sequence[tuple[str, int]],
        length: int,
        tempo: float = 0.0,
        source: Any = None,
    ) -> None:
        ends = np.cumsum([frames for _, frames in clips])
        self.clips = [
            (name, states[end - frames : end]) for (name, frames), end in zip(clips, ends)
        ]
        self.length, self.tempo = length, tempo
        self.source = source

    def __len__(self) -> int:
        return len(self.clips)

    def sample(self, index: int, rng: np.random.Generator) -> dict[str, Any]:
        """Return the states (length, K, S) of a window of clip `index`; `rng` picks its start."""
        name, states = self.clips[index]
        if self.tempo:
            step = np.exp(rng.uniform(-self.tempo, self.tempo))
            start = rng.uniform(0, max(len(states) - MIN_INSIDE * self.length * step, 0))
            times = start + step * np.arange(self.length)
            states = resample(states, times)
        else:
            window = random_window(len(states), self.length, rng)
            start = window.start
            states = states[window].copy()
        extra = {}
        if hasattr(self.source, "window_extra"):  # mirrored copies follow the clips
            extra = self.source.window_extra(index % len(self.source.clips), int(start))
        return {**extra, "states": states, "name": f"{name}/{int(start):06d}"}
