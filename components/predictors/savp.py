"""SAVP's generator: each frame is the last one, moved by a few kernels, with new pixels."""

from __future__ import annotations

from typing import TYPE_CHECKING, Any

import torch
from torch import Tensor, nn
from torch.nn import functional as F

from components.layers.blocks import upsample2
from components.layers.conv import Conv2d
from components.layers.instance_norm import InstanceNorm
from components.ops.grid import at_least_float32
from components.ops.image.dynamic_filters import apply_kernels
from components.ops.latent_noise import kl_divergence
from registry.roles import PREDICTORS

if TYPE_CHECKING:
    from registry.testing.example_inputs import Example

SIDE, MOVED = 5, 4  # of a kernel; kernels
LEAST = 1e-12  # of a kernel's numbers
WIDEST = 10.0  # logarithm of a variance

Memory = list[tuple[Tensor, Tensor] | None]


@PREDICTORS.register_module("predictors/savp")
class Savp(nn.Module):
    """A U-Net of convolutional LSTMs finds kernels, new pixels, and which of them to take where.

    It sees the last frame, the first one and a latent vector. Of a step whose outcome is known, the
    vector is read off both frames; otherwise it is drawn from a standard normal distribution.

    Args:
        image_size: side of the frames, a multiple of 8.
        latent: numbers of the vector; 32 for KTH, 8 for BAIR. 0 for the deterministic variant.
        width: channels of the largest map; 32 in the official code.
        posterior_width: the same of the network that reads the vector; 64 in the official code.
        train_context: frames that it sees in training before it goes on from its own.

    Shapes:
        frames (B, T, 3, H, W), steps, noise (B, T - 1 + steps, latent)
        -> (B, T - 1 + steps, 3, H, W)
    Range:
        [0, 1]
    Source: savp sec 3
    Differs: as in the official code for 64 pixels, which has maps of 32, 16 and 8 at any size here;
        in training, its own frames are fed back from the beginning instead of more and more often
    """

    def __init__(
        self,
        *,
        image_size: int,
        latent: int = 8,
        width: int = 32,
        posterior_width: int = 64,
        train_context: int = 10,
    ) -> None:
        super().__init__()
        self.latent, self.train_context = latent, train_context
        self.divergence: Tensor | None = None
        w, z = width, latent
        shrinking = ((6, w, 5), (w, 2 * w, 3), (2 * w, 4 * w, 3))
        self.shrink = nn.ModuleList(_layer(a + z, b, kernel) for a, b, kernel in shrinking)
        self.grow = nn.ModuleList(
            _layer(a + z, b, 3) for a, b in ((4 * w, 2 * w), (4 * w, w), (2 * w, w))
        )
        memories = (w, 2 * w, 4 * w, 2 * w, w)
        self.memories = nn.ModuleList(_ConvLstm(inputs=c + z, width=c) for c in memories)
        self.kernels = nn.Linear(4 * w * (image_size // 8) ** 2, MOVED * SIDE**2)
        self.paint = nn.Sequential(*_layer(w, w, 3), Conv2d(w, 3, 3, padding=1))
        self.features = _layer(w, w, 3)
        layers = MOVED + 3  # the last frame, the first one and new pixels
        self.masks = Conv2d(w + 3 * layers, layers, 3, padding=1)
        if latent:
            p = posterior_width
            self.vectors = nn.LSTM(latent, latent, batch_first=True)
            self.posterior = nn.Sequential(
                *(Conv2d(6, p, 4, stride=2, padding=1), nn.LeakyReLU(0.2)),
                *(Conv2d(p, 2 * p, 4, stride=2, padding=1), InstanceNorm(2 * p)),
                *(nn.LeakyReLU(0.2), Conv2d(2 * p, 4 * p, 4, stride=2, padding=1)),
                *(InstanceNorm(4 * p), nn.LeakyReLU(0.2), nn.AdaptiveAvgPool2d(1)),
                *(nn.Flatten(), nn.Linear(4 * p, 2 * latent)),
            )

    def forward(self, frames: Tensor, steps: int, noise: Tensor | None = None) -> Tensor:
        true = frames.unbind(dim=1)
        vectors = self._vectors(frames, steps, noise)
        memory: Memory = [None] * len(self.memories)
        found: list[Tensor] = []
        for t, vector in enumerate(vectors.unbind(dim=1)):
            known = t < (min(self.train_context, len(true)) if self.training else len(true))
            image = true[t] if known else found[-1]
            found.append(self._next(image, true[0], vector, memory))
        return torch.stack(found, dim=1)

    def _vectors(self, frames: Tensor, steps: int, noise: Tensor | None) -> Tensor:
        """Return the latent vector (B, T - 1 + steps, latent) of each step."""
        batch, count = frames.shape[0], frames.shape[1] - 1
        shape = (batch, count + steps, self.latent)
        if noise is None:
            noise = torch.randn(shape).to(frames) if self.training else frames.new_zeros(shape)
        if not self.latent:
            return noise
        if count:
            pairs = torch.cat((frames[:, :-1], frames[:, 1:]), dim=2).flatten(0, 1)
            told = at_least_float32(self.posterior(2 * pairs - 1)).unflatten(0, (batch, count))
            mean, spread = told.chunk(2, dim=-1)
            spread = spread.clamp(-WIDEST, WIDEST)
            self.divergence = kl_divergence(mean, spread, torch.zeros_like(mean), 0 * spread)
            known = mean + (spread / 2).exp() * noise[:, :count]
            noise = torch.cat((known, noise[:, count:]), dim=1)
        vectors: Tensor = self.vectors(noise)[0]
        return vectors

    def _next(self, image: Tensor, first: Tensor, vector: Tensor, memory: Memory) -> Tensor:
        """Return the frame after ``image``; ``memory`` is updated."""
        x, levels = torch.cat((image, first), dim=1), []
        for number, layer in enumerate(self.shrink):
            x = F.avg_pool2d(layer(_told(x, vector)), 2)
            x = self._remember(number, x, vector, memory)
            levels.append(x)
        kernels = at_least_float32(self.kernels(x.flatten(1))).unflatten(1, (MOVED, SIDE, SIDE))
        centre = torch.zeros_like(kernels)
        centre[..., SIDE // 2, SIDE // 2] = 1
        kernels = (kernels + centre).clamp_min(LEAST)
        kernels = kernels / kernels.sum(dim=(2, 3), keepdim=True)
        for number, layer in enumerate(self.grow):
            if number:
                x = torch.cat((x, levels[-1 - number]), dim=1)
            x = layer(upsample2()(_told(x, vector)))
            if number < 2:
                x = self._remember(3 + number, x, vector, memory)
        moved = apply_kernels(at_least_float32(image), kernels)
        painted = at_least_float32(self.paint(x)).sigmoid()
        others = torch.stack((image, first, painted.to(image.dtype)), dim=1)
        layers = torch.cat((moved, others.to(moved.dtype)), dim=1)  # (B, L, 3, H, W)
        seen = torch.cat((self.features(x), layers.flatten(1, 2).to(x.dtype)), dim=1)
        masks = at_least_float32(self.masks(seen)).softmax(dim=1)
        return (masks[:, :, None] * layers).sum(dim=1)

    def _remember(self, number: int, x: Tensor, vector: Tensor, memory: Memory) -> Tensor:
        hidden, cell = self.memories[number](_told(x, vector), memory[number])
        memory[number] = (hidden, cell)
        return hidden

    def example(self, make: Example) -> tuple[Any, ...]:
        return make.clip(), 2


class _ConvLstm(nn.Module):
    """An LSTM whose products are 5 x 5 convolutions, with normalised gates.

    Shapes:
        x (B, inputs, H, W), hidden and cell (B, width, H, W) or None -> hidden, cell
    """

    def __init__(self, *, inputs: int, width: int) -> None:
        super().__init__()
        self.width = width
        self.gates = Conv2d(inputs + width, 4 * width, 5, padding=2, bias=False)
        self.norm = nn.GroupNorm(4 * width, 4 * width)
        self.last = nn.GroupNorm(width, width)

    def forward(self, x: Tensor, memory: tuple[Tensor, Tensor] | None) -> tuple[Tensor, Tensor]:
        if memory is None:
            zeros = x.new_zeros(len(x), self.width, *x.shape[2:])
            memory = zeros, zeros
        hidden, cell = memory
        gates = self.norm(self.gates(torch.cat((x, hidden), dim=1)))
        enter, new, forget, leave = gates.chunk(4, dim=1)
        cell = cell * (forget + 1).sigmoid() + enter.sigmoid() * new.tanh()
        return self.last(cell).tanh() * leave.sigmoid(), cell


def _told(x: Tensor, vector: Tensor) -> Tensor:
    """Join a vector to every pixel."""
    if not vector.shape[1]:
        return x
    return torch.cat((x, vector[..., None, None].expand(-1, -1, *x.shape[2:]).to(x.dtype)), dim=1)


def _layer(inputs: int, outputs: int, kernel: int) -> nn.Sequential:
    conv = Conv2d(inputs, outputs, kernel, padding=kernel // 2)
    return nn.Sequential(conv, InstanceNorm(outputs), nn.ReLU())
