"""The convolutions of VGG16 and VGG19, and loading their weights."""

from collections.abc import Sequence
from pathlib import Path
from typing import Literal

import numpy as np
import torch
from safetensors import safe_open
from torch import Tensor

from registry.errors import ConfigError, MissingWeightsError
from registry.io.downloads import torchvision_state_dict
from registry.io.external_weights import read_weights

Backbone = Literal["vgg16", "vgg19"]
Weights = dict[str, tuple[Tensor, Tensor]]


def _index_layers(*depths: int) -> dict[str, tuple[int, int]]:
    """Index the convolutions of blocks of the given depths, each block ending in a pooling."""
    layers, index = {}, 0
    for block, depth in enumerate(depths, start=1):
        for i in range(1, depth + 1):
            layers[f"conv{block}_{i}"] = (index, min(2 ** (block - 1), 8))
            index += 2  # convolution, ReLU
        index += 1
    return layers


# name -> (torchvision's index in ``features``, multiple of the first width)
CONVS: dict[Backbone, dict[str, tuple[int, int]]] = {
    "vgg16": _index_layers(2, 2, 3, 3, 3),
    "vgg19": _index_layers(2, 2, 4, 4, 4),
}


def load_weights(
    source: Path | str,
    convs: Sequence[str],
    width: int,
    backbone: Backbone = "vgg19",
    channels: int = 3,
) -> Weights:
    """Return kernel and bias of the named convolutions.

    Args:
        source: ``torchvision``, ``random``, or a file.
        convs: names, from conv1_1 on without gaps.
        width: channels of conv1_1; must be 64 unless filters are random.
        backbone: ``vgg16`` or ``vgg19``.
        channels: channels of the input image.

    Raises:
        ConfigError: the weights are unavailable or do not fit.
    """
    if source == "random":
        return _random_weights(convs, width, backbone, channels)
    if width != 64:
        raise ConfigError(
            f"{backbone.upper()} weights have width 64, not {width}; another width needs "
            "weights='random'."
        )
    weights = _read_pretrained(source, convs, backbone)
    expected = weights[convs[0]][0].shape[1] if convs else channels
    if expected != channels:
        raise ConfigError(
            f"{source}: the first convolution takes {expected} channels, but input_range gives it "
            f"{channels}. Use input_range='grey' for the colourisation network and only for it."
        )
    return weights


def _read_pretrained(source: Path | str, convs: Sequence[str], backbone: Backbone) -> Weights:
    if source == "torchvision":
        from torchvision.models import get_model_weights

        state = torchvision_state_dict(
            get_model_weights(backbone)["IMAGENET1K_V1"], backbone.upper()
        )
        return _from_state_dict(state, convs, "torchvision", backbone)
    assert isinstance(source, Path)
    if not source.is_file():
        raise MissingWeightsError(
            f"no {backbone.upper()} weights at '{source}'. Set weights= to 'torchvision' or the "
            f"path of a downloaded {backbone} .pth, .safetensors or "
            f"imagenet-vgg-verydeep-{backbone[3:]}.mat."
        )
    if source.suffix == ".mat":
        return _from_matconvnet(source, convs)
    if source.suffix == ".safetensors":  # nine tenths of the file are the classifier
        with safe_open(source, "pt") as file:
            keys = [key for key in file.keys() if key.startswith("features.")]  # noqa: SIM118
            state = {key: file.get_tensor(key) for key in keys}
    else:
        state = read_weights(source)
    return _from_state_dict(state, convs, str(source), backbone)


def _from_state_dict(
    state: dict[str, Tensor], convs: Sequence[str], source: str, backbone: Backbone
) -> Weights:
    weights = {}
    # The first blocks of both have the same indices, so VGG16 could pass for VGG19.
    if backbone == "vgg19" and f"features.{CONVS['vgg16']['conv4_1'][0]}.weight" in state:
        raise ConfigError(f"{source}: these are weights of VGG16. Set backbone='vgg16'.")
    for name in convs:
        index, _ = CONVS[backbone][name]
        try:
            weights[name] = (state[f"features.{index}.weight"], state[f"features.{index}.bias"])
        except KeyError as error:
            raise ConfigError(
                f"{source}: not {backbone.upper()} weights with torchvision's names: no {error}."
            ) from error
    return weights


def _from_matconvnet(path: Path, convs: Sequence[str]) -> Weights:
    from scipy.io import loadmat

    layers = loadmat(path, squeeze_me=True, struct_as_record=False)["layers"]
    weights = {}
    for layer in layers:
        if layer.name in convs:
            kernel, bias = layer.weights
            # MatConvNet stores (height, width, in, out)
            weights[layer.name] = (
                torch.from_numpy(np.ascontiguousarray(kernel.transpose(3, 2, 0, 1), np.float32)),
                torch.from_numpy(np.ascontiguousarray(bias.reshape(-1), np.float32)),
            )
    missing = [name for name in convs if name not in weights]
    if missing:
        raise ConfigError(f"{path}: not a MatConvNet VGG: no layer {missing[0]}.")
    return weights


def _random_weights(convs: Sequence[str], width: int, backbone: Backbone, channels: int) -> Weights:
    """Return He-scaled filters from a fixed seed, the same in every run and process."""
    generator = torch.Generator().manual_seed(19)
    weights, inputs = {}, channels
    for name in convs:
        outputs = CONVS[backbone][name][1] * width
        kernel = torch.randn(outputs, inputs, 3, 3, generator=generator) * (2 / (9 * inputs)) ** 0.5
        weights[name] = (kernel, torch.zeros(outputs))
        inputs = outputs
    return weights
