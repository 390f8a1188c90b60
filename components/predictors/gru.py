"""Monkey-Net's predictor, the LSTM's baseline: a GRU that receives zeros after the context."""

from collections.abc import Sequence

import torch
from torch import Tensor, nn

from components.layers import recurrent
from components.layers.condition import Condition, add_condition
from components.ops.grid import at_least_float32
from components.ops.landmark_states import STATE_DIMS, StateType
from registry.conditions import only_with
from registry.roles import PREDICTORS


@PREDICTORS.register_module("predictors/gru")
@only_with("condition_key", lambda a: a.condition_key, "condition_values")
class Gru(nn.Module):
    """Feed the context states, then zeros, to a GRU that outputs absolute states.

    Args:
        num_landmarks: K.
        width: channels of the GRU.
        state: state type: mean and ``cholesky`` factor, mean and ``covariance`` (predicted as
            A^T A), or mean and ``affine`` map.
        delay: number of zero inputs before the first prediction of a future state; 1 in the
            official code.
        condition_key: key in ``Batch.extra`` of a clip's condition, such as its action; None for an
            unconditional predictor.
        condition_values: class names of a categorical condition, or the length of a vector
            condition.

    Shapes:
        states (B, T, K, S), steps -> (B, T - 1 + steps, K, S), the predictions of states
        2 ... T + steps; S = 5 for ``cholesky``, else 6
    Range:
        means in (-1, 1)
    Source: monkeynet sec 3.5; lee sec 4.2
    Differs: Monkey-Net's official code sees one state, not T; it has neither Cholesky factors nor
        affine maps
    """

    def __init__(
        self,
        *,
        num_landmarks: int,
        width: int = 1024,
        state: StateType = "cholesky",
        delay: int = 0,
        condition_key: str | None = None,
        condition_values: Sequence[str] | int = 0,
    ) -> None:
        super().__init__()
        self.state = state
        self.delay = delay
        state_dim = STATE_DIMS[state]
        self.gru = recurrent.GRU(state_dim * num_landmarks, width, batch_first=True)
        self.linear = nn.Linear(width, state_dim * num_landmarks)
        if condition_key:
            self.condition = Condition(condition_key, condition_values, self.gru.input_size)

    def forward(self, states: Tensor, steps: int, condition: Tensor | None = None) -> Tensor:
        context = at_least_float32(states).flatten(2)  # (B, T, S K)
        last = states.shape[1] - 1
        inputs = nn.functional.pad(context, (0, 0, 0, steps - 1 + self.delay))
        inputs = add_condition(inputs, self, condition)
        out = self.linear(self.gru(inputs)[0]).to(context.dtype)
        out = torch.cat((out[:, :last], out[:, last + self.delay :]), dim=1)
        mean, shape = out.unflatten(2, states.shape[2:]).tensor_split((2,), dim=-1)
        if self.state == "covariance":
            a = shape.unflatten(-1, (2, 2))
            shape = (a[..., :, None] * a[..., None, :]).sum(dim=-3).flatten(-2)  # A^T A
        return torch.cat((mean.tanh(), shape), dim=-1)
