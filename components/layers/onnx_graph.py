"""Write a recorded network as an ONNX graph.

This takes milliseconds. ``torch.onnx.export`` takes ten seconds, which is more than the runtime
saves on several minutes of video.
"""

from __future__ import annotations

import sys
from functools import cache
from importlib.machinery import PathFinder
from importlib.util import find_spec, module_from_spec
from typing import Any

import numpy as np

from components.layers.recorded_network import Operation, RecordedNetwork
from registry.image_size import as_pair

OPSET, IR_VERSION = 17, 8  # fixed, since onnx's defaults can be newer than the runtime
INPUT = "images"
NEAREST = {"coordinate_transformation_mode": "asymmetric", "nearest_mode": "floor"}


def to_onnx(network: RecordedNetwork) -> bytes:
    """Return an ONNX model that takes `INPUT` of any batch size, height and width."""
    schema = _load_schema()
    model = schema.ModelProto(ir_version=IR_VERSION, opset_import=[{"version": OPSET}])
    graph, float32 = model.graph, schema.TensorProto.FLOAT
    graph.name = "network"

    def constant(values: Any) -> str:
        name, array = f"constant_{len(graph.initializer)}", np.asarray(values, "<f4")
        graph.initializer.add(
            name=name, data_type=float32, dims=array.shape, raw_data=array.tobytes()
        )
        return name

    def maps(name: str) -> Any:
        sizes = [{"dim_param": f"{name}_{axis}"} for axis in "BCHW"]
        tensor = {"elem_type": float32, "shape": {"dim": sizes}}
        return schema.ValueInfoProto(name=name, type={"tensor_type": tensor})

    results = [INPUT]
    for operation in network.operations:
        inputs = [
            results[each] if isinstance(each, int) else constant(each.numpy())
            for each in operation.inputs
        ]
        if factor := operation.options.get("scale_factor"):
            inputs += ["", constant([1, 1, factor, factor])]
        results.append(f"node_{len(graph.node)}")
        node = graph.node.add(op_type=operation.name, input=inputs, output=results[-1:])
        _add_attributes(node, operation)
    graph.input.append(maps(INPUT))
    graph.output.extend(maps(results[each]) for each in network.outputs)
    return bytes(model.SerializeToString())


def _add_attributes(node: Any, operation: Operation) -> None:
    options = operation.options
    if operation.name == "Resize":
        for name, value in NEAREST.items():
            node.attribute.add(name=name, type="STRING", s=value.encode())
    elif operation.name == "Conv":
        node.attribute.add(name="strides", type="INTS", ints=as_pair(options["stride"]))
        node.attribute.add(name="pads", type="INTS", ints=2 * as_pair(options["padding"]))
        node.attribute.add(name="dilations", type="INTS", ints=as_pair(options["dilation"]))
        node.attribute.add(name="group", type="INT", i=options["groups"])


@cache
def _load_schema() -> Any:
    """Return onnx's protobuf classes, without the rest of it, which takes a second to import."""
    if loaded := sys.modules.get("onnx.onnx_ml_pb2"):
        return loaded
    package = find_spec("onnx")
    spec = package and PathFinder.find_spec("onnx_ml_pb2", package.submodule_search_locations)
    if spec is None or spec.loader is None:
        raise ImportError("this version of onnx has no onnx_ml_pb2.")
    spec.loader.exec_module(schema := module_from_spec(spec))
    return schema
