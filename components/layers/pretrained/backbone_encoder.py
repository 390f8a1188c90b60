"""What the encoders that are built on a pretrained backbone have in common."""

from collections.abc import Mapping, Sequence
from typing import Any

import torch
from torch import Tensor, nn

from components.layers.pretrained.backbone import describe_backbone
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
