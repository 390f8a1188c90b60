"""Instance normalisation that keeps the channels-last memory format."""

from typing import Any

import torch
from torch import Tensor, nn

from components.ops.backend.memory_format import match_memory_format
from components.ops.backend.tracing import is_exported
from components.ops.grid import at_least_float32


class InstanceNorm(nn.InstanceNorm2d):
    """``nn.InstanceNorm2d`` whose output is channels-last if its input is.

    torch's own layer returns the contiguous format, which then spreads through sums and
    concatenations, and which each convolution converts back. On a CPU and under ``torch.compile``,
    an explicit formula avoids both copies; on a CPU it is twice as fast. On a GPU without
    compiling, the formula would take many kernels, so torch's result is converted instead.

    Group norm with one channel per group is no substitute: it is slower, and loses half the digits.
    """

    def forward(self, x: Tensor) -> Tensor:
        """Return the normalised maps.

        Shapes:
            (B, C, H, W) -> (B, C, H, W)

        Raises:
            ValueError: there is one pixel, in training.
        """
        if is_exported() or x.shape[-2:].numel() == 1:
            return super().forward(x)
        if torch.compiler.is_compiling():
            return self._normalize(x)
        if not x.is_cpu:
            return match_memory_format(super().forward(x), x)
        return _InstanceNormFunction.apply(
            x, self.eps, *((self.weight, self.bias) if self.affine else ())
        )

    def _normalize(self, x: Tensor) -> Tensor:
        """Return the formula, which the compiler fuses in the memory format of its neighbours."""
        x_float = at_least_float32(x)
        variance, mean = torch.var_mean(x_float, dim=(2, 3), correction=0, keepdim=True)
        normalized = (x_float - mean) * (variance + self.eps).rsqrt()
        if self.affine:
            normalized = normalized * self.weight[:, None, None] + self.bias[:, None, None]
        return normalized.to(x.dtype)


class _InstanceNormFunction(torch.autograd.Function):
    @staticmethod
    def forward(ctx: Any, x: Tensor, eps: float, *affine: Tensor) -> Tensor:
        x_float = at_least_float32(x)
        mean = x_float.mean(dim=(2, 3), keepdim=True)
        centred = x_float - mean
        norm = torch.linalg.vector_norm(centred, dim=(2, 3), keepdim=True)
        scale = (norm.square() / x.shape[2:].numel() + eps).rsqrt()
        ctx.eps = eps
        ctx.save_for_backward(x, mean, scale, *affine[:1])
        if not affine:
            return centred.mul_(scale).to(x.dtype)
        weight, bias = (parameter[:, None, None] for parameter in affine)
        return centred.mul_(scale * weight).add_(bias).to(x.dtype)

    @staticmethod
    def backward(ctx: Any, grad: Tensor) -> tuple[Any, ...]:
        x, mean, scale, *affine = ctx.saved_tensors
        weight, output_mask = next(iter(affine), None), [True, bool(affine), bool(affine)]
        x, grad = (tensor.contiguous(memory_format=torch.channels_last) for tensor in (x, grad))
        # each image as a batch of its own: that kernel takes a third of the formula's time
        images = zip(grad.split(1), x.split(1), mean.flatten(1), scale.flatten(1))
        backward = torch.ops.aten.native_batch_norm_backward
        grads = [
            backward(image_grad, image, weight, None, None, *statistics, True, ctx.eps, output_mask)
            for image_grad, image, *statistics in images
        ]
        grad_x, *grad_affine = zip(*grads)
        return torch.cat(grad_x), None, *(sum(tensor) for tensor in grad_affine if affine)
