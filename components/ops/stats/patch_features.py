"""Statistics of the patch features of a set of images: main directions, foreground and parts."""

import warnings

import torch
from torch import Tensor
from torch.nn import functional as F

from components.ops.backend.transfer import to_float64

MIN_FOREGROUND = 1e-3  # so that an image without the object still has landmarks
NUM_BORDER_NEIGHBOURS = 5
NUM_CLUSTER_ITERATIONS = 10
MASK_RIDGE = 0.03  # of the features' mean variance
FOREGROUND_MARGIN = 5.0  # logit of the mean foreground patch; that of the background is minus this


def principal_components(features: Tensor, count: int) -> tuple[Tensor, Tensor]:
    """Return the affine map onto the main directions; its outputs have a mean variance of 1.

    The directions are half whitened (divided by the fourth root of their variance), so that the
    first few do not dominate a squared error and the last, which are noise, are not amplified.

    Shapes:
        (N, C) -> weight (count, C), bias (count,)
    """
    variances, directions = torch.linalg.eigh(to_float64(torch.cov(features.T)))
    variances = variances[-count:].clamp_min(1e-6 * float(variances[-1]) + 1e-12)
    weight = directions[:, -count:] / variances**0.25 / variances.sqrt().mean().sqrt()
    weight = weight.T.flip(0).to(features.dtype).to(features.device)
    return weight, -weight @ features.mean(dim=0)


def foreground_classifier(features: Tensor) -> tuple[Tensor, Tensor]:
    """Return a linear classifier of patches whose logit is positive on the object.

    The object is what the images share and their borders do not show: patches unlike the border of
    their image start as foreground, and 2-means clustering over all images refines that.

    Shapes:
        (B, h, w, C), centred -> weight (C,), bias ()

    Raises:
        ValueError: nothing differs from the borders.
    """
    inside = torch.zeros(features.shape[1:3], dtype=torch.bool, device=features.device)
    inside[1:-1, 1:-1] = True
    patches, inside = features.flatten(1, 2), inside.flatten()
    unit = F.normalize(patches, dim=-1)
    similarity = unit @ unit[:, ~inside].mT
    # without the most similar one, which for a patch of the border is the patch itself
    nearest = similarity.topk(min(NUM_BORDER_NEIGHBOURS + 1, similarity.shape[-1])).values[..., 1:]
    likeness = nearest.mean(dim=-1)
    is_foreground = likeness < likeness.mean(dim=1, keepdim=True)
    for _ in range(NUM_CLUSTER_ITERATIONS):
        is_foreground &= inside
        foreground, background = patches[is_foreground].mean(0), patches[~is_foreground].mean(0)
        difference = foreground - background
        weight = 2 * FOREGROUND_MARGIN * difference / difference.square().sum()
        bias = -weight @ (foreground + background) / 2
        is_foreground = patches @ weight + bias > 0
    if not is_foreground.any():
        raise ValueError("nothing in the images differs from their borders")
    return weight, bias


def mask_classifier(features: Tensor, shares: Tensor) -> tuple[Tensor, Tensor]:
    """Return a linear classifier of patches whose logit is positive where masks cover them.

    It is a ridge regression, which errors in some of the masks hardly disturb.

    Shapes:
        (N, C), (N,) from 0 to 1 -> weight (C,), bias ()
    """
    mean, mean_share = features.mean(dim=0), shares.mean()
    covariance = to_float64(torch.cov(features.T))
    ridge = MASK_RIDGE * covariance.diagonal().mean() * torch.eye(len(covariance)).to(covariance)
    cross = to_float64(features.T @ (shares - mean_share) / len(shares))
    weight = torch.linalg.solve(covariance + ridge, cross).to(features.dtype).to(features.device)
    gain = 2 * FOREGROUND_MARGIN
    return gain * weight, gain * (mean_share - weight @ mean - 0.5)


def part_prototypes(features: Tensor, count: int) -> Tensor:
    """Return unit vectors at the centres of k-means clusters of the features' directions.

    Shapes:
        (N, C) -> (count, C)
    """
    from scipy.cluster.vq import kmeans2

    unit = F.normalize(features, dim=-1).cpu().numpy()
    generator = torch.Generator().manual_seed(0)
    order = torch.randperm(max(len(unit), count), generator=generator)[:count] % len(unit)
    with warnings.catch_warnings():
        warnings.simplefilter("ignore", UserWarning)  # an empty cluster keeps its first centre
        centres, _ = kmeans2(unit, unit[order.numpy()], iter=15, minit="matrix")
    return F.normalize(torch.from_numpy(centres).to(features), dim=-1)
