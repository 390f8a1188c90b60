"""Landmarks of one image repel each other: Zhang et al.'s separation constraint."""

from torch import Tensor, nn

from components.ops.backend.transfer import constant
from components.ops.grid import at_least_float32
from components.ops.image.isotropic import aspect_ratio, axis_scales
from registry.contract import Batch, Outputs, need
from registry.roles import LOSSES


@LOSSES.register_module("losses/separation")
class Separation(nn.Module):
    """weight * mean over images of the sum over i != j of exp(-|p_i - p_j|^2 / (2 bandwidth^2)).

    Every pair counts twice. Landmarks at exactly the same position get no gradient and stay there,
    so each landmark needs its own heatmap. For non-square heatmaps, distances are isotropic in
    pixels, and sqrt(height * width) pixels are 2 units.

    Args:
        weight: loss weight; 20 for 10 landmarks in the official code.
        bandwidth: distance at which the repulsion is strongest, in normalized coordinates; 0.16 for
            10 landmarks and 0.08 for 30 in the official code. Use less if landmarks should lie
            close together.

    Shapes:
        landmarks.xy (B, K, 2) -> scalar
    Source: zhang sec 3
    """

    reads = ("landmarks",)

    def __init__(self, *, weight: float = 1.0, bandwidth: float = 0.16) -> None:
        super().__init__()
        self.weight = weight
        self.bandwidth = bandwidth

    def forward(self, outputs: Outputs, batch: Batch) -> Tensor:
        landmarks = need(outputs, "landmarks")
        xy = at_least_float32(landmarks.xy)
        if landmarks.prob is not None:
            xy = xy * constant(axis_scales(aspect_ratio(landmarks.prob)), xy)
        sq_distances = (xy[:, :, None] - xy[:, None]).square().sum(dim=-1)  # (B, K, K)
        kernel = (-0.5 * sq_distances / self.bandwidth**2).exp()
        pairs = kernel.sum(dim=(1, 2)) - kernel.diagonal(dim1=1, dim2=2).sum(dim=1)
        return self.weight * pairs.mean()
