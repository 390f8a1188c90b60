"""Find the keypoints of a few labelled frames in another frame, by their patch features.

The labelled frames are taken in several views, rotated and mirrored. A ridge regression from patch
features to heatmaps is fitted on the views that resemble the new frame most. Their poses then
decide between parts that look alike, such as the left and the right ear. Inside this module,
points are complex numbers x + iy, which makes a similarity transform a product and a sum.
"""

from collections.abc import Sequence
from typing import NamedTuple

import cv2
import numpy as np
import torch
from torch import Tensor
from torch.nn import functional as F

from components.ops.grid import plane
from components.ops.stats.patch_readout import apply_readout, fit_readout, unit_patches
from registry.type_aliases import Array

NUM_NEAREST_VIEWS = 6
RIDGE_PENALTY = 0.3  # for features of unit length
HEATMAP_SIGMA = 0.1  # in coordinates of [-1, 1]; also the radius over which a peak is averaged
HEATMAP_SIZE = 48
HEATMAP_FLOOR = 0.05  # of the peak; below it, the pose alone places a point
PEAK_SHARPNESS = 20
POSE_TOLERANCE = 0.4  # deviation of a point from an aligned pose, relative to that pose's radius
MAX_POSE_PENALTY = 9.0
NUM_ALIGNMENT_ITERATIONS = 5
MIN_SPACING = 0.5  # of two points, relative to the smallest distance at which they were labelled


class View(NamedTuple):
    """A copy of a frame, mirrored from left to right or not, then rotated anticlockwise."""

    degrees: int = 0
    mirrored: bool = False

    def image(self, image: Array) -> Array:
        """Return this view of a square image (S, S, 3)."""
        size = len(image)
        matrix = cv2.getRotationMatrix2D(((size - 1) / 2,) * 2, self.degrees, 1)
        source = cv2.flip(image, 1) if self.mirrored else image
        return cv2.warpAffine(source, matrix, (size, size), borderMode=cv2.BORDER_REPLICATE)

    def points(self, xy: Array, flip_pairs: Sequence[tuple[int, int]] = ()) -> Array:
        """Return keypoints (J, 2) in [-1, 1] in this view; mirroring swaps those of a pair."""
        points = xy[:, 0] + 1j * xy[:, 1]
        if self.mirrored:
            points = -points.conj()
            for left, right in flip_pairs:
                points[[left, right]] = points[[right, left]]
        points = points * np.exp(-1j * np.radians(self.degrees))
        return np.stack((points.real, points.imag), axis=-1)


# the most useful first; only an upright subject gains from a mirrored view that is not rotated
VIEWS = (View(), View(mirrored=True), *map(View, (180, 90, 270, 45, 135, 225, 315)))


def match_keypoints(features: Tensor, references: Sequence[tuple[Tensor, Array]]) -> Array:
    """Return the keypoints (J, 2) of a frame in [-1, 1]; NaN for those that no reference shows.

    Args:
        features: (C, h, w) of the frame.
        references: for each view of a labelled frame, its features (C, h, w) and its keypoints
            (J, 2) in [-1, 1], NaN where one is missing. At least one.
    """
    patches, centres = unit_patches(features), _pixel_centres(*features.shape[1:])
    xy = torch.from_numpy(np.stack([points for _, points in references])).float()
    poses, shown = torch.view_as_complex(xy), (xy.abs() <= 1).all(dim=-1)
    known = shown.any(dim=0)
    result = np.full(xy.shape[1:], np.nan)
    if not known.any():
        return result
    poses, shown = poses[:, known], shown[:, known]

    likeness = torch.full((len(references),), -torch.inf)
    for i in shown.any(dim=1).nonzero()[:, 0].tolist():
        under_points = (poses[i, shown[i], None] - centres).abs().argmin(dim=1)
        prototypes = F.normalize(references[i][0].flatten(1).T[under_points].float(), dim=1)
        likeness[i] = (prototypes @ patches.T).amax(dim=1).mean()
    nearest = likeness.argsort(descending=True)[:NUM_NEAREST_VIEWS]
    # a point that few frames have, such as a new one, brings the best view that shows it
    best_per_point = torch.where(shown, likeness[:, None], -torch.inf).argmax(dim=0)
    chosen = sorted({*nearest.tolist(), *best_per_point.tolist()})
    poses = poses[chosen]

    labelled = torch.stack([references[i][0] for i in chosen])
    weights = fit_readout(labelled, torch.view_as_real(poses), HEATMAP_SIGMA, RIDGE_PENALTY)
    heatmaps = apply_readout(features[None], weights, HEATMAP_SIZE)[0].flatten(1)
    heatmaps = heatmaps / heatmaps.amax(dim=1, keepdim=True).clamp_min(1e-6)

    pixels = _pixel_centres(HEATMAP_SIZE, HEATMAP_SIZE)
    scores = _add_pose_prior(heatmaps.clamp_min(HEATMAP_FLOOR).log(), poses, pixels)
    result[known.numpy()] = torch.view_as_real(_separate_peaks(scores, poses, pixels)).numpy()
    return result


