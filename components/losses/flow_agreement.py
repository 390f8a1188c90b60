"""Lee et al.'s optical flow loss: near landmarks the generated image moves as the real one did."""

from typing import Literal

from torch import Tensor, nn
from torch.nn import functional as F

from components.layers.pretrained.raft import Raft
from components.layers.warmup import Warmup
from components.ops.flow import windows
from components.ops.grid import at_least_float32, plane
from registry.conditions import only_with
from registry.contract import Batch, Outputs, need
from registry.roles import LOSSES


@LOSSES.register_module("losses/flow_agreement")
@only_with("weights", lambda a: a.weights, "network", "updates")
class FlowAgreement(nn.Module):
    """weight * sum over landmarks of |W_k (flow of the render - flow of the driving image)|_1.

    Both flows point to the source image. W_k is a Gaussian window of sum 1 around driving landmark
    k, and passes no gradient to the landmark. The driving image's flow is ``batch.flow``. The
    render's flow is either estimated by a network, or is the motion field that produced the render.
    The motion field is the paper's phi(u_t+1, u_t), and needs neither weights nor extra time.

    Args:
        weights: weights of the estimator: ``torchvision`` (downloads once), a file (``.pth`` or
            ``.safetensors``) or ``random``, for runs and tests without a download; None reads the
            motion field instead.
        network: ``raft_small`` or ``raft_large``.
        updates: refinement steps of the estimator.
        weight: loss weight.
        variance: variance of the window; the default equals that of FOMM's drawn landmarks.
        warmup: training steps over which the loss weight rises to ``weight``.

    Raises:
        ConfigError: weights are unavailable; random ones are never a fallback.
    Source: lee eq 6
    Differs: the equation's brackets do not match and its H_k(u_t+1) has no flow; interpreted as in
        the first line, with the flow of real frames computed beforehand
    """

    schedule_arguments = ("warmup",)

    def __init__(
        self,
        *,
        weights: str | None = None,
        network: Literal["raft_small", "raft_large"] = "raft_small",
        updates: int = 12,
        weight: float = 1.0,
        variance: float = 0.01,
        warmup: int = 0,
    ) -> None:
        super().__init__()
        self.raft = Raft(network, weights, updates) if weights else None
        self.weight = weight
        self.variance = variance
        flow_inputs = ("render", "batch.source") if weights else ("motion",)
        self.reads = ("landmarks", "batch.flow", *flow_inputs)
        self.warmup = Warmup(warmup)

    def forward(self, outputs: Outputs, batch: Batch) -> Tensor:
        points = need(outputs, "landmarks").xy.detach()
        target_flow = at_least_float32(need(batch, "flow"))
        predicted_flow = self._predict_flow(outputs, batch)
        size = predicted_flow.shape[-2:]
        if target_flow.shape[-2:] != size:
            target_flow = F.interpolate(target_flow, size, mode="bilinear", antialias=True)
        error = (predicted_flow - target_flow).abs().sum(dim=1, keepdim=True)
        weighted_error = windows(points, self.variance, *size) * error  # (B, K, h, w)
        return self.weight * self.warmup() * weighted_error.sum(dim=(1, 2, 3)).mean()

    def _predict_flow(self, outputs: Outputs, batch: Batch) -> Tensor:
        """Return the flow (B, 2, h, w) from the render to the source image."""
        if self.raft is not None:
            render = need(outputs, "render")
            return self.raft(render, need(batch, "source"))
        motion = need(outputs, "motion")
        grid = at_least_float32(motion.grid)
        height, width = grid.shape[1:3]
        # the sampler's identity grid, regardless of the landmarks' grid convention
        identity = plane(height, width, "half_pixel", grid)
        return (grid - identity).movedim(-1, 1)
