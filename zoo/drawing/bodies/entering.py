"""Trace a person back to where they entered a clip, and were too cut off to be recognized."""

from dataclasses import replace

import torch
from torch import Tensor
from torch.nn import functional as F

from components.ops.image.rescale import resize
from registry.contract import Landmarks
from zoo.tracking.people.anatomy import HEAD_CENTER, HEAD_TOP, HIPS, NECK, SHOULDERS

MATCHED_FRAMES = 2  # before the first pose
MAX_STEP = 0.12  # of the picture's width, from one frame to the next
MIN_INSIDE = 0.1  # of the person, who must still be in the frame before
MAX_MISMATCH = 0.7  # of the difference that remains if the person is taken to stand still
TRUNK_JOINTS = [NECK, HEAD_TOP, HEAD_CENTER, *SHOULDERS, *HIPS]


def trace_entrance(frames: Tensor, pose: Landmarks, mask: Tensor) -> list[Landmarks]:
    """Return a pose for each of the frames but the last, or none if the person has not slid in.

    They are the given pose, moved sideways at the speed of its pixels. Only the trunk's joints in
    the frames that were matched keep their confidence.

    Args:
        frames: (T, 3, H, W).
        pose, mask: of the person in the last of them; the mask is (1, 1, h, w).
    """
    if len(frames) < 2 or (step := _measure_step(frames[-1 - MATCHED_FRAMES :], mask)) is None:
        return []
    poses, is_trunk = [], torch.zeros_like(pose.xy[..., 0])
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
    """Return how far the masked pixels of the last frame move in each, in a picture 2 wide."""
    *earlier, last = resize(frames.float(), mask.shape[-2:])
    width = mask.shape[-1]
    reach, errors = max(round(MAX_STEP * width), 1), {}
    for step in range(-reach, reach + 1):
        total, area = mask.new_zeros(()), mask.new_zeros(())
        for age, frame in enumerate(reversed(earlier), 1):
            # A negative padding cuts, so this shifts them to the left, and fills with zeros.
            moved, weights = (F.pad(each, (-age * step, age * step)) for each in (last, mask[0]))
            total, area = total + (weights * (moved - frame).abs()).sum(), area + weights.sum()
        if area > MIN_INSIDE * mask.sum():
            errors[step] = float(total / area)
    best = min(errors, key=errors.__getitem__, default=0)
    return 2 * best / width if best and errors[best] < MAX_MISMATCH * errors[0] else None
