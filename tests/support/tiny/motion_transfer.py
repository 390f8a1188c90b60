"""A tiny motion transfer config and its checkpoint."""

import json

import torch

from registry import build
from registry.io import checkpoint

CONFIG = """
image_size = 32
model = dict(
    type="pipelines/motion_transfer",
    encoder=dict(type="encoders/keypoint_hourglass", num_landmarks=4, stride=1, width=4,
                 max_width=8, depth=3, padding=3),
    bottleneck=dict(type="bottlenecks/affine", num_landmarks=4),
    motion=dict(type="motions/dense_motion", num_landmarks=4, stride=2, width=4, max_width=8,
                depth=3),
    decoder=dict(type="decoders/occlusion_aware", width=4, max_width=8,
                 num_down_blocks=1, blocks=1),
)
data = dict(test=dict(type="datasets/first_source", frame_dataset=dict(
    type="datasets/frames", root="x", image_size=image_size, fit="crop")))
train = dict(iterations=1, batch_size=1, lr=1e-3)
"""


def tiny() -> torch.nn.Module:
    namespace: dict = {}
    exec(CONFIG, namespace)
    torch.manual_seed(0)
    pipeline = build(namespace["model"], "model").eval()
    for layer in pipeline.modules():
        if isinstance(layer, torch.nn.Conv2d):  # untrained statistics would let every signal vanish
            torch.nn.init.kaiming_normal_(layer.weight)
    return pipeline


def checkpoint_of(pipeline, cfg, path):
    state = {f"pipeline.{key}": value for key, value in pipeline.state_dict().items()}
    checkpoint.save({"model": state, "config": json.dumps(cfg)}, path)
