"""A pose prior for heatmaps: all keypoints must fit one labelled pose, at some rotation."""

import math
from typing import Any

import numpy as np
import torch
from torch import Tensor, nn
from torch.nn import functional as F

from components.ops.backend.transfer import constant
from components.ops.grid import at_least_float32, axis
from components.ops.stats.procrustes import align_all, mean_squared_distance, to_complex
from registry.data.loader import evenly_spaced
from registry.roles import PRIORS
from registry.type_aliases import Array

MAX_POSES = 100  # that are compared with each other
SEARCH_SIZE = 32  # side of the maps on which exemplars are placed
SEARCH_TEMPERATURE = 1.5  # networks trained on few labels are too sure of a wrong peak
SEARCH_STEPS = 3
NUM_KEPT = 6  # placements that the result mixes
# Densities, relative to a uniform one: of a keypoint that fits no exemplar, and of one that the
# network has overlooked.
OUTLIER_DENSITY, MISSED_DENSITY = 0.03, 0.003
MIN_STD, MIN_SHIFT_STD, SCALE_STD = 0.02, 0.13, 0.25
VARIANCE_INFLATION = 1.5  # new poses differ more than those of a few labelled frames


@PRIORS.register_module("priors/exemplar_poses")
class ExemplarPoses(nn.Module):
    """Multiply heatmaps by where the labelled poses that fit them best have their keypoints.

    Each exemplar starts from each rotation, and is shifted, scaled and rotated onto the heatmaps by
    expectation maximisation. Placements are weighted by how much of the maps they explain. A peak
    on the other leg, or on a neighbour, thus loses against a weaker one that fits the pose.

    Args:
        num_landmarks: K.
        num_exemplars: labelled poses that are kept.
        num_rotations: directions from which each starts; 1 for a subject that is upright.

    Shapes:
        maps (B, K, h, w) of logits -> logits (B, K, h, w)
    Source: none. Related: consensus of exemplars (Belhumeur et al., 2011), which samples placements
        from pairs of peaks
    """

    exemplars: Tensor
    variance: Tensor
    shift_variance: Tensor

    def __init__(
        self, *, num_landmarks: int, num_exemplars: int = 8, num_rotations: int = 12
    ) -> None:
        super().__init__()
        if min(num_exemplars, num_rotations) < 1:
            raise ValueError("num_exemplars and num_rotations must be at least 1.")
        self.num_rotations = num_rotations
        self.register_buffer("exemplars", torch.zeros(num_exemplars, num_landmarks, 2))
        self.register_buffer("variance", torch.ones(num_landmarks))  # of each keypoint, per axis
        self.register_buffer("shift_variance", torch.ones(()))  # of a pose's centre

    def learn(self, poses: Tensor) -> None:
        """Choose the exemplars, and measure how far a pose is from those most like it.

        Shapes:
            poses (F, K, 2) in [-1, 1], NaN where a keypoint is missing
        """
        points = to_complex(poses[evenly_spaced(len(poses), MAX_POSES)].cpu().double().numpy())
        points = points[np.isfinite(points).any(axis=1)]
        aligned = align_all(points, points, upright=self.num_rotations == 1)
        distances = mean_squared_distance(points, aligned).clip(max=1.0)
        others = distances + np.eye(len(points))
        weights = np.exp(-2 * others / others.min(axis=1, keepdims=True).clip(1e-5)) + 1e-9
        weights = (weights * (1 - np.eye(len(points))))[..., None]
        centres = np.nanmean(points, axis=1, keepdims=True)
        completed = np.where(np.isfinite(points), points, _mean(aligned, weights, 1, centres))
        residuals = np.abs(aligned - points[:, None]) ** 2 / 2
        variance = _mean(residuals, weights, (0, 1), 1.0)  # 1: it may be anywhere
        centres = completed.mean(axis=1)
        shifts = centres - (centres.mean() if self.num_rotations == 1 else 0)
        chosen = completed[_medoids(distances, len(self.exemplars))]
        self.exemplars.copy_(torch.view_as_real(torch.from_numpy(chosen)))
        self.variance.copy_(torch.from_numpy(VARIANCE_INFLATION * variance + MIN_STD**2))
        self.shift_variance.fill_(float(np.mean(np.abs(shifts) ** 2)) + MIN_SHIFT_STD**2)

    def forward(self, maps: Tensor) -> Tensor:
        maps = at_least_float32(maps).contiguous()
        height, width = maps.shape[-2:]
        with torch.no_grad(), torch.autocast(maps.device.type, enabled=False):
            x, y, weights = self._place(maps)
            # wider than measured: the prior should choose a peak, but hardly move it
            variance = 2 * self.variance[:, None]
            along_x, along_y = _window(x, variance, width), _window(y, variance, height)
            density = (along_y * (weights * _peak_density(variance))[..., None]).mT @ along_x
            density += OUTLIER_DENSITY * weights.sum(dim=-1)[..., None, None]
        prob = maps.flatten(2).softmax(dim=-1).view_as(maps)
        return (prob + MISSED_DENSITY / (height * width)).mul_(density).log_()

    def _place(self, maps: Tensor) -> tuple[Tensor, Tensor, Tensor]:
        """Return x, y and the weight of each keypoint of the best placements, each (B, K, N)."""
        if maps.shape[-2:] == (2 * SEARCH_SIZE,) * 2:  # as below, in a tenth of the time
            maps = maps[..., ::2, :] + maps[..., 1::2, :]
            maps = (maps[..., ::2] + maps[..., 1::2]) / 4
        elif min(maps.shape[-2:]) > SEARCH_SIZE:
            maps = F.interpolate(maps, (SEARCH_SIZE, SEARCH_SIZE), mode="bilinear")
        prob = (maps / SEARCH_TEMPERATURE).flatten(2).softmax(dim=-1).view_as(maps)
        prob = prob + MISSED_DENSITY / (prob.shape[-2] * prob.shape[-1])
        start_x, start_y = self._rotated_exemplars()
        u, v = start_x - start_x.mean(dim=0), start_y - start_y.mean(dim=0)
        size = (u.square() + v.square()).mean(dim=0)
        variance = self.variance[:, None] + 1 / prob.shape[-1] ** 2
        # windows begin wide enough for any shift, and for the angle between two rotations
        margin = self.shift_variance + 0.04 * size
        x, y = start_x[None], start_y[None]
        for step in range(SEARCH_STEPS):
            window = variance + margin * (0.001 / margin) ** (step / SEARCH_STEPS)
            evidence, mean_x, mean_y = _moments(prob, x, y, window)
            weights = evidence / (evidence + 0.3) / (variance + 0.002)
            x, y, a, b = _fit_similarity(u, v, mean_x, mean_y, weights, 0.1 * size + 1e-4)
        evidence = _mass(prob, x, y, variance) + OUTLIER_DENSITY
        shift = (x - start_x).mean(dim=1).square() + (y - start_y).mean(dim=1).square()
        distortion = ((a - 1).square() + b.square() / 2)[:, 0] / SCALE_STD**2
        # neighbouring keypoints err together, so many of them count for less than their number
        independent = min(1.0, math.sqrt(5 / len(u)))
        score = independent * evidence.log().sum(dim=1)
        score = score - (shift / self.shift_variance + distortion) / 2
        shares, best = (score / 2).softmax(dim=-1).topk(min(NUM_KEPT, score.shape[-1]))
        best = best[:, None].expand(-1, len(u), -1)
        return x.gather(2, best), y.gather(2, best), shares[:, None] / evidence.gather(2, best)

    def _rotated_exemplars(self) -> tuple[Tensor, Tensor]:
        """Return x and y, each (K, exemplars * rotations), rotated about the image's centre."""
        angles = [2 * math.pi * i / self.num_rotations for i in range(self.num_rotations)]
        cos, sin = (constant([*map(f, angles)], self.exemplars) for f in (math.cos, math.sin))
        x, y = self.exemplars.permute(2, 1, 0)[..., None]
        return (x * cos - y * sin).flatten(1), (x * sin + y * cos).flatten(1)


