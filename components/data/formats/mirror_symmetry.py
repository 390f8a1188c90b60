"""Infer from names and labelled poses which keypoints swap places when an image is flipped."""

import re
from collections.abc import Iterable, Iterator, Sequence
from itertools import islice
from typing import Any

import numpy as np
from numpy.typing import NDArray

from components.data.formats.layouts import CLEARLY_SHORTER, FACE, measure_misfit
from components.data.formats.pts import FACE_FLIPS, FACE_NAMES
from components.ops.stats.procrustes import align_all, mean_squared_distance, to_complex

MAX_POSES = 20  # the cost is quadratic: every pose is compared with every other
MAX_MIRRORED_DISTANCE = 1.3  # from the nearest other pose, relative to that of an unmirrored pose
SIDE_WORDS = ({"left", "right"}, {"l", "r"}, {"a", "b"})
SIDE_MARKERS = (("left", "right"), ("Left", "Right"), ("L", "R"), ("l_", "r_"), ("_l", "_r"))
LEFT_MARK = re.compile(r"(?i:left|(?<![a-z])l)|(?<=[a-z])L")
Pairs = tuple[tuple[int, int], ...]


def flip_pairs_from_names(
    names: Sequence[str], poses: Iterable[NDArray[Any]] = (), *, any_case: bool = False
) -> Pairs:
    """Return the (left, right) pairs of keypoints that their names indicate, such as earL and earR.

    The 68 points of a face get their pairs if they have the `FACE_NAMES`, or if the first of the
    ``poses`` (J, 2) have the shape of one. No pose is read for another number of points.

    ``any_case`` also pairs names such as LEFT_WRIST. For ``fit``, `infer_mirroring` decides on
    those, and one that has begun can only go on with the same pairs.
    """
    if len(names) == len(FACE_NAMES):
        some = np.reshape(list(islice(poses, MAX_POSES)), (-1, len(names), 2))
        if tuple(names) == FACE_NAMES or measure_misfit(some, FACE) < CLEARLY_SHORTER:
            return FACE_FLIPS
    pairs: dict[int, int] = {}
    finders = (_find_by_markers, _find_in_any_case) if any_case else (_find_by_markers,)
    for find_partners in finders:
        for index, name in enumerate(names):
            partner = next(find_partners(name, names), None)
            # a keypoint has one partner
            if partner is not None and not {index, partner} & {*pairs, *pairs.values()}:
                pairs[index] = partner
    return tuple(sorted(pairs.items()))


def _find_by_markers(name: str, names: Sequence[str]) -> Iterator[int]:
    others = (name.replace(left, right) for left, right in SIDE_MARKERS)
    return (names.index(other) for other in others if other != name and other in names)


def _find_in_any_case(name: str, names: Sequence[str]) -> Iterator[int]:
    """Yield the names that differ in one mark of the side, as R_ELBOW does from L_ELBOW."""
    for match in LEFT_MARK.finditer(name):
        right = "r" if len(match[0]) == 1 else "right"
        wanted = (name[: match.start()] + right + name[match.end() :]).lower()
        yield from (index for index, other in enumerate(names) if other.lower() == wanted)


