"""Build and run networks for the shapes of their outputs alone, at a fraction of the cost."""

from __future__ import annotations

import inspect
import traceback
from typing import Any

import torch
from torch import Tensor, nn
from torch.overrides import TorchFunctionMode

CONVOLUTIONS = (torch.conv2d, torch.conv3d, torch.conv_transpose2d)
RANDOM_FILLS = ("kaiming_uniform_", "kaiming_normal_", "uniform_", "normal_", "erfinv_")
MIN_KERNEL_DIMS = 4  # of a convolution's weight
CALLERS_OF_PARTS = ("registry.build", "registry.composition.")
KNOWN_PACKAGES = ("registry", "components", "torch", "torchvision", "timm")


class ShapesOnly(TorchFunctionMode):
    """Within it, a convolution gives noise of the right shape, and no weights are drawn for it.

    Everything else is computed, so a part may still branch on values, which the device ``meta``
    would forbid. A network that was built within it is of no use outside.
    """

    def __torch_function__(self, func: Any, types: Any, args: Any = (), kwargs: Any = None) -> Any:
        kwargs = kwargs or {}
        first = args[0] if args else kwargs.get("tensor")
        if not isinstance(first, Tensor) or torch.is_grad_enabled():
            return func(*args, **kwargs)
        is_convolution = func in CONVOLUTIONS and len(args) > 1 and first.ndim == args[1].ndim
        if is_convolution and not _is_called_by_plugin():
            return _skip_convolution(func, args, kwargs)
        is_kernel = isinstance(first, nn.Parameter) and first.ndim >= MIN_KERNEL_DIMS
        is_random_fill = is_kernel and getattr(func, "__name__", "") in RANDOM_FILLS
        if is_random_fill and not _is_called_by_plugin():
            return first.zero_()
        return func(*args, **kwargs)


def _is_called_by_plugin() -> bool:
    """Return whether a user's code waits for the result, which it might keep for its training."""
    for frame, _ in traceback.walk_stack(inspect.currentframe()):
        module = str(frame.f_globals.get("__name__"))
        is_mode = frame.f_code.co_name == "__torch_function__" or module == __name__
        if module.startswith(CALLERS_OF_PARTS) and not is_mode:
            return False
        if module.partition(".")[0] not in KNOWN_PACKAGES:
            return True
    return False


def _skip_convolution(func: Any, args: Any, kwargs: Any) -> Any:
    images, *others = args
    try:
        empty = func(images[:0], *others, **kwargs)  # an empty batch is checked like any other
    except RuntimeError:
        return func(*args, **kwargs)  # so that the error has the true shapes
    shape = (len(images), *empty.shape[1:])
    row = empty.new_empty(shape[-1]).uniform_()  # drawing every value would take much longer
    return row.expand(shape).contiguous()
