"""Run a small convolutional network faster on a CPU: in ONNX Runtime, or else from its record.

Such a network spends much of its time between the convolutions, so its operations are recorded,
with the batch norms folded. The ONNX graph is written from that record in milliseconds, where the
ten seconds of ``torch.onnx.export`` are more than the runtime saves on several minutes of video.
"""

from __future__ import annotations

import ctypes
import inspect
import os
from collections import defaultdict, deque
from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass
from importlib.util import find_spec
from typing import Any, NamedTuple
from weakref import WeakSet

import numpy as np
import torch
from torch import Tensor, nn
from torch.nn import functional as F
from torch.nn.utils import fuse_conv_bn_weights
from torch.overrides import TorchFunctionMode

from components.layers.conv import shortcuts
from registry.image_size import as_pair
from registry.runtime.onnx_runtime import import_onnxruntime
from registry.runtime.progress import write_line

TOLERANCE = 1e-3  # relative to the largest output; rounding causes about 1e-6
OPSET, IR_VERSION = 17, 8  # fixed, since onnx's defaults can be newer than the runtime
INPUT = "images"
NEAREST = {"coordinate_transformation_mode": "asymmetric", "nearest_mode": "floor"}
Forward = Callable[[Tensor], Sequence[Tensor]]

ELEMENTWISE = {"add": "Add", "add_": "Add", "sub": "Sub", "div": "Div", "relu": "Relu"}
CONV_ARGUMENTS = {"stride": (1, 1), "padding": (0, 0), "dilation": (1, 1), "groups": 1}
FUNCTIONS: dict[str, Callable[..., Tensor]] = {
    "Add": torch.add,
    "Conv": F.conv2d,
    "Div": torch.div,
    "Relu": torch.relu,
    "Resize": F.interpolate,
    "ResizeLike": lambda maps, other: F.interpolate(maps, other.shape[-2:]),
    "Sub": torch.sub,
}

_sessions: WeakSet[Any] = WeakSet()


def _keep_inherited_sessions() -> None:
    """Never free a session in a forked process, where that would wait for its threads forever."""
    for session in _sessions:
        ctypes.pythonapi.Py_IncRef(ctypes.py_object(session))  # a list would be freed at the exit


if hasattr(os, "register_at_fork"):
    os.register_at_fork(after_in_child=_keep_inherited_sessions)


def can_accelerate(module: nn.Module) -> bool:
    """Return whether a module is in evaluation mode, in float32 and on the CPU."""
    is_training = any(layer.training for layer in module.modules())
    return not is_training and all(
        p.is_cpu and p.dtype == torch.float32 for p in module.parameters()
    )


class Accelerator:
    """Converts networks. If ONNX Runtime is installed but fails, one line on stderr says so."""

    def __init__(self) -> None:
        self._uses_onnx = all(map(find_spec, ("onnx", "onnxruntime")))

    def __call__(self, forward: Forward, shape: Sequence[int]) -> Forward:
        """Return what computes the same, up to rounding; later changes of weights do not reach it.

        Args:
            forward: of a module for which `can_accelerate` holds; images -> several maps.
            shape: (C, H, W) of an image that it takes.
        """
        images = torch.rand(1, *shape, generator=torch.Generator().manual_seed(0))
        try:
            recorded = record_network(forward, images)
            _check(recorded, forward, images)
        except Exception:  # a network of another kind, which may fail the recorder in any way
            return forward
        if self._uses_onnx:
            try:
                return _check(OnnxNetwork(recorded), forward, images)
            except Exception as error:  # the runtime raises all kinds, also while it is imported
                reason = str(error).strip().partition("\n")[0]
                write_line(f"ONNX Runtime failed, so torch is used, which is slower: {reason}")
                self._uses_onnx = False
        return recorded


@torch.no_grad()
def _check(converted: Forward, forward: Forward, images: Tensor) -> Forward:
    for actual, expected in zip(converted(images), forward(images), strict=True):
        if (actual - expected).abs().max() > TOLERANCE * expected.abs().max():
            raise ValueError("its results differ from torch's.")
    return converted


