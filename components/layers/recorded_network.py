"""Record the operations of a small convolutional network, with its batch norms folded.

Such a network spends much of its time between the convolutions. Its record runs in torch, or
becomes an ONNX graph.
"""

from __future__ import annotations

import inspect
from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass
from typing import Any, NamedTuple

import torch
from torch import Tensor
from torch.nn import functional as F
from torch.nn.utils import fuse_conv_bn_weights
from torch.overrides import TorchFunctionMode

from components.layers.conv import shortcuts

Forward = Callable[[Tensor], Sequence[Tensor]]

ELEMENTWISE = {"add": "Add", "add_": "Add", "sub": "Sub", "div": "Div", "relu": "Relu"}
CONV_ARGUMENTS = {"stride": (1, 1), "padding": (0, 0), "dilation": (1, 1), "groups": 1}
FUNCTIONS: dict[str, Callable[..., Tensor]] = {
    "Add": torch.add,
    "Conv": F.conv2d,
    "Div": torch.div,
    "Relu": torch.relu,
    "Resize": F.interpolate,
    "Sub": torch.sub,
}


class Operation(NamedTuple):
    """One step of a network.

    Attributes:
        name: as in ONNX.
        inputs: constants, and the numbers of earlier results. Result 0 is the images.
        options: further arguments of its function in torch.
    """

    name: str
    inputs: tuple[int | Tensor, ...]
    options: Mapping[str, Any]


@dataclass(frozen=True)
class RecordedNetwork:
    """The operations of a network, and the numbers of the results that it returns."""

    operations: Sequence[Operation]
    outputs: Sequence[int]

    def __call__(self, images: Tensor) -> tuple[Tensor, ...]:
        """Return what the network does for images (B, C, H, W)."""
        results = [images.contiguous(memory_format=torch.channels_last)]
        for name, inputs, options in self.operations:
            tensors = (results[each] if isinstance(each, int) else each for each in inputs)
            results.append(FUNCTIONS[name](*tensors, **options))
        return tuple(results[each] for each in self.outputs)


def record_network(forward: Forward, example: Tensor) -> RecordedNetwork:
    """Return the record of a network in evaluation mode, from one call on images (1, C, H, W).

    Raises:
        ValueError: it does more than convolve, normalise, add, rectify and repeat pixels.
    """
    recorder = _Recorder(example)
    with torch.no_grad(), shortcuts(False), recorder:
        outputs = forward(example)
    return RecordedNetwork(recorder.operations, [recorder.numbers[id(each)] for each in outputs])


class _Recorder(TorchFunctionMode):
    def __init__(self, images: Tensor) -> None:
        super().__init__()
        self.operations: list[Operation] = []
        self.numbers = {id(images): 0}
        self._results = [images]  # they stay alive, so that no id is used twice

    def __torch_function__(self, func: Any, types: Any, args: Any = (), kwargs: Any = None) -> Any:
        kwargs = kwargs or {}
        result = func(*args, **kwargs)
        if isinstance(result, Tensor) and any(id(each) in self.numbers for each in args):
            self._record(func, args, kwargs, result)
            self.numbers[id(result)] = len(self.operations)
            self._results.append(result)
        return result

    def _record(self, func: Any, args: Any, kwargs: dict[str, Any], result: Tensor) -> None:
        name = getattr(func, "__name__", "")
        if func is F.batch_norm:
            self._fold(**inspect.signature(func).bind(*args, **kwargs).arguments)
        elif func is F.conv2d:
            images, weight, bias, *others = args
            options = CONV_ARGUMENTS | dict(zip(CONV_ARGUMENTS, others)) | kwargs
            bias = weight.new_zeros(len(weight)) if bias is None else bias
            self._append("Conv", (images, weight, bias), options)
        elif func is F.interpolate and kwargs.get("mode") == "nearest":
            factor, remainder = divmod(result.shape[-1], args[0].shape[-1])
            if remainder or result.shape[-2] != factor * args[0].shape[-2]:
                raise ValueError("the network enlarges its maps by a fraction.")
            self._append("Resize", args[:1], {"scale_factor": factor})
        elif name in ELEMENTWISE and kwargs.keys() <= {"inplace"}:
            self._append(ELEMENTWISE[name], args, {})
        else:
            raise ValueError(f"the network has an operation {name}.")

    def _append(self, name: str, inputs: Sequence[Any], options: Mapping[str, Any]) -> None:
        known = self.numbers
        references = (known[id(x)] if id(x) in known else _to_constant(x) for x in inputs)
        self.operations.append(Operation(name, tuple(references), options))

    def _fold(self, input: Tensor, running_mean: Tensor, running_var: Tensor, **norm: Any) -> None:
        """Let the last convolution also do the work of the batch norm after it."""
        is_last = self.operations and self.numbers[id(input)] == len(self.operations)
        if norm["training"] or not is_last or self.operations[-1].name != "Conv":
            raise ValueError("the network has a batch norm that follows no convolution.")
        images, *parameters = self.operations[-1].inputs
        statistics = running_mean, running_var, norm["eps"], norm["weight"], norm["bias"]
        folded = map(_to_constant, fuse_conv_bn_weights(*parameters, *statistics))  # type: ignore[call-arg, arg-type]
        self.operations[-1] = self.operations[-1]._replace(inputs=(images, *folded))
        del self.numbers[id(input)]  # that result no longer exists


def _to_constant(values: Any) -> Tensor:
    constant = torch.as_tensor(values).detach().clone()
    is_maps = constant.ndim == 4
    return constant.contiguous(memory_format=torch.channels_last) if is_maps else constant
