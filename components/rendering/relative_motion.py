"""Relative motion transfer: the source's landmarks move as those of the driving frames do."""

from collections.abc import Sequence
from typing import Any

import cv2
import torch
from torch import Tensor
from torch.nn import functional as F

from components.ops.affine import inverse, product
from components.ops.grid import at_least_float32
from components.ops.landmark_states import to_states
from registry.contract import Batch, Landmarks, Motion, map_tensors, need
from registry.protocols import MotionDecoder

MIN_HULL_AREA = 1e-3  # the image has area 4; a thinner hull gives no reliable scale


def relative_motion(
    source: Landmarks, driving: Landmarks, initial: Landmarks, adapt_scale: bool = False
) -> Landmarks:
    """Move the source's landmarks as the driving ones moved since their initial frame.

    Affine maps are multiplied by A = driving inverse(initial). Covariances C become A C A^T, where
    A = L(driving) inverse(L(initial)) takes the initial Gaussian to the driving one (L: Cholesky
    factor): they stay symmetric and positive definite, and equal the source's at the initial frame.

    Args:
        source: landmarks of one image.
        driving: landmarks of T frames.
        initial: landmarks of one frame, assumed to have the source's pose.
        adapt_scale: scale movements by the square root of the ratio of the convex hulls' areas,
            the source's to the initial one's; not if either hull is too thin.

    Shapes:
        Landmarks of 1, T and 1 images -> of T
    Source: fomm sec 3.4
    Differs: the covariances' rule is ours; ``adapt_scale`` is off in the official configurations,
        on in the official demonstration
    """
    source_xy, driving_xy, initial_xy = (
        at_least_float32(landmarks.xy) for landmarks in (source, driving, initial)
    )
    areas = _hull_area(source_xy), _hull_area(initial_xy)
    scale = (areas[0] / areas[1]) ** 0.5 if adapt_scale and min(areas) > MIN_HULL_AREA else 1.0
    cov = affine = None
    if driving.cov is not None:
        change = product(_cholesky_factor(driving), inverse(_cholesky_factor(initial)))
        cov = product(product(change, at_least_float32(need(source, "cov"))), change.mT)
    if driving.affine is not None:
        poses = (driving, initial, source)
        driving_affine, initial_affine, source_affine = (
            at_least_float32(need(landmarks, "affine")) for landmarks in poses
        )
        affine = product(product(driving_affine, inverse(initial_affine)), source_affine)
    xy = source_xy + scale * (driving_xy - initial_xy)
    return Landmarks(xy=xy, cov=cov, affine=affine, score=driving.score, extra=driving.extra)


def _hull_area(xy: Tensor) -> float:
    """Return the area; 0 for fewer than three landmarks or collinear ones."""
    hull = cv2.convexHull(xy[0].detach().float().cpu().numpy())
    return float(cv2.contourArea(hull))


def _cholesky_factor(landmarks: Landmarks) -> Tensor:
    """Return the lower Cholesky factors of the covariances."""
    l11, l21, l22 = to_states(landmarks.xy, need(landmarks, "cov"))[..., 2:].unbind(-1)
    rows = (l11, torch.zeros_like(l11), l21, l22)
    return torch.stack(rows, dim=-1).unflatten(-1, (2, 2))


def pose_distance(landmarks: Landmarks, other: Landmarks) -> Tensor:
    """Return how much poses differ, regardless of their position and size in the image.

    It is the mean squared distance of landmarks, relative to their mean and in units of their
    spread.

    Shapes:
        Landmarks of T images, and of 1 or T -> (T,)
    """
    shapes = []
    for xy in (at_least_float32(landmarks.xy), at_least_float32(other.xy)):
        offset = xy - xy.mean(dim=1, keepdim=True)
        spread = offset.square().sum(dim=-1).mean(dim=1).sqrt()
        shapes.append(offset / spread.clamp_min(1e-6)[:, None, None])
    return (shapes[0] - shapes[1]).square().sum(dim=-1).mean(dim=-1)


def resize_visibility(motion: Motion, like: Tensor, align_corners: bool = False) -> Tensor:
    """Return the visibility mask at the size of ``like``: as predicted, or else resized.

    Shapes:
        Motion, (B, C, i, j) -> (B, 1, i, j)
    Source: tpsm sec 3
    """
    size = like.shape[-2:]
    for visibility in motion.visibilities or ():
        if visibility.shape[-2:] == size:
            return visibility
    visibility = need(motion, "visibility")
    if visibility.shape[-2:] == size:
        return visibility
    return F.interpolate(visibility, size=size, mode="bilinear", align_corners=align_corners)


def feature_pairs(
    decoder: MotionDecoder, features: Sequence[Tensor], driving: Tensor, motion: Motion
) -> list[tuple[Tensor, Tensor]]:
    """Return the decoder's features of the warped source and of the driving image, by level.

    Both are 0 where the source is occluded. Only the motion gets gradients.

    Args:
        decoder: one whose ``encode`` returns a list of maps.
        features: the result of ``encode`` for the source.
        driving: the driving images (B, 3, H, W).
        motion: the motion from the driving to the source images.

    Shapes:
        -> pairs of (B, C, i, j)
    Source: tpsm sec 3
    """
    with torch.no_grad():
        driving_features = decoder.encode(driving)
    pairs = []
    for source_level, driving_level in zip(features, driving_features):
        if driving_level is not driving:  # skip the input image itself
            mask = resize_visibility(motion, source_level).detach()
            pairs.append(
                (mask * decoder.deform(source_level.detach(), motion), mask * driving_level)
            )
    return pairs


def expand_batch(item: Any, batch_size: int) -> Any:
    """Repeat one image's tensors, or containers of them, for a batch without copying.

    Shapes:
        (1, ...) -> (batch_size, ...)
    """
    return map_tensors(item, lambda tensor: tensor.expand(batch_size, *tensor.shape[1:]))


def has_symmetric_pairs(batch: Batch) -> bool:
    """Return whether each half of a batch has the other half's driving images as its sources."""
    source = need(batch, "source")
    driving = need(batch, "driving")
    if batch.both_ways and batch.both_ways[0] is source and batch.both_ways[1] is driving:
        return True  # comparing the pixels would make the host wait for a GPU
    return torch.equal(swap_halves(driving), source)


def swap_halves(batch: Any) -> Any:
    """Exchange the halves of a batch of tensors, or of containers of them.

    Shapes:
        (2 B, ...) -> (2 B, ...)
    """
    return map_tensors(batch, lambda tensor: tensor.roll(len(tensor) // 2, 0))
