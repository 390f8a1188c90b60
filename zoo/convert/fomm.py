"""Official checkpoints of the first order motion model -> weights of pipelines/motion_transfer."""

from collections.abc import Mapping
from pathlib import Path
from typing import Any

import torch
from torch import Tensor

from registry.errors import ConfigError
from registry.legacy_weights import is_legacy_file
from zoo.convert.torch_checkpoint import Rules, State, rename_all

NETWORKS = ("kp_detector", "generator")  # and "discriminator", in most files


def _critic_prefix(scale: str) -> str:
    """Return the key prefix of a scale's critic; official keys write 0.5 as 0-5."""
    scales = [str(0.5**i).replace(".", "-") for i in range(1, 8)]
    if scale not in ("1", *scales):
        raise ConfigError(
            f"discriminator: scale {scale.replace('-', '.')} must be one of 1, 0.5, 0.25 and so on."
        )
    return "image_critic" if scale == "1" else f"image_critic.further.{scales.index(scale)}"


RULES: dict[str, Rules] = {
    "kp_detector": {
        r"predictor\.encoder\.down_blocks\.": "encoder.hourglass.downs.",
        r"predictor\.decoder\.up_blocks\.": "encoder.hourglass.ups.",
        r"(kp|jacobian)\.": r"\1.",
        r"down\.": None,  # the constant Gaussian kernel of the anti-aliased downsampling
    },
    "generator": {
        r"dense_motion_network\.hourglass\.encoder\.down_blocks\.": "motion.hourglass.downs.",
        r"dense_motion_network\.hourglass\.decoder\.up_blocks\.": "motion.hourglass.ups.",
        r"dense_motion_network\.(mask|occlusion)\.": r"motion.\1.",
        r"dense_motion_network\.down\.": None,
        r"first\.conv\.": "decoder.first.",
        r"first\.norm\.": "decoder.norm.",
        r"down_blocks\.": "decoder.downs.",
        r"bottleneck\.r(\d+)\.": r"decoder.blocks.\1.",
        r"up_blocks\.": "decoder.ups.",
        r"final\.": "decoder.last.",
    },
    "discriminator": {
        r"discs\.([\d-]+)\.down_blocks\.(\d+)\.(conv|norm)\.": lambda key: (
            f"{_critic_prefix(key[1])}.{key[3]}s.{key[2]}."
        ),
        r"discs\.([\d-]+)\.conv\.": lambda key: f"{_critic_prefix(key[1])}.last.",
    },
}


def convert(states: Mapping[str, Mapping[str, Tensor]]) -> State:
    """Rename all keys, and concatenate the heatmap and Jacobian heads; see :func:`rename_all`."""
    converted = rename_all(states, RULES, NETWORKS)
    for parameter in ("weight", "bias"):
        heads = [
            converted.pop(key)
            for key in (f"kp.{parameter}", f"jacobian.{parameter}")
            if key in converted
        ]
        if heads:
            converted[f"encoder.head.{parameter}"] = torch.cat(heads)
    return converted


def settings(path: Path, is_released: bool) -> dict[str, Any]:
    """Return the config options with which a checkpoint was trained.

    The official code leaves ``align_corners`` to torch, whose default was True in the version 1.0
    that it pinned, and False by the time torch wrote zip files.

    Args:
        path: the checkpoint.
        is_released: it has the name of a file of the authors, which a mirror may have saved again.
    """
    keys = ("model.motion.align_corners", "model.decoder.align_corners")
    return dict.fromkeys(keys, True) if is_released or is_legacy_file(path) else {}
