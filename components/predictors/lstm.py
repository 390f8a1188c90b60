"""The factorized model's predictor of landmark states: an LSTM that predicts their changes."""

from collections.abc import Sequence

import torch
from torch import Tensor, nn

from components.layers import recurrent
from components.layers.condition import Condition, add_condition
from components.ops.grid import at_least_float32
from components.ops.landmark_states import STATE_DIMS, StateType
from registry.conditions import only_with
from registry.roles import PREDICTORS


@PREDICTORS.register_module("predictors/lstm")
@only_with("condition_key", lambda a: a.condition_key, "condition_values")
class Lstm(nn.Module):
    """Map a state and its last change to the next change; autoregressive after the context.

    Args:
        num_landmarks: K.
        width: channels of each LSTM layer.
        depth: LSTM layers.
        state: state type: mean and ``cholesky`` factor, or ``points`` alone, as in DRNET.
        condition_key: key in ``Batch.extra`` of a clip's condition, such as its action; None for an
            unconditional predictor.
        condition_values: class names of a categorical condition, or the length of a vector
            condition.

    Shapes:
        states (B, T, K, S), steps -> (B, T - 1 + steps, K, S), the predictions of states
        2 ... T + steps; up to T + 1 from true states, the others from predicted ones
    Source: factorized sec D; factorized fig 8; drnet sec 3
    Differs: the paper does not define the first change; here 0
    """

    def __init__(
        self,
        *,
        num_landmarks: int,
        width: int = 256,
        depth: int = 3,
        state: StateType = "cholesky",
        condition_key: str | None = None,
        condition_values: Sequence[str] | int = 0,
    ) -> None:
        super().__init__()
        self.state = state
        state_dim = STATE_DIMS[state] * num_landmarks
        self.lstm = recurrent.LSTM(2 * state_dim, width, depth, batch_first=True)
        self.linear = nn.Linear(width, state_dim)
        if condition_key:
            self.condition = Condition(condition_key, condition_values, 2 * state_dim)

    def forward(self, states: Tensor, steps: int, condition: Tensor | None = None) -> Tensor:
        state = at_least_float32(states).flatten(2)  # (B, T, S K)
        velocity = torch.diff(state, dim=1, prepend=state[:, :1])
        lstm_state = None
        predicted = []
        for _ in range(max(steps, 1)):
            inputs = add_condition(torch.cat((state, velocity), dim=-1), self, condition)
            hidden, lstm_state = self.lstm(inputs, lstm_state)
            velocity = self.linear(hidden)
            predicted.append(state + velocity)  # after the first pass, one state at a time
            state = predicted[-1][:, -1:]
            velocity = velocity[:, -1:]
        # with steps=0, the last prediction is not needed
        num_predictions = states.shape[1] - 1 + steps
        return torch.cat(predicted, dim=1)[:, :num_predictions].unflatten(2, states.shape[2:])
