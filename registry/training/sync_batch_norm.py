"""Batch norm over the batches of all processes, on GPUs and on CPUs.

torch's ``SyncBatchNorm`` needs a GPU, and synchronises with the host in each layer in order to skip
processes with empty batches. No batch is empty here, so this version needs no host sync.
"""

from collections.abc import Iterator
from types import MethodType
from typing import Any, cast

import torch
from torch import Tensor, nn
from torch import distributed as dist
from torch.nn import functional as F
from torch.nn.modules.batchnorm import _BatchNorm


def synchronize_batch_norm(model: nn.Module) -> None:
    """Make a model's batch norm take its statistics from all processes while it trains.

    The layers keep their classes, parameters and buffers, and evaluate as before. In training, all
    processes must call the same layers in the same order. Layers with a ``forward`` of their own
    stay as they are, except for timm's ``BatchNormAct2d``.
    """
    for layer in filter(can_synchronize, find_batch_norms(model)):
        layer.forward = MethodType(_synchronized_forward, layer)  # type: ignore[method-assign]


def find_batch_norms(model: nn.Module) -> Iterator[_BatchNorm]:
    """Yield the batch norm layers of a model."""
    return (layer for layer in model.modules() if isinstance(layer, _BatchNorm))


def can_synchronize(layer: _BatchNorm) -> bool:
    """Return whether a layer has a known ``forward``, which a synchronised one can replace."""
    if type(layer).forward in (_BatchNorm.forward, nn.SyncBatchNorm.forward):
        return getattr(layer, "process_group", None) is None
    from timm.layers.norm_act import BatchNormAct2d  # slow to import

    return type(layer).forward is BatchNormAct2d.forward


def _synchronized_forward(layer: Any, x: Tensor) -> Tensor:
    if not (layer.training and dist.is_initialized()):
        return cast(Tensor, type(layer).forward(layer, x))
    layer._check_input_dim(x)
    mean, variance, count = _measure(x.detach())
    if layer.track_running_stats:
        layer.num_batches_tracked.add_(1)
        rate = 1 / layer.num_batches_tracked if layer.momentum is None else layer.momentum
        unbiased = variance * count / (count - 1)
        for running, value in ((layer.running_mean, mean), (layer.running_var, unbiased)):
            running.add_(rate * (value - running))
    weight = torch.ones_like(mean) if layer.weight is None else layer.weight.to(mean.dtype)
    bias = torch.zeros_like(mean) if layer.bias is None else layer.bias.to(mean.dtype)
    output: Tensor = _Normalize.apply(x, weight, bias, mean, variance, count, layer.eps)
    if type(layer).forward not in (_BatchNorm.forward, nn.SyncBatchNorm.forward):  # timm's
        output = layer.act(layer.drop(output))
    return output


def _measure(x: Tensor) -> tuple[Tensor, Tensor, Tensor]:
    """Return mean, biased variance and count of each channel, over all processes.

    Shapes:
        (B, C, ...) -> three of (C,), in float32 or wider
    """
    x = x.to(torch.promote_types(x.dtype, torch.float32))
    variance, mean = torch.var_mean(x, dim=[0, *range(2, x.ndim)], correction=0)
    count = torch.full_like(mean, x.numel() // x.shape[1])
    # Exchange each process's mean and variance, in a row of its own. Reducing sums of squares
    # instead would suffer catastrophic cancellation where the mean is large.
    rows = mean.new_zeros(dist.get_world_size(), 3, len(mean))
    rows[dist.get_rank()] = torch.stack((mean, variance, count))
    dist.all_reduce(rows)
    means, variances, counts = rows.unbind(1)
    count = counts.sum(0)
    shares = counts / count
    mean = (shares * means).sum(0)
    return mean, (shares * (variances + (means - mean).square())).sum(0), count


class _Normalize(torch.autograd.Function):
    """Batch norm with precomputed statistics, whose backward pass also differentiates them.

    Like torch's batch norm, it saves only its input activation for the backward pass.
    """

    @staticmethod
    def forward(
        ctx: Any,
        x: Tensor,
        weight: Tensor,
        bias: Tensor,
        mean: Tensor,
        variance: Tensor,
        count: Tensor,
        eps: float,
    ) -> Tensor:
        ctx.save_for_backward(x, weight, mean, variance, count)
        ctx.eps = eps
        return F.batch_norm(x, mean, variance, weight, bias, eps=eps)

    @staticmethod
    def backward(ctx: Any, grad: Tensor) -> tuple[Tensor | None, ...]:
        if torch.is_grad_enabled() and not torch.compiler.is_compiling():
            raise NotImplementedError(
                "synchronised batch norm has no second derivative, which a gradient penalty "
                "needs. Give that network another norm, or train in one process."
            )
        x, weight, mean, variance, count = ctx.saved_tensors
        inverse_std = (variance + ctx.eps).rsqrt()
        direct, grad_weight, grad_bias = torch.ops.aten.native_batch_norm_backward(
            grad, x, weight, mean, variance, mean, inverse_std, False, ctx.eps, [True] * 3
        )
        sums = torch.stack((grad_weight, grad_bias))
        dist.all_reduce(sums)
        # The gradient through the statistics is an affine function of the normalised input.
        slope, offset = (sums * (weight * inverse_std / count)).unbind()
        indirect = F.batch_norm(x, mean, variance, slope, offset, eps=ctx.eps)
        # The parameters get this process's gradients, which DDP averages like all others.
        return direct - indirect, grad_weight, grad_bias, None, None, None, None
