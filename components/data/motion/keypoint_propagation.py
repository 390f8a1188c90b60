"""Follow labelled keypoints through a clip, by their patch features and the optical flow.

Each keypoint is a hidden Markov model whose states are the cells of a grid. The flow moves its
probability from one keyframe to the next, and the features weigh it there. All places stay
possible, so a paw is found again after it has passed behind another.

Legend: T keyframes, J keypoints. Coordinates are in [-1, 1].
"""

from __future__ import annotations

from collections.abc import Sequence
from itertools import pairwise
from typing import NamedTuple

import torch
from torch import Tensor

from components.data.media.resize import fit_image
from components.data.motion.cuts import is_cut
from components.data.motion.optical_flow import dis_flow
from components.ops.grid import axis, plane
from components.ops.stats.calibration import TOLERANCE, mass_around
from components.ops.stats.patch_readout import apply_readout, fit_readout
from components.ops.warp import warp
from registry.type_aliases import Array

GRID_SIZE = 48
FLOW_SIZE = 256  # pixels
HEATMAP_DEVIATION = 0.06
RIDGE_PENALTY = 1.0
MATCH_LOGIT = 7.0  # of a place that looks just like the labelled one, against one that does not
LABEL_DEVIATION = 0.02
FLOW_DEVIATION = 0.03  # of the flow's usual error
JUMP_DEVIATION = 0.15  # of its error where it has lost a fast or thin limb
JUMP_PROBABILITY = 0.1
MIN_PROBABILITY = 1e-7  # of any cell
PEAK_DEVIATION = 0.05  # over which a peak is averaged
MIN_MASS = 0.4  # the probability around a keypoint that is kept
MIN_MATCH = 0.3  # the heatmap at such a keypoint, relative to that at its label
MIN_RETURN = 0.8  # of the best match in a labelled frame, which the label's place must reach


class Transition(NamedTuple):
    """Where each cell (G, G, 2) of a keyframe is in the next one, and the reverse."""

    forward: Tensor
    backward: Tensor


def estimate_transition(images: Sequence[Array]) -> Transition:
    """Chain the optical flow of all frames (H, W, 3) uint8 from one keyframe to the next."""
    return Transition(_chain_flow(images), _chain_flow(images[::-1]))


def link_frames(images: Sequence[Array]) -> Transition | None:
    """Return the transition over consecutive frames (H, W, 3) of any size; None across a cut."""
    if any(is_cut(*pair) for pair in pairwise(images)):
        return None
    return estimate_transition([fit_image(image, FLOW_SIZE)[0] for image in images])


def propagate_keypoints(
    features: Tensor, transitions: Sequence[Transition | None], labels: Tensor
) -> Tensor:
    """Return the keypoints (T, J, 2) of all keyframes; NaN where they are hidden or uncertain.

    Args:
        features: (T, C, h, w), on the CPU.
        transitions: T - 1; None between keyframes that do not follow each other.
        labels: (T, J, 2), NaN where there is none. Labelled keyframes are returned as they are.

    Source: none. Related: the forward-backward algorithm (Rabiner, 1989)
    """
    features = features - features.mean(dim=(0, 2, 3), keepdim=True)
    is_given = labels.isfinite().all(dim=-1)
    is_labelled = is_given.any(dim=1)
    references = features[is_labelled]
    weights = fit_readout(references, labels[is_labelled], HEATMAP_DEVIATION, RIDGE_PENALTY)
    heatmaps = apply_readout(features, weights, GRID_SIZE)
    best = heatmaps[is_labelled].amax(dim=(0, 2, 3), keepdim=True).clamp(min=1e-6)
    heatmaps = heatmaps / best
    logits = MATCH_LOGIT * heatmaps
    logits[is_given] = -0.5 * (cell_distances(labels[is_given]) / LABEL_DEVIATION) ** 2
    likelihood = logits.flatten(2).softmax(dim=-1).view_as(logits)

    posterior = forward_backward(likelihood.clamp(min=MIN_PROBABILITY**2), transitions)
    xy = find_peaks(posterior)
    is_kept = mass_around(posterior, xy) >= MIN_MASS
    is_kept &= (posterior * heatmaps).sum(dim=(2, 3)) >= MIN_MATCH
    for t in range(len(xy)):
        is_kept[t] &= _returns_to_label(features[t], xy[t], references, labels[is_labelled])
    xy[~is_kept] = torch.nan
    xy[is_labelled] = labels[is_labelled]
    return xy


