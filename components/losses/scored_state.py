"""Distance of predicted from true landmark states, counting only visible landmarks."""

from typing import Any

from torch import Tensor, nn

from components.ops.grid import at_least_float32
from components.ops.regions import weighted_median
from registry.contract import Batch, Outputs, need
from registry.roles import LOSSES
from registry.testing.example_inputs import Example

SCORE_WEIGHT = 0.05


@LOSSES.register_module("losses/scored_state")
class ScoredState(nn.Module):
    """Absolute error of ``scored`` states, weighted by the square of the true score.

    Landmarks that have left the image are ignored, so a predictor learns to continue the motion.

    Args:
        steps: number of final steps that are compared; should equal ``steps`` of
            ``pipelines/forecast``.
        pose: weight of the error of the ellipses and of the points relative to the body. Without
            this term, the uncertainty of a walker's position would dominate the leg motion.
        weight: loss weight.

    Shapes:
        outputs.states, outputs.true_states (B, T, K, 6) -> scalar
    Source: none
    """

    reads = ("states", "true_states")
    _producer = "pipelines/forecast"
    _state_size = 6

    def __init__(self, *, steps: int = 20, pose: float = 2.0, weight: float = 1.0) -> None:
        super().__init__()
        self.weight = weight
        self.steps = steps
        self.pose = pose

    def _last_steps(self, outputs: Outputs) -> list[Tensor]:
        series = (need(outputs, name, self._producer) for name in self.reads)
        return [at_least_float32(states[:, -self.steps :]) for states in series]

    def forward(self, outputs: Outputs, batch: Batch) -> Tensor:
        predicted, target = self._last_steps(outputs)
        # a subject that appears only after the context cannot be predicted
        is_expected = predicted[..., 5:].detach().amax(dim=(1, 2), keepdim=True) > 0.1
        weights = target[..., 5:].square() * is_expected
        points, factor, score = (predicted - target).split((2, 3, 1), dim=-1)
        errors = (
            (points, 1.0),
            (points - weighted_median(points, weights), self.pose),
            (factor, self.pose),
            (score, SCORE_WEIGHT),
        )
        terms = [weight * (weights * error.abs()).sum() for error, weight in errors]
        return self.weight * sum(terms[1:], terms[0]) / (weights.sum() + 1e-3)

    def example(self, make: Example) -> tuple[Any, ...]:
        states = [make.uniform(3, make.landmarks, self._state_size) for _ in self.reads]
        return Outputs(states=states[0], true_states=states[1]), make.batch()
