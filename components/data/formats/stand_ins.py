"""Numbers that programs and people write in place of a missing point."""

from __future__ import annotations

import os
from dataclasses import replace

import numpy as np

from components.data.formats.frame_names import list_frames
from components.data.formats.labels import Labels


def hide_stand_ins(labels: Labels, path: str | os.PathLike[str], is_result: bool = False) -> Labels:
    """Make the points at 0, 0 or at one whole negative number twice missing, with a note.

    A keypoint that is always at 0, 0 stays, since it may be a corner of the apparatus. So does a
    point of a result that has a positive score there, and everything in a result's ``npz``.
    """
    x, y = labels.xy[..., 0], labels.xy[..., 1]
    is_hidden = (x == y) & (x <= 0)
    if not is_hidden.any() or (is_result and labels.format == "npz"):
        return labels
    at_origin = is_hidden & (x == 0)
    is_meant = at_origin & (at_origin == np.isfinite(x)).all(axis=0)
    if is_result and labels.scores is not None:
        is_meant |= at_origin & (labels.scores > 0)
    is_hidden &= (x == np.rint(x)) & ~is_meant
    if not is_hidden.any():
        return labels
    places = " or ".join(f"{value:g}, {value:g}" for value in np.unique(x[is_hidden])[::-1][:3])
    frames = list_frames(labels.frames[frame] for frame in labels.frame_ids[is_hidden.any(axis=1)])
    note = f"'{path}': {is_hidden.sum()} points at {places} count as hidden: {frames}."
    return replace(
        labels,
        xy=np.where(is_hidden[..., None], np.nan, labels.xy),
        scores=None if labels.scores is None else np.where(is_hidden, np.nan, labels.scores),
        notes=(*labels.notes, note),
    )
