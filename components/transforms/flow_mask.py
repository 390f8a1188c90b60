"""Mark what moves between two frames of a static camera."""

from dataclasses import replace

from torch import Tensor

from components.ops.image.rescale import enlarge
from registry.contract import Batch, need
from registry.roles import TRANSFORMS

MIN_CHANGE = 0.04  # minimum colour change; flow at unchanged pixels has only bled into a plain area


@TRANSFORMS.register_module("transforms/flow_mask")
class FlowMask:
    """Set ``mask`` to the speed of the optical flow, wherever the two images differ.

    Put this transform before any that warp or recolour the images, since those change the flow and
    the difference.

    Args:
        full_speed: flow magnitude at which the mask reaches 1, in normalized coordinates.

    Shapes:
        Batch with flow (B, 2, h, w), seeds (B,) -> Batch with mask (B, 1, H, W) in [0, 1]

    Raises:
        ValueError: ``full_speed`` is not positive.
    Source: none
    """

    fills = ("mask",)

    def __init__(self, *, full_speed: float = 0.2) -> None:
        if not full_speed > 0:
            raise ValueError(f"full_speed={full_speed} must be above 0, such as 0.2.")
        self.full_speed = full_speed

    def __call__(self, batch: Batch, seeds: Tensor) -> Batch:
        flow = need(batch, "flow")
        difference = (need(batch, "driving") - need(batch, "source")).abs().mean(1, keepdim=True)
        speed = flow.square().sum(dim=1, keepdim=True).sqrt() / self.full_speed
        mask = enlarge(speed.clamp_max(1), difference.shape[-2:])
        return replace(batch, mask=mask * (difference > MIN_CHANGE))
