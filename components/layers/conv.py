"""Convolutions that take fewer operations on a CPU; the results are torch's, up to rounding.

The algorithm depends on shapes and CPU type, never on a timing, so runs are reproducible. The
thresholds were measured with AVX2. With AVX-512, torch's convolutions can be more than twice as
fast as the matrix products that would replace them, so those CPUs use torch's.
"""

from collections.abc import Iterator
from contextlib import contextmanager

import torch
from torch import Tensor, nn
from torch.nn import functional as F

from components.ops.backend.tracing import is_traced
from components.ops.backend.winograd import winograd

MIN_WORK = 2**23  # batch pixels x inputs x outputs; below, overhead dominates
MAX_IM2COL_PIXELS = 64  # per batch; up to here, torch mostly spends its time repacking kernels
MIN_WINOGRAD_PIXELS = 512  # per batch; from here on, transforming the kernels pays off
MIN_CHANNELS = 40  # harmonic mean of inputs and outputs; from here on, Winograd pays off
MIN_TRAINED_CHANNELS = 32  # the same for trainable kernels, where torch is slowest

_enabled = torch.backends.cpu.get_cpu_capability() == "AVX2"


@contextmanager
def shortcuts(enabled: bool) -> Iterator[None]:
    """Turn the shortcuts on or off in all threads, to compare them with torch's convolutions."""
    global _enabled
    previous, _enabled = _enabled, enabled
    try:
        yield
    finally:
        _enabled = previous


class Conv2d(nn.Conv2d):
    """``nn.Conv2d`` that uses :func:`conv3x3` for dense 3x3 kernels with stride and padding 1."""

    def _conv_forward(self, input: Tensor, weight: Tensor, bias: Tensor | None) -> Tensor:
        dense = self.stride == self.padding == self.dilation == (1, 1) and self.groups == 1
        if dense and self.kernel_size == (3, 3) and self.padding_mode == "zeros":
            return conv3x3(input, weight, bias)
        return super()._conv_forward(input, weight, bias)


class TrainedPointwiseConv(nn.Conv2d):
    """A 1 x 1 ``nn.Conv2d`` whose training on one CPU thread takes about half the time."""

    def _conv_forward(self, input: Tensor, weight: Tensor, bias: Tensor | None) -> Tensor:
        if weight.requires_grad and torch.is_grad_enabled() and input.is_cpu and not is_traced():
            # A dilation changes nothing here, but makes torch use oneDNN also on one thread.
            return F.conv2d(input, weight, bias, self.stride, dilation=2, groups=self.groups)
        return super()._conv_forward(input, weight, bias)


def convert_pointwise_convs(network: nn.Module) -> None:
    """Give another library's network `TrainedPointwiseConv` layers, in place."""
    for module in network.modules():
        if type(module) is nn.Conv2d and (module.kernel_size, module.padding) == ((1, 1), (0, 0)):
            module.__class__ = TrainedPointwiseConv


class UpsampledConv(nn.Conv2d):
    """:func:`upsampled_conv3x3` as a layer, with the parameters of ``nn.Conv2d``."""

    def __init__(self, inputs: int, outputs: int) -> None:
        super().__init__(inputs, outputs, 3, padding=1)

    def _conv_forward(self, input: Tensor, weight: Tensor, bias: Tensor | None) -> Tensor:
        return upsampled_conv3x3(input, weight, bias)


def conv3x3(x: Tensor, weight: Tensor, bias: Tensor | None = None) -> Tensor:
    """Return ``F.conv2d(x, weight, bias, padding=1)``.

    Shapes:
        x (B, C, H, W), weight (D, C, 3, 3), bias (D,) -> (B, D, H, W)
    """
    if _can_use_shortcut(x, weight, MIN_WORK):
        outputs, inputs = weight.shape[:2]
        pixels = x.numel() // inputs
        if pixels <= MAX_IM2COL_PIXELS:
            patches = F.pad(x, (1, 1, 1, 1)).unfold(2, 3, 1).unfold(3, 3, 1).movedim(1, -1)
            kernels = weight.movedim(1, -1).flatten(1)
            return F.linear(patches.flatten(3), kernels, bias).movedim(-1, 1)
        trainable = weight.requires_grad and torch.is_grad_enabled()
        min_channels = min(MIN_CHANNELS, MIN_TRAINED_CHANNELS) if trainable else MIN_CHANNELS
        wide_enough = 2 * inputs * outputs >= min_channels * (inputs + outputs)
        if pixels >= MIN_WINOGRAD_PIXELS and wide_enough:
            return winograd(x, weight, bias)
    return F.conv2d(x, weight, bias, padding=1)


def upsampled_conv3x3(x: Tensor, weight: Tensor, bias: Tensor | None = None) -> Tensor:
    """Return :func:`conv3x3` of maps in which each pixel is repeated 2 x 2 times.

    Nearest-neighbour upsampling equals inserting zeros between pixels and summing over 2 x 2. That
    sum can come after the convolution, which then skips the zeros: three quarters of its work.

    Shapes:
        x (B, C, H, W), weight (D, C, 3, 3), bias (D,) -> (B, D, 2 H, 2 W)
    """
    if not _can_use_shortcut(x, weight, MIN_WORK // 8):
        return conv3x3(F.interpolate(x, scale_factor=2, mode="nearest"), weight, bias)
    if x[:, 0].numel() >= MIN_WINOGRAD_PIXELS:
        transposed = F.conv_transpose2d(x, weight.flip(2, 3).transpose(0, 1), stride=2)
    else:  # the same without copying the kernels
        taps = F.linear(x.flatten(2).mT, weight.movedim(1, -1).flatten(0, 2))
        taps = taps.unflatten(2, (-1, 9)).flip(3).flatten(2).mT
        transposed = F.fold(taps, (2 * x.shape[2] + 1, 2 * x.shape[3] + 1), 3, stride=2)
        transposed = transposed.contiguous(memory_format=torch.channels_last)
    summed = F.avg_pool2d(transposed, 2, stride=1, divisor_override=1)
    return summed if bias is None else summed.add_(bias[:, None, None])


def _can_use_shortcut(x: Tensor, weight: Tensor, min_work: int) -> bool:
    """Return whether a shortcut may be used: never while tracing or for invalid input."""
    if is_traced() or not (_enabled and x.is_cpu):
        return False
    autocast = torch.is_autocast_enabled("cpu")
    full_precision = x.dtype in (torch.float32, torch.float64) and not autocast
    valid_input = x.ndim == 4 and x.shape[1] == weight.shape[1] and x.dtype == weight.dtype
    return full_precision and valid_input and x.numel() * len(weight) >= min_work
