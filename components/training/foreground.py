"""Where the subject of a training image is: by its finder's mask, or else by a subtraction."""

from typing import Literal

import torch
from torch import Tensor

from components.ops.image.foreground_mask import foreground_mask
from registry.contract import Batch, need


def prefer_finder(finder_mask: Tensor | None, fallback: Tensor) -> Tensor:
    """Return the finder's mask for the items that have one, and the fallback for the others.

    Shapes:
        (B, 1, H, W), negative without a mask; (B, 1, H, W) -> (B, 1, H, W) in [0, 1]
    """
    if finder_mask is None:
        return fallback
    return torch.where(finder_mask < 0, fallback, finder_mask.to(fallback).clamp(max=1))


def find_foreground(
    batch: Batch, image: Literal["target", "driving", "source"] = "target"
) -> Tensor:
    """Return the subject (B, 1, H, W) of an image; without a mask, what differs from its scene."""
    prefix = "source_" if image == "source" else ""
    subtracted = foreground_mask(need(batch, image), need(batch, f"{prefix}scene"))
    return prefer_finder(getattr(batch, f"{prefix}finder_mask"), subtracted)


def keep_on_subject(difference: Tensor, batch: Batch) -> Tensor:
    """Return a difference (B, 1, H, W) of source and target, 0 where both masks show background.

    Whatever changes there is due to the camera or to bystanders. Items without masks keep all.
    """
    if batch.finder_mask is None:
        return difference
    everywhere = torch.ones_like(difference)
    in_target = prefer_finder(batch.finder_mask, everywhere)
    in_source = prefer_finder(batch.source_finder_mask, everywhere)
    return difference * torch.maximum(in_target, in_source)
