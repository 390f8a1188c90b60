"""Equivariance of measured regions: those of a warped view stretch and rotate with the warp."""

import torch
from torch import Tensor, nn

from components.ops.affine import COVARIANCE_EPS, inverse, product, sqrt_spd
from components.ops.grid import at_least_float32
from registry.contract import Batch, Outputs, need
from registry.roles import LOSSES


@LOSSES.register_module("losses/equivariance_regions")
class EquivarianceRegions(nn.Module):
    """weight * mean |1 - C^-1/2 (J C' J^T) C^-1/2|.

    C are the covariances of the driving image's landmarks; C' and p' the covariances and positions
    of those of its warped view; J = dT/dp at p', where T maps the view to the image. The difference
    is relative: shrinking all regions does not reduce it.

    Args:
        weight: loss weight.

    Source: mraa sec 3
    Differs: covariances are compared, not frames read from them, whose axes have no direction
    """

    reads = ("landmarks.cov", "warped_landmarks", "batch.warp")

    def __init__(self, *, weight: float = 10.0) -> None:
        super().__init__()
        self.weight = weight

    def forward(self, outputs: Outputs, batch: Batch) -> Tensor:
        view = need(outputs, "warped_landmarks")
        warp = need(batch, "warp")
        landmarks = need(outputs, "landmarks")
        cov, view_cov = (at_least_float32(need(points, "cov")) for points in (landmarks, view))
        eye = torch.eye(2, dtype=cov.dtype, device=cov.device)
        jacobian = warp.slope(at_least_float32(view.xy))
        mapped_cov = product(product(jacobian, view_cov), jacobian.mT)
        whitening = inverse(sqrt_spd(cov + COVARIANCE_EPS * eye))
        relative = product(product(whitening, mapped_cov + COVARIANCE_EPS * eye), whitening)
        return self.weight * (relative - eye).abs().mean()
