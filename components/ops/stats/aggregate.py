"""Means of scores over frames, activities and time, with confidence intervals."""

import re
from collections.abc import Sequence
from typing import Any

import numpy as np
from numpy.typing import NDArray

Array = NDArray[np.float64]

NUM_RESAMPLES = 1000  # of the bootstrap
MAX_DRAWS = 2**20  # that the bootstrap holds in memory at a time


def clip_name(name: str) -> str:
    """Return the clip in ``<clip>/<frame>``."""
    return name.rpartition("/")[0]


def split_frame_number(name: str) -> tuple[str, int] | None:
    """Split a name into the part before its final frame number, and the number; None without one.

    Frames with the same first part follow each other in time. They may be files, such as 0012.jpg.
    """
    match = re.search(r"\d+(?=(\.[A-Za-z]+)?$)", name)
    return (name[: match.start()], int(match[0])) if match else None


def aggregate_frames(
    scores: Array, names: Sequence[str], activities: Sequence[str] = ()
) -> dict[str, Any]:
    """Return ``value``, ``interval``, ``n`` and ``extra`` of annotated frames.

    Args:
        scores: (N,) of the frames; NaN if there is nothing to score.
        names: ``<clip>/<frame>`` of each frame.
        activities: name prefixes that group clips; the value is then the mean of the groups' means,
            which are also reported.

    Raises:
        ValueError: no frame has a score, or clips and activities do not match.
    """
    valid = np.isfinite(scores)
    if not valid.any():
        raise ValueError(
            "no frame has an annotated keypoint and a distance to normalise its error by; annotate "
            "some, or correct the data."
        )
    row = summarize(scores[valid], [name for name, keep in zip(names, valid) if keep], activities)
    if not valid.all():
        row["extra"]["frames left out"] = float((~valid).sum())
    return row


def aggregate_steps(
    scores: Sequence[NDArray[Any]], names: Sequence[str], context: int | None
) -> dict[str, Any]:
    """Like `aggregate_frames`, for images or predicted frames, with a mean per time step.

    Args:
        scores: (B, T) of each batch; infinite ones are left out, and some must be finite.
        names: ``<clip>/<frame>`` of each item.
        context: number of frames before the predicted ones, which are numbered from ``context`` +
            1; None for images.
    """
    table = np.concatenate(scores).astype(np.float64)
    keep = ~np.isinf(table)  # NaN is kept, so that it shows in the result
    row = summarize(table[keep], np.repeat(names, table.shape[1])[keep.ravel()].tolist())
    if context is not None:
        for time, column in enumerate(table.T):
            finite = column[~np.isinf(column)]
            if len(finite):
                row["extra"][f"frame {context + 1 + time}"] = float(finite.mean())
    return row


def summarize(
    scores: Array, names: Sequence[str], activities: Sequence[str] = ()
) -> dict[str, Any]:
    """Return ``value``, ``interval``, ``n`` and ``extra`` of scores (N,) of named frames.

    With activities, also ``activities``, the mean of each; the value is then the mean of these.
    """
    clips = np.array([clip_name(name) for name in names])
    groups = _assign_activities(clips, activities)
    means = np.bincount(groups, scores) / np.bincount(groups)
    row = {
        "value": float(means.mean()),
        "interval": _bootstrap(scores, clips, groups),
        "n": len(scores),
        "extra": {"mean over frames": float(scores.mean())} if activities else {},
    }
    return row | ({"activities": dict(zip(activities, means.tolist()))} if activities else {})


def _assign_activities(clips: NDArray[np.str_], activities: Sequence[str]) -> NDArray[np.int64]:
    """Return the activity index of each frame; all 0 without activities."""
    if not activities:
        return np.zeros(len(clips), np.int64)
    clip_names = np.array([clip.rpartition("/")[2].lower() for clip in clips])
    groups = np.full(len(clips), -1)
    for index, activity in enumerate(activities):
        matches = np.char.startswith(clip_names, activity)
        if not matches.any():
            raise ValueError(
                f"no clip is named '{activity}...', so the mean over activities would not match "
                f"the paper's; clips are named like '{clips[0]}'. Correct activities= or add data."
            )
        groups[matches] = index
    if (groups < 0).any():
        unmatched = clips[int(np.argmax(groups < 0))]
        raise ValueError(
            f"clip '{unmatched}' belongs to none of the activities; correct activities=."
        )
    return groups


def _bootstrap(scores: Array, clips: NDArray[np.str_], groups: NDArray[np.int64]) -> list[float]:
    """Resample whole clips within their activity: frames of a clip are not independent."""
    clip = np.unique(clips, return_inverse=True)[1]
    if not clip.any():  # one clip
        clip = np.arange(len(scores))
    sums, counts = np.bincount(clip, scores), np.bincount(clip)
    clip_groups = np.zeros(len(sums), int)
    clip_groups[clip] = groups
    rng = np.random.default_rng(0)
    means = []
    for group in np.unique(clip_groups):
        members = np.flatnonzero(clip_groups == group)
        group_means = []
        step = max(MAX_DRAWS // len(members), 1)
        for start in range(0, NUM_RESAMPLES, step):
            shape = (min(step, NUM_RESAMPLES - start), len(members))
            resampled = members[rng.integers(len(members), size=shape)]
            group_means.append(sums[resampled].sum(axis=1) / counts[resampled].sum(axis=1))
        means.append(np.concatenate(group_means))
    return [float(v) for v in np.quantile(np.mean(means, axis=0), (0.025, 0.975))]
