"""Landmarks must move like the optical flow around them: Lee et al.'s idea applied to points."""

import torch
from torch import Tensor, nn

from components.layers.warmup import Warmup
from components.ops.flow import sample
from components.ops.grid import at_least_float32
from components.ops.image.isotropic import aspect_ratio, to_isotropic
from components.ops.image.rescale import resize
from registry.contract import Batch, Outputs, need
from registry.roles import LOSSES, MOTIONS

EPSILON = 1e-5  # keeps the gradient of the square root finite at distance 0
MAX_FLOW_SIDE = 96  # larger images are downsampled before the loss estimates their flow
MAX_ROUND_TRIP = 0.04  # maximum forward-backward error of reliable flow; 2 % of the image side


@LOSSES.register_module("losses/flow_points")
class FlowPoints(nn.Module):
    """weight * mean over landmarks of |p + F(p) - p'|^2.

    p are the landmarks of the driving image, p' those of the source, F(p) the mean of the true flow
    from driving to source image in a Gaussian window around p. F(p) passes no gradient to p: it
    fixes the distance of the points, and p must not drift to a position where the flow suits p'.

    Any method that finds landmarks in pairs of frames can add this loss. Unless
    ``datasets/flow_pairs`` supplies the flow, forward and backward flow are estimated on the CPU in
    each step, and a landmark counts only where the two are consistent. The estimate works best on
    nearby frames, as with ``data.train.pair_range=(1,4)``.

    Args:
        weight: loss weight.
        variance: variance of the window, as for FOMM's drawn landmarks; a standard deviation of 0.1
            is 3 of 64 pixels: most of a limb's width, enough to average noise but not other limbs.
        warmup: training steps over which the loss weight rises to ``weight``: landmarks are
            meaningless at first, and could match small flow by collapsing to static points.
        squared: if False, use the Euclidean distance instead of its square. The distance also
            corrects small errors, and is less sensitive to wrong flow.

    Source: lee eq 6; lee sec 1.1
    Differs: the paper compares images inside windows; this form, from the official code of Zhang et
        al. 2018, constrains the motion of the landmarks themselves, the paper's stated aim
    """

    reads: tuple[str, ...] = ("landmarks", "source_landmarks", "batch.driving", "batch.source")
    needs_motion = True
    schedule_arguments = ("warmup",)

    def __init__(
        self, *, weight: float = 1.0, variance: float = 0.01, warmup: int = 0, squared: bool = True
    ) -> None:
        super().__init__()
        self.weight = weight
        self.variance = variance
        self.warmup = Warmup(warmup)
        self._squared = squared

    def forward(self, outputs: Outputs, batch: Batch) -> Tensor:
        points = at_least_float32(need(outputs, "landmarks").xy)
        source_points = at_least_float32(need(outputs, "source_landmarks").xy)
        is_reliable: Tensor | bool = True
        if batch.flow is None and batch.source is not None:
            movement, is_reliable = _estimate_movement(batch, points.detach(), self.variance)
        else:
            movement = sample(need(batch, "flow"), points.detach(), self.variance)
        error = (points + movement - source_points).square().sum(dim=-1)
        if not self._squared:
            error = (error + EPSILON).sqrt()
        return self.weight * self.warmup() * (is_reliable * error).mean()


@torch.no_grad()
def _estimate_movement(batch: Batch, points: Tensor, variance: float) -> tuple[Tensor, Tensor]:
    """Return the driving-to-source flow at points (B, K, 2), and whether it is reliable (B, K)."""
    driving = need(batch, "driving")
    scale = min(MAX_FLOW_SIDE / min(driving.shape[-2:]), 1)
    size = [round(scale * side) for side in driving.shape[-2:]]
    driving = resize(driving, size)
    source = resize(need(batch, "source"), size)
    estimator = MOTIONS.get("motions/dis_flow")()
    forward = sample(estimator(driving, source), points, variance)
    backward = sample(estimator(source, driving), points + forward, variance)
    round_trip = to_isotropic(forward + backward, aspect_ratio(driving)).norm(dim=-1)
    return forward, round_trip < MAX_ROUND_TRIP
