"""Find which features mark each keypoint, from pictures and the poses of other individuals.

The start is the outline: the poses that best fill a picture's mask say roughly where its keypoints
are, and are more often right than wrong about which way the subject faces. Two steps then alternate
(expectation maximisation): a linear map from features to keypoints is fitted to all pictures, and
each picture weights the poses by how well they agree with that map. A part looks alike whichever
way the subject faces, so the majority corrects the other pictures.

Letters: N pictures with G patches of D features each, and P poses with K keypoints each.
"""

import torch
from torch import Tensor
from torch.nn import functional as F

from components.ops.grid import plane
from components.ops.warp import warp

MAX_POSES = 200  # that are compared with every picture
NUM_BEST = 12  # poses from which a picture's heatmaps are drawn
NUM_ROUNDS = 4
FILL = 0.85  # of a mask's box; keypoints lie within the outline
OUTLINE_TEMPERATURE = 0.006  # in units of the Chamfer distance, in normalized coordinates
DEVIATION = 0.12  # of the heatmaps, in normalized coordinates
RIDGE = 0.03  # of the features' mean variance
AGREEMENT_WEIGHT = 16.0  # of the mean log-likelihood of a pose's keypoints
MIN_LIKELIHOOD = 0.05  # so that one hidden keypoint does not rule a pose out


def fit_keypoint_map(features: Tensor, masks: Tensor, poses: Tensor) -> tuple[Tensor, Tensor]:
    """Return an affine map of features that is about 1 at each keypoint, and 0 far from it.

    Shapes:
        features (N, h, w, D), masks (N, h, w) bool, poses (P, K, 2) of any place and size ->
        weight (K, D), bias (K,)
    """
    shown = masks.flatten(1).any(dim=1)
    height, width = masks.shape[1:]
    cells = plane(height, width, like=features).flatten(0, 1)
    masks = masks[shown].flatten(1)
    inputs = F.pad(features[shown].flatten(1, 2), (0, 1), value=1.0) * masks[..., None]
    rows = inputs.flatten(0, 1)
    gram = rows.T @ rows
    gram.diagonal().add_(RIDGE * gram.diagonal().mean())

    poses = poses[:: -(-len(poses) // MAX_POSES)].to(features)
    half_cell = features.new_tensor((1 / width, 1 / height))
    placed = torch.stack([_place(poses, cells[mask], half_cell) for mask in masks])  # (N, P, K, 2)
    distances = [_chamfer_distance(own, cells[mask]) for own, mask in zip(placed, masks)]
    outline = -torch.stack(distances) / OUTLINE_TEMPERATURE
    logits = outline
    for _ in range(NUM_ROUNDS):
        heatmaps = _draw_best(placed, logits, cells)
        weight = torch.linalg.solve(gram, rows.T @ heatmaps.flatten(0, 1))
        maps = (inputs @ weight).clamp_min(0)
        peaks = maps.amax(dim=1, keepdim=True).clamp_min(1e-6)
        likelihood = _sample((maps / peaks).mT.unflatten(2, (height, width)), placed)
        logits = outline / 2 + AGREEMENT_WEIGHT * (likelihood + MIN_LIKELIHOOD).log().mean(dim=1)
    weight = weight / peaks.median(dim=0).values
    return weight[:-1].T, weight[-1]


def _place(poses: Tensor, cells: Tensor, half_cell: Tensor) -> Tensor:
    """Fit poses (P, K, 2) into the box of some cells (M, 2), and stretch them halfway to it."""
    low, high = cells.amin(dim=0) - half_cell, cells.amax(dim=0) + half_cell
    own_low, own_high = poses.amin(dim=1, keepdim=True), poses.amax(dim=1, keepdim=True)
    size, own_size = FILL * (high - low), (own_high - own_low).clamp_min(1e-3)
    scale = (size / own_size * size.norm() / own_size.norm(dim=-1, keepdim=True)).sqrt()
    return (low + high) / 2 + scale * (poses - (own_low + own_high) / 2)


def _chamfer_distance(poses: Tensor, cells: Tensor) -> Tensor:
    """Return the mean squared distance (P,), both ways, of poses (P, K, 2) and cells (M, 2)."""
    squared = torch.cdist(poses, cells.expand(len(poses), -1, -1)).square()
    return squared.amin(dim=1).mean(dim=1) + squared.amin(dim=2).mean(dim=1)


def _draw_best(placed: Tensor, logits: Tensor, cells: Tensor) -> Tensor:
    """Return heatmaps (N, G, K) of poses (N, P, K, 2), mixed by the softmax of logits (N, P)."""
    best, order = logits.topk(min(NUM_BEST, logits.shape[1]))
    heatmaps = []
    for poses, chosen, shares in zip(placed, order, best.softmax(dim=1)):
        squared = (poses[chosen, :, None] - cells).square().sum(dim=-1)
        heatmaps.append(torch.einsum("p,pkg->gk", shares, (-squared / (2 * DEVIATION**2)).exp()))
    return torch.stack(heatmaps)


def _sample(maps: Tensor, placed: Tensor) -> Tensor:
    """Return the values (N, K, P) of maps (N, K, h, w) at their keypoints of poses (N, P, K, 2)."""
    points = placed.transpose(1, 2).flatten(0, 1)[:, None]
    values = warp(maps.flatten(0, 1)[:, None], points)
    return values.view(*maps.shape[:2], -1)