def _window(centres: Tensor, variance: Tensor, size: int) -> Tensor:
    """Return Gaussians (..., size) along an axis, which are 1 at their centres (...)."""
    offsets = axis(size, like=centres) - centres[..., None]
    # In place, because allocating takes as long as computing; clamped, because CPUs are slow on
    # subnormal numbers.
    return offsets.pow_(2).mul_(-0.5 / variance[..., None]).clamp_min_(-25).exp_()


def _peak_density(variance: Tensor) -> Tensor:
    """Return a round Gaussian's density at its centre, relative to a uniform one on the image."""
    return 2 / math.pi / variance


def _mass(prob: Tensor, x: Tensor, y: Tensor, variance: Tensor) -> Tensor:
    """Return the mass (B, K, N) of maps (B, K, h, w) under N Gaussian windows."""
    height, width = prob.shape[-2:]
    columns = (_window(y, variance, height) @ prob).mul_(_window(x, variance, width))
    return columns.sum(dim=-1) * _peak_density(variance)


def _moments(prob: Tensor, x: Tensor, y: Tensor, variance: Tensor) -> tuple[Tensor, Tensor, Tensor]:
    """Return mass, mean x and mean y (B, K, N) of maps (B, K, h, w) under N Gaussian windows."""
    height, width = prob.shape[-2:]
    along_x, along_y = _window(x, variance, width), _window(y, variance, height)
    columns, rows = (along_y @ prob).mul_(along_x), (along_x @ prob.mT).mul_(along_y)
    density = _peak_density(variance)
    total = columns.sum(dim=-1) + 1e-12 / density
    mean_x, mean_y = columns @ axis(width, like=prob), rows @ axis(height, like=prob)
    return total * density, mean_x / total, mean_y / total


