"""Tiny models that render by warping, with weights set so that their pictures are known."""

import json
from pathlib import Path
from typing import Any

import torch

from registry import build
from tests.support.tiny.motion_transfer import checkpoint_of

SMALL = dict(num_landmarks=2, map_size=8, width=4, levels=1)


def warping_node(layers: bool = False) -> dict[str, Any]:
    node: dict[str, Any] = dict(
        type="pipelines/motion_transfer",
        working_size=16,
        encoder=dict(type="encoders/light_unet", num_landmarks=2, width=4, levels=1),
        bottleneck=dict(type="bottlenecks/affine", num_landmarks=2),
        motion=dict(type="motions/layered", **SMALL),
        decoder=dict(type="decoders/layered", opacity=layers, **SMALL),
    )
    if layers:
        node["rasterizer"] = dict(type="rasterizers/gaussian", image_size=32, map_size=8)
        node["compositor"] = dict(type="compositors/opacity", num_landmarks=2, width=2)
    return node


@torch.no_grad()
def make_rigid(pipeline: Any) -> Any:
    """Let the whole source move as landmark 0 does; with layers, dark pixels over mid-grey."""
    motion, decoder = pipeline.motion.net.head, pipeline.decoder.net.head
    heads = [motion, decoder, *([pipeline.compositor.net.head] if pipeline.compositor else [])]
    for head in heads:
        head.weight.zero_()
        head.bias.zero_()
    per_layer = motion.bias.view(2, -1)  # background, landmarks, displacement, opacity
    per_layer[:, 1] = per_layer[:, -1] = 40
    if pipeline.compositor:
        decoder.bias[-4:] = torch.tensor([-50.0, 0, 0, -40])  # opaque where red is below 0.3
        pipeline.compositor.net.head.bias[3] = 40
    return pipeline


def write_run(folder: Path, node: dict[str, Any], pipeline: Any, **options: Any) -> Path:
    """Write a run of a pipeline that sees 32 pixels; ``options`` are those of its dataset."""
    data = dict(test=dict(type="datasets/frames", root="x", image_size=32, **options))
    cfg = dict(model=node, data=data, train=dict(iterations=1, batch_size=1, lr=1e-3))
    folder.mkdir()
    checkpoint_of(pipeline, cfg, folder / "last.pth")
    (folder / "config.json").write_text(json.dumps(cfg))
    return folder


def rigid_run(folder: Path, layers: bool = False, **options: Any) -> Path:
    torch.manual_seed(0)
    node = warping_node(layers)
    return write_run(folder, node, make_rigid(build(node, "model")), **options)
