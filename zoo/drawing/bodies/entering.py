"""Extend a person's track back to the frames in which they enter, too truncated to detect."""

from dataclasses import replace

import torch
from torch import Tensor
from torch.nn import functional as F

from components.ops.image.rescale import resize
from registry.contract import Landmarks
from zoo.tracking.people.anatomy import HEAD_CENTER, HEAD_TOP, HIPS, NECK, SHOULDERS

MATCHED_FRAMES = 2  # frames before the first pose that are matched by their pixels
MAX_STEP = 0.12  # of the picture's width, from one frame to the next
MIN_INSIDE = 0.1  # fraction of the person's mask that must be inside the earlier frames
MAX_MISMATCH = 0.7  # maximum error of the best shift, relative to the error of no shift
TRUNK_JOINTS = [NECK, HEAD_TOP, HEAD_CENTER, *SHOULDERS, *HIPS]


def trace_entrance(frames: Tensor, pose: Landmarks, mask: Tensor) -> list[Landmarks]:
    """Return a pose for each frame but the last; none unless the person has entered sideways.

    Each is ``pose``, shifted horizontally at the speed of the masked pixels. Only the trunk's
    joints in the last ``MATCHED_FRAMES`` of these frames keep their confidence.

    Args:
        frames: (T, 3, H, W).
        pose, mask: of the person in the last of them; the mask is (1, 1, h, w).
    """
    if len(frames) < 2 or (step := _measure_step(frames[-1 - MATCHED_FRAMES :], mask)) is None:
        return []
    poses = []
    is_trunk = torch.zeros_like(pose.xy[..., 0])
    is_trunk[:, TRUNK_JOINTS] = 1
    for age in range(len(frames) - 1, 0, -1):
        shift = pose.xy.new_tensor((-age * step, 0))
        extra = {
            "window": pose.extra["window"] + F.pad(shift[:, None], (2, 0)),
            "confidence": pose.extra["confidence"] * is_trunk * (age <= MATCHED_FRAMES),
        }
        poses.append(replace(pose, xy=pose.xy + shift, extra={**pose.extra, **extra}))
    return poses


def _measure_step(frames: Tensor, mask: Tensor) -> float | None:
    """Return the masked pixels' horizontal shift per frame in normalized coordinates, or None."""
    *earlier, last = resize(frames.float(), mask.shape[-2:])
    width = mask.shape[-1]
    reach = max(round(MAX_STEP * width), 1)
    errors = {}
    for step in range(-reach, reach + 1):
        total, area = mask.new_zeros(()), mask.new_zeros(())
        for age, frame in enumerate(reversed(earlier), 1):
            # Negative padding crops, so this shifts both to the left, and fills with zeros.
            moved, weights = (F.pad(each, (-age * step, age * step)) for each in (last, mask[0]))
            total, area = total + (weights * (moved - frame).abs()).sum(), area + weights.sum()
        if area > MIN_INSIDE * mask.sum():
            errors[step] = float(total / area)
    best = min(errors, key=errors.__getitem__, default=0)
    return 2 * best / width if best and errors[best] < MAX_MISMATCH * errors[0] else None
