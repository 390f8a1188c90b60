"""A pretrained backbone as a fixed feature space for losses."""

from collections.abc import Callable, Sequence
from typing import Any

import torch
from torch import Tensor, nn
from torch.nn import functional as F

from components.layers.pretrained.backbone import fixed_input_size, load_backbone


class FrozenBackbone(nn.Module):
    """Features of a network that is never trained or saved; gradients reach the image.

    Args:
        name, weights: as in :func:`components.layers.pretrained.backbone.load_backbone`. Random
            weights are the same in every run and process.
        layers: indices of the stages or blocks to return, from 0, in any order.
        image_size: side to which images are resized for a network that takes one size only, as
            transformers do; None: that of its pretraining. Other networks take any size.

    Shapes:
        (B, 3, H, W) in [0, 1] -> one (B, C, h, w) per layer
    Raises:
        ConfigError: the model or a layer does not exist, or the weights are unavailable.
    """

    network: Any
    mean: Tensor
    std: Tensor

    def __init__(
        self, name: str, weights: str, layers: Sequence[int], image_size: int | None = None
    ) -> None:
        super().__init__()
        pretrained_size = fixed_input_size(name)
        self.image_size = (image_size or pretrained_size) if pretrained_size else None
        distinct = sorted(set(layers))
        self.order = [distinct.index(layer) for layer in layers]
        with torch.random.fork_rng(devices=[]):
            torch.default_generator.manual_seed(0)
            network: Any = load_backbone(name, weights, self.image_size, distinct)
        # not a submodule, so that train(), state_dict() and train.sync_batch_norm skip it
        object.__setattr__(self, "network", network.eval().requires_grad_(False))
        for key in ("mean", "std"):
            values = torch.tensor(network.pretrained_cfg[key]).view(1, -1, 1, 1)
            self.register_buffer(key, values, persistent=False)

    def _apply(self, fn: Callable[[Tensor], Tensor], recurse: bool = True) -> Any:
        self.network._apply(fn)  # follows to(), cuda() and double()
        return super()._apply(fn, recurse)

    def forward(self, image: Tensor) -> list[Tensor]:
        if self.image_size is not None and image.shape[-2:] != (self.image_size,) * 2:
            image = F.interpolate(image, self.image_size, mode="bilinear", antialias=True)
        maps = self.network((image - self.mean) / self.std)
        return [maps[i] for i in self.order]
