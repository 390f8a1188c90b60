"""Decide to which frames and keypoints of new tracks a correction belongs, whatever its names."""

from functools import cache, partial

import numpy as np

from zoo.tracking.results.corrected_frames import (
    MIN_POSE_PX,
    OF_ANOTHER_MODEL,
    Corrections,
    digest_frame,
    frame_key,
    locate,
    rename_points,
)
from zoo.tracking.results.tracks import Tracks

# Other weights are the same model if they find the same points. These are the median distances,
# in sizes of a pose: for known weights, as of a run and its package, and for unknown ones, which
# may have been run with other options.
SAME_AS_KNOWN = 1e-3
SAME_AS_UNKNOWN = 0.05


def match_pictures(
    corrections: Corrections, tracks: Tracks, *, is_own: bool
) -> tuple[Corrections, set[str]]:
    """Find the corrections that were made on the pictures of some tracks.

    Args:
        corrections: of any recording.
        tracks: a new prediction.
        is_own: whether they bear the name of its result. They then also count if no digest can
            be compared, and wait for an image that the folder lacks.

    Returns:
        These corrections by their keys in the tracks, and the keys of those of other pictures.
    """
    if not corrections:
        return {}, set()
    digest = cache(partial(digest_frame, tracks))

    def is_same(key: str, t: int) -> bool:
        stored = corrections[key].digest
        return stored == digest(t) if stored and digest(t) else is_own

    if isinstance(tracks.source, str):
        matched = {key: frame for key, frame in corrections.items() if is_same(key, 0)}
        return matched, corrections.keys() - matched
    frames = {frame_key(tracks, t): t for t in range(len(tracks.xy))}
    matched = {k: each for k, each in corrections.items() if k in frames and is_same(k, frames[k])}
    strays = [key for key in corrections if key not in matched]
    free: dict[str, list[str]] = {}  # by digest, the images that a renamed one may be
    for key, t in frames.items() if strays else ():
        if key not in matched and digest(t):
            free.setdefault(digest(t), []).append(key)
    others = set()
    for key in strays:
        if copies := free.get(corrections[key].digest):
            matched[copies.pop(0)] = corrections[key]
        elif is_own and key not in frames:
            matched[key] = corrections[key]
        else:
            others.add(key)
    return matched, others


def match_meanings(corrections: Corrections, tracks: Tracks) -> Corrections:
    """Give their plain names to the points of a model that has found what new tracks have.

    The digest of the weights cannot tell that for an export of the same model, or for a result that
    does not name its model.
    """
    distances: dict[str, list[float]] = {}  # by model, from each pose to the nearest new one
    for t, key in locate(corrections, tracks).items():
        for pose in corrections[key].poses.values():
            by_model: dict[str, dict[int, list[float]]] = {}
            for name, point in pose.predicted.items():
                if (found := OF_ANOTHER_MODEL.fullmatch(name)) and found[1] in tracks.names:
                    by_model.setdefault(found[2], {})[tracks.names.index(found[1])] = [*point[:2]]
            for model, points in by_model.items():
                was = np.array(list(points.values()))
                away = np.linalg.norm(tracks.xy[t][:, list(points)] - was, axis=-1)
                nearest = np.median(np.nan_to_num(away, nan=np.inf), axis=1).min(initial=np.inf)
                size = max(np.hypot(*np.ptp(was, axis=0)), MIN_POSE_PX)
                distances.setdefault(model, []).append(nearest / size)
    same = {
        model
        for model, values in distances.items()
        if np.median(values) < (SAME_AS_KNOWN if model else SAME_AS_UNKNOWN)
    }
    plain = {f"{name}@{model}": name for model in same for name in tracks.names}
    return rename_points(corrections, lambda name: plain.get(name, name))
