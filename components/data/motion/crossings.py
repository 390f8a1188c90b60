"""Follow the points of partner limbs through their crossings.

By its looks alone, a point keeps to whichever leg is in front, and so changes legs at every step.
Here both points of a pair share one heatmap, and their momentum tells them apart. Limbs that do not
pass each other when they meet, such as arms that clap, keep the tracks that they had.

One missed crossing would exchange the limbs in all later frames, and nothing links two runs of
keyframes. But a near leg looks a little different from a far one, and a stride shows how.

Legend: T keyframes, J points, C features, G cells along a side of the grid. Coordinates are in
[-1, 1].
"""

from collections.abc import Sequence
from itertools import pairwise
from statistics import fmean

import numpy as np
import torch
from scipy.ndimage import find_objects, label
from torch import Tensor
from torch.nn import functional as F

from components.data.motion.pair_tracking import (
    FORBIDDEN,
    MIN_SEPARATION,
    PASSING_COST,
    Peaks,
    count_meetings,
    measure_swing,
    track_pair,
)
from components.data.motion.partner_limbs import Limbs, find_partner_limbs
from components.data.motion.point_tracker import (
    GRID_SIZE,
    MATCH_LOGIT,
    PointTracker,
    cell_distances,
)
from components.ops.grid import plane
from components.ops.warp import warp

NUM_PEAKS = 4  # of a pair's heatmap; the feet of the other pair of legs may be among them
PEAK_RADIUS = 0.07  # within which a peak is averaged
MASK_MARGIN = 1  # cells
PEAK_SHARPNESS = 8.0
MIN_MATCH = 0.25  # of a peak that is worth taking, relative to one that looks as usual
PEAK_REWARD = 6.0  # of a match of 1
JOINT_DEVIATION = 0.04  # of the distance between two points of one limb
TAKEN_COST = 3.0  # of a peak at which a point of other limbs lies
MIN_PASSING_SHARE = 0.6  # of their meetings, for limbs to count as passing each other
WALKING_COST = -0.5  # in place of `PASSING_COST`, for such limbs
MAX_BRIDGED = 3  # keyframes; a point that is not seen for longer counts as hidden
NUM_FIRST_STEPS = 3  # nearest to the labels; they show each limb before and behind the other
RIDGE_PENALTY = 0.3  # relative to the mean squared length of the features
# The agreement of a step is 1 if it looks just as those before it predict.
MAX_AGREEMENT = -0.1  # of a step that is exchanged
NUM_PROOFS, MIN_USUAL_AGREEMENT = 2, 0.35  # of the steps before it, for the looks to be believed


def pass_crossings(
    tracker: PointTracker, labels: Tensor, xy: Tensor, frame: int, num_wanted: int
) -> tuple[Tensor, list[Limbs]]:
    """Return the tracks (T, J, 2) in which partner limbs keep their points, and these limbs.

    Args:
        tracker: has the keyframes.
        labels: (T, J, 2), NaN where there is none.
        xy: what ``tracker.follow`` makes of them. Only the points of the returned limbs change,
            and are NaN where they are hidden.
        frame: a labelled keyframe, in which the limbs should be apart.
        num_wanted: as for `find_partner_limbs`.
    """
    runs = tracker.list_linked()
    [anchored] = (run for run in runs if frame in run)
    span = slice(anchored.start, anchored.stop)
    looks, on_mask = tracker.looks[span], tracker.on_mask[span]
    found = find_partner_limbs(looks, on_mask, xy[span], frame - span.start, num_wanted)
    follower = _LimbFollower(tracker, labels, xy, frame, found, span)
    matches = tracker.match_labels(labels)
    for limbs in found:
        heatmaps = [matches[:, pair].sum(dim=1) for pair in limbs]
        follower.follow(limbs, [each / each[frame].max() for each in heatmaps], runs, PASSING_COST)

    passing = [limbs for limbs in found if follower.do_pass(limbs, runs)]
    result = xy.clone()
    for limbs in passing:
        # The labelled frame shows each limb in one phase of a stride; now all phases are learned.
        heatmaps = list(tracker.match_tracks(follower.xy[:, torch.tensor(limbs)]).unbind(dim=1))
        follower.follow(limbs, heatmaps, runs, WALKING_COST)
        # The first pair has had no guide so far, and may have strayed while it was hidden.
        if len(limbs) > 1:
            follower.follow(limbs, heatmaps, runs, WALKING_COST, is_sorted=True)
        follower.name_by_looks(limbs, runs)
        for point in np.ravel(limbs):
            for run in runs:
                result[run, point] = _bridge_gaps(follower.xy[run, point])
    return result, passing


