"""Find which points lie on partner limbs, such as the two forelegs, by their looks and tracks.

Legend: T keyframes, J points, P pairs, G cells along a side of the grid. Coordinates are in
[-1, 1].
"""

from itertools import permutations

import torch
from scipy.sparse.csgraph import connected_components
from torch import Tensor
from torch.nn import functional as F

from components.data.motion.pair_tracking import (
    APART_SHARE,
    MIN_SEPARATION,
    USUAL_QUANTILE,
)
from components.ops.grid import plane
from components.ops.warp import warp

MIN_SIMILARITY = 0.6  # the cosine of two partners' features
MIN_SWING = 0.15  # the usual greatest distance of two partners
# Followed by their looks, two points that meet stay apart by a patch and a share of that distance.
MEETING_GAP, MEETING_SHARE = 0.09, 0.26
WIDEST_SHARE = 0.8  # of that greatest distance, from which they count as wide apart
MAX_BODY_SHARE = 0.4  # of such frames, in which the body covers the middle between them
MAX_LIMB_WIDTH = 2  # cells; a third leg between two others is no body
LIMB_REACH = 0.35  # pairs whose middles are so near are on the same two limbs
ORDER_WEIGHT = 15.0  # of a pair's squared distance, against its similarity
GAP_WEIGHT = 0.15  # of background between two points, which shows that they are on two limbs
NUM_GAP_SAMPLES = 7
NUM_TWINS = 2  # for each point, since a forefoot also resembles a hind foot
MIN_TWIN_SIMILARITY = 0.75

Limbs = list[list[int]]  # the P pairs of points on two limbs; the first of each is on the same one


