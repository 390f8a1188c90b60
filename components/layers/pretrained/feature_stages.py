"""Gives a network of torchvision or transformers the interface of timm's backbones."""

from collections.abc import Sequence
from typing import Any

import torch
from torch import Tensor, nn

from registry.errors import ConfigError

IMAGENET_NORMALIZATION = {"mean": (0.485, 0.456, 0.406), "std": (0.229, 0.224, 0.225)}
PROBE_SIZE = 64  # pixels; halves five times
DEFAULT_BLOCKS = 3  # of a network that keeps one resolution, as in timm


class FeatureStages(nn.Module):
    """Some stages of a network, whose outputs a subclass computes in :meth:`stages`.

    Attributes:
        layers: indices of the returned stages, from 0, ascending.
        out_channels: their channels together.
        pretrained_cfg: ``mean`` and ``std`` of the images that the network expects.
    """

    def __init__(
        self, network: nn.Module, normalization: Any, layers: Sequence[int] | None, size: int
    ) -> None:
        super().__init__()
        self.network: Any = network
        self.pretrained_cfg = normalization
        network.eval()  # the probe must not change the batch statistics
        with torch.enable_grad():
            stages = self.stages(torch.zeros(1, 3, size, size))
            self.layers = _select_layers(stages, layers)
            total = sum(stages[index].sum() for index in self.layers)
        names, parameters = zip(*network.requires_grad_().named_parameters())
        gradients = torch.autograd.grad(total, parameters, allow_unused=True)  # type: ignore[arg-type]
        self._unused = [name for name, gradient in zip(names, gradients) if gradient is None]
        self._channels = [stages[index].shape[1] for index in self.layers]
        self.out_channels = sum(self._channels)
        self.train().requires_grad_()

    def stages(self, image: Tensor) -> list[Tensor]:
        """Return (B, C, h, w) of every stage for normalised images (B, 3, H, W), finest first."""
        raise NotImplementedError

    def channels(self) -> list[int]:
        """Return the channels of each returned stage."""
        return list(self._channels)

    @property
    def feature_info(self) -> FeatureStages:
        """What has :meth:`channels`, under timm's name."""
        return self

    def requires_grad_(self, requires_grad: bool = True) -> FeatureStages:
        """Freeze or unfreeze the network; distributed training refuses unused parameters."""
        super().requires_grad_(requires_grad)
        for name in self._unused:
            self.network.get_parameter(name).requires_grad_(False)
        return self

    def forward(self, image: Tensor) -> list[Tensor]:
        stages = self.stages(image)
        return [stages[index] for index in self.layers]


def _select_layers(stages: Sequence[Tensor], layers: Sequence[int] | None) -> list[int]:
    count = len(stages)
    if layers is None:
        keeps_size = stages[0].shape[-2:] == stages[-1].shape[-2:]
        return list(range(count))[-DEFAULT_BLOCKS if keeps_size else 0 :]
    if not all(-count <= index < count for index in layers):
        raise ConfigError(f"the backbone has no layers {tuple(layers)}, but 0 to {count - 1}.")
    return sorted({index % count for index in layers})
