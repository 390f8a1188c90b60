"""An LSTM that extrapolates landmark motion, invariant to the subject's position and scale."""

from collections.abc import Sequence

import torch
from torch import Tensor, nn
from torch.nn import functional as F

from components.layers import recurrent
from components.layers.condition import Condition, add_condition
from components.ops.backend.transfer import constant
from components.ops.grid import at_least_float32
from components.ops.landmark_states import StateType
from components.ops.regions import weighted_mean, weighted_median
from registry.conditions import only_with
from registry.roles import PREDICTORS

# Lengths are in units of the subject's size: the root mean square distance from its centre.
USUAL_SIZE = 0.4  # in normalized coordinates; assumed if no subject is visible
USUAL_SHAPE = (0.08, 0.0, 0.15, 0.8)  # Cholesky factor and score of an absent landmark
BORDER = 0.05  # in normalized coordinates; a landmark this near a side may be truncated
RESTLESS = 0.15  # displacement in the context above which a landmark may keep moving
TRAVELLING = 0.02  # body speed per frame below which the predicted translation is suppressed


@PREDICTORS.register_module("predictors/relative_lstm")
@only_with("condition_key", lambda a: a.condition_key, "condition_values")
class RelativeLstm(nn.Module):
    """Predict the body's trajectory and its poses from body-relative poses and velocities.

    One LSTM encodes the context, and a second unrolls the future without feedback, so errors do not
    accumulate. Landmarks that are static in the context stay nearly static. Absent landmarks, as
    when the subject enters from the left or right, are filled in.

    Args:
        num_landmarks: K.
        width: channels of both LSTMs.
        horizon: number of steps predicted at once, as in training. Longer forecasts feed the
            predictions back as context.
        dropout: probability of dropping a channel before and after the LSTMs.
        condition_key: key in ``Batch.extra`` of a clip's condition, such as its action; None for an
            unconditional predictor.
        condition_values: class names of a categorical condition, or the length of a vector
            condition.

    Shapes:
        ``scored`` states (B, T, K, 6), steps -> (B, T - 1 + steps, K, 6), for the times 2 ... T +
        steps. Only the last ``steps`` are predictions; the others repeat the state before them.
    Source: factorized sec D
    Differs: the paper's LSTM reads absolute positions, and feeds each prediction back
    """

    state: StateType = "scored"

    def __init__(
        self,
        *,
        num_landmarks: int,
        width: int = 160,
        horizon: int = 20,
        dropout: float = 0.1,
        condition_key: str | None = None,
        condition_values: Sequence[str] | int = 0,
    ) -> None:
        super().__init__()
        if horizon < 1:
            raise ValueError(f"horizon={horizon} must be at least 1.")
        self.horizon = horizon
        self.dropout = nn.Dropout(dropout)
        self.embed = nn.Linear(9 * num_landmarks + 4, width)
        self.reader = recurrent.LSTM(width, width, batch_first=True)
        self.writer = recurrent.LSTM(width, width, batch_first=True)
        self.head = nn.Linear(width, 7 * num_landmarks + 4)
        with torch.no_grad():
            self.head.weight.mul_(0.1)
            self.head.bias.zero_()
        if condition_key:
            self.condition = Condition(condition_key, condition_values, width)

    def forward(self, states: Tensor, steps: int, condition: Tensor | None = None) -> Tensor:
        context = at_least_float32(states)
        results = [context[:, :-1]]
        shift = torch.zeros_like(context[:, :1, :1])
        for done in range(0, steps, self.horizon):
            if done:  # re-centre, so that predicted poses do not look truncated by the image border
                middle = F.pad(context[:, -1:, :, :2].mean(dim=2, keepdim=True), (0, 4))
                context = context - middle
                shift = shift + middle
            with torch.autocast(states.device.type, enabled=False):
                future = self._predict(context, min(self.horizon, steps - done), condition)
            results.append(future + shift)
            context = torch.cat((context, future), dim=1)[:, -states.shape[1] :]
        return torch.cat(results, dim=1)

    def _predict(self, states: Tensor, steps: int, condition: Tensor | None = None) -> Tensor:
        xy, factor, score = states.split((2, 3, 1), dim=-1)
        seen = (4 * score).clamp(0, 1)
        centre = weighted_mean(xy, seen.square())
        spread = torch.cat((xy - centre, factor), dim=-1).square().sum(dim=-1, keepdim=True)
        totals = [(seen.square() * x).sum(dim=(1, 2), keepdim=True) for x in (spread, 1)]
        size = ((totals[0] + 0.05 * USUAL_SIZE**2) / (totals[1] + 0.05)).sqrt()
        pose = (xy - centre) / size
        factor = factor / size
        origin = centre[:, -1:]

        tracked = seen * F.pad(seen[:, :-1], (0, 0, 0, 0, 1, 0))
        velocity = tracked * torch.diff(xy, dim=1, prepend=xy[:, :1]) / size
        body_velocity = weighted_median(velocity, tracked)
        x = xy[..., :1]
        cut = seen * x.sign() * ((x.abs() - 1) / BORDER).clamp(-30, 0).exp()
        parts = (seen * pose * constant([3.0, 1.0], pose), 5 * seen * factor, seen, cut)
        parts += (15 * (velocity - tracked * body_velocity),)  # type: ignore[assignment]
        body = (10 * body_velocity, seen.mean(dim=2, keepdim=True) * (centre - origin) / size)
        inputs = torch.cat([torch.cat(each, dim=-1).flatten(2) for each in (parts, body)], dim=-1)
        inputs = inputs.to(self.embed.weight.dtype)
        summary, memory = self.reader(self.dropout(F.gelu(self.embed(inputs))))
        summary = add_condition(summary, self, condition)
        hidden = self.writer(summary[:, -1:].expand(-1, steps, -1).contiguous(), memory)[0]
        outputs = at_least_float32(self.head(self.dropout(hidden)))[:, :, None]

        # the trajectory continues the velocity of the landmarks that are not truncated
        whole = (tracked * (1 - cut.abs()).square()).transpose(1, 2)
        speeds = weighted_mean(velocity.transpose(1, 2), whole)[:, None, :, 0]
        speed = weighted_median(speeds, whole.sum(dim=2)[:, None])
        missing = 1 - seen.mean(dim=2, keepdim=True)
        travels = (speed.norm(dim=-1, keepdim=True) / TRAVELLING + 2 * missing[:, -1:]).tanh()
        path = (travels * (0.1 * outputs[..., :2] + speed * (1 + outputs[..., 2:4]))).cumsum(dim=1)

        moved = (seen * (xy - xy[:, -1:]).norm(dim=-1, keepdim=True)).amax(dim=1, keepdim=True)
        entering = missing[:, :1] * cut[:, -1:].abs().amax(dim=2, keepdim=True)
        is_new = 1 - seen[:, -2:][:, :1]
        free = (moved / size / RESTLESS + is_new + 3 * entering).tanh()
        changes, forget = outputs[:, :, 0, 4:].unflatten(-1, (-1, 7)).split((6, 1), dim=-1)
        keep = seen[:, -1:] * (1 - free * (3 * forget - 1).sigmoid())
        usual = constant([0.0, 0.0, *USUAL_SHAPE], pose)
        future = usual + keep * (torch.cat((pose, factor, score), dim=-1)[:, -1:] - usual)
        future = future + free * changes * constant([0.3, 0.3, 0.1, 0.1, 0.1, 0.2], pose)
        pose, factor, score = future.split((2, 3, 1), dim=-1)
        is_there = seen[:, -1:].amax(dim=2, keepdim=True)
        return torch.cat((origin + size * (path + pose), size * factor, is_there * score), dim=-1)