def _fit_similarity(
    u: Tensor, v: Tensor, x: Tensor, y: Tensor, weights: Tensor, stiffness: Tensor
) -> tuple[Tensor, Tensor, Tensor, Tensor]:
    """Move points (u, v), each (K, N), onto (x, y), each (B, K, N), by weighted least squares.

    Returns:
        The moved points, and a, b (B, 1, N) of the factor a + i b; ``stiffness`` pulls it to 1.
    """
    weights = weights / weights.sum(dim=1, keepdim=True)

    def mean(values: Tensor) -> Tensor:
        return (weights * values).sum(dim=1, keepdim=True)

    u, v = u - mean(u), v - mean(v)
    norm = mean(u.square() + v.square()) + stiffness
    a, b = (mean(u * x + v * y) + stiffness) / norm, mean(u * y - v * x) / norm
    return a * u - b * v + mean(x), b * u + a * v + mean(y), a, b


def _mean(values: Array, weights: Array, axes: Any, default: Any) -> Array:
    """Return the weighted mean of the finite values; ``default`` where there are none."""
    total = (weights * np.isfinite(values)).sum(axis=axes)
    return np.where(total > 0, np.nansum(weights * values, axis=axes) / total.clip(1e-30), default)


def _medoids(distances: Array, count: int) -> list[int]:
    """Greedily choose rows such that every pose is near one of them; they repeat if too few."""
    chosen, nearest = list[int](), np.full(len(distances), np.inf)
    for _ in range(min(count, len(distances))):
        chosen.append(int(np.minimum(nearest[:, None], distances).sum(axis=0).argmin()))
        nearest = np.minimum(nearest, distances[:, chosen[-1]])
    return [chosen[i % len(chosen)] for i in range(count)]
