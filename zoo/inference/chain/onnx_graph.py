"""Write a light U-Net as an ONNX graph.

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
from torch import nn

OPSET, IR_VERSION = 17, 8  # fixed, since onnx's defaults can be newer than the runtime


def to_onnx(net: Any) -> bytes:
    """Return ``LightUNet.forward`` as an ONNX model; its batch norms must have been folded.

    Raises:
        ValueError: the network has other layers than convolutions and ReLU.
    """
    schema = _load_schema()
    model = schema.ModelProto(ir_version=IR_VERSION, opset_import=[{"version": OPSET}])
    graph, float32 = model.graph, schema.TensorProto.FLOAT
    graph.name = "light_unet"

    def constant(values: Any) -> str:
        name, array = f"constant_{len(graph.initializer)}", np.asarray(values, "<f4")
        graph.initializer.add(
            name=name, data_type=float32, dims=array.shape, raw_data=array.tobytes()
        )
        return name

    def node(operator: str, *inputs: str, **attributes: Any) -> str:
        name = f"node_{len(graph.node)}"
        added = graph.node.add(op_type=operator, input=inputs, output=[name])
        for key, value in attributes.items():
            if isinstance(value, str):
                added.attribute.add(name=key, type="STRING", s=value.encode())
            else:
                added.attribute.add(name=key, type="INTS", ints=value)
        return name

    def apply(layers: Any, x: str) -> str:
        for layer in layers:
            if isinstance(layer, nn.Conv2d):
                weights = constant(layer.weight), constant(layer.bias)
                x = node("Conv", x, *weights, strides=layer.stride, pads=2 * layer.padding)
            elif isinstance(layer, nn.ReLU):
                x = node("Relu", x)
            else:
                raise ValueError(f"the network has a layer {type(layer).__name__}.")
        return x

    def maps(name: str, channels: int, height: str, width: str) -> Any:
        sizes = [{"dim_param": "B"}, {"dim_value": channels}]
        sizes += [{"dim_param": height}, {"dim_param": width}]
        tensor = {"elem_type": float32, "shape": {"dim": sizes}}
        return schema.ValueInfoProto(name=name, type={"tensor_type": tensor})

    x, skips = apply(net.first, "images"), []
    for down in net.down:
        skips.append(x)
        x = apply(down, x)
    nearest = {"coordinate_transformation_mode": "asymmetric", "nearest_mode": "floor"}
    for before, after in zip(reversed(net.before), reversed(net.after)):
        upsampled = node("Resize", apply(before, x), "", constant([1, 1, 2, 2]), **nearest)
        x = apply(after, node("Add", upsampled, skips.pop()))
    graph.input.append(maps("images", net.first[0].in_channels, "H", "W"))
    graph.output.append(maps(apply([net.head], x), net.head.out_channels, "h", "w"))
    graph.output.append(maps(x, net.head.in_channels, "h", "w"))
    return bytes(model.SerializeToString())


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