class _LimbFollower:
    """Follows one pair after another, each guided by the tracks ``xy`` of all other pairs."""

    def __init__(
        self,
        tracker: PointTracker,
        labels: Tensor,
        xy: Tensor,
        frame: int,
        found: Sequence[Limbs],
        span: slice,
    ) -> None:
        self.xy = xy.clone()
        self._tracker, self._labels, self._pose = tracker, labels, xy[frame]
        # The mask is widened, or it would pull the peak of a hoof up its leg.
        widened = F.max_pool2d(tracker.mask_logits, 2 * MASK_MARGIN + 1, 1, MASK_MARGIN)
        self._mask_penalty = widened / MATCH_LOGIT
        self._pairs = [pair for limbs in found for pair in limbs]
        self._swings = {pair[0]: measure_swing(xy[span, pair].numpy()) for pair in self._pairs}

    def follow(
        self,
        limbs: Limbs,
        heatmaps: Sequence[Tensor],
        runs: Sequence[range],
        passing_cost: float,
        is_sorted: bool = False,
    ) -> None:
        """Replace the tracks of two limbs, given a heatmap (T, G, G) for each of their pairs.

        With ``is_sorted``, all tracks already keep to their limbs, and guide the first pair too.
        """
        for index, (pair, heatmap) in enumerate(zip(limbs, heatmaps)):
            places, matches = _find_peaks(heatmap + self._mask_penalty)
            labels = self._labels[:, pair]
            is_given = labels.isfinite().all(dim=-1)
            places[:, :2] = torch.where(is_given[..., None], labels, places[:, :2])
            done = limbs if is_sorted else limbs[:index]
            costs = F.pad(self._weigh_places(places, pair, done, limbs), (0, 1))
            only_own = FORBIDDEN * (1 - torch.eye(2, NUM_PEAKS + 1))
            costs = torch.where(is_given[..., None], only_own, costs)
            rewards = PEAK_REWARD * (matches - MIN_MATCH)
            for run in runs:
                peaks = Peaks(*(each[run].double().numpy() for each in (places, rewards, costs)))
                found = track_pair(peaks, *self._swings[pair[0]], passing_cost)
                self.xy[run.start : run.stop, pair] = torch.from_numpy(found).float()

    def do_pass(self, limbs: Limbs, runs: Sequence[range]) -> bool:
        """Return whether two limbs change sides in most of their meetings."""
        counts = [
            count_meetings(self.xy[run][:, pair].numpy(), self._swings[pair[0]][0])
            for pair in limbs
            for run in runs
        ]
        meetings, passes = np.sum(counts, axis=0)
        # One pass is discounted, since the legs of a gallop meet only a few times, and by chance.
        return bool(passes - 1 >= MIN_PASSING_SHARE * meetings)

    def name_by_looks(self, limbs: Limbs, runs: Sequence[range]) -> None:
        """Exchange two limbs wherever each looks like the other does nearer to the labels."""
        firsts, seconds = (list(side) for side in zip(*limbs))
        sides = (self.xy[:, side] for side in (firsts, seconds))
        first, second = (warp(self._tracker.looks, xy[:, None].nan_to_num()) for xy in sides)
        is_seen = (self.xy[:, firsts] + self.xy[:, seconds]).isfinite().all(dim=-1)
        differences = ((first - second)[:, :, 0] * is_seen[:, None]).flatten(1)
        axis = torch.from_numpy(self._swings[firsts[0]][0]).float()
        leads = ((self.xy[:, firsts[0]] - self.xy[:, seconds[0]]) @ axis).nan_to_num()
        is_labelled = self._labels[:, firsts + seconds].isfinite().flatten(1).any(dim=1)
        is_exchanged = find_misnamed(differences, leads, is_labelled, runs)[:, None, None]
        own, other = firsts + seconds, seconds + firsts
        self.xy[:, own] = torch.where(is_exchanged, self.xy[:, other], self.xy[:, own])

    def _weigh_places(self, places: Tensor, pair: list[int], done: Limbs, limbs: Limbs) -> Tensor:
        """Return what it costs (T, 2, M) each point of a pair to take places (T, M, 2)."""
        costs = torch.zeros(len(places), 2, NUM_PEAKS)
        for other in (each for each in self._pairs if each != pair):
            distances = (places[:, None] - self.xy[:, other, None]).norm(dim=-1)
            if other not in limbs:
                nearness = torch.exp(-0.5 * (distances / JOINT_DEVIATION) ** 2).nan_to_num()
                costs += TAKEN_COST * nearness.amax(dim=1, keepdim=True)
                continue
            length = (self._pose[pair] - self._pose[other]).norm(dim=-1).mean()
            strain = ((distances - length) / JOINT_DEVIATION).square().log1p().nan_to_num()
            # Until a pair is done, its points may be on either limb.
            costs += strain if other in done else strain.amin(dim=1, keepdim=True) / 2
        return costs


