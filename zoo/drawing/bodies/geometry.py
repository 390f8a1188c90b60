"""Measure single poses.

Legend: B poses, K joints. Positions are in pixels from the middle of a picture, unless they are
those of Landmarks.
"""

from dataclasses import replace

import torch
from torch import Tensor

from components.ops.confidence import MIN_SCORE
from components.ops.grid import at_least_float32
from registry.contract import Landmarks
from zoo.tracking.people.anatomy import (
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
    get_partner,
)

EPSILON = 1e-6
MIN_SHOWN_SCORE = 10 * MIN_SCORE  # a joint that is outside the picture has less
EDIT_TOLERANCE = 1e-3
DONOR_AREA_RATIO = 2.2  # a partner that shows this much more is drawn in a part's place
MIN_CONFIDENCE = 0.15  # of a joint whose place counts as known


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


def choose_donors(areas: Tensor) -> Tensor:
    """Return the part (B, P) that each is drawn from, given the areas (B, P) that they show."""
    own = torch.arange(len(PARTS), device=areas.device)
    partners = own.new_tensor([get_partner(index) for index in range(len(PARTS))])
    return torch.where(areas[:, partners] > DONOR_AREA_RATIO * areas, partners, own)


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
