"""SVG: encode frames to vectors, predict the next vectors, and decode them."""

from typing import Any

import torch
from torch import Tensor, nn

from registry.contract import Appearance, as_encoding, need
from registry.protocols import Decoder, Encoder, Predictor
from registry.roles import PREDICTORS
from registry.testing.example_inputs import Example


@PREDICTORS.register_module("predictors/svg")
class Svg(nn.Module):
    """encoder -> predictor -> decoder, with skip connections from an earlier frame.

    After the context frames, predicted frames are encoded and fed back.

    Args:
        encoder: a frame to a vector and larger maps: ``encoders/embedding``.
        predictor: predicts the next vectors, reshaped to points: ``predictors/learned_prior``.
        decoder: ``decoders/embedding``.
        train_context: number of context frames in training. As in the official code, skip
            connections come from the previous frame within the context, and from the last context
            frame afterwards.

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
        self.encoder = encoder
        self.predictor = predictor
        self.decoder = decoder
        self.train_context = train_context
        self.latent = predictor.latent
        self.divergence: Tensor | None = None

    def forward(self, frames: Tensor, steps: int, noise: Tensor | None = None) -> Tensor:
        states, levels = self._encode(frames)
        last = min(self.train_context, frames.shape[1]) - 1
        skips = [level[:, last : last + 1] for level in levels]
        generated: list[Tensor] = []

        def feedback(state: Tensor) -> Tensor:
            generated.append(self._decode(state, skips))
            return self._encode(generated[-1])[0].flatten(2)

        predictor: Any = self.predictor  # also takes noise and a feedback function
        context_predictions = predictor(states, steps, noise, feedback)[:, : frames.shape[1] - 1]
        self.divergence = self.predictor.divergence
        if context_predictions.shape[1]:
            times = torch.arange(context_predictions.shape[1], device=frames.device)
            skip_index = times.clamp(max=last)
            generated.insert(
                0, self._decode(context_predictions, [level[:, skip_index] for level in levels])
            )
        return torch.cat(generated, dim=1)

    def _encode(self, frames: Tensor) -> tuple[Tensor, list[Tensor]]:
        """Return the vectors of frames as points (B, T, D / 2, 2), and their larger maps."""
        encoding = as_encoding(self.encoder(frames.flatten(0, 1)))
        shape = frames.shape[:2]
        levels = need(encoding, "levels")
        return need(encoding, "maps").view(*shape, -1, 2), [x.unflatten(0, shape) for x in levels]

    def _decode(self, states: Tensor, levels: list[Tensor]) -> Tensor:
        """Return frames (B, T, 3, H, W) of states (B, T, ...), with the given skip connections."""
        vectors = states.flatten(0, 1).flatten(1)[..., None, None]
        appearance = Appearance(levels=tuple(level.flatten(0, 1) for level in levels))
        return self.decoder(vectors, appearance).unflatten(0, states.shape[:2])

    def example(self, make: Example) -> tuple[Any, ...]:
        return make.clip(), 2
