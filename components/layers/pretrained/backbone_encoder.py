"""What the encoders that are built on a pretrained backbone have in common.

A pretrained backbone as a fixed feature space for losses.
"""

from collections.abc import Callable, Mapping, Sequence
from typing import Any

import torch
from torch import Tensor, nn
from torch.nn import functional as F

from components.layers.pretrained.backbone import describe_backbone, fixed_input_size, load_backbone
from components.layers.pretrained.low_precision import LastConversion
from registry.runtime.precision import replace_modules


class BackboneEncoder(nn.Module):
    """Holds a backbone, and the ``mean`` and ``std`` (1, 3, 1, 1) that normalise its images.

    A subclass takes the arguments ``name`` and ``weights``, and decides which parameters train.

    Args:
        backbone: from ``load_backbone``.
        frozen: keep it in evaluation mode, so that its batch statistics stay.
    """

    fetches_weights = True

    mean: Tensor
    std: Tensor

    def __init__(self, backbone: Any, frozen: bool = False) -> None:
        super().__init__()
        self.backbone: Any = backbone  # Any: timm's attributes
        self.frozen = frozen
        for key in ("mean", "std"):
            value = torch.tensor(backbone.pretrained_cfg[key]).view(1, 3, 1, 1)
            self.register_buffer(key, value, persistent=False)
        self.train()

    @staticmethod
    def describe_weights(arguments: Mapping[str, Any]) -> dict[str, Any]:
        """Return name and licence of the pretrained backbone; see :func:`describe_backbone`."""
        return describe_backbone(arguments["name"], arguments["weights"])

    def _convert_backbone(self, precision: str, size: Sequence[int]) -> Any:
        """Return a copy with the backbone of ``convert_backbone``, or None."""
        convert = vars(self).setdefault("_last_conversion", LastConversion())
        converted = convert(self.backbone, precision, size)
        if converted is None:
            return None
        return replace_modules(self, lambda module: converted if module is self.backbone else None)

    def _conversion_error(self, images: Sequence[Tensor]) -> float:
        """Return how much the last copy changes the features of images (3, H, W) in [0, 1]."""
        normalised = [(image.to(self.mean) - self.mean) / self.std for image in images]
        conversion: LastConversion | None = vars(self).get("_last_conversion")
        # A subclass may make its copies in another way.
        return 0.0 if conversion is None else conversion.measure_error(self.backbone, normalised)

    def train(self, mode: bool = True) -> BackboneEncoder:
        """Set the mode; a frozen backbone stays in evaluation mode."""
        super().train(mode)
        if self.frozen:
            self.backbone.eval()
        return self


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
        # not a submodule, so that train(), state_dict() and the conversion to SyncBatchNorm skip it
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
