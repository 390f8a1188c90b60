"""SVG: frames become vectors, these are continued, and a decoder draws them."""

from __future__ import annotations

from typing import TYPE_CHECKING, Any

import torch
from torch import Tensor, nn

from registry.contract import Appearance, as_encoding, need
from registry.protocols import Decoder, Encoder, Predictor
from registry.roles import PREDICTORS

if TYPE_CHECKING:
    from registry.testing.example_inputs import Example


@PREDICTORS.register_module("predictors/svg")
class Svg(nn.Module):
    """encoder -> predictor -> decoder, which also sees the larger maps of an earlier frame.

    After the given frames, it reads those that it has drawn.

    Args:
        encoder: a frame to a vector and larger maps: ``encoders/embedding``.
        predictor: continues the vectors, taken as points: ``predictors/learned_prior``.
        decoder: ``decoders/embedding``.
        train_context: whose maps it sees: in the official code those of the frame before, but at
            most of this one.

    Shapes:
        frames (B, T, 3, H, W), steps, noise -> (B, T - 1 + steps, 3, H, W)
    Range:
        [0, 1]
    Source: svg sec 3; svg sec 4
    """

    def __init__(
        self, *, encoder: Encoder, predictor: Predictor, decoder: Decoder, train_context: int = 10
    ) -> None:
        super().__init__()
        self.encoder, self.predictor, self.decoder = encoder, predictor, decoder
        self.train_context, self.latent = train_context, predictor.latent
        self.divergence: Tensor | None = None

    def forward(self, frames: Tensor, steps: int, noise: Tensor | None = None) -> Tensor:
        states, levels = self._read(frames)
        last = min(self.train_context, frames.shape[1]) - 1
        joined = [level[:, last : last + 1] for level in levels]
        drawn: list[Tensor] = []

        def look(state: Tensor) -> Tensor:
            drawn.append(self._draw(state, joined))
            return self._read(drawn[-1])[0].flatten(2)

        call: Any = self.predictor  # with noise, and with frames between the steps
        ahead = call(states, steps, noise, look)[:, : frames.shape[1] - 1]
        self.divergence = self.predictor.divergence
        if ahead.shape[1]:
            before = torch.arange(ahead.shape[1], device=frames.device).clamp(max=last)
            drawn.insert(0, self._draw(ahead, [level[:, before] for level in levels]))
        return torch.cat(drawn, dim=1)

    def _read(self, frames: Tensor) -> tuple[Tensor, list[Tensor]]:
        """Return the vectors of frames as points (B, T, D / 2, 2), and their larger maps."""
        found, shape = as_encoding(self.encoder(frames.flatten(0, 1))), frames.shape[:2]
        levels = need(found, "levels", "encoders/embedding")
        return need(found, "maps").view(*shape, -1, 2), [x.unflatten(0, shape) for x in levels]

    def _draw(self, states: Tensor, levels: list[Tensor]) -> Tensor:
        """Return frames (B, T, 3, H, W) of states (B, T, ...), joined to the maps of others."""
        vectors = states.flatten(0, 1).flatten(1)[..., None, None]
        joined = Appearance(levels=tuple(level.flatten(0, 1) for level in levels))
        return self.decoder(vectors, joined).unflatten(0, states.shape[:2])

    def example(self, make: Example) -> tuple[Any, ...]:
        return make.clip(), 2
