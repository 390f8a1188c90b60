"""Distance of predicted joints from those true ones that are known."""

from torch import Tensor

from components.losses.scored_state import ScoredState
from components.ops.regions import weighted_mean
from registry.contract import Batch, Outputs
from registry.roles import LOSSES


@LOSSES.register_module("losses/joint_motion")
class JointMotion(ScoredState):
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

    _producer, _state_size = "pipelines/pose_forecast", 3

    def forward(self, outputs: Outputs, batch: Batch) -> Tensor:
        predicted, target = self._last_steps(outputs)
        weights = predicted[..., 2:].detach() * target[..., 2:]
        offsets = predicted[..., :2] - target[..., :2]
        errors = offsets.abs() + self.pose * (offsets - weighted_mean(offsets, weights)).abs()
        return self.weight * (weights * errors).sum() / weights.sum().clamp_min(1e-3)
