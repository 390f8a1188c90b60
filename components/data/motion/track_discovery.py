"""Choose points on a subject without labels, and follow them through its keyframes.

Limbs that pass each other, as legs do, get alike points at the same distances from their ends.
Further candidates are spread over a few keyframes, most densely where the body bends, and are
followed as labels are. Those that together cover the rest of the body best are kept. Their looks
are then learned from all keyframes, and they are followed again.

Legend: T keyframes, K points, G cells along a side of the grid. Coordinates are in [-1, 1].
"""

import math
from collections.abc import Sequence
from typing import NamedTuple

import torch
from torch import Tensor
from torch.nn import functional as F

from components.data.motion.articulation import place_along_limbs, weigh_articulation
from components.data.motion.crossings import pass_crossings
from components.data.motion.point_tracker import (
    GRID_SIZE,
    MATCH_LOGIT,
    MIN_LOGIT,
    FoundPoints,
    PointTracker,
    Transition,
    blur,
    read_tracks,
)
from components.ops.grid import plane
from components.ops.warp import warp

NUM_START_FRAMES = 4
START_JITTER = 0.1  # of a keyframe's merit, so that seeds choose among the good ones
NUM_CLUSTER_ITERATIONS = 15
NUM_COVERED_CELLS = 6000  # a sample of all keyframes, by which candidates are compared
COVER_DEVIATION = 0.1  # of the area that a point covers
NUM_REFINEMENTS = 3
EXCLUSION_DEVIATION = 0.06  # of the area from which a point keeps others away
EXCLUSION_LOGIT = 4.0  # against a cell that another point surely takes
MAX_EXTENSION, EXTENSION_STEP = 0.2, 0.01  # of the way from a limb's last point to its end
MIN_TIP_SHARE = 0.5
MAX_LIMB_SHARE = 0.5  # of the points, which go to limbs that pass each other


class FollowedPoints(NamedTuple):
    """Points (T, K, 2), and their confidence (T, K) from 0 to 1."""

    xy: Tensor
    confidence: Tensor


def discover_tracks(
    features: Tensor,
    masks: Tensor,
    transitions: Sequence[Transition | None],
    count: int,
    seed: int,
) -> FollowedPoints:
    """Return the tracks of ``count`` points that describe the subject's pose.

    Args:
        features: (T, C, h, w) on the CPU, centred on the subject's mean.
        masks: (T, G, G) bool; at least one has a true cell.
        transitions: T - 1; None between keyframes that do not follow each other. Only its looks
            then say where a point is.
        count: K.
        seed: for the choice of the candidates.

    Source: lee sec 1.1
    Differs: the flow moves a point's probability, and no image is reconstructed
    """
    generator = torch.Generator().manual_seed(seed)
    weights = weigh_articulation(masks, features, transitions)
    tracker = PointTracker(features, transitions, masks)
    frames = _choose_start_frames(weights, masks, generator)
    starts = [_to_labels(_spread_points(weights[t], count, generator), t, masks) for t in frames]
    groups = [_to_tracks(tracker.follow(labels)) for labels in starts]
    limbs = _follow_limbs(tracker, masks, frames, int(MAX_LIMB_SHARE * count))

    num_limb_points = limbs.xy.shape[1]
    kept = _choose_covering(_join(limbs, *groups), num_limb_points, weights, count, generator)
    kept = [index - num_limb_points for index in kept[num_limb_points:]]
    others = _refine(tracker, _join(*groups).xy[:, kept], torch.cat(starts, dim=1)[:, kept])
    return _join(limbs, _to_tracks(others))


def _to_labels(xy: Tensor, frame: int, masks: Tensor) -> Tensor:
    """Return labels (T, K, 2) that have points (K, 2) in one keyframe."""
    labels = torch.full((len(masks), *xy.shape), torch.nan)
    labels[frame] = xy
    return labels


def _to_tracks(found: FoundPoints) -> FollowedPoints:
    return FollowedPoints(found.xy, found.confidence)


def _join(*groups: FollowedPoints) -> FollowedPoints:
    return FollowedPoints(*(torch.cat(field, dim=1) for field in zip(*groups)))


