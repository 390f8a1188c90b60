"""The LPIPS network on AlexNet, and loading its weights."""

from __future__ import annotations

import warnings
from functools import cache
from pathlib import Path

import torch
from torch import Tensor, nn

from registry.errors import ConfigError
from registry.io.downloads import local_state_dict, torchvision_state_dict
from registry.io.external_weights import read_weights

# the convolutions before the last ReLU: index in torchvision's ``features`` -> slice of the network
_CONVS = {0: 1, 3: 2, 6: 3, 8: 4, 10: 5}


@cache
def lpips_network(trunk: str) -> nn.Module:
    """Return the frozen network of LPIPS v0.1 on AlexNet, shared by all callers: it has no state.

    The linear layers come with the ``lpips`` package.

    Args:
        trunk: ``torchvision``, ``random``, or a file.

    Raises:
        ConfigError: the trunk's weights are unavailable or do not fit.
    Source: factorized sec 4.3
    """
    import lpips  # slow to import, and only this metric needs it

    state = None if trunk == "random" else _load_trunk_weights(trunk)
    with warnings.catch_warnings(), torch.random.fork_rng(devices=[]):
        warnings.filterwarnings("ignore", module="torchvision", message=".*deprecated since 0.13")
        # lpips would read its own weights in a way that torch 2.16 refuses
        network = lpips.LPIPS(pretrained=False, net="alex", pnet_rand=True, verbose=False)
    network.load_state_dict(
        read_weights(Path(lpips.__file__).parent / "weights/v0.1/alex.pth"), strict=False
    )
    if state is None:
        _init_random(network.net)
    else:
        try:
            network.net.load_state_dict(state)
        except RuntimeError as error:
            raise ConfigError(f"{trunk}: not weights of AlexNet: {error}.") from error
    return network.requires_grad_(False).eval()


def _load_trunk_weights(source: str) -> dict[str, Tensor]:
    state = _download() if source == "torchvision" else local_state_dict(source, "AlexNet", "trunk")
    try:
        return {
            f"slice{slice_index}.{index}.{name}": state[f"features.{index}.{name}"]
            for index, slice_index in _CONVS.items()
            for name in ("weight", "bias")
        }
    except KeyError as error:
        raise ConfigError(
            f"{source}: not AlexNet weights with torchvision's names: no {error}."
        ) from error


def _download() -> dict[str, Tensor]:
    from torchvision.models import AlexNet_Weights

    return torchvision_state_dict(AlexNet_Weights.IMAGENET1K_V1, "AlexNet", "trunk")


def _init_random(trunk: nn.Module) -> None:
    """Draw He-scaled filters from a fixed seed, the same in every run and process."""
    generator = torch.Generator().manual_seed(19)
    for parameter in trunk.parameters():
        if parameter.ndim == 4:
            scale = (2 / parameter[0].numel()) ** 0.5
            parameter.data.normal_(0, scale, generator=generator)
        else:
            parameter.data.zero_()
