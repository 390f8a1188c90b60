"""Run a small convolutional network faster on a CPU, in ONNX Runtime.

Such a network spends much of its time between the convolutions, which the runtime fuses. The graph
is written from one call of the network in milliseconds, where the ten seconds of
``torch.onnx.export`` are more than the runtime saves on several minutes of video.
"""

import ctypes
import os
from collections import defaultdict, deque
from collections.abc import Callable, Sequence
from importlib.util import find_spec
from typing import Any
from weakref import WeakSet

import torch
from torch import Tensor, nn
from torch.nn import functional as F
from torch.overrides import TorchFunctionMode

from components.layers.conv import shortcuts
from registry.image_size import as_pair
from registry.runtime.onnx_runtime import import_onnxruntime
from registry.runtime.progress import write_line
from registry.type_aliases import Array

TOLERANCE = 1e-3  # relative to the largest output; rounding causes about 1e-6
OPSET, IR_VERSION = 17, 8  # fixed, since onnx's defaults can be newer than the runtime
INPUT = "images"
NEAREST = {"coordinate_transformation_mode": "asymmetric", "nearest_mode": "floor"}
Forward = Callable[[Tensor], Sequence[Tensor]]

ELEMENTWISE = {"add": "Add", "add_": "Add", "sub": "Sub", "div": "Div", "relu": "Relu"}
CONV_ARGUMENTS: dict[str, Any] = {
    "stride": (1, 1),
    "padding": (0, 0),
    "dilation": (1, 1),
    "groups": 1,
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
        if not self._uses_onnx:
            return forward
        images = torch.rand(1, *shape, generator=torch.Generator().manual_seed(0))
        try:
            converted = OnnxNetwork(to_onnx(forward, images))
        except Exception:  # a network of another kind, which may fail the recorder in any way
            return forward
        try:
            _check(converted, forward, images)
        except Exception as error:  # the runtime raises all kinds, also while it is imported
            reason = str(error).strip().partition("\n")[0]
            write_line(f"ONNX Runtime failed, so torch is used, which is slower: {reason}")
            self._uses_onnx = False
            return forward
        return converted


@torch.no_grad()
def _check(converted: Forward, forward: Forward, images: Tensor) -> None:
    for actual, expected in zip(converted(images), forward(images), strict=True):
        if (actual - expected).abs().max() > TOLERANCE * expected.abs().max():
            raise ValueError("its results differ from torch's.")


class OnnxNetwork:
    """A graph of `to_onnx` in ONNX Runtime, for any batch size, height and width.

    Threads may call it at the same time; each call uses as many cores as torch would.
    """

    def __init__(self, graph: bytes) -> None:
        self.graph = graph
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


def to_onnx(forward: Forward, example: Tensor) -> bytes:
    """Return an ONNX model that takes `INPUT` of any batch size, height and width.

    Args:
        forward: of a network in evaluation mode.
        example: images (1, C, H, W), on which it is called once.

    Raises:
        ValueError: it does more than convolve, normalise, add, rectify and repeat pixels.
    """
    from onnx import TensorProto, helper, numpy_helper  # slow to import

    recorder = _Recorder(example)
    with torch.no_grad(), shortcuts(False), recorder:
        results = forward(example)
    maps = [
        helper.make_tensor_value_info(name, TensorProto.FLOAT, [f"{name}_{x}" for x in "BCHW"])
        for name in (INPUT, *(recorder.names[each] for each in results))
    ]
    nodes = [helper.make_node(*node[:3], **node[3]) for node in recorder.nodes]
    constants = [numpy_helper.from_array(array, name) for name, array in recorder.constants.items()]
    graph = helper.make_graph(nodes, "network", maps[:1], maps[1:], constants)
    opset = helper.make_opsetid("", OPSET)
    model = helper.make_model(graph, ir_version=IR_VERSION, opset_imports=[opset])
    return bytes(model.SerializeToString())


class _Recorder(TorchFunctionMode):
    """Writes a node for each operation on some images, and on what follows from them.

    Attributes:
        nodes: the operator, the inputs, the outputs and the attributes of each.
        constants: by their names.
        names: of the images and of each result.
    """

    def __init__(self, images: Tensor) -> None:
        super().__init__()
        self.nodes: list[tuple[str, list[str], list[str], dict[str, Any]]] = []
        self.constants: dict[str, Array] = {}
        self.names = {images: INPUT}

    def __torch_function__(self, func: Any, types: Any, args: Any = (), kwargs: Any = None) -> Any:
        kwargs = kwargs or {}
        result = func(*args, **kwargs)
        if isinstance(result, Tensor) and any(map(self._is_result, args)):
            self.names[result] = self._record(func, args, kwargs, result)
        return result

    def _is_result(self, value: Any) -> bool:
        return isinstance(value, Tensor) and value in self.names

    def _record(self, func: Any, args: Any, kwargs: dict[str, Any], result: Tensor) -> str:
        name = getattr(func, "__name__", "")
        if func is F.batch_norm and not kwargs["training"]:
            maps, *statistics = args
            inputs = maps, kwargs["weight"], kwargs["bias"], *statistics
            return self._add_node("BatchNormalization", *inputs, epsilon=kwargs["eps"])
        if func is F.conv2d:
            options = CONV_ARGUMENTS | dict(zip(CONV_ARGUMENTS, args[3:])) | kwargs
            return self._add_node(
                "Conv",
                *(each for each in args[:3] if each is not None),
                strides=as_pair(options["stride"]),
                pads=2 * as_pair(options["padding"]),
                dilations=as_pair(options["dilation"]),
                group=options["groups"],
            )
        if func is F.interpolate and kwargs.get("mode") == "nearest":
            return self._resize(args[0], result.shape[-2:])
        if name in ELEMENTWISE and kwargs.keys() <= {"inplace"}:
            return self._add_node(ELEMENTWISE[name], *args)
        raise ValueError(f"the network has an operation {name}.")

    def _resize(self, maps: Tensor, size: torch.Size) -> str:
        """Record a whole factor, which the runtime is faster at, or else whose size is taken."""
        factor = size[1] // maps.shape[-1]
        if size == (factor * maps.shape[-2], factor * maps.shape[-1]):
            return self._add_node("Resize", maps, "", [1, 1, factor, factor], **NEAREST)
        alike = [each for each in self.names if each.shape[-2:] == size]
        if not alike:
            raise ValueError("the network resizes its maps to a size that no others have.")
        parts = self._add_node("Shape", maps, end=2), self._add_node("Shape", alike[-1], start=2)
        shape = self._add_node("Concat", *parts, axis=0)
        return self._add_node("Resize", maps, "", "", shape, **NEAREST)

    def _add_node(self, operator: str, *inputs: Any, **attributes: Any) -> str:
        """Return the name of a new node's output; inputs are names, results or constants."""
        output = f"node_{len(self.nodes)}"
        self.nodes.append((operator, list(map(self._to_name, inputs)), [output], attributes))
        return output

    def _to_name(self, value: Any) -> str:
        if isinstance(value, str):
            return value
        if self._is_result(value):
            return self.names[value]
        name = f"constant_{len(self.constants)}"
        self.constants[name] = torch.as_tensor(value).detach().float().numpy()
        return name
