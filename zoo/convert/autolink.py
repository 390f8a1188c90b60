"""Official checkpoints of AutoLink -> weights of pipelines/reconstruction."""

from __future__ import annotations

from collections.abc import Mapping
from pathlib import Path

from torch import Tensor

from zoo.convert.torch_checkpoint import Rules, State, read_state_dicts, rename_all

RULES: dict[str, Rules] = {
    "model": {
        r"encoder\.detector\.coord$": None,  # a constant coordinate grid
        r"encoder\.detector\.conv\.([0-3])\.conv_res\.": r"encoder.downs.\1.short.",
        r"encoder\.detector\.conv\.([0-3])\.net\.": r"encoder.downs.\1.long.",
        r"encoder\.detector\.conv\.4\.net\.": "encoder.ups.0.",
        r"encoder\.detector\.conv\.5\.net\.": "encoder.ups.1.",
        r"encoder\.detector\.conv\.6\.": "encoder.head.",
        r"decoder\.skeleton_scalar$": "rasterizer.raw",
        r"decoder\.alpha$": "appearance_encoder.alpha",
        r"decoder\.down0\.": "decoder.first.",
        r"decoder\.down([1-4])\.net\.": lambda m: f"decoder.downs.{int(m[1]) - 1}.",
        r"decoder\.up([1-4])\.net\.": lambda m: f"decoder.ups.{int(m[1]) - 1}.",
        r"decoder\.conv\.": "decoder.last.",
        r"vgg_loss\.": None,
    }
}


def convert(states: Mapping[str, Mapping[str, Tensor]]) -> State:
    """Rename the keys of the state dict ``model``, which holds all networks."""
    return rename_all(states, RULES, ("model",))


def load(path: str | Path) -> State:
    """Read an official ``.ckpt`` and convert it; raises like :func:`read_state_dicts`."""
    return convert({"model": read_state_dicts(path, ("state_dict",))["state_dict"]})