def find_meeting_pairs(xy: Tensor, on_mask: Tensor) -> tuple[Tensor, Tensor]:
    """Return which points (J, J) may pass each other, and their usual greatest distance.

    They meet and part, and there is background between them when they are apart, as between two
    legs. Hands that clap have the body between them, so each stays on its side.

    Args:
        xy: (T, J, 2), their tracks.
        on_mask: (T, G, G), from 0 to 1.
    """
    distances = (xy[:, :, None] - xy[:, None]).norm(dim=-1)
    least, greatest = distances.nanquantile(xy.new_tensor([1 - USUAL_QUANTILE, USUAL_QUANTILE]), 0)
    middles = ((xy[:, :, None] + xy[:, None]) / 2).nan_to_num()
    is_apart = distances > WIDEST_SHARE * greatest
    body = -F.max_pool2d(-on_mask, MAX_LIMB_WIDTH + 1, stride=1, padding=MAX_LIMB_WIDTH // 2)
    between = (warp(body[:, None], middles, "border")[:, 0] * is_apart).sum(dim=0)
    is_open = between < MAX_BODY_SHARE * is_apart.sum(dim=0)
    do_meet = least < (MEETING_GAP + MEETING_SHARE * greatest).minimum(APART_SHARE * greatest)
    return is_open & do_meet & (greatest > MIN_SWING), greatest


def find_twins(looks: Tensor, on_mask: Tensor, pose: Tensor) -> Tensor:
    """Return the places (N, 2) that look like some point of a pose (J, 2), but have none.

    Args:
        looks: (C, h, w) as in `PointTracker`, of the frame that shows the pose.
        on_mask: (G, G), from 0 to 1.
        pose: NaN where a point is missing.
    """
    taken = pose[pose.isfinite().all(dim=1)]
    cells = plane(*on_mask.shape).flatten(0, 1)
    queries, keys = (_read(looks[None], xy[None])[0] for xy in (taken, cells))
    similarities = F.normalize(queries, dim=1) @ F.normalize(keys, dim=1).T * on_mask.flatten()
    maps = similarities.view(-1, *on_mask.shape)
    is_peak = (F.max_pool2d(maps, 5, stride=1, padding=2) == maps).flatten(1)
    is_other = torch.cdist(taken, cells) > MIN_SEPARATION
    values, places = (similarities * (is_peak & is_other)).topk(NUM_TWINS)
    count = len(taken)
    for value, place in sorted(zip(values.flatten().tolist(), places.flatten().tolist()))[::-1]:
        if (
            value > MIN_TWIN_SIMILARITY
            and (taken - cells[place]).norm(dim=1).min() > MIN_SEPARATION
        ):
            taken = torch.cat((taken, cells[place, None]))
    return taken[count:]


def find_partner_limbs(
    looks: Tensor, on_mask: Tensor, xy: Tensor, frame: int, num_wanted: int
) -> list[Limbs]:
    """Return the limbs whose points look alike and meet; the widest pair of each comes first.

    Args:
        looks: (T, C, h, w) as in `PointTracker`.
        on_mask: (T, G, G), from 0 to 1.
        xy: (T, J, 2), tracks that may change limbs wherever these meet.
        frame: a keyframe in which they are right.
        num_wanted: the points after so many only serve as partners of the others.
    """
    pose, own = xy[frame], _read(looks, xy.nan_to_num())
    similarity = (_cosines(own[frame]) + _cosines(own.mean(dim=0))) / 2
    distances = (pose[:, None] - pose).norm(dim=-1)
    scores = similarity - MIN_SIMILARITY - _measure_misalignment(xy, pose)
    scores += GAP_WEIGHT * _measure_gaps(on_mask[frame], pose)
    scores = scores.nan_to_num().clamp(min=0) * find_meeting_pairs(xy, on_mask)[0]
    scores *= distances > MIN_SEPARATION
    pairs = _match(scores[:num_wanted, :num_wanted])
    taken = [point for pair in pairs for point in pair]
    scores[taken] = scores[:, taken] = scores[num_wanted:, num_wanted:] = 0
    pairs += _match(scores)
    if not pairs:
        return []
    pairs.sort(key=lambda pair: -float(distances[pair[0], pair[1]]))
    middles = pose[torch.tensor(pairs)].mean(dim=1)
    count, groups = connected_components((torch.cdist(middles, middles) < LIMB_REACH).numpy())
    limbs = [[pair for pair, own in zip(pairs, groups) if own == group] for group in range(count)]
    return [_line_up(each, distances, similarity) for each in limbs]


def _read(looks: Tensor, xy: Tensor) -> Tensor:
    """Return the features (T, J, C) at points (T, J, 2)."""
    return warp(looks, xy[:, None], "border")[:, :, 0].mT


def _cosines(vectors: Tensor) -> Tensor:
    unit = F.normalize(vectors, dim=-1)
    return unit @ unit.T


def _measure_misalignment(xy: Tensor, pose: Tensor) -> Tensor:
    """Return how far (J, J) two points are apart across the direction in which they swing."""
    offsets = (xy[:, :, None] - xy[:, None]).nan_to_num()
    centred = offsets - offsets.mean(dim=0)
    across = torch.linalg.eigh(torch.einsum("tabi,tabj->abij", centred, centred))[1][..., 0]
    both = torch.stack((offsets.median(dim=0).values, pose[:, None] - pose))
    return (both * across).sum(dim=-1).abs().mean(dim=0)


def _measure_gaps(on_mask: Tensor, pose: Tensor) -> Tensor:
    """Return how clearly (J, J) the line between two points leaves a mask (G, G), up to 1."""
    shares = torch.linspace(0, 1, NUM_GAP_SAMPLES)[:, None, None, None]
    lines = torch.lerp(pose[:, None], pose[None], shares).nan_to_num()
    along = warp(on_mask.expand(NUM_GAP_SAMPLES, 1, -1, -1), lines, "border")[:, 0]
    return 1 - along[1:-1].amin(dim=0)


def _match(scores: Tensor) -> Limbs:
    """Return the pairs with the greatest sum of symmetric scores (J, J), of which 0 forbids one."""
    import networkx  # slow to import

    pairs = networkx.max_weight_matching(networkx.from_numpy_array(scores.double().numpy()))
    return sorted(map(sorted, pairs))


def _line_up(limbs: Limbs, distances: Tensor, similarity: Tensor) -> Limbs:
    """Put the first points of all pairs on one limb, and pair a hoof with a hoof, not a fetlock."""
    for index, pair in enumerate(limbs[1:], 1):
        straight = [distances[pair, other].sum() for other in limbs[:index]]
        crossed = [distances[pair[::-1], other].sum() for other in limbs[:index]]
        if min(crossed) < min(straight):
            pair.reverse()
    costs = ORDER_WEIGHT * distances.square() - similarity
    for pair, other in permutations(limbs, 2):
        (a, b), (c, d) = pair, other
        if costs[a, d] + costs[c, b] < costs[a, b] + costs[c, d]:
            pair[1], other[1] = d, b
    return limbs
