"""Instance normalisation that is faster on a CPU."""

from __future__ import annotations

import torch
from torch import Tensor, nn


class InstanceNorm(nn.InstanceNorm2d):
    """Torch's own, but written out on a CPU, where it is several times as fast.

    Between convolutions with channels last, `torch.nn.functional.instance_norm` returns all pixels
    of a channel together, and the next convolution puts them back. The formula does not move them.
    In bfloat16 it would lose digits.
    """

    def forward(self, x: Tensor) -> Tensor:
        """Return the normalised maps.

        Shapes:
            (B, C, H, W) -> (B, C, H, W)

        Raises:
            ValueError: there is one pixel, in training.
        """
        pixels = x.shape[-2:].numel()
        if x.device.type != "cpu" or x.dtype == torch.bfloat16 or pixels == 1:
            return super().forward(x)
        x = x - x.mean(dim=(2, 3), keepdim=True)
        size = torch.linalg.vector_norm(x, dim=(2, 3), keepdim=True)
        scale = (size.square() / pixels + self.eps).rsqrt()
        if self.weight is None:
            return x * scale if x.requires_grad else x.mul_(scale)
        return torch.addcmul(self.bias.view(-1, 1, 1), x, scale * self.weight.view(-1, 1, 1))
