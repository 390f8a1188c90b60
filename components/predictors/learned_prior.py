"""SVG-LP's predictor: random numbers decide each step, and it learns which ones are likely."""

from __future__ import annotations

from collections.abc import Callable

import torch
from torch import Tensor, nn

from components.ops.grid import at_least_float32
from components.ops.landmark_states import NUMBERS, Kind
from components.ops.latent_noise import kl_divergence
from registry.roles import PREDICTORS

WIDEST = 10.0  # logarithm of a variance


@PREDICTORS.register_module("predictors/learned_prior")
class LearnedPrior(nn.Module):
    """An LSTM gets the last state and a latent vector, and returns the next change.

    Of a step whose outcome is known, a second LSTM reads the vector off that outcome. A third one
    guesses it from the states before; ``divergence`` tells how wrong it was.

    Args:
        num_landmarks: K.
        latent: numbers of the vector; 10 for moving digits, 24 for KTH, 64 for BAIR in the paper.
        width: channels of the LSTMs.
        depth: layers of the first one; the others have one.
        state: kind of state: mean and ``cholesky`` factor, or ``points`` alone.

    Shapes:
        states (B, T, K, S), steps, noise (B, T - 1 + steps, latent) -> (B, T - 1 + steps, K, S),
        the predictions of states 2 ... T + steps; ``look``, if given, maps a predicted state
        (B, 1, K S) to the one that the next step gets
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
        state: Kind = "cholesky",
    ) -> None:
        super().__init__()
        self.state, self.latent = state, latent
        numbers = NUMBERS[state] * num_landmarks
        self.lstm = nn.LSTM(2 * numbers + latent, width, depth, batch_first=True)
        self.linear = nn.Linear(width, numbers)
        self.prior, self.posterior = (nn.LSTM(numbers, width, batch_first=True) for _ in range(2))
        self.guess, self.tell = (nn.Linear(width, 2 * latent) for _ in range(2))
        self.divergence: Tensor | None = None

    def forward(
        self,
        states: Tensor,
        steps: int,
        noise: Tensor | None = None,
        look: Callable[[Tensor], Tensor] | None = None,
    ) -> Tensor:
        state = at_least_float32(states).flatten(2)  # (B, T, S K)
        past, future = state[:, :-1], state[:, 1:]
        if noise is None:
            shape = (len(state), past.shape[1] + steps, self.latent)
            noise = torch.randn(shape).to(state) if self.training else state.new_zeros(shape)
        known, unknown = noise.tensor_split((past.shape[1],), dim=1)

        told = _normal(self.tell(self.posterior(future)[0]))
        hidden, remembered = self.prior(past)
        self.divergence = kl_divergence(*told, *_normal(self.guess(hidden)))
        change = torch.diff(past, dim=1, prepend=past[:, :1])
        hidden, memory = self.lstm(torch.cat((past, change, _drawn(*told, known)), dim=-1))
        predicted = [past + self.linear(hidden)]

        before, now = state[:, -2:][:, :1], state[:, -1:]
        for drawn in unknown.unbind(dim=1):
            hidden, remembered = self.prior(now, remembered)
            vector = _drawn(*_normal(self.guess(hidden)), drawn[:, None])
            hidden, memory = self.lstm(torch.cat((now, now - before, vector), dim=-1), memory)
            predicted.append(now + self.linear(hidden))
            before, now = now, predicted[-1] if look is None else look(predicted[-1])
        return torch.cat(predicted, dim=1).unflatten(2, states.shape[2:])


def _normal(numbers: Tensor) -> tuple[Tensor, Tensor]:
    """Return mean and logarithm of the variance."""
    mean, spread = at_least_float32(numbers).chunk(2, dim=-1)
    return mean, spread.clamp(-WIDEST, WIDEST)


def _drawn(mean: Tensor, spread: Tensor, noise: Tensor) -> Tensor:
    return mean + (spread / 2).exp() * noise