class OnnxNetwork:
    """A recorded network in ONNX Runtime, for any batch size, height and width.

    Threads may call it at the same time; each call uses as many cores as torch would.
    """

    def __init__(self, network: RecordedNetwork) -> None:
        self.graph = to_onnx(network)
        # by process and number of threads; calls that shared a session would share its threads too
        self._idle_sessions = defaultdict[tuple[int, int], deque[Any]](deque)

    def __call__(self, images: Tensor) -> tuple[Tensor, ...]:
        """Return what the network does for images (B, C, H, W)."""
        num_threads = torch.get_num_threads()
        idle = self._idle_sessions[os.getpid(), num_threads]
        try:
            session = idle.pop()
        except IndexError:
            session = self._start_session(num_threads)
        outputs = session.run(None, {INPUT: images.detach().contiguous().numpy()})
        idle.append(session)
        return tuple(map(torch.from_numpy, outputs))

    def _start_session(self, num_threads: int) -> Any:
        onnxruntime = import_onnxruntime()
        options = onnxruntime.SessionOptions()
        options.intra_op_num_threads = num_threads
        # waiting threads would take the cores from torch and from the video's decoder
        options.add_session_config_entry("session.intra_op.allow_spinning", "0")
        session = onnxruntime.InferenceSession(self.graph, options, ["CPUExecutionProvider"])
        _sessions.add(session)
        return session


def to_onnx(network: RecordedNetwork) -> bytes:
    """Return an ONNX model that takes `INPUT` of any batch size, height and width."""
    from onnx import TensorProto, helper, numpy_helper  # slow to import

    constants: list[Any] = []
    nodes: list[Any] = []
    results = [INPUT]

    def constant(values: Any) -> str:
        name = f"constant_{len(constants)}"
        constants.append(numpy_helper.from_array(np.asarray(values, np.float32), name))
        return name

    def node(name: str, inputs: Sequence[str], **attributes: Any) -> str:
        output = f"node_{len(nodes)}"
        nodes.append(helper.make_node(name, inputs, [output], **attributes))
        return output

    def maps(name: str) -> Any:
        sizes = [f"{name}_{axis}" for axis in "BCHW"]
        return helper.make_tensor_value_info(name, TensorProto.FLOAT, sizes)

    for operation in network.operations:
        inputs = [
            results[each] if isinstance(each, int) else constant(each.numpy())
            for each in operation.inputs
        ]
        if factor := operation.options.get("scale_factor"):
            inputs += ["", constant([1, 1, factor, factor])]
        if operation.name == "ResizeLike":
            sizes = [node("Shape", inputs[:1], end=2), node("Shape", inputs[1:], start=2)]
            inputs = [inputs[0], "", "", node("Concat", sizes, axis=0)]
            results.append(node("Resize", inputs, **NEAREST))
        else:
            results.append(node(operation.name, inputs, **_get_attributes(operation)))
    outputs = [maps(results[each]) for each in network.outputs]
    graph = helper.make_graph(nodes, "network", [maps(INPUT)], outputs, constants)
    opset = helper.make_opsetid("", OPSET)
    model = helper.make_model(graph, ir_version=IR_VERSION, opset_imports=[opset])
    return bytes(model.SerializeToString())


def _get_attributes(operation: Operation) -> dict[str, Any]:
    options = operation.options
    if operation.name != "Conv":
        return NEAREST if operation.name == "Resize" else {}
    return {
        "strides": as_pair(options["stride"]),
        "pads": 2 * as_pair(options["padding"]),
        "dilations": as_pair(options["dilation"]),
        "group": options["groups"],
    }


class Operation(NamedTuple):
    """One step of a network.

    Attributes:
        name: as in ONNX, or ``ResizeLike``, which gives maps the size of its second input.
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
            self._resize(args[0], result.shape[-2:])
        elif name in ELEMENTWISE and kwargs.keys() <= {"inplace"}:
            self._append(ELEMENTWISE[name], args, {})
        else:
            raise ValueError(f"the network has an operation {name}.")

    def _resize(self, maps: Tensor, size: torch.Size) -> None:
        """Record a whole factor, which the runtime is faster at, or else whose size is taken."""
        factor = size[1] // maps.shape[-1]
        if size == (factor * maps.shape[-2], factor * maps.shape[-1]):
            self._append("Resize", [maps], {"scale_factor": factor})
            return
        alike = [x for x in self._results if id(x) in self.numbers and x.shape[-2:] == size]
        if not alike:
            raise ValueError("the network resizes its maps to a size that no others have.")
        self._append("ResizeLike", [maps, alike[-1]], {})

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