def _chain_flow(images: Sequence[Array]) -> Tensor:
    grid = plane(GRID_SIZE, GRID_SIZE)[None]
    for before, after in pairwise(images):
        flow = torch.from_numpy(dis_flow(before, after)).movedim(-1, 0)
        grid = grid + warp(flow[None], grid, padding="border").movedim(1, -1)
    return grid[0]


def forward_backward(likelihood: Tensor, transitions: Sequence[Transition | None]) -> Tensor:
    """Return the probabilities (T, J, G, G) given the positive likelihoods of all keyframes."""
    posterior = likelihood.clone()
    for t, transition in enumerate(transitions):
        if transition is not None:
            expected = _move(posterior[t], transition.backward)
            posterior[t + 1] = _normalize(expected * likelihood[t + 1])
    posterior[-1] = _normalize(posterior[-1])
    from_later = torch.ones(())
    for t, transition in reversed(list(enumerate(transitions))):
        if transition is None:
            from_later = torch.ones(())
        else:
            from_later = _move(_normalize(from_later * likelihood[t + 1]), transition.forward)
        posterior[t] = _normalize(posterior[t] * from_later)
    return posterior


def _move(prob: Tensor, grid: Tensor) -> Tensor:
    """Return probabilities (J, G, G) in the keyframe whose cells come from ``grid``."""
    moved = warp(prob[None], grid[None], padding="border")[0]
    followed = blur(moved, FLOW_DEVIATION)
    # The crop follows the body, so a limb that the flow has lost is often near its old place.
    jumped = blur((prob + moved) / 2, JUMP_DEVIATION)
    return torch.lerp(followed, jumped, JUMP_PROBABILITY) + MIN_PROBABILITY


def _returns_to_label(features: Tensor, xy: Tensor, references: Tensor, labels: Tensor) -> Tensor:
    """Return which points (J,) of a keyframe, matched back, are found at one of their labels."""
    weights = fit_readout(features[None], xy[None], HEATMAP_DEVIATION, RIDGE_PENALTY)
    heatmaps = apply_readout(references, weights, GRID_SIZE)
    at_label = torch.where(cell_distances(labels) < TOLERANCE, heatmaps, -torch.inf)
    return at_label.amax(dim=(0, 2, 3)) > MIN_RETURN * heatmaps.amax(dim=(0, 2, 3))


def find_peaks(prob: Tensor) -> Tensor:
    """Return the mean (T, J, 2) of each map around its highest peak."""
    cells = plane(GRID_SIZE, GRID_SIZE).reshape(-1, 2)
    peaks = cells[blur(prob, PEAK_DEVIATION).flatten(2).argmax(dim=-1)]
    return _normalize(prob * (cell_distances(peaks) < TOLERANCE)).flatten(2) @ cells


def cell_distances(xy: Tensor) -> Tensor:
    """Return the distance (..., G, G) of each cell from points (..., 2)."""
    squares = (axis(GRID_SIZE) - xy[..., None]).square()
    return (squares[..., 0, None, :] + squares[..., 1, :, None]).sqrt()


def blur(maps: Tensor, deviation: float) -> Tensor:
    """Convolve maps (..., G, G) with a Gaussian whose weights sum to 1."""
    centres = axis(GRID_SIZE)
    kernel = torch.exp(-0.5 * ((centres[:, None] - centres) / deviation) ** 2)
    kernel[kernel < MIN_PROBABILITY] = 0  # subnormal products would be slow
    kernel /= kernel.sum(dim=1).max()
    return kernel @ maps @ kernel


def _normalize(maps: Tensor) -> Tensor:
    return maps / maps.sum(dim=(-2, -1), keepdim=True)
