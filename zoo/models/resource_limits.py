"""Limits on memory and computation while an untrusted architecture is built and run once.

Before each call into torch, the size of its result is computed from its arguments, so memory beyond
the limits is never requested. Meta tensors would serve too, but they take seconds to import and
have no values.
"""

import math
import weakref
from collections.abc import Callable, Iterator, Sequence
from itertools import zip_longest
from typing import Any

import torch
from torch import Tensor
from torch.nn import functional
from torch.overrides import TorchFunctionMode

from zoo.errors import IntegrityError

MAX_TENSORS = 1 << 14  # parameters and buffers of one model
MAX_CALLS = 1 << 15  # torch calls of one prediction; the built-in models make under 2,000
MAX_CONV_MULTIPLY_ADDS = 1 << 24  # a trial computes larger convolutions at one position only
MULTIPLY_ADD_COST = 1 / 32  # relative to writing one element


class ResourceLimits(TorchFunctionMode):
    """A context in which this thread's torch calls raise ``IntegrityError`` above a limit.

    Args:
        message: the text of the error.
        max_elements: the most tensor elements that one call may allocate.
        max_total_elements: the same for all calls together; multiply-adds count towards it.
        trial: True for a trial forward pass, in which only shapes matter: an expensive convolution
            is computed at its centre alone, and that value is repeated. False for building a model,
            where only factory calls (those without tensor arguments) count.
    """

    def __init__(
        self, message: str, max_elements: int, max_total_elements: int, *, trial: bool
    ) -> None:
        super().__init__()
        self.message = message
        self.max_elements = max_elements
        self.trial = trial
        self.remaining_calls = MAX_CALLS if trial else MAX_TENSORS
        self.remaining_work = float(max_total_elements)
        self.remaining_memory = 2 * max_elements  # elements of results that exist at the same time
        self.live_results: dict[int, weakref.ref[Tensor]] = {}

    def __torch_function__(self, func: Any, types: Any, args: Any = (), kwargs: Any = None) -> Any:
        kwargs = kwargs or {}
        inputs = list(_iter_leaves(Tensor, (args, kwargs)))
        if inputs and not self.trial:
            return func(*args, **kwargs)
        name = getattr(func, "__name__", "")
        num_elements, work = _output_elements(name, inputs, args, kwargs), 0.0
        if self.trial:
            work = _multiply_adds(name, num_elements, inputs) * MULTIPLY_ADD_COST
            if name in CONVOLUTIONS and work > MAX_CONV_MULTIPLY_ADDS * MULTIPLY_ADD_COST:
                work = 0.0
                func = _conv_at_center
        self.remaining_calls -= 1
        self.remaining_work -= max(num_elements, work)
        exhausted = min(self.remaining_calls, self.remaining_work, self.remaining_memory) < 0
        if exhausted or num_elements > self.max_elements:
            raise IntegrityError(self.message)
        result = func(*args, **kwargs)
        if self.trial and isinstance(result, Tensor):
            self._track_memory(result)
        return result

    def _track_memory(self, result: Tensor) -> None:
        """Count a result's memory until it is freed."""
        num_elements = min(
            result.numel(), result.untyped_storage().nbytes() // result.element_size()
        )

        def release(_: Any, key: int = id(result)) -> None:
            if self.live_results.pop(key, None) is not None:
                self.remaining_memory += num_elements

        if id(result) not in self.live_results:
            self.live_results[id(result)] = weakref.ref(result, release)
            self.remaining_memory -= num_elements


def _iter_leaves[T](kind: type[T], node: Any) -> Iterator[T]:
    """Yield the values of one type in nested tuples, lists and dicts."""
    if isinstance(node, kind):
        yield node
    elif isinstance(node, (tuple, list, dict)):
        for value in node.values() if isinstance(node, dict) else node:
            yield from _iter_leaves(kind, value)


