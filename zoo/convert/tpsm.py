"""Official checkpoints of the thin-plate spline motion model -> pipelines/motion_transfer."""

from collections.abc import Mapping

import torch
from torch import Tensor

from zoo.convert.torch_checkpoint import Rules, State, rename_all

NETWORKS = ("kp_detector", "dense_motion_network", "inpainting_network")  # bg_predictor is optional


def _resnet_rules(prefix: str, encoder: str, head: str) -> Rules:
    """Return the rules of a ResNet-18 whose last layer becomes a separate module, ``head``."""
    return {
        rf"{prefix}\.conv1\.": f"{encoder}.first.",
        rf"{prefix}\.bn1\.": f"{encoder}.norm.",
        rf"{prefix}\.layer([1-4])\.": lambda key: f"{encoder}.levels.{int(key[1]) - 1}.",
        rf"{prefix}\.fc\.": f"{head}.",
    }


RULES: dict[str, Rules] = {
    "kp_detector": _resnet_rules("fg_encoder", "encoder", "bottleneck.head"),
    "bg_predictor": _resnet_rules("bg_encoder", "background.encoder", "background.head"),
    "dense_motion_network": {
        r"hourglass\.encoder\.down_blocks\.": "motion.hourglass.downs.",
        r"hourglass\.decoder\.up_blocks\.": "motion.hourglass.ups.",
        r"maps\.": "motion.mask.",
        r"up\.": "motion.ups.",
        r"occlusion\.": "motion.occlusion.",
        r"down\.": None,  # the constant Gaussian kernel of the anti-aliased downsampling
    },
    "inpainting_network": {
        r"first\.conv\.": "decoder.first.",
        r"first\.norm\.": "decoder.norm.",
        r"down_blocks\.": "decoder.downs.",
        r"resblock\.": "decoder.blocks.",
        r"up_blocks\.": "decoder.ups.",
        r"final\.": "decoder.last.",
    },
}


def convert(states: Mapping[str, Mapping[str, Tensor]]) -> State:
    """Rename all keys, and start the dropout schedule at step 0; see :func:`rename_all`."""
    return {**rename_all(states, RULES, NETWORKS), "motion.share.done": torch.tensor(0)}
