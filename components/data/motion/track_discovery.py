"""Choose points on a subject without labels, and follow them through its keyframes.

Candidates are spread over a few keyframes, most densely where the body bends, and are followed as
`keypoint_propagation` follows labels. Those that together cover the body best are kept. Their looks
are then learned from all keyframes, and they are followed again.

Legend: T keyframes, K points, G cells along a side of the grid. Coordinates are in [-1, 1].
"""

from __future__ import annotations

import math
from collections.abc import Sequence
from typing import NamedTuple

import torch
from torch import Tensor
from torch.nn import functional as F

from components.data.motion.articulation import weigh_articulation
from components.data.motion.keypoint_propagation import (
    GRID_SIZE,
    HEATMAP_DEVIATION,
    LABEL_DEVIATION,
    MATCH_LOGIT,
    MIN_PROBABILITY,
    RIDGE_PENALTY,
    Transition,
    blur,
    cell_distances,
    find_peaks,
    forward_backward,
)
from components.ops.grid import plane
from components.ops.stats.calibration import mass_around
from components.ops.stats.patch_readout import apply_readout, fit_readout

NUM_START_FRAMES = 4
START_JITTER = 0.1  # of a keyframe's merit, so that seeds choose among the good ones
NUM_CLUSTER_ITERATIONS = 15
NUM_COVERED_CELLS = 6000  # a sample of all keyframes, by which candidates are compared
COVER_DEVIATION = 0.1  # of the area that a point covers
NUM_REFINEMENTS = 3
PENALTY_PER_FRAME = 0.2  # of the readout that is fitted to all keyframes
MASK_DEVIATION = 0.03  # by which a point may lie beside the mask
MASK_LEVEL = 0.7  # of the blurred mask, from which a cell counts fully, as on a thin leg
BACKGROUND_LOGIT = 3.0  # against a cell beside the mask
EXCLUSION_DEVIATION = 0.06  # of the area from which a point keeps others away
EXCLUSION_LOGIT = 4.0  # against a cell that another point surely takes
MIN_LOGIT = 2 * math.log(MIN_PROBABILITY)
EPSILON = 1e-6


class FollowedPoints(NamedTuple):
    """Points (T, K, 2), and their confidence (T, K) from 0 to 1."""

    xy: Tensor
    confidence: Tensor


class _Starts(NamedTuple):
    """The keyframe (K,) and the place (K, 2) that define each point."""

    frames: Tensor
    xy: Tensor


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
    follower = _Follower(features, masks, transitions)
    frames = _choose_start_frames(weights, masks, generator)
    places = [_spread_points(weights[t], count, generator) for t in frames]
    groups = [follower.follow_from(t, xy) for t, xy in zip(frames, places)]
    candidates = FollowedPoints(*(torch.cat(field, dim=1) for field in zip(*groups)))

    kept = _choose_covering(candidates, weights, count, generator)
    starts = _Starts(torch.tensor(frames).repeat_interleave(count)[kept], torch.cat(places)[kept])
    return follower.refine(candidates.xy[:, kept], starts)


class _Follower:
    """Follows points through fixed keyframes, and keeps them on the masks."""

    def __init__(
        self, features: Tensor, masks: Tensor, transitions: Sequence[Transition | None]
    ) -> None:
        self.features = features
        self.transitions = transitions
        on_mask = (blur(masks.float(), MASK_DEVIATION) / MASK_LEVEL).clamp(max=1)
        self.mask_logits = BACKGROUND_LOGIT * (on_mask[:, None] - 1)

    def follow_from(self, frame: int, xy: Tensor) -> FollowedPoints:
        """Return the tracks of points (K, 2), by their looks in this one keyframe."""
        readout = fit_readout(self.features[[frame]], xy[None], HEATMAP_DEVIATION, RIDGE_PENALTY)
        matches = apply_readout(self.features, readout, GRID_SIZE)
        matches /= matches[frame].amax(dim=(1, 2), keepdim=True).clamp(min=EPSILON)
        starts = _Starts(torch.full((len(xy),), frame), xy)
        return _read_tracks(self._infer(MATCH_LOGIT * (matches - 1), starts), matches)

    def refine(self, xy: Tensor, starts: _Starts) -> FollowedPoints:
        """Follow points (T, K, 2) again, by their looks in all keyframes, and keep them apart."""
        penalty = PENALTY_PER_FRAME * len(xy)
        prob = None
        for _ in range(NUM_REFINEMENTS):
            readout = fit_readout(self.features, xy, HEATMAP_DEVIATION, penalty)
            matches = apply_readout(self.features, readout, GRID_SIZE)
            usual_peaks = matches.amax(dim=(2, 3)).median(dim=0).values
            matches /= usual_peaks.clamp(min=EPSILON)[:, None, None]
            logits = MATCH_LOGIT * (matches - 1)
            if prob is None:
                prob = self._infer(logits, starts)
            else:
                logits -= EXCLUSION_LOGIT * _taken_by_others(prob)
                # halfway, since two points on one leg would otherwise both leave it
                prob.lerp_(self._infer(logits, starts), 0.5)
            tracks = _read_tracks(prob, matches)
            xy = tracks.xy
        return tracks

    def _infer(self, logits: Tensor, starts: _Starts) -> Tensor:
        """Return the probabilities (T, K, G, G) given logits, which are overwritten."""
        logits += self.mask_logits
        at_start = -0.5 * (cell_distances(starts.xy) / LABEL_DEVIATION) ** 2
        logits[starts.frames, torch.arange(len(starts.xy))] = at_start
        return forward_backward(logits.clamp_(MIN_LOGIT, -MIN_LOGIT).exp_(), self.transitions)


def _read_tracks(prob: Tensor, matches: Tensor) -> FollowedPoints:
    """Return the peaks, which are confident if they hold the probability and look as usual."""
    xy = find_peaks(prob)
    likeness = (prob * matches).sum(dim=(2, 3)).clamp(0, 1)
    return FollowedPoints(xy, likeness * mass_around(prob, xy))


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
    candidates: FollowedPoints, weights: Tensor, count: int, generator: torch.Generator
) -> list[int]:
    """Return candidates of which each confidently covers most of what the earlier ones leave."""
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
    for _ in range(count):
        totals = remaining.sum(dim=0)
        totals[kept] = -1
        kept.append(int(totals.argmax()))
        remaining = (remaining - remaining[:, kept[-1], None]).relu()
    return kept
