"""Official TensorFlow checkpoints of IMM -> weights of pipelines/reconstruction."""

import re
from collections.abc import Mapping
from pathlib import Path

import torch
from torch import Tensor

from registry.errors import ConfigError
from zoo.convert import tensorflow_checkpoint
from zoo.convert.torch_checkpoint import Rules, State, rename

PARAMETER_NAMES = {
    "w": "weight",
    "b": "bias",
    "gamma": "weight",
    "beta": "bias",
    "moving_mean": "running_mean",
    "moving_variance": "running_var",
}


def _trunk_rules(scope: str, prefix: str) -> Rules:
    """Return the rule for a trunk's convolutions and the norms that follow them.

    The official code counts convolutions from 1; this library counts layers from 0: convolution,
    norm, ReLU, and one more layer after every second block.
    """

    def rename_layer(match: re.Match[str]) -> str:
        block, variable = int(match[1]) - 1, match[2] or match[3]
        index = 3 * block + block // 2 + (variable not in ("w", "b"))
        return f"{prefix}.{index}.{PARAMETER_NAMES[variable]}"

    names = "gamma|beta|moving_mean|moving_variance"
    return {rf"{scope}/conv_(\d+)/(?:conv_\1/(w|b)|batch_normalization/({names}))$": rename_layer}


RULES: Rules = {
    **_trunk_rules("image_encoder/encoder", "appearance_encoder.layers"),
    **_trunk_rules("pose_encoder/encoder", "encoder.layers"),
    r"pose_encoder/conv_1/conv_1/(w|b)$": lambda m: f"encoder.layers.27.{PARAMETER_NAMES[m[1]]}",
    **_trunk_rules("renderer", "decoder.climb"),
}
OPTIMIZER_SLOT = r".*/Adam(_1)?$"  # Adam's moment estimates


def convert(variables: Mapping[str, Tensor]) -> State:
    """Rename the variables below the scope ``model/``; kernels become (out, in, height, width).

    Raises:
        ConfigError: a variable belongs to another model.
    """
    converted = rename(variables, RULES, "model")
    return {
        key: value.permute(3, 2, 0, 1).contiguous() if value.ndim == 4 else value
        for key, value in converted.items()
    }


files = tensorflow_checkpoint.files


def load(path: str | Path) -> State:
    """Read an official checkpoint, without TensorFlow, and convert it.

    Args:
        path: ``model.ckpt-NUMBER``, or one of the files that begin with it.

    Raises:
        ConfigError: a file cannot be read, or belongs to another model.
    """

    def is_model_variable(name: str) -> bool:
        return name.startswith("model/") and not re.match(OPTIMIZER_SLOT, name)

    arrays = tensorflow_checkpoint.read(path, is_model_variable)
    if not arrays:
        raise ConfigError(
            f"{path} has no variables below 'model/'. The checkpoint is of another model."
        )
    variables = {name.removeprefix("model/"): torch.from_numpy(a) for name, a in arrays.items()}
    return convert(variables)
