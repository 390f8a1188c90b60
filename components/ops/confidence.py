"""Confidence of landmarks: scores in (0, 1], for comparing images and points of one model.

Scores are not probabilities of being correct, and a threshold for one model does not carry over to
another. 0 is reserved for points that were not detected, as usual in keypoint tables.
"""

import torch
from torch import Tensor

from components.ops.grid import at_least_float32, axis
from components.ops.image.isotropic import aspect_ratio, axis_scales

MIN_SCORE = 1e-4  # a model that gives it to all points says that it has found no subject
VAGUE_SCORE = 2 * MIN_SCORE  # the least for a point that is only unclear
ABSENT_SCORE = 0.1  # a keypoint with a lower score is nowhere in the crop, rather than unclear
# A model that sees a smaller share of its keypoints has not recognised its subject. For a person,
# these are the head, the neck and one shoulder: 3 of 14 joints, or 4 of 15 with two on the head.
MIN_SHOWN_SHARE = 0.21
UNIFORM_VARIANCE = 2 / 3  # variance, both axes together, of a uniform map
WINDOW_STD = 0.07  # standard deviation of the window around a landmark; the image is 2 wide


def concentration(variance: Tensor) -> Tensor:
    """Return how concentrated a map is: 1 - its spread / that of a uniform map.

    Args:
        variance: variance of the map's probability along x plus along y.

    Shapes:
        (B, K) -> (B, K)
    Range:
        1 for a single pixel, 0.0002 for a uniform map and for one in two far corners; no gradient
    """
    spread = (at_least_float32(variance.detach()).clamp_min(0) / UNIFORM_VARIANCE).sqrt()
    return (1 - spread).clamp_min(VAGUE_SCORE)


def agreement(xy: Tensor, pose_image: Tensor, drawn: Tensor) -> Tensor:
    """Return how well the skeleton drawn from landmarks fits the pose image around each of them.

    It is 1 - the mean absolute difference under a Gaussian window around the landmark.

    Shapes:
        xy (B, K, 2), pose_image (B, 1, H, W), drawn (B, 1, H, W) -> (B, K)
    Range:
        images in [-1, 1]; 1 where they agree, 0.0002 where they differ by half the range or more;
        no gradient
    """
    xy = at_least_float32(xy.detach())
    difference = (pose_image.detach() - drawn.detach()).abs().clamp_max(1).to(xy)[:, 0, None]
    height, width = difference.shape[-2:]
    x, y = axis(width, "half_pixel", xy), axis(height, "half_pixel", xy)
    std_y, std_x = (WINDOW_STD * scale for scale in axis_scales(aspect_ratio(difference)))
    weights_x = torch.softmax(-((x - xy[..., :1]) ** 2) / (2 * std_x**2), dim=-1)  # (B, K, W)
    weights_y = torch.softmax(-((y - xy[..., 1:]) ** 2) / (2 * std_y**2), dim=-1)
    rows = (difference * weights_x[:, :, None]).sum(dim=-1)  # (B, K, H)
    return (1 - (rows * weights_y).sum(dim=-1)).clamp_min(VAGUE_SCORE)