def _output_elements(name: str, inputs: Sequence[Tensor], args: Any, kwargs: Any) -> int:
    """Return an upper bound on the elements of a call's result; torch reports invalid calls."""
    if rule := OUTPUT_SIZE_RULES.get(name.strip("_")):
        try:
            return int(rule(*args, **kwargs))
        except TypeError, ValueError, IndexError, AttributeError, ArithmeticError:
            pass
    try:  # most functions broadcast their arguments
        return math.prod(_broadcast_shapes(*(tensor.shape for tensor in inputs)))
    except ValueError:
        return max((tensor.numel() for tensor in inputs), default=0)


def _multiply_adds(name: str, num_elements: int, inputs: Sequence[Tensor]) -> float:
    """Return about how many multiply-adds a product takes; 0 for other functions."""
    if len(inputs) < 2 or not inputs[0].ndim or not inputs[1].ndim:
        return 0
    if name in CONVOLUTIONS:
        return num_elements * inputs[1].numel() / max(len(inputs[1]), 1)
    return num_elements * inputs[0].shape[-1] if name.strip("_") in PRODUCTS else 0


def _broadcast_shapes(*shapes: Sequence[int]) -> tuple[int, ...]:
    """Like torch.broadcast_shapes, but without its import of sympy, which takes half a second."""
    groups = [set(sizes) - {1} for sizes in zip_longest(*map(reversed, shapes), fillvalue=1)]
    if any(len(group) > 1 for group in groups):
        raise ValueError("these shapes cannot be broadcast")
    return tuple(group.pop() if group else 1 for group in reversed(groups))