def _follow_limbs(
    tracker: PointTracker, masks: Tensor, frames: Sequence[int], max_points: int
) -> FollowedPoints:
    """Return the tracks of alike points on the limbs that pass each other, the feet first."""
    found: list[Tensor] = []  # (T, P, 2, 2) for each two limbs
    for frame in frames if any(tracker.transitions) else ():
        places = place_along_limbs(masks[frame].numpy())
        for known in found:  # an earlier keyframe has shown these limbs
            distances = torch.cdist(places, known[frame].flatten(0, 1))
            places = places[~(distances < 2 * COVER_DEVIATION).any(dim=1)]
        if len(places) > 1:
            labels = _to_labels(places, frame, masks)
            xy = tracker.follow(labels).xy
            xy, passing = pass_crossings(tracker, labels, xy, frame, len(places))
            found += [
                _reach_ends(xy[:, torch.tensor(sorted(each, key=min))], masks) for each in passing
            ]
    pairs = [each[:, rank] for rank in range(max_points) for each in found if rank < each.shape[1]]
    xy = torch.cat([torch.empty(len(masks), 0, 2), *pairs[: max_points // 2]], dim=1)
    return FollowedPoints(xy.nan_to_num(), xy[..., 0].isfinite().float())


def _reach_ends(limbs: Tensor, masks: Tensor) -> Tensor:
    """Return the pairs (T, P, 2, 2) of two limbs, with the first moved out to the limbs' ends.

    The mask of one keyframe may lack a hoof, and features are too coarse to keep a point on a tip.
    """
    if limbs.shape[1] > 1:
        directions = F.normalize(limbs[:, 0] - limbs[:, -1], dim=-1)
        lengths = torch.arange(0, MAX_EXTENSION, EXTENSION_STEP)
        ahead = limbs[:, 0, :, None] + lengths[:, None] * directions[:, :, None]
        on_mask = warp(masks[:, None].float(), ahead.nan_to_num(), "zeros")[:, 0] > MIN_TIP_SHARE
        reaches = (on_mask * lengths).amax(dim=-1)[directions[..., 0].isfinite()]
        limbs[:, 0] += (reaches.nanmedian() * directions).nan_to_num()
    return limbs


def _refine(tracker: PointTracker, xy: Tensor, labels: Tensor) -> FoundPoints:
    """Follow points (T, K, 2) again, by their looks in all keyframes, and keep them apart."""
    prob = None
    for _ in range(NUM_REFINEMENTS):
        matches = tracker.match_tracks(xy)
        logits = MATCH_LOGIT * (matches - 1)
        if prob is None:
            prob = tracker.infer(logits, labels)
        else:
            logits -= EXCLUSION_LOGIT * _taken_by_others(prob)
            # halfway, since two points on one leg would otherwise both leave it
            prob.lerp_(tracker.infer(logits, labels), 0.5)
        tracks = read_tracks(prob, matches)
        xy = tracks.xy
    return tracks


def _taken_by_others(prob: Tensor) -> Tensor:
    """Return for each point how many others (T, K, G, G) are expected at each cell."""
    cells_per_point = 2 * math.pi * (EXCLUSION_DEVIATION * GRID_SIZE / 2) ** 2
    taken = cells_per_point * blur(prob, EXCLUSION_DEVIATION)
    return taken.sum(dim=1, keepdim=True) - taken


def _choose_start_frames(weights: Tensor, masks: Tensor, generator: torch.Generator) -> list[int]:
    """Return, for each of a few spans of time, a keyframe in which the limbs are spread out."""
    areas = masks.sum(dim=(1, 2))
    merits = weights.sum(dim=(1, 2)) / areas.clamp(min=1).sqrt()
    merits *= 1 + START_JITTER * torch.rand(len(merits), generator=generator)
    spans = areas.nonzero()[:, 0].tensor_split(NUM_START_FRAMES)
    return [int(span[merits[span].argmax()]) for span in spans if len(span)]


def _spread_points(weights: Tensor, count: int, generator: torch.Generator) -> Tensor:
    """Return the cells (count, 2) nearest to the centres of k-means, given weights (G, G)."""
    cells = plane(GRID_SIZE, GRID_SIZE)[weights > 0]
    weights = weights[weights > 0]
    centres = cells[torch.multinomial(weights, 1, generator=generator)]
    while len(centres) < count:
        errors = weights * torch.cdist(cells, centres).amin(dim=1).square()
        centres = torch.cat([centres, cells[errors.argmax(), None]])
    for _ in range(NUM_CLUSTER_ITERATIONS):
        members = F.one_hot(torch.cdist(cells, centres).argmin(dim=1), count).T * weights
        totals = members.sum(dim=1, keepdim=True)
        centres = torch.where(totals > 0, members @ cells / totals, centres)
    return cells[torch.cdist(centres, cells).argmin(dim=1)]


def _choose_covering(
    candidates: FollowedPoints,
    num_fixed: int,
    weights: Tensor,
    count: int,
    generator: torch.Generator,
) -> list[int]:
    """Return candidates of which each confidently covers most of what the earlier ones leave.

    The first ``num_fixed`` are taken in any case.
    """
    shares = weights.flatten(1)
    frames = torch.multinomial(
        shares.any(dim=1).float(), NUM_COVERED_CELLS, replacement=True, generator=generator
    )
    frames, per_frame = frames.unique(return_counts=True)
    gains = []
    for t, num_cells in zip(frames, per_frame.tolist()):
        drawn = torch.multinomial(shares[t], num_cells, replacement=True, generator=generator)
        cells = plane(GRID_SIZE, GRID_SIZE).flatten(0, 1)[drawn]
        logits = -0.5 * (torch.cdist(cells, candidates.xy[t]) / COVER_DEVIATION) ** 2
        gains.append(candidates.confidence[t] * logits.clamp(min=MIN_LOGIT).exp())
    remaining = torch.cat(gains)
    kept: list[int] = []
    for rank in range(count):
        totals = remaining.sum(dim=0)
        totals[kept] = -1
        kept.append(rank if rank < num_fixed else int(totals.argmax()))
        remaining = (remaining - remaining[:, kept[-1], None]).relu()
    return kept
