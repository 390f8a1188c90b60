"""Distance of predicted joints from those true ones that are known."""

from typing import Any

from torch import Tensor, nn

from components.ops.grid import at_least_float32
from components.ops.regions import weighted_mean
from registry.contract import Batch, Outputs, need
from registry.roles import LOSSES
from registry.testing.example_inputs import Example


@LOSSES.register_module("losses/joint_motion")
class JointMotion(nn.Module):
    """Absolute error of ``weighted`` states, weighted by the predicted and the true confidence.

    Args:
        steps: the last so many steps count; those that a forecasting pipeline predicts.
        pose: weight of the error relative to the body. Without it, the uncertain place of a walker
            would hide the motion of the legs.
        weight: loss weight.

    Shapes:
        outputs.states, outputs.true_states (B, T, K, 3) -> scalar
    Source: none
    """

    reads = ("states", "true_states")

    def __init__(self, *, steps: int = 20, pose: float = 2.0, weight: float = 1.0) -> None:
        super().__init__()
        self.steps, self.pose, self.weight = steps, pose, weight

    def forward(self, outputs: Outputs, batch: Batch) -> Tensor:
        predicted, target = (
            at_least_float32(need(outputs, name, "pipelines/pose_forecast")[:, -self.steps :])
            for name in self.reads
        )
        weights = predicted[..., 2:].detach() * target[..., 2:]
        offsets = predicted[..., :2] - target[..., :2]
        errors = offsets.abs() + self.pose * (offsets - weighted_mean(offsets, weights)).abs()
        return self.weight * (weights * errors).sum() / weights.sum().clamp_min(1e-3)

    def example(self, make: Example) -> tuple[Any, ...]:
        """Return inputs for ``registry.check``."""
        states = [make.uniform(3, make.landmarks, 3) for _ in self.reads]
        return Outputs(states=states[0], true_states=states[1]), make.batch()
