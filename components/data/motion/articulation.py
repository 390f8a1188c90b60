"""Where a body bends: in its thin parts, and in those that move against the rest of it.

Legend: T keyframes, G cells along a side of the grid of `point_tracker`.
"""

from collections.abc import Sequence

import cv2
import numpy as np
import torch
from scipy.ndimage import label, maximum_filter
from torch import Tensor
from torch.nn import functional as F

from components.data.motion.point_tracker import GRID_SIZE, Transition
from components.ops.grid import plane
from components.ops.stats.patch_readout import unit_patches
from registry.type_aliases import Array

HALF_WIDTHS = (1.5, 2, 3, 4, 6, 8, 11)  # in cells; of the discs that are fitted into a mask
DISC_MARGIN = 1.25  # lets a disc reach into the corners of a thick part, which are no limbs
THINNESS_POWER = 2.0
MOTION_POWER = 2.0
EVEN_SHARE = 0.2  # of the weight, which is spread evenly so that trunk and head get landmarks
MIN_MOTION = 0.3  # of the body's mean; the regression may give less than 0
MOTION_PENALTY = 0.003  # of the ridge regression, for features of unit length
AFFINE_PENALTY = 1e-3  # keeps the fit defined for an empty mask
EPSILON = 1e-9
LIMB_HALF_WIDTH = 0.125  # of the root of the subject's area; no disc of this radius fits a limb
LIMB_STATIONS = (0, 3, 6)  # cells from the end of a limb, as to a hoof, a shin and a knee
MIN_LIMB_LENGTH = 4  # cells


def weigh_articulation(
    masks: Tensor, features: Tensor, transitions: Sequence[Transition | None]
) -> Tensor:
    """Return how much each cell (T, G, G) deserves a landmark; 0 beside the masks.

    Args:
        masks: (T, G, G) bool.
        features: (T, C, h, w).
        transitions: T - 1; without any, only the shape of the masks counts.
    """
    weights = torch.from_numpy(np.stack([weigh_thin_parts(mask) for mask in masks.numpy()]))
    if any(transitions):
        weights *= _expect_motion(masks, features, transitions) ** MOTION_POWER
    areas = masks.sum(dim=(1, 2), keepdim=True).clamp(min=1)
    even = masks * weights.sum(dim=(1, 2), keepdim=True) / areas
    return torch.lerp(weights, even, EVEN_SHARE)


def weigh_thin_parts(mask: Array) -> Array:
    """Return weights (G, G) float32 that are largest along the middle of a mask's thin parts."""
    depth = measure_depth(mask)
    half_width = np.full_like(depth, HALF_WIDTHS[0])
    for radius in HALF_WIDTHS[1:]:
        half_width[fill_with_discs(depth, radius)] = radius
    return (depth / half_width).clip(max=1) / half_width**THINNESS_POWER


def find_limbs(mask: Array) -> Array:
    """Return the thin parts (H, W) bool of a mask, such as legs, arms and a tail."""
    radius = LIMB_HALF_WIDTH * mask.sum() ** 0.5
    return mask & ~fill_with_discs(measure_depth(mask), radius)


def place_along_limbs(mask: Array) -> Tensor:
    """Return points (N, 2) in [-1, 1] on the limbs of a mask (G, G) bool, the ends first."""
    from_trunk = _count_steps(mask & ~find_limbs(mask), mask)
    is_end = (from_trunk == maximum_filter(from_trunk, 3)) & (from_trunk >= MIN_LIMB_LENGTH)
    ends, count = label(is_end, np.ones((3, 3)))
    from_ends = [_count_steps(ends == end, from_trunk > 0) for end in range(1, count + 1)]
    cells = plane(*mask.shape)
    places = [
        cells[torch.from_numpy((station <= steps) & (steps <= station + 1))].mean(dim=0)
        for station in LIMB_STATIONS
        for steps in from_ends
        if steps.max() > station
    ]
    return torch.stack(places) if places else torch.empty(0, 2)


def _count_steps(start: Array, mask: Array) -> Array:
    """Return how far (G, G) each cell is from some others, within a mask; -1 out of reach."""
    steps = np.where(start, 0, -1)
    while (front := maximum_filter(steps >= 0, 3) & mask & (steps < 0)).any():
        steps[front] = steps.max() + 1
    return steps


def measure_depth(mask: Array) -> Array:
    """Return each pixel's distance (H, W) float32 from the nearest one beside a bool mask."""
    return cv2.distanceTransform(mask.astype(np.uint8), cv2.DIST_L2, 5).clip(max=max(mask.shape))


def fill_with_discs(depth: Array, radius: float) -> Array:
    """Return the pixels (H, W) bool of those parts of a mask into which such a disc fits."""
    is_centre = depth >= radius
    if not is_centre.any():
        return is_centre
    return measure_depth(~is_centre) <= DISC_MARGIN * radius


def _expect_motion(
    masks: Tensor, features: Tensor, transitions: Sequence[Transition | None]
) -> Tensor:
    """Return how far cells (T, G, G) of such looks usually move against the body; 1 is its mean.

    The regression from the features also finds a hand while it rests, and averages the flow's
    errors away.
    """
    size = features.shape[-2], features.shape[-1]
    linked = [t for t, transition in enumerate(transitions) if transition]
    flows = [each.forward - plane(GRID_SIZE, GRID_SIZE) for each in transitions if each]
    speeds = torch.stack(list(map(_measure_bending, flows, masks[linked])))
    targets = F.adaptive_avg_pool2d(speeds, size).flatten()
    shares = F.adaptive_avg_pool2d(masks[linked].float(), size).flatten()
    shares = shares / shares.sum().clamp(min=EPSILON)
    targets = targets / (shares @ targets).clamp(min=EPSILON)

    patches = F.pad(unit_patches(features), (0, 1), value=1)
    inputs = patches[linked].flatten(0, 1)
    expected = patches @ _fit_ridge(inputs, targets, shares, MOTION_PENALTY)
    enlarged = F.interpolate(expected.view(-1, 1, *size), GRID_SIZE, mode="bicubic")
    return enlarged[:, 0].clamp(min=MIN_MOTION)


def _measure_bending(flow: Tensor, mask: Tensor) -> Tensor:
    """Return the length (G, G) of a flow (G, G, 2), less the affine motion of the whole mask."""
    cells = F.pad(plane(GRID_SIZE, GRID_SIZE), (0, 1), value=1)
    affine = _fit_ridge(
        cells.flatten(0, 1), flow.flatten(0, 1), mask.flatten().float(), AFFINE_PENALTY
    )
    return (flow - cells @ affine).norm(dim=-1)


def _fit_ridge(inputs: Tensor, targets: Tensor, weights: Tensor, penalty: float) -> Tensor:
    """Return the map from inputs (N, C) to targets (N, ...), given the rows' weights (N,)."""
    weighted = inputs.T * weights
    gram = weighted @ inputs + penalty * torch.eye(inputs.shape[1])
    return torch.linalg.solve(gram, weighted @ targets)