def _find_peaks(heatmap: Tensor) -> tuple[Tensor, Tensor]:
    """Return the places (T, M, 2) and the values (T, M) of the highest peaks of maps (T, G, G)."""
    cells = plane(GRID_SIZE, GRID_SIZE).flatten(0, 1)
    is_peak = F.max_pool2d(heatmap, 3, stride=1, padding=1) == heatmap
    values, indices = torch.where(is_peak, heatmap, heatmap.min()).flatten(1).topk(NUM_PEAKS)
    logits = PEAK_SHARPNESS * (heatmap[:, None] - values[..., None, None]).clamp(max=0)
    logits = torch.where(cell_distances(cells[indices]) < PEAK_RADIUS, logits, -torch.inf)
    return logits.flatten(2).softmax(dim=-1) @ cells, values


def _bridge_gaps(xy: Tensor) -> Tensor:
    """Return a track (T, 2) whose short gaps are filled by straight lines."""
    xy = xy.clone()
    for (gap,) in find_objects(label(xy[:, 0].isnan().numpy())[0]):
        length = gap.stop - gap.start
        if length <= MAX_BRIDGED and gap.start > 0 and gap.stop < len(xy):
            shares = torch.linspace(0, 1, length + 2)[1:-1, None]
            xy[gap] = torch.lerp(xy[gap.start - 1], xy[gap.stop], shares)
    return xy


def find_misnamed(
    differences: Tensor, leads: Tensor, is_labelled: Tensor, runs: Sequence[range]
) -> Tensor:
    """Return the keyframes (T,) in which the two limbs must be exchanged.

    Args:
        differences: (T, C), the features of the first limb less those of the second.
        leads: (T,), how far the first is ahead; 0 where either is hidden.
        is_labelled: (T,), the keyframes that are right; at least one.
        runs: the keyframes that follow each other.
    """
    signs = torch.ones(len(leads))
    labelled = (differences[run].sum(dim=0) for run in runs if is_labelled[run].any())
    usual = sum(labelled, torch.zeros_like(differences[0]))
    for run in runs:
        if not is_labelled[run].any() and (differences[run] @ usual).sum() < 0:
            signs[run.start : run.stop] = -1

    products = differences @ differences.T
    products = products / products.diagonal().mean().clamp_min(torch.finfo(products.dtype).tiny)
    distances = (torch.arange(len(leads))[:, None] - is_labelled.nonzero()[:, 0]).abs().amin(dim=1)
    steps = [step for run in runs for step in _split_into_steps(leads, run)]
    known, gaps, agreements = list[int](), leads.abs(), list[float]()
    for number, step in enumerate(sorted(steps, key=lambda each: int(distances[each].min()))):
        if number >= NUM_FIRST_STEPS and gaps[step].any():
            gram = products[known][:, known] + RIDGE_PENALTY * torch.eye(len(known))
            expected = products[step][:, known] @ torch.linalg.solve(gram, (signs * gaps)[known])
            agreement = float(expected @ (signs * gaps)[step] / gaps[step].square().sum())
            # Limbs that look just alike agree by chance, and keep their tracks.
            is_proven = len(agreements) >= NUM_PROOFS and fmean(agreements) > MIN_USUAL_AGREEMENT
            if is_proven and agreement < MAX_AGREEMENT and not is_labelled[step].any():
                signs[step] *= -1
            else:
                agreements.append(agreement)
        known += step
    return signs < 0


def _split_into_steps(leads: Tensor, run: range) -> list[list[int]]:
    """Return the keyframes of a run, divided wherever the limbs meet or are hidden."""
    apart = [t for t in run if leads[t].abs() > MIN_SEPARATION]
    meetings = [
        (a + b + 1) // 2 for a, b in pairwise(apart) if b > a + 1 or leads[a] * leads[b] < 0
    ]
    return [list(range(*ends)) for ends in pairwise((run.start, *meetings, run.stop))]
