"""The stretches of a recording in which a model is unsure of its subject."""

import numpy as np
from scipy.ndimage import binary_closing, maximum_filter1d

from registry.type_aliases import Array

MIN_PRESENCE = 0.3  # below it, the subject counts as absent
SURE_PRESENCE = 0.7  # below it, a detection is unsure, and is rejected if it comes from a search
# Shorter unsure stretches are ignored, and shorter gaps in one are closed.
MIN_STRETCH_SECONDS = 0.2
MAX_DOUBT_SECONDS = 1.0  # an unsure detection is dropped if no sure one is within this time


def drop_unsupported(presence: Array, fps: float) -> Array:
    """Return ``presence`` (T,), set to 0 wherever no sure detection is near in time."""
    reach = round(MAX_DOUBT_SECONDS * fps)
    return np.where(maximum_filter1d(presence, 2 * reach + 1) >= SURE_PRESENCE, presence, 0)


def find_unsure(presence: Array, fps: float, threshold: float = SURE_PRESENCE) -> list[range]:
    """Return the stretches with a low presence or score (T,); 0 or NaN is no detection."""
    length = max(round(MIN_STRETCH_SECONDS * fps), 1)
    is_seen = presence > 0
    is_unsure = np.pad(is_seen & (presence < threshold), length)
    is_unsure = binary_closing(is_unsure, np.ones(length))[length:-length] & is_seen
    return [run for run in list_runs(is_unsure) if len(run) >= length]


def list_runs(flags: Array) -> list[range]:
    """Return the runs of true values (T,)."""
    edges = np.flatnonzero(np.diff(flags, prepend=False, append=False)).tolist()
    return [range(start, stop) for start, stop in zip(edges[::2], edges[1::2])]
