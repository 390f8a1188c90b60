"""Find the centre of an animal, which stays in its place when a keypoint is missing.

Legend: P predicted frames, S of them in which the animal is seen, M that lack a point, K landmarks.
"""

import numpy as np

from registry.type_aliases import Array
from zoo.tracking.results.continuity import measure_length
from zoo.tracking.results.source_frames import TracksLike

CENTRE_NAMES = ("trunk", "centre", "center", "centroid", "body")
MIN_LEVER = 0.25  # in lengths of the animal; points that lie closer hardly tell how it has turned


def find_centres(tracks: TracksLike, individual: int) -> tuple[Array, float]:
    """Return the places (P, 2) of an individual, NaN where it is absent, and its length in pixels.

    The place is that of the keypoint with one of `CENTRE_NAMES`, or else the mean of all keypoints
    that it ever has. A missing one moves with the others.
    """
    xy = tracks.xy[tracks.predicted, individual].astype(float)
    is_present = np.isfinite(xy).all(axis=-1)
    frames = np.flatnonzero(is_present.any(axis=1))
    length = measure_length(xy[frames], tracks.sizes)
    centres = np.full((len(xy), 2), np.nan)
    if not len(frames):
        return centres, length
    # As complex numbers, points are turned by a product.
    points = np.where(is_present, xy[..., 0] + 1j * xy[..., 1], np.nan)[frames]
    known = np.flatnonzero(is_present.any(axis=0)).tolist()
    named = [k for name in CENTRE_NAMES for k in known if tracks.names[k].casefold() == name]
    chosen = named[:1] or known
    middles = np.nanmean(points, axis=1)
    total = np.zeros(len(frames), complex)
    for k in chosen:
        # The pictures beside an unrelated one say nothing about its animal.
        path = points[:, k] if tracks.may_be_unrelated else _complete(points, k, frames, length)
        is_usable = np.isfinite(points[:, k]) | (np.abs(path - middles) < 2 * length)
        total += np.where(is_usable, path, middles)
    centres[frames] = np.column_stack((total.real, total.imag)) / len(chosen)
    return centres, length


def _complete(points: Array, k: int, frames: Array, length: float) -> Array:
    """Return the path (S,) of one of the points (S, K), carried into each gap from both ends."""
    path = points[:, k].copy()
    seen = np.flatnonzero(np.isfinite(path))
    missing = np.flatnonzero(np.isnan(path))
    total = np.zeros(len(missing), complex)
    weights = np.zeros(len(missing))
    for side in (-1, 0):
        ends = seen.take(seen.searchsorted(missing) + side, mode="clip")
        gaps = np.abs(frames[ends] - frames[missing])
        # An animal turns little in a short gap, so noise must not swing its far end around.
        inertia = (MIN_LEVER * length / gaps) ** 2 if np.isfinite(length) else np.zeros(len(gaps))
        carried = _carry(points[ends], points[missing], k, inertia)
        total += np.nan_to_num(carried) / gaps
        weights += np.isfinite(carried) / gaps
    path[missing] = np.interp(frames[missing], frames[seen], path[seen])
    path[missing[weights > 0]] = total[weights > 0] / weights[weights > 0]
    return np.asarray(path)


def _carry(before: Array, after: Array, k: int, inertia: Array) -> Array:
    """Move point ``k`` by the rigid motion between poses (M, K); NaN if they share no point."""
    is_shared = np.isfinite(before) & np.isfinite(after)
    counts = is_shared.sum(axis=1)
    start, end = (np.where(is_shared, z, 0).sum(axis=1) / counts.clip(1) for z in (before, after))
    products = (before - start[:, None]).conj() * (after - end[:, None])
    angles = np.angle(np.where(is_shared, products, 0).sum(axis=1) + inertia)
    return np.where(counts > 0, end + (before[:, k] - start) * np.exp(1j * angles), np.nan)
