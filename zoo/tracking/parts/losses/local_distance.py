"""The distance of a heatmap's local mean from the annotated keypoint."""

from torch import Tensor, nn

from components.ops.grid import at_least_float32
from components.ops.local_mean import mean_around_peak
from components.ops.pixel_coordinates import to_pixel
from registry.contract import Batch, Outputs, need
from registry.roles import LOSSES

SMOOTHING = 1e-3  # keeps the gradient finite at a distance of 0


@LOSSES.register_module("losses/local_distance")
class LocalDistance(nn.Module):
    """weight * mean over annotated keypoints of their distance from the map's mean around them.

    It refines positions below a pixel of the map. It cannot move a peak that is elsewhere, so use
    it beside ``losses/annotated``.

    Args:
        weight: loss weight.
        radius: of the window around a keypoint; the image is 2 wide.

    Shapes:
        outputs.landmarks.prob (B, K, h, w), batch.keypoints (B, K, 2), batch.visible (B, K)
        -> scalar
    Source: none. Related: integral regression (Sun et al., 2018), which takes the whole map
    """

    reads = ("landmarks.prob", "batch.keypoints", "batch.visible")

    def __init__(self, *, weight: float = 50.0, radius: float = 0.15) -> None:
        super().__init__()
        self.weight, self.radius = weight, radius

    def forward(self, outputs: Outputs, batch: Batch) -> Tensor:
        prob = at_least_float32(need(need(outputs, "landmarks"), "prob"))
        xy = need(batch, "keypoints").to(prob).nan_to_num()
        visible, (height, width) = need(batch, "visible"), prob.shape[-2:]
        column, row = (
            to_pixel(xy[..., axis], size).round().clamp(0, size - 1).long()
            for axis, size in enumerate((width, height))
        )
        # the offset keeps the mean defined in a window without any mass
        mean, _ = mean_around_peak(prob + 1e-12, row * width + column, self.radius)
        distances = ((mean - xy).square().sum(dim=-1) + SMOOTHING**2).sqrt()
        return self.weight * (distances * visible).sum() / visible.sum().clamp_min(1)
