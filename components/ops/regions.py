"""Landmarks that stand for regions of a subject's silhouette, and may be absent from an image.

Legend: B batch, K landmarks, h w size of the maps.
"""

from collections.abc import Mapping
from typing import NamedTuple

import torch
from torch import Tensor
from torch.nn import functional as F

from components.ops.grid import axis

# keys in the ``extra`` of Landmarks
FOREGROUND = "foreground"  # (B, 1, h, w), the probability that a pixel shows the subject
FOREGROUND_LOGIT = "foreground_logit"  # the same, before faint responses are removed
SHADOW_LOGIT = "shadow_logit"  # (B, 1, h, w), of the subject's shadow; optional
LOG_SHARES = "log_shares"  # (B, K, h, w), log-probability of each region, given the subject


class Cutout(NamedTuple):
    """The five channels of ``batch.extra.cutouts``, which describe a pasted subject.

    Attributes:
        mask: (B, 1, H, W), 1 on the subject.
        whole_mask: the same if the whole subject is known, and else 0.
        coordinates: (B, 2, H, W), the x and y of :func:`silhouette_coordinates`.
        shadow: (B, 1, H, W), 1 on the added shadow.
    """

    mask: Tensor
    whole_mask: Tensor
    coordinates: Tensor
    shadow: Tensor

    @classmethod
    def from_channels(cls, channels: Tensor) -> Cutout:
        """Return the parts of a tensor (B, 5, H, W), which ``torch.cat`` joins again."""
        return cls(*channels.split((1, 1, 2, 1), dim=1))


def find_shadow(extra: Mapping[str, Tensor]) -> Tensor:
    """Return the mask (B, 1, h, w) of the shadow, from the ``extra`` of Landmarks; 0 if unknown."""
    if SHADOW_LOGIT not in extra:
        return torch.zeros_like(extra[FOREGROUND])
    return (4 * extra[SHADOW_LOGIT].detach().sigmoid() - 1).clamp(0, 1)


def find_silhouette(extra: Mapping[str, Tensor]) -> Tensor:
    """Return the mask (B, 1, h, w) of subject and shadow, from the ``extra`` of Landmarks.

    Raises:
        ValueError: the landmarks do not come from ``bottlenecks/regions``.
    """
    if FOREGROUND not in extra:
        raise ValueError("the landmarks have no mask of the subject. Use bottlenecks/regions.")
    return torch.maximum(extra[FOREGROUND], find_shadow(extra))


def silhouette_coordinates(mask: Tensor) -> Tensor:
    """Map a silhouette to the unit square, such that equal areas stay equal.

    y is the share of the silhouette above a pixel, and x the share of the pixel's row to its left.

    Shapes:
        (B, 1, h, w) in [0, 1] -> (B, 2, h, w) in [0, 1]

    Example:
        >>> silhouette_coordinates(torch.ones(1, 1, 1, 2))[0, :, 0]
        tensor([[0.2500, 0.7500],
                [0.5000, 0.5000]])
    """
    rows = F.avg_pool2d(mask, (3, 1), 1, (1, 0)) + 1e-5
    areas = rows.sum(dim=3, keepdim=True)
    x = (rows.cumsum(dim=3) - rows / 2) / areas
    y = (areas.cumsum(dim=2) - areas / 2) / areas.sum(dim=2, keepdim=True)
    return torch.cat((x, y.expand_as(x)), dim=1)


def grid_cells(coordinates: Tensor, rows: int, columns: int) -> Tensor:
    """Assign points of the unit square softly to the cells of a grid, which count row by row.

    Shapes:
        (B, 2, h, w) -> (B, rows * columns, h, w), summing to 1 over the cells
    """
    shares = []
    for values, count in zip(coordinates.split(1, dim=1), (columns, rows)):
        centres = (axis(count, like=values)[:, None, None] + 1) / 2
        shares.append((-(2 * count * (values - centres)).square()).clamp(min=-30).softmax(dim=1))
    return (shares[1][:, :, None] * shares[0][:, None]).flatten(1, 2)


def weighted_mean(values: Tensor, weights: Tensor) -> Tensor:
    """Return the mean over landmarks, (..., K, D), (..., K, 1 or D) -> (..., 1, D); 0 if none."""
    total = weights.sum(dim=-2, keepdim=True)
    return (weights * values).sum(dim=-2, keepdim=True) / (total + 1e-6)


def weighted_median(values: Tensor, weights: Tensor) -> Tensor:
    """Return a smooth estimate of each coordinate's median, shaped like :func:`weighted_mean`.

    Of displacements, it is that of the body, which a moving arm does not pull along.
    """
    centre = weighted_mean(values, weights)
    for _ in range(4):
        centre = weighted_mean(values, weights / ((values - centre).detach().abs() + 1e-3))
    return centre
