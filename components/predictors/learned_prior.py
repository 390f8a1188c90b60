"""SVG-LP's predictor: stochastic steps with a learned prior over their latent vectors."""

from collections.abc import Callable, Sequence

import torch
from torch import Tensor, nn

from components.layers import recurrent
from components.layers.condition import Condition, add_condition
from components.ops.backend.transfer import upload
from components.ops.grid import at_least_float32
from components.ops.landmark_states import STATE_DIMS, StateType
from components.ops.latent_noise import kl_divergence, reparameterize, split_gaussian
from registry.conditions import only_with
from registry.roles import PREDICTORS


@PREDICTORS.register_module("predictors/learned_prior")
@only_with("condition_key", lambda a: a.condition_key, "condition_values")
class LearnedPrior(nn.Module):
    """An LSTM gets the last state and a latent vector, and returns the next change.

    Where the next state is known, a second LSTM (the posterior) infers the latent vector from that
    state. A third LSTM (the prior) predicts the latent vector from earlier states. ``divergence``
    is the KL divergence of the posterior from the prior.

    Args:
        num_landmarks: K.
        latent: dimension of the latent vector; 10 for moving digits, 24 for KTH, 64 for BAIR in the
            paper.
        width: channels of the LSTMs.
        depth: layers of the main LSTM; the others have one.
        state: state type: mean and ``cholesky`` factor, or ``points`` alone.
        condition_key: key in ``Batch.extra`` of a clip's condition, such as its action; None for an
            unconditional predictor.
        condition_values: class names of a categorical condition, or the length of a vector
            condition.

    Shapes:
        states (B, T, K, S), steps, noise (B, T - 1 + steps, latent) -> (B, T - 1 + steps, K, S),
        the predictions of states 2 ... T + steps; ``feedback``, if given, maps a predicted state
        (B, 1, K S) to the input of the next step
    Source: svg sec 3
    Differs: it predicts the change, not the state
    """

    def __init__(
        self,
        *,
        num_landmarks: int,
        latent: int = 10,
        width: int = 256,
        depth: int = 2,
        state: StateType = "cholesky",
        condition_key: str | None = None,
        condition_values: Sequence[str] | int = 0,
    ) -> None:
        super().__init__()
        self.state = state
        self.latent = latent
        state_dim = STATE_DIMS[state] * num_landmarks
        self.lstm = recurrent.LSTM(2 * state_dim + latent, width, depth, batch_first=True)
        self.linear = nn.Linear(width, state_dim)
        self.prior, self.posterior = (
            recurrent.LSTM(state_dim, width, batch_first=True) for _ in range(2)
        )
        self.guess, self.tell = (nn.Linear(width, 2 * latent) for _ in range(2))
        self.divergence: Tensor | None = None
        if condition_key:
            self.condition = Condition(condition_key, condition_values, self.lstm.input_size)

    def forward(
        self,
        states: Tensor,
        steps: int,
        noise: Tensor | None = None,
        feedback: Callable[[Tensor], Tensor] | None = None,
        condition: Tensor | None = None,
    ) -> Tensor:
        state = at_least_float32(states).flatten(2)  # (B, T, S K)
        past, future = state[:, :-1], state[:, 1:]
        if noise is None:
            shape = (len(state), past.shape[1] + steps, self.latent)
            noise = upload(torch.randn(shape), state) if self.training else state.new_zeros(shape)
        past_noise, future_noise = noise.tensor_split((past.shape[1],), dim=1)

        posterior = split_gaussian(self.tell(self.posterior(future)[0]))
        hidden, prior_state = self.prior(past)
        self.divergence = kl_divergence(*posterior, *split_gaussian(self.guess(hidden)))
        velocity = torch.diff(past, dim=1, prepend=past[:, :1])
        inputs = torch.cat((past, velocity, reparameterize(*posterior, past_noise)), dim=-1)
        hidden, lstm_state = self.lstm(add_condition(inputs, self, condition))
        predicted = [past + self.linear(hidden)]

        previous, current = state[:, -2:][:, :1], state[:, -1:]
        for step_noise in future_noise.unbind(dim=1):
            hidden, prior_state = self.prior(current, prior_state)
            latent = reparameterize(*split_gaussian(self.guess(hidden)), step_noise[:, None])
            inputs = torch.cat((current, current - previous, latent), dim=-1)
            hidden, lstm_state = self.lstm(add_condition(inputs, self, condition), lstm_state)
            predicted.append(current + self.linear(hidden))
            previous = current
            current = predicted[-1] if feedback is None else feedback(predicted[-1])
        return torch.cat(predicted, dim=1).unflatten(2, states.shape[2:])
