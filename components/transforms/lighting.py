"""Photometric augmentation: changes of exposure, lighting and camera, without geometry."""

from dataclasses import dataclass, replace

import torch
from torch import Tensor
from torch.nn import functional as F

from components.ops.backend.transfer import constant
from components.ops.per_item_random import ItemRandom
from registry.contract import Batch, need
from registry.roles import TRANSFORMS

BLUR_STD_PX = (0.3, 1.0)


@TRANSFORMS.register_module("transforms/lighting")
@dataclass(kw_only=True, eq=False)
class Lighting:
    """Change saturation, gamma, gain, sharpness and black level of the driving image; add noise.

    Setting an argument to 0 disables its effect.

    Args:
        gamma: the image is raised to a power whose logarithm is drawn from [-gamma, gamma].
        gain: the logarithm of the factor on all pixels is drawn from [-gain, gain].
        offset: the additive brightness offset is drawn from [-offset, offset].
        saturation: (min, max) of the saturation factor.
        color: standard deviation of the logarithm of a per-channel gain.
        shadow: standard deviation of the logarithm of a gain that varies smoothly over the image.
        blur: probability of a Gaussian blur of up to one pixel.
        noise: largest standard deviation of the noise of each pixel.
        invert: probability of taking the negative of the image.

    Shapes:
        Batch with driving (B, 3, H, W), seeds (B,) -> Batch
    Source: none
    """

    gamma: float = 0.5
    gain: float = 0.25
    offset: float = 0.08
    saturation: tuple[float, float] = (1.0, 1.0)
    color: float = 0.0
    shadow: float = 0.0
    blur: float = 0.0
    noise: float = 0.0
    invert: float = 0.0

    def __call__(self, batch: Batch, seeds: Tensor) -> Batch:
        image = need(batch, "driving")
        random = ItemRandom(seeds, 37, image.device)
        size = image.shape[-2:]
        gamma, log_gain, offset = (
            random.uniform(-limit, limit, 1, 1, 1) for limit in (self.gamma, self.gain, self.offset)
        )
        if tuple(self.saturation) != (1, 1):
            grey = image.mean(dim=1, keepdim=True)
            image = grey + (image - grey) * random.uniform(*self.saturation, 1, 1, 1)
        gain = (log_gain + self.color * random.normal(3, 1, 1)).exp()
        image = (image.clamp_min(1e-4).log() * gamma.exp()).exp() * gain
        if self.shadow:
            shadow = (self.shadow * random.normal(1, 3, 3)).exp()
            image = image * F.interpolate(shadow, size, mode="bilinear")
        if self.blur:
            is_blurred = random.uniform(0, 1) < self.blur
            image = _blur(image, torch.where(is_blurred, random.uniform(*BLUR_STD_PX), 0.01))
        if self.noise:
            offset = offset + random.uniform(0, self.noise, 1, 1, 1) * random.normal(1, *size)
        image = (image + offset).clamp(0, 1)
        if self.invert:
            image = torch.where(random.uniform(0, 1, 1, 1, 1) < self.invert, 1 - image, image)
        return replace(batch, driving=image)


def _blur(images: Tensor, std: Tensor) -> Tensor:
    """Blur each of the images (B, C, H, W) by a Gaussian with its own deviation (B,) in pixels."""
    kernel = (-constant([4, 1, 0, 1, 4], images) / (2 * std[:, None].square())).softmax(dim=1)
    kernel = kernel.repeat_interleave(images.shape[1], dim=0)[:, None, None]
    stacked = F.pad(images.flatten(0, 1)[None], (2, 2, 2, 2), mode="replicate")
    for weights in (kernel, kernel.mT):
        stacked = F.conv2d(stacked, weights, groups=len(kernel))
    return stacked.reshape(images.shape)
