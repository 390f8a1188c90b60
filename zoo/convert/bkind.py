"""Official checkpoints of BKinD -> weights of pipelines/reconstruction."""

import re
from collections.abc import Mapping
from pathlib import Path

from torch import Tensor

from zoo.convert.torch_checkpoint import Rules, State, read_state_dicts, rename_all


def _rename_decoder_layer(match: re.Match[str]) -> str:
    """Rename a decoder layer; a stage is convolution, norm, ReLU, convolution, norm, ReLU."""
    stage, layer_type, position = match.groups()
    index = 3 * (int(position) - 1) + (layer_type == "bn")
    return f"decoder.stages.{int(stage) - 1}.{index}."


# names begin with "module." if several GPUs were used
RULES: dict[str, Rules] = {
    "model": {
        r"(?:module\.)?encoder\.": "encoder.backbone.model.",
        r"(?:module\.)?kptNet\.laterals\.": "encoder.laterals.",
        r"(?:module\.)?kptNet\.upsamples\.(\d)\.1\.": r"encoder.climbs.\1.0.",
        r"(?:module\.)?kptNet\.upsamples\.(\d)\.2\.": r"encoder.climbs.\1.1.",
        r"(?:module\.)?kptNet\.predict\.[012]\.": None,  # never used
        r"(?:module\.)?kptNet\.predict\.3\.5\.": "encoder.head.4.",
        r"(?:module\.)?kptNet\.predict\.3\.": "encoder.head.",
        r"(?:module\.)?decoder\.layer(\d)\.(conv|bn)(\d)\.": _rename_decoder_layer,
        r"(?:module\.)?decoder\.conv_final\.": "decoder.last.",
    }
}


def convert(states: Mapping[str, Mapping[str, Tensor]]) -> State:
    """Rename the keys of the state dict ``model``; see :func:`rename_all`."""
    return rename_all(states, RULES, ("model",))


def load(path: str | Path) -> State:
    """Read an official checkpoint and convert it; raises like :func:`read_state_dicts`."""
    return convert({"model": read_state_dicts(path, ("state_dict",))["state_dict"]})
