"""Convolution blocks shared by several networks."""

from collections.abc import Callable
from typing import Literal

import torch
from torch import nn

from components.layers.conv import Conv2d
from components.layers.instance_norm import InstanceNorm

Norm = Literal["batch", "instance", "none"]


def norm_layer(norm: Norm, channels: int) -> list[nn.Module]:
    """Return the normalisation as a list of zero or one layers; instance norm has no parameters."""
    if norm == "batch":
        return [nn.BatchNorm2d(channels)]
    return [InstanceNorm(channels)] if norm == "instance" else []


def conv_norm_relu(
    inputs: int, outputs: int, *, kernel: int = 3, stride: int = 1, norm: Norm = "batch"
) -> list[nn.Module]:
    """Return convolution, normalisation, ReLU; with a bias unless batch norm follows.

    Shapes:
        (B, inputs, H, W) -> (B, outputs, H / stride, W / stride)
    Source: keypointgan fig 17; keypointgan fig 18; keypointgan fig 19
    """
    conv = Conv2d(inputs, outputs, kernel, stride, kernel // 2, bias=norm != "batch")
    return [conv, *norm_layer(norm, outputs), nn.ReLU(inplace=True)]


def conv_block(
    inputs: int, outputs: int, *, kernel: int = 3, stride: int = 1, norm: Norm = "batch"
) -> nn.Sequential:
    """Return the layers of :func:`conv_norm_relu` as one module."""
    return nn.Sequential(*conv_norm_relu(inputs, outputs, kernel=kernel, stride=stride, norm=norm))


def upsample2() -> nn.Upsample:
    """Return the bilinear x2 layer of every decoder, half-pixel centres."""
    return nn.Upsample(scale_factor=2, mode="bilinear")


def init_convolutions(module: nn.Module, fill: Callable[[torch.Tensor], object]) -> None:
    """Draw convolution weights with a function of ``nn.init``; their biases are zero."""
    for layer in module.modules():
        if isinstance(layer, (nn.Conv2d, nn.ConvTranspose2d)):
            fill(layer.weight)
            if layer.bias is not None:
                nn.init.zeros_(layer.bias)


def init_normal(module: nn.Module, std: float = 0.02) -> None:
    """Draw convolution weights from N(0, std), batch-norm scales from N(1, std); biases are zero.

    Source: keypointgan sec F.1
    """
    for layer in module.modules():
        if isinstance(layer, nn.Conv2d):
            nn.init.normal_(layer.weight, 0.0, std)
        elif isinstance(layer, nn.BatchNorm2d):
            nn.init.normal_(layer.weight, 1.0, std)
        else:
            continue
        if layer.bias is not None:
            nn.init.zeros_(layer.bias)


def init_xavier(module: nn.Module, bias: float = 0.1) -> None:
    """Draw convolution weights from the Xavier uniform distribution; every bias is ``bias``.

    Source: factorized sec 4
    """
    for layer in module.modules():
        if isinstance(layer, nn.Conv2d):
            with torch.no_grad():
                # a spectrally normalised weight must be set through its parametrisation
                parametrizations = getattr(layer, "parametrizations", None)
                weight = parametrizations.weight.original if parametrizations else layer.weight
                nn.init.xavier_uniform_(weight)
            if layer.bias is not None:
                nn.init.constant_(layer.bias, bias)
