"""Official checkpoints of BKinD -> weights of pipelines/reconstruction."""

from __future__ import annotations

import re
from collections.abc import Mapping
from pathlib import Path

from torch import Tensor

from zoo.convert.torch_checkpoint import Rules, State, read_state_dicts, rename_all

NETWORKS = ("model",)


def _stage(match: re.Match[str]) -> str:
    """Return our name of a decoder layer: convolution, norm, ReLU, convolution, norm, ReLU."""
    number, kind, which = match.groups()
    return f"decoder.stages.{int(number) - 1}.{3 * (int(which) - 1) + (kind == 'bn')}."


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
        r"(?:module\.)?decoder\.layer(\d)\.(conv|bn)(\d)\.": _stage,
        r"(?:module\.)?decoder\.conv_final\.": "decoder.last.",
    }
}


def convert(states: Mapping[str, Mapping[str, Tensor]]) -> State:
    """Rename all; see :func:`official.rename_all`."""
    return rename_all(states, RULES, NETWORKS)


def load(path: str | Path) -> State:
    """Read an official checkpoint and convert it; raises like :func:`official.read`."""
    return convert({"model": read_state_dicts(path, ("state_dict",))["state_dict"]})
