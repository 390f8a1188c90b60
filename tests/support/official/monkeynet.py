"""Monkey-Net with the weights of the golden files."""

import torch
from torch import Tensor

from tests.support.official.golden_file import Golden

NETWORKS = ("generator", "kp_detector", "discriminator")
SIZES = dict(width=8, max_width=32, depth=3)


def model_of(align_corners: bool = False) -> dict:
    """Return the model of the file, as in a config."""
    sampler = dict(align_corners=align_corners)
    return dict(
        type="pipelines/motion_transfer",
        encoder=dict(type="encoders/monkeynet", num_landmarks=5, **SIZES),
        bottleneck=dict(type="bottlenecks/monkeynet", grid="corners"),
        motion=dict(
            type="motions/monkeynet",
            num_landmarks=5,
            grid="corners",
            **SIZES,
            **sampler,
        ),
        decoder=dict(type="decoders/monkeynet", num_landmarks=5, blocks=2, **SIZES, **sampler),
        rasterizer=dict(
            type="rasterizers/gaussian",
            image_size=32,
            kernel="exponential",
            scale=2.0,
            grid="corners",
            normaliser=100.0,
        ),
        image_critic=dict(
            type="critics/feature_patch", widths=(8, 16), num_landmarks=5, pool_last=True
        ),
        through_critic=True,
    )


def clip(x: Tensor) -> Tensor:
    """Return a batch of frames as the official clip: (D, C, h, w) -> (1, C, D, h, w)."""
    return x.transpose(0, 1)[None]


def images(golden: Golden, dtype: torch.dtype = torch.float32) -> tuple[Tensor, Tensor]:
    """Return the source (1, 3, H, W) and the driving frames (2, 3, H, W)."""
    return tuple(golden.image(name, dtype)[0].transpose(0, 1) for name in ("source", "video"))
