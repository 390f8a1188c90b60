"""Narrow ResNet50s as models of timm, which has none; golden files of such backbones need them."""

from typing import Any

import timm
from timm.models import register_model
from torch import nn


def register(divisor: int) -> str:
    """Register a ResNet50 of a fraction of the width; return its name."""

    def entry(pretrained: bool = False, **options: Any) -> nn.Module:
        widths = [c // divisor for c in (64, 128, 256, 512)]
        made: Any = timm.create_model("resnet50.tv_in1k", channels=widths, num_classes=0, **options)
        # the stem has 64 channels whatever these are
        stem, block = 64 // divisor, made.model.layer1[0]
        for part in (made.model.conv1, made.model.bn1):
            for value in (*part._parameters.values(), *part._buffers.values()):
                if value is not None and value.ndim:
                    value.data = value.data[:stem].clone()
        for conv in (block.conv1, block.downsample[0]):
            conv.weight.data = conv.weight.data[:, :stem].clone()
        made.feature_info.info[0]["num_chs"] = stem
        return made

    entry.__name__ = f"resnet50_narrow{divisor}"
    register_model(entry)
    return entry.__name__


NAMES = {divisor: register(divisor) for divisor in (16, 32)}
