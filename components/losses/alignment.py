"""Thewlis et al.'s equivariance: each map of a warped view, mapped back, lies on the original's."""

from torch import Tensor, nn

from components.ops.grid import at_least_float32, plane
from registry.contract import Batch, Outputs, need
from registry.roles import LOSSES


@LOSSES.register_module("losses/alignment")
class Alignment(nn.Module):
    """weight * mean over landmarks of sum_u sum_v |u - T(v)|^2 p(u) p'(v).

    p is a landmark's map in the driving image, p' in its warped view; T maps the view to the image.
    This equals the squared distance of the means plus the variances of both maps, so maps also
    shrink to points. The double sum is computed from the moments, in linear time.

    Args:
        weight: loss weight.

    Shapes:
        landmarks.prob and warped_landmarks.prob (B, K, h, w) -> scalar
    Source: thewlis sec 3
    """

    reads = ("landmarks.prob", "warped_landmarks", "batch.warp")

    def __init__(self, *, weight: float = 1.0) -> None:
        super().__init__()
        self.weight = weight

    def forward(self, outputs: Outputs, batch: Batch) -> Tensor:
        view = need(outputs, "warped_landmarks")
        warp = need(batch, "warp")
        prob, view_prob = need(outputs, "landmarks.prob"), need(view, "prob")
        height, width = prob.shape[-2:]
        positions = plane(height, width, like=prob)[None]
        view_positions = warp.grid(*view_prob.shape[-2:])
        return self.weight * alignment(prob, view_prob, positions, view_positions).mean()


def alignment(prob: Tensor, view_prob: Tensor, positions: Tensor, view_positions: Tensor) -> Tensor:
    """Return E|u|^2 + E|T(v)|^2 - 2 E[u] E[T(v)] of each landmark.

    Args:
        prob, view_prob: (B, K, h, w) maps of image and view.
        positions, view_positions: (B or 1, h, w, 2), where their pixels lie in the image: u and
            T(v).

    Shapes:
        -> (B, K)
    Source: thewlis sec 3
    """
    u, u_squares = _position_moments(prob, positions)
    v, v_squares = _position_moments(view_prob, view_positions)
    return u_squares + v_squares - 2 * (u * v).sum(dim=-1)


def _position_moments(prob: Tensor, positions: Tensor) -> tuple[Tensor, Tensor]:
    """Return the mean position (B, K, 2) and its mean square (B, K); no matmul, for bf16."""
    prob, positions = at_least_float32(prob), at_least_float32(positions)
    mean = (prob[..., None] * positions[:, None]).sum(dim=(2, 3))
    return mean, (prob * positions.square().sum(dim=-1)[:, None]).sum(dim=(2, 3))
