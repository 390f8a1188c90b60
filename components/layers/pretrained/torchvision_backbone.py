"""The convolutional classifiers and Swin transformers of torchvision as backbones."""

import re
from collections.abc import Mapping, Sequence
from typing import Any

from torch import Tensor, nn
from torchvision import models

from components.layers.pretrained.feature_stages import (
    IMAGENET_NORMALIZATION,
    PROBE_SIZE,
    FeatureStages,
)
from registry.errors import ConfigError, did_you_mean, prefix_errors
from registry.io.downloads import torchvision_state_dict

# DenseNet's published files have norm.1 for the layer norm1.
DOTTED_LAYER = re.compile(r"(denselayer\d+\.[a-z]+)\.(?=\d\.)")


class TorchvisionBackbone(FeatureStages):
    """A classifier without its head; a stage is the last output at each resolution.

    Args:
        name: as in ``torchvision.models.get_model``, optionally with the name of its weights:
            ``resnet18``, ``resnet50.IMAGENET1K_V1``.
        weights: ``torchvision`` for those weights, ``random``, or the classifier's state dict.
        layers: indices of the stages; None: all.

    Raises:
        ConfigError: there is no such backbone, or the weights are unavailable or do not fit.
    """

    def __init__(
        self, name: str, weights: str | Mapping[str, Tensor], layers: Sequence[int] | None
    ) -> None:
        architecture, published = name.partition(".")[0], find_weights(name)
        if weights == "torchvision":
            torchvision_state_dict(published, name)  # downloads with a timeout and our advice
        model = models.get_model(
            architecture, weights=published if weights == "torchvision" else None
        )
        trunk = _get_trunk(model, architecture)
        if not isinstance(weights, str):
            weights = {DOTTED_LAYER.sub(r"\1", key): value for key, value in weights.items()}
            problem = f"not the weights of torchvision's '{name}'"
            with prefix_errors(problem, RuntimeError):  # if a shape differs
                missing = model.load_state_dict(weights, strict=False).missing_keys
            needed = {id(tensor) for tensor in trunk.state_dict(keep_vars=True).values()}
            tensors = model.state_dict(keep_vars=True)
            if key := next((key for key in missing if id(tensors[key]) in needed), None):
                raise ConfigError(f"{problem}: no '{key}'.")
        self.channels_last = isinstance(model, models.SwinTransformer)
        preprocess = published.transforms()
        normalization = {key: getattr(preprocess, key) for key in IMAGENET_NORMALIZATION}
        self._stage_ends: list[int] = []
        super().__init__(trunk, normalization, layers, PROBE_SIZE)

    def stages(self, image: Tensor) -> list[Tensor]:
        maps, x = {}, image
        for index, module in enumerate(self.network):
            x = module(x)
            if index in self._stage_ends or not self._stage_ends:
                maps[index] = x.permute(0, 3, 1, 2) if self.channels_last else x
        if not self._stage_ends:  # found by the probe; a tiny image stops shrinking too early
            sizes = [*(each.shape[-2:] for each in maps.values()), None]
            self._stage_ends = [i for i in range(len(maps)) if sizes[i] != sizes[i + 1]]
        return [maps[index] for index in self._stage_ends]


def find_weights(name: str) -> Any:
    """Return the member of torchvision's enum of weights that ``MODEL[.WEIGHTS]`` means.

    Raises:
        ConfigError: there is none.
    """
    architecture, _, tag = name.partition(".")
    available = models.list_models(module=models)
    if architecture not in available:
        hint = did_you_mean(architecture, available)
        raise ConfigError(f"torchvision has no classifier '{architecture}'.{hint}")
    members = models.get_model_weights(architecture).__members__
    if (tag or "DEFAULT") not in members:
        raise ConfigError(f"torchvision has no weights '{name}'.{did_you_mean(tag, members)}")
    return members[tag or "DEFAULT"]


def _get_trunk(model: Any, name: str) -> nn.Sequential:
    if isinstance(model, models.ResNet):
        return nn.Sequential(*list(model.children())[:-2])
    if isinstance(model, models.RegNet):
        return nn.Sequential(model.stem, *model.trunk_output)
    if isinstance(getattr(model, "features", None), nn.Sequential):
        return nn.Sequential(*model.features)
    raise ConfigError(
        f"torchvision's '{name}' is not a sequence of stages. Take that architecture from timm."
    )
