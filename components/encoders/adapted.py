"""A trained network whose layers are adapted to another kind of object."""

from __future__ import annotations

from typing import cast

import torch
from torch import Tensor, nn
from torch.func import functional_call

from registry.contract import Encoding
from registry.protocols import Encoder
from registry.roles import ENCODERS


@ENCODERS.register_module("encoders/adapted")
class Adapted(nn.Module):
    """Keep the core's kernels W frozen, and learn a matrix A per layer that turns them into A W.

    Each A starts as the identity. Normalisation layers and biases of the core learn too. Start
    the core from a trained detector: ``train.init={"encoder.core": "CONFIG:encoder"}``.

    Args:
        core: the trained network.

    Shapes:
        those of the core
    Source: sanchez sec 3
    """

    def __init__(self, *, core: Encoder) -> None:
        super().__init__()
        self.core = core
        self.fills, self.out_channels, self.in_channels = (
            core.fills,
            core.out_channels,
            core.in_channels,
        )
        self.kernel_names = [
            f"{name}.weight"
            for name, layer in cast(nn.Module, core).named_modules()
            if isinstance(layer, nn.Conv2d)
        ]
        self.matrices = nn.ParameterList()
        for name in self.kernel_names:
            kernel = cast(nn.Module, core).get_parameter(name).requires_grad_(False)
            self.matrices.append(torch.eye(len(kernel)))

    def forward(self, image: Tensor) -> Encoding:
        net, adapted = cast(nn.Module, self.core), {}
        for name, matrix in zip(self.kernel_names, self.matrices):
            kernel = net.get_parameter(name)
            adapted[name] = (matrix @ kernel.flatten(1)).view_as(kernel)
        encoding: Encoding = functional_call(net, adapted, (image,))
        return encoding
