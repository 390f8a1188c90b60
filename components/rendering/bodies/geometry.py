"""Measure poses, and put one person's pose into the picture of another.

Legend: B poses, K joints. Positions are in pixels from the middle of a picture, unless they are
those of Landmarks.
"""

from dataclasses import replace

import torch
from torch import Tensor

from components.ops.confidence import MIN_SCORE
from components.ops.grid import at_least_float32
from components.rendering.bodies.anatomy import (
    ELBOWS,
    HEAD,
    HEAD_TOP,
    HIPS,
    NECK,
    PARTS,
    SHOULDER_WIDTH,
    SHOULDERS,
    TRUNK,
    WRISTS,
)
from registry.contract import Landmarks, need

EPSILON = 1e-6
MIN_SHOWN_SCORE = 10 * MIN_SCORE  # a joint that is outside the picture has less
EDIT_TOLERANCE = 1e-3
SIZE_TOLERANCE = 0.1  # of the logarithm of a size; a smaller change is taken for noise


def get_half_size(images: Tensor) -> Tensor:
    """Return half the width and height (2,) of images (..., H, W): the pixels of one unit."""
    return at_least_float32(images[..., :0]).new_tensor(images.shape[:-3:-1]) / 2


def is_shown(pose: Landmarks) -> Tensor:
    """Return which joints (B, K) lie within their picture; without scores, all do."""
    if pose.score is None:
        return torch.ones_like(pose.xy[..., 0], dtype=torch.bool)
    return pose.score >= MIN_SHOWN_SCORE


def to_unit(vectors: Tensor) -> Tensor:
    """Return vectors (..., 2) of length 1; one of length 0 points down."""
    vectors = vectors + vectors.new_tensor((0, EPSILON))
    return vectors / vectors.norm(dim=-1, keepdim=True)


def to_rotation(vectors: Tensor) -> Tensor:
    """Return the matrices (..., 2, 2) that turn the x axis into the direction of vectors."""
    x, y = to_unit(vectors).unbind(dim=-1)
    return torch.stack((x, -y, y, x), dim=-1).unflatten(-1, (2, 2))


def transform(matrices: Tensor, vectors: Tensor) -> Tensor:
    """Return the products (..., 2) of matrices (..., 2, 2) and vectors (..., 2)."""
    return (matrices * vectors[..., None, :]).sum(dim=-1)


def ignore_small(values: Tensor, tolerance: float | Tensor) -> Tensor:
    """Return vectors (..., D) as 0 up to a length, and fade them in until twice that length."""
    lengths = values.detach().norm(dim=-1, keepdim=True)
    return values * (lengths / tolerance - 1).clamp(0, 1)


def turn_forearms(xy: Tensor) -> Tensor:
    """Return the directions (B, 2, 2, 2) of the forearms of joints (B, K, 2), as rotations."""
    return to_rotation(xy[:, WRISTS] - xy[:, ELBOWS])


def measure_size(xy: Tensor, has_hips: Tensor) -> Tensor:
    """Return the pixels (B,) of one metre of an adult with these joints (B, K, 2).

    It counts the head and the trunk, or without hips (B,) the shoulders, since these hardly bend.
    """
    head = (xy[:, HEAD_TOP] - xy[:, NECK]).norm(dim=-1)
    trunk = (xy[:, HIPS].mean(dim=1) - xy[:, NECK]).norm(dim=-1)
    shoulders = (xy[:, SHOULDERS[0]] - xy[:, SHOULDERS[1]]).norm(dim=-1)
    by_head = head / PARTS[HEAD].length
    by_trunk = (head + trunk) / (PARTS[HEAD].length + PARTS[TRUNK].length)
    by_shoulders = (head + shoulders) / (PARTS[HEAD].length + SHOULDER_WIDTH)
    # Shoulders that are seen from the side say nothing.
    return torch.where(has_hips, by_trunk, torch.maximum(by_head, by_shoulders)).clamp_min(EPSILON)


def has_hips(*poses: Landmarks) -> Tensor:
    """Return where (B,) all of these poses show both hips."""
    shown = torch.broadcast_tensors(*(is_shown(pose)[:, HIPS].all(dim=1) for pose in poses))
    return torch.stack(shown).all(dim=0)


def trust_moved(pose: Landmarks, found: Landmarks) -> Landmarks:
    """Return an edited copy of a pose with full confidence in the joints that were moved."""
    own, confidence = (each.extra.get("confidence") for each in (pose, found))
    if (
        own is None
        or confidence is None
        or not torch.allclose(own, confidence, atol=EDIT_TOLERANCE)
    ):
        return pose  # it is another pose
    is_moved = (pose.xy - found.xy).norm(dim=-1) > EDIT_TOLERANCE
    return replace(pose, extra={**pose.extra, "confidence": torch.where(is_moved, 1.0, own)})


def place_pose(pose: Landmarks, source: Landmarks, anchor: Landmarks | None) -> Landmarks:
    """Return poses of another picture as those of the source's, with their ``scale`` to its body.

    Args:
        pose: B poses of one picture or clip. Like the others, it has the ``half_size`` of that.
        source: the pose of the person who is to be drawn.
        anchor: the pose, of the same picture or clip, that gets the place and the size of the
            source's. With None, that whole picture is fitted into the source's instead.
    """
    half, own_half = (need(each, "extra.half_size")[:, None] for each in (pose, source))
    xy, own = pose.xy * half, source.xy * own_half
    if anchor is None:
        xy = xy * (own_half / half).amin(dim=-1, keepdim=True)
    else:
        start, with_hips = anchor.xy * half[:1], has_hips(anchor, source)
        factor = measure_size(own, with_hips) / measure_size(start, with_hips)
        origin, destination = (_find_root(each, with_hips) for each in (start, own))
        xy = destination + factor[:, None, None] * (xy - origin)
    with_hips = has_hips(pose, source)
    growth = (measure_size(xy, with_hips) / measure_size(own, with_hips)).log()
    scale = ignore_small(growth[:, None], SIZE_TOLERANCE)[:, 0].exp()
    extra = {**pose.extra, "scale": scale, "half_size": own_half[:, 0].expand(len(xy), -1)}
    return replace(pose, xy=xy / own_half, prob=None, extra=extra)


def _find_root(xy: Tensor, with_hips: Tensor) -> Tensor:
    """Return the point (B, 1, 2) between the hips, or else that between the shoulders."""
    hips, shoulders = (xy[:, pair].mean(dim=1, keepdim=True) for pair in (HIPS, SHOULDERS))
    return torch.where(with_hips[:, None, None], hips, shoulders)