def infer_mirroring(
    names: Sequence[str], poses: NDArray[np.float64], *, upright: bool
) -> Pairs | None:
    """Return how keypoints without left and right in their names are labelled in a mirrored image.

    Mirroring is allowed if mirrored poses are as like the labelled ones as these are like each
    other: for a worm from above, or for animals that face both ways, but not for a treadmill. Only
    names that differ in a letter or in 1 and 2 may change places, since geometry alone would also
    exchange the two ends of a line.

    Args:
        names: of the J keypoints.
        poses: (F, J, 2), NaN for missing keypoints.
        upright: poses are compared without rotating them.

    Returns:
        The keypoints that change places, possibly none; None if images must not be mirrored.
    """
    points = to_complex(poses[:: -(-len(poses) // MAX_POSES)])

    def distance(pairs: Pairs | None) -> float:
        order = np.arange(len(names))
        for first, second in pairs or ():
            order[[first, second]] = second, first
        variants = points if pairs is None else -points.conj()[:, order]
        squared = mean_squared_distance(variants, align_all(variants, points, upright=upright))
        np.fill_diagonal(squared, np.inf)
        return float(np.median(np.sqrt(squared.min(axis=1))))

    words = [
        re.findall(r"[a-z]+|\d+", re.sub("(?<=[a-z])(?=[A-Z])", " ", n).lower()) for n in names
    ]
    sided, numbered = _paired_names(words, SIDE_WORDS), _paired_names(words, ({"1", "2"},))
    unpaired = set(range(len(names))) - {*np.ravel(sided)}
    if any({"left", "right"} & {*words[k]} for k in unpaired):
        return None  # its other side has no label
    pairs = sided if distance(sided) <= MAX_MIRRORED_DISTANCE * distance(()) else ()
    for pair in numbered:
        if unpaired.issuperset(pair) and distance((*pairs, pair)) < 0.8 * distance(pairs):
            pairs = (*pairs, pair)
            unpaired -= {*pair}
    return pairs if distance(pairs) <= MAX_MIRRORED_DISTANCE * distance(None) + 1e-6 else None


def _paired_names(words: Sequence[Sequence[str]], opposites: Sequence[set[str]]) -> Pairs:
    """Return the names that differ only in one of the ``opposites``, and have no third."""
    groups: dict[tuple[str, ...], list[tuple[int, str]]] = {}
    for index, name in enumerate(words):
        for i, word in enumerate(name):
            if word.isdigit() or len(word) == 1 or any(word in each for each in opposites):
                groups.setdefault((*name[:i], "", *name[i + 1 :]), []).append((index, word))
    pairs: list[tuple[int, int]] = []
    for group in groups.values():
        indices, varied = zip(*group)
        if len(group) == 2 and {*varied} in opposites and not {*indices} & {*np.ravel(pairs)}:
            pairs.append((indices[0], indices[1]))
    return tuple(pairs)


def infer_flip_pairs(
    pairs: Sequence[tuple[int, int]], poses: NDArray[np.float64]
) -> tuple[tuple[int, int], ...]:
    """Return the (left, right) keypoint pairs that best map mirrored poses onto the originals.

    Names may mislead: if the points around either eye are numbered clockwise, the mirror image of
    the second of the left eye is the last of the right one.

    Args:
        pairs: derived from the keypoint names.
        poses: (F, J, 2), NaN for missing keypoints.

    Returns:
        ``pairs``, unless others fit the poses clearly better.
    """
    if not len(pairs):
        return ()
    from scipy.optimize import linear_sum_assignment  # slow to import

    poses = poses[:: -(-len(poses) // MAX_POSES)]
    lateral = np.concatenate(np.transpose(pairs))
    partners = np.arange(poses.shape[1])
    partners[lateral] = np.roll(lateral, len(pairs))
    points = poses[..., 0] + 1j * poses[..., 1]
    # align every mirrored pose to every pose by a similarity, on the keypoints that both have
    original, mirrored = np.broadcast_arrays(points[:, None], points.conj()[:, partners])
    known = np.isfinite(original) & np.isfinite(mirrored)
    centroids = [
        np.where(known, pose, 0).sum(axis=-1, keepdims=True)
        / known.sum(axis=-1, keepdims=True).clip(1)
        for pose in (original, mirrored)
    ]
    a, b = (np.where(known, pose - mean, 0) for pose, mean in zip((original, mirrored), centroids))
    rotation = (a * b.conj()).sum(axis=-1) / np.square(np.abs(b)).sum(axis=-1).clip(1e-9)
    aligned = rotation[..., None] * (mirrored - centroids[1]) + centroids[0]
    squared_distance = np.square(
        np.abs(original[:, :, lateral, None] - aligned[:, :, None, lateral])
    )
    valid = np.isfinite(squared_distance)
    if not valid.any(axis=(0, 1)).all():
        return tuple(pairs)
    cost = np.where(valid, squared_distance, 0).sum(axis=(0, 1)) / valid.sum(axis=(0, 1))
    rows, columns = linear_sum_assignment(cost)
    partner_of = dict(zip(lateral.tolist(), partners[lateral[columns]].tolist()))
    inferred = tuple((left, partner_of[left]) for left, _ in pairs)
    symmetric = all(partner_of[right] == left for left, right in inferred)
    clearly_better = cost[rows, columns].sum() < 0.5 * cost.trace()
    complete = {*lateral} == {*np.ravel(inferred)}
    return inferred if clearly_better and symmetric and complete else tuple(pairs)