def _to_tuple(value: Any, count: int) -> tuple[Any, ...]:
    return (
        tuple(value) * (count // len(value))
        if isinstance(value, (tuple, list))
        else (value,) * count
    )


# Each _numel_* function has the signature of the torch functions that OUTPUT_SIZE_RULES maps to it.


def _numel_factory(*size: Any, **kwargs: Any) -> int:
    return math.prod(_iter_leaves(int, [size, kwargs.get("size", ())]))


def _numel_from_size(size: Any, *_: Any, **__: Any) -> int:
    return math.prod(_iter_leaves(int, (size,)))


def _numel_random(*args: Any, size: Any = None, **_: Any) -> int:
    """For randint and normal, whose integer arguments are values and not sizes."""
    return math.prod(
        _iter_leaves(int, size or next(arg for arg in args if isinstance(arg, (tuple, list))))
    )


def _numel_arange(*args: float, start: float = 0, end: float = 0, step: float = 1, **_: Any) -> int:
    first, last, increment = (*((0,) if len(args) == 1 else ()), *args, *(start, end, step))[:3]
    return math.ceil(abs((last - first) / (increment if len(args) == 3 else step)))


def _numel_interpolate(
    input: Tensor, size: Any = None, scale_factor: Any = None, *_: Any, **__: Any
) -> int:
    sizes = input.shape[2:]
    output_sizes = _to_tuple(size, len(sizes))
    if size is None:
        factors = _to_tuple(scale_factor, len(sizes))
        output_sizes = tuple(math.ceil(length * factor) for length, factor in zip(sizes, factors))
    return int(math.prod(input.shape[:2]) * math.prod(output_sizes))


def _numel_pad(input: Tensor, pad: Sequence[int], *_: Any, **__: Any) -> int:
    shape = list(input.shape)
    for i in range(len(pad) // 2):
        shape[-1 - i] += pad[2 * i] + pad[2 * i + 1]
    return math.prod(shape)


def _numel_repeat(input: Tensor, *counts: Any, **kwargs: Any) -> int:
    return input.numel() * math.prod(_iter_leaves(int, [counts, *kwargs.values()]))


def _numel_repeat_interleave(input: Tensor, repeats: Any, *_: Any, **__: Any) -> int:
    return input.numel() * (repeats if isinstance(repeats, int) else int(repeats.max()))


def _numel_matmul(input: Tensor, other: Tensor, **_: Any) -> int:
    rows, columns = input.shape[-2:-1], other.shape[-1:] if other.ndim > 1 else ()
    return math.prod((*_broadcast_shapes(input.shape[:-2], other.shape[:-2]), *rows, *columns))


def _numel_einsum(equation: str, *args: Any) -> int:
    left, _, right = equation.replace(" ", "").partition("->")
    operands = list(_iter_leaves(Tensor, args))
    sizes = {
        k: n
        for subscripts, tensor in zip(left.split(","), operands)
        for k, n in zip(subscripts, tensor.shape)
    }
    return math.prod(sizes[letter] for letter in right)


def _numel_one_hot(input: Tensor, num_classes: int = -1) -> int:
    return input.numel() * (int(input.max()) + 1 if num_classes < 0 else num_classes)


def _numel_grid_sample(input: Tensor, grid: Tensor, *_: Any, **__: Any) -> int:
    return math.prod((*input.shape[:2], *grid.shape[1:-1]))


def _numel_affine_grid(theta: Tensor, size: Sequence[int], *_: Any, **__: Any) -> int:
    return len(theta) * math.prod(size[2:]) * len(size[2:])


def _numel_index_select(input: Tensor, dim: int, index: Tensor, *_: Any, **__: Any) -> int:
    return input.numel() // max(input.shape[dim], 1) * index.numel()


def _numel_getitem(input: Tensor, index: Any) -> int:
    if isinstance(index, Tensor) and index.dtype != torch.bool:
        return index.numel() * math.prod(input.shape[1:])
    return max([input.numel(), *(tensor.numel() for tensor in _iter_leaves(Tensor, index))])


def _numel_adaptive_pool(input: Tensor, output_size: Any, *_: Any, **__: Any) -> int:
    return math.prod(input.shape[:2]) * math.prod(
        length if target is None else target
        for length, target in zip(input.shape[2:], _to_tuple(output_size, input.ndim - 2))
    )


def _numel_conv(
    input: Tensor,
    weight: Tensor,
    bias: Any = None,
    stride: Any = 1,
    padding: Any = 0,
    dilation: Any = 1,
    groups: int = 1,
) -> int:
    return math.prod(_conv_output_shape(input, weight, stride, padding, dilation))


def _conv_output_shape(
    input: Tensor, weight: Tensor, stride: Any, padding: Any, dilation: Any
) -> list[int]:
    """Return the shape of a convolution's result."""
    sizes = input.shape[2:]
    strides, dilations = _to_tuple(stride, len(sizes)), _to_tuple(dilation, len(sizes))
    if padding == "same":
        return [len(input), len(weight), *sizes]
    paddings = _to_tuple(0 if padding == "valid" else padding, len(sizes))
    return [
        *(len(input), len(weight)),
        *(
            max((length + 2 * pad_i - dilation_i * (kernel - 1) - 1) // stride_i + 1, 0)
            for length, pad_i, dilation_i, kernel, stride_i in zip(
                sizes, paddings, dilations, weight.shape[2:], strides
            )
        ),
    ]


def _numel_conv_transpose(
    input: Tensor,
    weight: Tensor,
    bias: Any = None,
    stride: Any = 1,
    padding: Any = 0,
    output_padding: Any = 0,
    groups: int = 1,
    dilation: Any = 1,
) -> int:
    sizes = [
        (length - 1) * stride_i - 2 * pad_i + dilation_i * (kernel - 1) + output_pad + 1
        for length, stride_i, pad_i, dilation_i, kernel, output_pad in zip(
            input.shape[2:],
            *(_to_tuple(argument, input.ndim - 2) for argument in (stride, padding, dilation)),
            weight.shape[2:],
            _to_tuple(output_padding, input.ndim - 2),
        )
    ]
    return int(len(input) * weight.shape[1] * groups * math.prod(max(n, 0) for n in sizes))


def _conv_at_center(
    input: Tensor,
    weight: Tensor,
    bias: Tensor | None = None,
    stride: Any = 1,
    padding: Any = 0,
    dilation: Any = 1,
    groups: int = 1,
) -> Tensor:
    """Return a convolution's result with the value at its centre repeated everywhere."""
    convolve = (functional.conv1d, functional.conv2d, functional.conv3d)[weight.ndim - 3]
    steps = _iter_leaves(int, [stride, dilation])
    if min([0, *_iter_leaves(int, [padding])]) < 0 or min([1, *steps]) < 1:
        return convolve(input, weight, bias, stride, padding, dilation, groups)  # torch raises
    shape = _conv_output_shape(input, weight, stride, padding, dilation)
    dilations = _to_tuple(dilation, input.ndim - 2)
    for axis, (dilation_i, kernel) in enumerate(zip(dilations, weight.shape[2:]), start=2):
        extent = dilation_i * (kernel - 1) + 1
        shortfall = max(extent - input.shape[axis], 0)  # a kernel larger than the image
        pad = [0, 0] * (input.ndim - 1 - axis) + [0, shortfall]
        input = functional.pad(input, pad) if shortfall else input
        input = input.narrow(axis, (input.shape[axis] - extent) // 2, extent)
    return convolve(input, weight, bias, 1, 0, dilation, groups).expand(shape).contiguous()


CONVOLUTIONS = ("conv1d", "conv2d", "conv3d")
PRODUCTS = ("matmul", "rmatmul", "mm", "bmm", "linear", "einsum", "cdist")
# torch function -> elements of its result, for those whose result may be larger than their inputs
OUTPUT_SIZE_RULES: dict[str, Callable[..., int]] = {
    **dict.fromkeys(("zeros", "ones", "empty", "rand", "randn"), _numel_factory),
    **dict.fromkeys(("new_zeros", "new_ones", "new_empty"), _numel_factory),  # it skips tensors
    "full": _numel_from_size,
    "new_full": lambda self, size, *_, **__: _numel_from_size(size),
    "randint": _numel_random,
    "normal": _numel_random,
    "randperm": _numel_from_size,
    "arange": _numel_arange,
    "eye": lambda n, m=None, **_: n * (n if m is None else m),
    **dict.fromkeys(("linspace", "logspace"), lambda start, end, steps, *_, **__: steps),
    **dict.fromkeys(("interpolate", "upsample"), _numel_interpolate),
    "pad": _numel_pad,
    "repeat": _numel_repeat,
    "tile": _numel_repeat,
    "repeat_interleave": _numel_repeat_interleave,
    **dict.fromkeys(("matmul", "mm", "bmm"), _numel_matmul),
    "linear": lambda input, weight, *_: math.prod(input.shape[:-1]) * len(weight),
    "einsum": _numel_einsum,
    "cdist": lambda x1, x2, *_, **__: math.prod(x1.shape[:-1]) * x2.shape[-2],
    **dict.fromkeys(("outer", "ger", "kron"), lambda input, other: input.numel() * other.numel()),
    "one_hot": _numel_one_hot,
    "grid_sample": _numel_grid_sample,
    "affine_grid": _numel_affine_grid,
    **dict.fromkeys(
        ("cat", "concat", "stack", "hstack", "vstack", "dstack"),
        lambda tensors, *_, **__: sum(tensor.numel() for tensor in tensors),
    ),
    "index_select": _numel_index_select,
    "gather": lambda input, dim, index, **_: index.numel(),
    "getitem": _numel_getitem,
    "embedding": lambda input, weight, *_, **__: input.numel() * weight.shape[1],
    **dict.fromkeys(("adaptive_avg_pool2d", "adaptive_max_pool2d"), _numel_adaptive_pool),
    **dict.fromkeys(
        ("diag", "diag_embed"), lambda input, *_, **__: input.numel() * input.shape[-1]
    ),
    **dict.fromkeys(CONVOLUTIONS, _numel_conv),
    **dict.fromkeys(
        ("conv_transpose1d", "conv_transpose2d", "conv_transpose3d"), _numel_conv_transpose
    ),
}
