"""Write a recorded network as an ONNX graph.

This takes milliseconds. ``torch.onnx.export`` takes ten seconds, which is more than the runtime
saves on several minutes of video.
"""

from __future__ import annotations

from typing import Any

import numpy as np

from components.layers.recorded_network import Operation, RecordedNetwork
from registry.image_size import as_pair

OPSET, IR_VERSION = 17, 8  # fixed, since onnx's defaults can be newer than the runtime
INPUT = "images"
NEAREST = {"coordinate_transformation_mode": "asymmetric", "nearest_mode": "floor"}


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
