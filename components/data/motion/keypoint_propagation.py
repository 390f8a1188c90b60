"""Follow labelled keypoints through a clip, and leave out those that are hidden or uncertain.

Legend: T keyframes, J keypoints, G cells along a side of the grid. Coordinates are in [-1, 1].
"""

from __future__ import annotations

from collections.abc import Sequence

import torch
from torch import Tensor

from components.data.motion.crossings import pass_crossings
from components.data.motion.partner_limbs import find_twins
from components.data.motion.point_tracker import (
    GRID_SIZE,
    HEATMAP_DEVIATION,
    RIDGE_PENALTY,
    PointTracker,
    Transition,
    cell_distances,
)
from components.ops.stats.calibration import TOLERANCE
from components.ops.stats.patch_readout import apply_readout, fit_readout

MIN_MASS = 0.4  # the probability around a keypoint that is kept
MIN_MATCH = 0.3  # the heatmap at such a keypoint, relative to that at its label
MIN_RETURN = 0.8  # of the best match in a labelled frame, which the label's place must reach
MAX_MASK_DISTANCE = 0.1  # of a keypoint that is kept
MAX_LABEL_DISTANCE = (
    0.25  # from the mask, which may lack a foot; a farther label is of another thing
)
MIN_FOUND_SHARE = 0.5  # of the labelled points; a keyframe with fewer does not show that pose


def propagate_keypoints(
    features: Tensor,
    transitions: Sequence[Transition | None],
    labels: Tensor,
    masks: Tensor | None = None,
) -> Tensor:
    """Return the keypoints (T, J, 2) of all keyframes; NaN where they are hidden or uncertain.

    Args:
        features: (T, C, h, w), on the CPU.
        transitions, masks: as for `PointTracker`.
        labels: (T, J, 2), NaN where there is none. Labelled keyframes are returned as they are.
    """
    features = features - features.mean(dim=(0, 2, 3), keepdim=True)
    tracker, count = PointTracker(features, transitions, masks), labels.shape[1]
    num_given = labels.isfinite().all(dim=-1).sum(dim=1)
    is_labelled = num_given > 0
    frame = _choose_spread_pose(labels)
    # If only the near legs are labelled, the far ones must be followed too, to tell them apart.
    twins = find_twins(tracker.looks[frame], tracker.on_mask[frame], labels[frame])
    starts = torch.cat((labels, labels.new_full((len(labels), *twins.shape), torch.nan)), dim=1)
    starts[frame, count:] = twins
    found = tracker.follow(starts)
    xy = torch.where(starts.isfinite(), starts, found.xy)
    xy[:, starts[..., 0].isnan().all(dim=0)] = torch.nan

    is_kept = ((found.mass >= MIN_MASS) & (found.likeness >= MIN_MATCH))[:, :count]
    references = features[is_labelled], labels[is_labelled]
    distances = torch.stack(list(map(_measure_mask_distance, tracker.on_mask, xy[:, :count])))
    is_beside = ((distances > MAX_LABEL_DISTANCE) & labels[..., 0].isfinite()).any(dim=0)
    is_kept &= (distances <= MAX_MASK_DISTANCE) | is_beside
    for t in range(len(xy)):
        is_kept[t] &= _returns_to_label(features[t], found.xy[t, :count], *references)
    shows_pose = is_kept.sum(dim=1) >= MIN_FOUND_SHARE * num_given[is_labelled].min()
    xy, passing = pass_crossings(tracker, starts, xy, frame, count)
    on_limbs = [point for limbs in passing for pair in limbs for point in pair if point < count]
    is_kept[:, on_limbs] = shows_pose[:, None]
    xy = torch.where(is_kept[..., None], xy[:, :count], torch.nan)
    xy[is_labelled] = labels[is_labelled]
    return xy


def _measure_mask_distance(on_mask: Tensor, xy: Tensor) -> Tensor:
    """Return how far points (J, 2) are from a mask (G, G) of `PointTracker`."""
    return torch.where(on_mask > on_mask.max() / 4, cell_distances(xy), torch.inf).amin(dim=(1, 2))


def _choose_spread_pose(labels: Tensor) -> int:
    """Return the labelled keyframe in which the most points are far from all others."""
    distances = (labels[:, :, None] - labels[:, None]).norm(dim=-1)
    nearest = torch.where(distances > 0, distances, 1).amin(dim=2).sqrt()
    return int((nearest * labels[..., 0].isfinite()).sum(dim=1).argmax())


def _returns_to_label(features: Tensor, xy: Tensor, references: Tensor, labels: Tensor) -> Tensor:
    """Return which points (J,) of a keyframe, matched back, are found at one of their labels."""
    weights = fit_readout(features[None], xy[None], HEATMAP_DEVIATION, RIDGE_PENALTY)
    heatmaps = apply_readout(references, weights, GRID_SIZE)
    at_label = torch.where(cell_distances(labels) < TOLERANCE, heatmaps, -torch.inf)
    return at_label.amax(dim=(0, 2, 3)) > MIN_RETURN * heatmaps.amax(dim=(0, 2, 3))
