"""SAVP's generator: each frame is the last one, warped by predicted kernels, plus new pixels."""

from typing import Any

import torch
from torch import Tensor, nn
from torch.nn import functional as F

from components.layers import recurrent
from components.layers.blocks import upsample2
from components.layers.conv import Conv2d
from components.layers.instance_norm import InstanceNorm
from components.ops.backend.transfer import upload
from components.ops.grid import at_least_float32
from components.ops.latent_noise import kl_divergence, reparameterize, split_gaussian
from registry.conditions import only_with
from registry.roles import PREDICTORS
from registry.testing.example_inputs import Example

KERNEL_SIZE = 5
NUM_KERNELS = 4  # predicted (CDNA) kernels
MIN_KERNEL_WEIGHT = 1e-12  # before a kernel is normalised

Memory = list[tuple[Tensor, Tensor] | None]


@PREDICTORS.register_module("predictors/savp")
@only_with("latent", lambda a: a.latent, "posterior_width")
class Savp(nn.Module):
    """A U-Net of convolutional LSTMs predicts kernels, new pixels and compositing masks.

    The network receives the last frame, the first frame and a latent vector. Where the next frame
    is known, a posterior network infers the vector from the last and the next frame; otherwise the
    vector is sampled from a standard normal distribution.

    Args:
        image_size: side of the frames, a multiple of 8.
        latent: dimension of the latent vector; 32 for KTH, 8 for BAIR. 0 for the deterministic
            variant.
        width: channels of the largest map; 32 in the official code.
        posterior_width: channels of the posterior network's first layer; 64 in the official code.
        train_context: number of ground-truth frames in training, after which predictions are fed
            back.

    Shapes:
        frames (B, T, 3, H, W), steps, noise (B, T - 1 + steps, latent)
        -> (B, T - 1 + steps, 3, H, W)
    Range:
        [0, 1]
    Source: savp sec 3
    Differs: the architecture is the official one for 64 pixels (maps of 32, 16 and 8), at any image
        size; in training, predicted frames are fed back from the start instead of by scheduled
        sampling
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
        self.latent = latent
        self.train_context = train_context
        self.divergence: Tensor | None = None
        w, z = width, latent
        encoder_specs = ((6, w, 5), (w, 2 * w, 3), (2 * w, 4 * w, 3))
        self.shrink = nn.ModuleList(_conv_block(a + z, b, kernel) for a, b, kernel in encoder_specs)
        self.grow = nn.ModuleList(
            _conv_block(a + z, b, 3) for a, b in ((4 * w, 2 * w), (4 * w, w), (2 * w, w))
        )
        lstm_widths = (w, 2 * w, 4 * w, 2 * w, w)
        self.memories = nn.ModuleList(_ConvLstm(inputs=c + z, width=c) for c in lstm_widths)
        self.kernels = nn.Linear(4 * w * (image_size // 8) ** 2, NUM_KERNELS * KERNEL_SIZE**2)
        self.paint = nn.Sequential(*_conv_block(w, w, 3), Conv2d(w, 3, 3, padding=1))
        self.features = _conv_block(w, w, 3)
        num_layers = NUM_KERNELS + 3  # the last frame, the first one and new pixels
        self.masks = Conv2d(w + 3 * num_layers, num_layers, 3, padding=1)
        if latent:
            p = posterior_width
            self.vectors = recurrent.LSTM(latent, latent, batch_first=True)
            self.posterior = nn.Sequential(
                *(Conv2d(6, p, 4, stride=2, padding=1), nn.LeakyReLU(0.2)),
                *(Conv2d(p, 2 * p, 4, stride=2, padding=1), InstanceNorm(2 * p)),
                *(nn.LeakyReLU(0.2), Conv2d(2 * p, 4 * p, 4, stride=2, padding=1)),
                *(InstanceNorm(4 * p), nn.LeakyReLU(0.2), nn.AdaptiveAvgPool2d(1)),
                *(nn.Flatten(), nn.Linear(4 * p, 2 * latent)),
            )

    def forward(self, frames: Tensor, steps: int, noise: Tensor | None = None) -> Tensor:
        real_frames = frames.unbind(dim=1)[: self.train_context if self.training else None]
        latents = self._sample_latents(frames, steps, noise)
        memory: Memory = [None] * len(self.memories)
        predicted: list[Tensor] = []
        for t, latent in enumerate(latents.unbind(dim=1)):
            image = real_frames[t] if t < len(real_frames) else predicted[-1]
            predicted.append(self._predict_frame(image, real_frames[0], latent, memory))
        return torch.stack(predicted, dim=1)

    def _sample_latents(self, frames: Tensor, steps: int, noise: Tensor | None) -> Tensor:
        """Return the latent vector (B, T - 1 + steps, latent) of each step."""
        batch = frames.shape[0]
        num_pairs = frames.shape[1] - 1
        shape = (batch, num_pairs + steps, self.latent)
        if noise is None:
            noise = upload(torch.randn(shape), frames) if self.training else frames.new_zeros(shape)
        if not self.latent:
            return noise
        if num_pairs:
            pairs = torch.cat((frames[:, :-1], frames[:, 1:]), dim=2).flatten(0, 1)
            posterior = self.posterior(2 * pairs - 1).unflatten(0, (batch, num_pairs))
            mean, log_var = split_gaussian(posterior)
            self.divergence = kl_divergence(mean, log_var, torch.zeros_like(mean), 0 * log_var)
            inferred = reparameterize(mean, log_var, noise[:, :num_pairs])
            noise = torch.cat((inferred, noise[:, num_pairs:]), dim=1)
        return self.vectors(noise)[0]

    def _predict_frame(
        self, image: Tensor, first: Tensor, latent: Tensor, memory: Memory
    ) -> Tensor:
        """Return the frame after ``image``; ``memory`` is updated."""
        x = torch.cat((image, first), dim=1)
        levels = []
        for index, layer in enumerate(self.shrink):
            x = F.avg_pool2d(layer(_concat_latent(x, latent)), 2)
            x = self._step_lstm(index, x, latent, memory)
            levels.append(x)
        kernels = at_least_float32(self.kernels(x.flatten(1)))
        kernels = kernels.unflatten(1, (NUM_KERNELS, KERNEL_SIZE, KERNEL_SIZE))
        centre = torch.zeros_like(kernels)
        centre[..., KERNEL_SIZE // 2, KERNEL_SIZE // 2] = 1
        kernels = (kernels + centre).clamp_min(MIN_KERNEL_WEIGHT)
        kernels = kernels / kernels.sum(dim=(2, 3), keepdim=True)
        for index, layer in enumerate(self.grow):
            if index:
                x = torch.cat((x, levels[-1 - index]), dim=1)
            x = layer(upsample2()(_concat_latent(x, latent)))
            if index < 2:
                x = self._step_lstm(3 + index, x, latent, memory)
        warped = apply_kernels(at_least_float32(image), kernels)
        synthesised = at_least_float32(self.paint(x)).sigmoid()
        others = torch.stack((image, first, synthesised.to(image.dtype)), dim=1)
        layers = torch.cat((warped, others.to(warped.dtype)), dim=1)  # (B, L, 3, H, W)
        mask_inputs = torch.cat((self.features(x), layers.flatten(1, 2).to(x.dtype)), dim=1)
        masks = at_least_float32(self.masks(mask_inputs)).softmax(dim=1)
        return (masks[:, :, None] * layers).sum(dim=1)

    def _step_lstm(self, index: int, x: Tensor, latent: Tensor, memory: Memory) -> Tensor:
        hidden, cell = self.memories[index](_concat_latent(x, latent), memory[index])
        memory[index] = (hidden, cell)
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
        input_gate, candidate, forget_gate, output_gate = gates.chunk(4, dim=1)
        cell = cell * (forget_gate + 1).sigmoid() + input_gate.sigmoid() * candidate.tanh()
        return self.last(cell).tanh() * output_gate.sigmoid(), cell


def _concat_latent(x: Tensor, latent: Tensor) -> Tensor:
    """Concatenate a latent vector to the channels of every pixel."""
    if not latent.shape[1]:
        return x
    return torch.cat((x, latent[..., None, None].expand(-1, -1, *x.shape[2:]).to(x.dtype)), dim=1)


def _conv_block(inputs: int, outputs: int, kernel: int) -> nn.Sequential:
    conv = Conv2d(inputs, outputs, kernel, padding=kernel // 2)
    return nn.Sequential(conv, InstanceNorm(outputs), nn.ReLU())


def apply_kernels(images: Tensor, kernels: Tensor) -> Tensor:
    """Filter every image with its own kernels, as in CDNA, with replicate padding.

    Shapes:
        images (B, C, H, W), kernels (B, N, k, k) with k odd -> (B, N, C, H, W)
    Source: savp sec 3
    """
    batch, num_kernels, kernel_size, _ = kernels.shape
    padded = F.pad(images, (kernel_size // 2,) * 4, mode="replicate").transpose(0, 1)  # (C, B, ...)
    filtered = F.conv2d(padded, kernels.reshape(-1, 1, kernel_size, kernel_size), groups=batch)
    return filtered.unflatten(1, (batch, num_kernels)).movedim(0, 2)
