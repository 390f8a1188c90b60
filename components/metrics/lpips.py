"""Learned perceptual distance of renders and of predicted frames."""

import warnings
from functools import cache
from pathlib import Path

import torch
from torch import Tensor, nn

from components.metrics._base import ImageScore
from registry.errors import ConfigError, prefix_errors
from registry.io.downloads import local_state_dict, torchvision_state_dict
from registry.io.external_weights import read_weights
from registry.roles import METRICS

# the convolutions before the last ReLU: index in torchvision's ``features`` -> slice of the network
_CONVS = {0: 1, 3: 2, 6: 3, 8: 4, 10: 5}


@METRICS.register_module("metrics/lpips")
class Lpips(ImageScore):
    """LPIPS v0.1 on AlexNet, mean over frames; the papers plot 1 - LPIPS.

    Args:
        trunk: AlexNet's ImageNet weights: ``torchvision`` (downloads once), torchvision's file
            (``.pth`` or ``.safetensors``), or ``random``: fixed random filters for tests, which add
            a suffix to the metric's name.

    Raises:
        ConfigError: the weights are unavailable; random ones are never a fallback.
    Source: factorized sec 4.3; factorized fig 5
    """

    unit = "LPIPS"

    def __init__(self, *, trunk: str = "torchvision") -> None:
        super().__init__()
        self.network = lpips_network(trunk)
        self.metric = "lpips-alex-v0.1" + ("-random-trunk" if trunk == "random" else "")

    def compare(self, image: Tensor, target: Tensor) -> Tensor:
        """Return the distance of each image (B,)."""
        network = self.network.to(image.device)
        # normalize: from [0, 1] to the [-1, 1] that the network takes
        return network(image.float(), target.float(), normalize=True).flatten()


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
        with torch.device("meta"):  # or it would draw 59 million weights for a classifier
            network = lpips.LPIPS(pretrained=False, net="alex", pnet_rand=True, verbose=False)
    network.to_empty(device="cpu").scaling_layer = lpips.ScalingLayer()
    network.load_state_dict(
        read_weights(Path(lpips.__file__).parent / "weights/v0.1/alex.pth"), strict=False
    )
    if state is None:
        _init_random(network.net)
    else:
        with prefix_errors(f"{trunk}: not weights of AlexNet", RuntimeError):
            network.net.load_state_dict(state)
    return network.requires_grad_(False).eval()


def _load_trunk_weights(source: str) -> dict[str, Tensor]:
    if source == "torchvision":
        from torchvision.models import AlexNet_Weights

        state = torchvision_state_dict(AlexNet_Weights.IMAGENET1K_V1, "AlexNet", "trunk")
    else:
        state = local_state_dict(source, "AlexNet", "trunk")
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


def _init_random(trunk: nn.Module) -> None:
    """Draw He-scaled filters from a fixed seed, the same in every run and process."""
    generator = torch.Generator().manual_seed(19)
    for parameter in trunk.parameters():
        if parameter.ndim == 4:
            scale = (2 / parameter[0].numel()) ** 0.5
            parameter.data.normal_(0, scale, generator=generator)
        else:
            parameter.data.zero_()
