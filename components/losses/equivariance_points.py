"""Equivariance of points: those of a warped view, mapped back, match the original's."""

from typing import Literal

from torch import Tensor, nn

from components.ops.grid import at_least_float32
from components.ops.image.isotropic import aspect_ratio, to_isotropic
from registry.contract import Batch, Outputs, need
from registry.roles import LOSSES


@LOSSES.register_module("losses/equivariance_points")
class EquivariancePoints(nn.Module):
    """weight * mean |p - T(p')|, or with ``l2`` weight * mean (p - T(p'))^2.

    p are the landmarks of the driving image, p' those of its warped view; T maps the view to the
    image.

    Args:
        weight: loss weight.
        distance: ``l1`` in FOMM; ``l2`` in Zhang et al., with a weight of 10 000 on the sum over
            landmarks in the official code.
        optional: if True, the loss is 0 when the transforms make no second view; if False, such a
            config is an error.

    Source: fomm sec 3.3; zhang sec 3
    """

    reads: tuple[str, ...] = ("landmarks", "warped_landmarks", "batch.warp")

    def __init__(
        self, *, weight: float = 10.0, distance: Literal["l1", "l2"] = "l1", optional: bool = False
    ) -> None:
        super().__init__()
        self.weight = weight
        self.distance = distance
        self.optional = optional
        if optional:
            self.reads = ("landmarks",)

    def forward(self, outputs: Outputs, batch: Batch) -> Tensor:
        landmarks = need(outputs, "landmarks")
        if self.optional and batch.warp is None:
            return 0 * at_least_float32(landmarks.xy).mean()
        view = need(outputs, "warped_landmarks")
        warp = need(batch, "warp")
        mapped = warp(at_least_float32(view.xy))
        error = at_least_float32(landmarks.xy) - mapped
        if self.distance == "l2" and landmarks.prob is not None:  # Zhang et al.'s square pixels
            error = to_isotropic(error, aspect_ratio(landmarks.prob))
        return self.weight * (error.abs() if self.distance == "l1" else error.square()).mean()
