"""RAFT, an estimator of optical flow that passes gradients to its images and is never trained."""

from collections.abc import Callable
from contextlib import nullcontext
from typing import Literal

import torch
from torch import Tensor, nn
from torch.nn import functional as F
from torchvision.ops import FrozenBatchNorm2d

from components.ops.backend.transfer import NonBlockingUploads
from components.ops.flow import normalize_flow
from components.ops.grid import at_least_float32
from registry.errors import ConfigError
from registry.io.downloads import local_state_dict, torchvision_state_dict

MIN_SIZE = 128  # pixels: RAFT's coarsest correlation map must be at least 2 x 2
SIZE_MULTIPLE = 8  # RAFT works on maps of 1/8 of the size


class Raft(nn.Module):
    """torchvision's RAFT: the displacement of each pixel from the first image to the second.

    Images are resized to at least 128 pixels and multiples of 8. The weights are kept out of state
    dicts and in float32, whatever the precision of the images.

    Args:
        network: ``raft_small`` or ``raft_large``.
        weights: ``torchvision`` (downloads once), a file (``.pth`` or ``.safetensors``) or
            ``random``.
        updates: refinement steps, starting from zero flow.

    Shapes:
        two (B, 3, H, W) in [0, 1] -> (B, 2, H, W), displacements (x, y) in normalized coordinates
    Raises:
        ConfigError: weights are unavailable or do not fit.
    """

    def __init__(
        self, network: Literal["raft_small", "raft_large"], weights: str, updates: int
    ) -> None:
        super().__init__()
        self.updates = updates
        self.net = _build(network, weights)
        for module in list(self.net.modules()):
            for name, child in module.named_children():
                if isinstance(child, nn.BatchNorm2d):  # its statistics are weights too
                    frozen = FrozenBatchNorm2d(child.num_features, child.eps)
                    frozen.load_state_dict(child.state_dict())
                    setattr(module, name, frozen)
        for module in list(self.net.modules()):
            tensors = [
                *module.named_parameters(recurse=False),
                *module.named_buffers(recurse=False),
            ]
            # buffers outside the state dict: never trained, never saved
            for name, value in tensors:
                delattr(module, name)
                module.register_buffer(name, value.detach(), persistent=False)

    def _apply(self, fn: Callable[[Tensor], Tensor], recurse: bool = True) -> Raft:
        # RAFT's internal coordinates are float32: changing the precision would break it
        return super()._apply(lambda tensor: fn(tensor).to(tensor.dtype), recurse)

    def forward(self, image: Tensor, other: Tensor) -> Tensor:
        height, width = image.shape[-2:]
        size = [
            max(-(-side // SIZE_MULTIPLE) * SIZE_MULTIPLE, MIN_SIZE) for side in (height, width)
        ]
        images = [2 * _resize(x.float(), size) - 1 for x in (image, other)]
        with NonBlockingUploads() if image.is_cuda else nullcontext():  # of torchvision's grids
            flow = self.net(*images, self.updates)
        resized = _resize(normalize_flow(flow[-1]), [height, width])
        return resized.to(at_least_float32(image).dtype)


def _resize(maps: Tensor, size: list[int]) -> Tensor:
    if list(maps.shape[-2:]) == size:
        return maps
    return F.interpolate(maps, size, mode="bilinear", align_corners=False, antialias=True)


def _build(network: str, weights: str) -> nn.Module:
    from torchvision.models import get_model, get_model_weights, list_models, optical_flow

    available = list_models(optical_flow)
    if network not in available:
        raise ConfigError(f"no flow network '{network}'; use one of {', '.join(available)}.")
    with torch.random.fork_rng(devices=[]):
        torch.manual_seed(19)  # the same random filters in every run and process
        net: nn.Module = get_model(network, weights=None)
    if weights == "random":
        return net
    if weights == "torchvision":
        net.load_state_dict(torchvision_state_dict(get_model_weights(network)["DEFAULT"], network))
        return net
    try:
        net.load_state_dict(local_state_dict(weights, "RAFT"))
    except RuntimeError as error:
        reason = str(error).splitlines()[1].strip() if "\n" in str(error) else str(error)
        raise ConfigError(
            f"{weights}: not {network} weights with torchvision's names: {reason}"
        ) from error
    return net
