"""Run a small convolutional network faster on a CPU: in ONNX Runtime, or else from its record.

The ONNX graph is written from the record, in milliseconds. ``torch.onnx.export`` takes ten seconds,
which is more than the runtime saves on several minutes of video.
"""

from __future__ import annotations

from collections import defaultdict, deque
from collections.abc import Sequence
from importlib.util import find_spec
from typing import Any

import numpy as np
import torch
from torch import Tensor, nn

from components.layers.recorded_network import Forward, Operation, RecordedNetwork, record_network
from registry.image_size import as_pair
from registry.runtime.onnx_runtime import import_onnxruntime
from registry.runtime.progress import write_line

TOLERANCE = 1e-3  # relative to the largest output; rounding causes about 1e-6
OPSET, IR_VERSION = 17, 8  # fixed, since onnx's defaults can be newer than the runtime
INPUT = "images"
NEAREST = {"coordinate_transformation_mode": "asymmetric", "nearest_mode": "floor"}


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
        fastest = forward
        try:
            recorded = record_network(forward, images)
            fastest = _check(recorded, forward, images)
            if self._uses_onnx:
                fastest = _check(OnnxNetwork(recorded), forward, images)
        except Exception as error:  # the runtime raises all kinds, also while it is imported
            if self._uses_onnx:
                reason = str(error).strip().partition("\n")[0]
                write_line(f"ONNX Runtime failed, so torch is used, which is slower: {reason}")
            self._uses_onnx = False
        return fastest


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
        # by number of threads; calls that shared a session would share its threads too
        self._idle_sessions = defaultdict[int, deque[Any]](deque)

    def __call__(self, images: Tensor) -> tuple[Tensor, ...]:
        """Return what the network does for images (B, C, H, W)."""
        num_threads = torch.get_num_threads()
        idle = self._idle_sessions[num_threads]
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
        return onnxruntime.InferenceSession(self.graph, options, ["CPUExecutionProvider"])


def to_onnx(network: RecordedNetwork) -> bytes:
    """Return an ONNX model that takes `INPUT` of any batch size, height and width."""
    from onnx import TensorProto, helper, numpy_helper  # an optional dependency

    constants: list[Any] = []
    nodes: list[Any] = []
    results = [INPUT]

    def constant(values: Any) -> str:
        name = f"constant_{len(constants)}"
        constants.append(numpy_helper.from_array(np.asarray(values, np.float32), name))
        return name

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
        results.append(f"node_{len(nodes)}")
        attributes = _get_attributes(operation)
        nodes.append(helper.make_node(operation.name, inputs, results[-1:], **attributes))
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
