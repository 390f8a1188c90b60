"""A trained network whose layers are adapted to another kind of object."""

from dataclasses import replace
from typing import cast

import torch
from torch import Tensor, nn
from torch.func import functional_call

from components.layers.conv import Conv2d
from registry.conditions import only_with
from registry.contract import Encoding, need
from registry.protocols import Encoder
from registry.roles import ENCODERS


@ENCODERS.register_module("encoders/adapted")
@only_with("num_maps", lambda a: a.num_maps is not None, "core_maps")
class Adapted(nn.Module):
    """Keep the core's kernels W frozen, and learn a matrix A per layer that turns them into A W.

    Each A starts as the identity. Normalisation layers and biases of the core learn too. Start
    the core from a trained detector: ``train.init={"encoder.core": "CONFIG:encoder"}``.

    Args:
        core: the trained network.
        num_maps: K, if the core was trained for another number of points. A new 1x1 convolution
            then maps the core's output to K channels.
        core_maps: number of the core's output maps; required with ``num_maps``.

    Shapes:
        those of the core, with maps (B, K, h, w) if K is given
    Source: sanchez sec 3
    Differs: the official new layer replaces the core's last one, and reads its features
    """

    def __init__(
        self, *, core: Encoder, num_maps: int | None = None, core_maps: int | None = None
    ) -> None:
        super().__init__()
        self.core = core
        self.fills = core.fills
        self.in_channels = core.in_channels
        self.out_channels = core.out_channels if num_maps is None else num_maps
        self.kernel_names = [
            f"{name}.weight"
            for name, layer in cast(nn.Module, core).named_modules()
            if isinstance(layer, nn.Conv2d)
        ]
        self.matrices = nn.ParameterList()
        for name in self.kernel_names:
            kernel = cast(nn.Module, core).get_parameter(name).requires_grad_(False)
            self.matrices.append(torch.eye(len(kernel)))
        self._num_maps = num_maps
        if num_maps is not None:
            if core_maps is None:
                raise ValueError("num_maps needs core_maps, the number of the core's maps.")
            self.head = Conv2d(core_maps, num_maps, 1)

    def forward(self, image: Tensor) -> Encoding:
        net = cast(nn.Module, self.core)
        adapted = {}
        for name, matrix in zip(self.kernel_names, self.matrices):
            kernel = net.get_parameter(name)
            adapted[name] = (matrix @ kernel.flatten(1)).view_as(kernel)
        encoding: Encoding = functional_call(net, adapted, (image,))
        if self._num_maps is None:
            return encoding
        return replace(encoding, maps=self.head(need(encoding, "maps")))
