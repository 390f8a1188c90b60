"""Instance normalisation that is faster on a CPU."""

from __future__ import annotations

from typing import Any

import torch
from torch import Tensor, nn

from components.ops.backend.tracing import is_traced
from components.ops.grid import at_least_float32


class InstanceNorm(nn.InstanceNorm2d):
    """Torch's own, but written out on a CPU, where it is twice as fast.

    Between convolutions with channels last, `torch.nn.functional.instance_norm` returns all pixels
    of a channel together, and the next convolution puts them back. The formula does not move them.
    Neither does group norm, but it loses half of the digits.
    """

    def forward(self, x: Tensor) -> Tensor:
        """Return the normalised maps.

        Shapes:
            (B, C, H, W) -> (B, C, H, W)

        Raises:
            ValueError: there is one pixel, in training.
        """
        if is_traced() or not x.is_cpu or x.shape[-2:].numel() == 1:
            return super().forward(x)
        return _Normalised.apply(x, self.eps, *((self.weight, self.bias) if self.affine else ()))


class _Normalised(torch.autograd.Function):
    @staticmethod
    def forward(ctx: Any, x: Tensor, eps: float, *affine: Tensor) -> Tensor:
        precise = at_least_float32(x)
        mean = precise.mean(dim=(2, 3), keepdim=True)
        centred = precise - mean
        size = torch.linalg.vector_norm(centred, dim=(2, 3), keepdim=True)
        scale = (size.square() / x.shape[2:].numel() + eps).rsqrt()
        # the result, for registry/training/rematerialize.py; copies, since train.fsdp empties parameters
        shift = [each.clone()[:, None, None] for each in affine]
        ctx.again = lambda x, mean, scale, *_: _scaled(x - mean, scale, *shift).to(x.dtype)
        ctx.eps = eps
        ctx.save_for_backward(x, mean, scale, *affine[:1])
        return _scaled(centred, scale, *shift).to(x.dtype)

    @staticmethod
    def backward(ctx: Any, grad: Tensor) -> tuple[Any, ...]:
        x, mean, scale, *affine = ctx.saved_tensors
        weight, wanted = next(iter(affine), None), [True, bool(affine), bool(affine)]
        x, grad = (each.contiguous(memory_format=torch.channels_last) for each in (x, grad))
        # each image as a batch of its own: that kernel takes a third of the formula's time
        found = [
            torch.ops.aten.native_batch_norm_backward(
                given, image, weight, None, None, middle, factor, True, ctx.eps, wanted
            )
            for given, image, middle, factor in zip(
                grad.split(1), x.split(1), mean.flatten(1), scale.flatten(1)
            )
        ]
        of_x, *of_affine = zip(*found)
        return torch.cat(of_x), None, *(sum(each) for each in of_affine if affine)


def _scaled(centred: Tensor, scale: Tensor, *affine: Tensor) -> Tensor:
    return centred.mul_(scale * affine[0]).add_(affine[1]) if affine else centred.mul_(scale)