def _pixel_centres(height: int, width: int) -> Tensor:
    return torch.view_as_complex(plane(height, width).reshape(-1, 2).contiguous())


def _peaks(scores: Tensor, pixels: Tensor) -> Tensor:
    """Return the soft argmax (J,) of scores (J, P) around their maxima."""
    is_near = (pixels - pixels[scores.argmax(dim=1), None]).abs() < HEATMAP_SIGMA
    weights = torch.where(is_near, PEAK_SHARPNESS * scores, -torch.inf).softmax(dim=1)
    return (weights * pixels).sum(dim=1)


def _add_pose_prior(scores: Tensor, poses: Tensor, pixels: Tensor) -> Tensor:
    """Penalise scores (J, P) by the distance from the one of poses (V, J) that fits them best."""
    peaks, best, best_fit = _peaks(scores, pixels), scores, -torch.inf
    for pose in poses:
        known = pose.isfinite()
        radius = (pose[known] - pose[known].mean()).abs().square().mean().sqrt()
        if known.sum() < 3 or radius < 1e-3:  # a similarity fits any two points
            continue
        pose, weights = torch.where(known, pose, 0), known.float()
        # reweighted least squares, so that a peak on the wrong part does not pull the pose along
        for _ in range(NUM_ALIGNMENT_ITERATIONS):
            weights = weights / weights.sum()
            centred, centre = pose - (weights * pose).sum(), (weights * peaks).sum()
            covariance = (weights * (peaks - centre) * centred.conj()).sum()
            aligned = centre + centred * covariance / (weights * centred.abs().square()).sum()
            weights = known / (1 + ((aligned - peaks).abs() / (POSE_TOLERANCE * radius)) ** 2)
        penalty = 0.5 * ((pixels - aligned[:, None]).abs() / (POSE_TOLERANCE * radius)) ** 2
        penalised = scores - known[:, None] * penalty.clamp_max(MAX_POSE_PENALTY)
        if (fit := float(penalised.amax(dim=1)[known].mean())) > best_fit:
            best, best_fit = penalised, fit
    return best


def _separate_peaks(scores: Tensor, poses: Tensor, pixels: Tensor) -> Tensor:
    """Return peaks (J,) of scores (J, P), the highest first, each keeping the later ones away."""
    distances = (poses[:, :, None] - poses[:, None]).abs().nan_to_num(torch.inf).amin(dim=0)
    spacing = MIN_SPACING * distances.nan_to_num(posinf=0)
    points = torch.zeros_like(poses[0])
    for j in scores.amax(dim=1).argsort(descending=True).tolist():
        points[j] = _peaks(scores[j, None], pixels)[0]
        scores = scores - MAX_POSE_PENALTY * ((pixels - points[j]).abs() < spacing[j, :, None])
    return points
