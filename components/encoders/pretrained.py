"""The feature maps of a pretrained vision transformer or ConvNet."""

from collections.abc import Sequence
from contextlib import nullcontext
from functools import partial
from typing import Any

import torch
from torch import Tensor
from torch.compiler import is_exporting
from torch.nn import functional as F

from components.data.landmark_cache import fingerprint
from components.layers.pretrained.backbone import fixed_input_size, load_backbone
from components.layers.pretrained.backbone_encoder import BackboneEncoder
from components.ops.grid import at_least_float32
from components.ops.image.rescale import interpolate
from registry.contract import Encoding
from registry.data.feature_cache import FeatureCache, FrozenLayer, active_feature_cache
from registry.image_size import ImageSize, as_pair
from registry.ports import Ports
from registry.roles import ENCODERS
from registry.runtime.device import fast_bfloat16
from registry.runtime.precision import EXACT

DINOV2_SMALL = "hf:facebook/dinov2-small@ed25f3a31f01632728cabb09d1542f84ab7b0056"


@ENCODERS.register_module("encoders/pretrained")
class Pretrained(BackboneEncoder):
    """Resize, run a backbone, and concatenate some of its layers at the size of the first.

    The default is DINOv2-small: its features match parts across objects without any training, it
    is small enough for a CPU, and its licence is Apache-2.0. Frozen, it runs once per image in
    training and evaluation, except on CUDA; see :mod:`registry.data.feature_cache`.

    Args:
        name, weights: as in ``encoders/timm_features``.
        layers: indices of a transformer's blocks, or of a ConvNet's stages.
        input_size: side, or (height, width), to which images are resized; a multiple of the
            patch size or stride.
        frozen: never train the backbone or update its batch statistics.
        amp: compute in bfloat16 on a device that is faster with it. The features then differ by
            about 1 % between devices, so it is meant for training.

    Shapes:
        (B, 3, H, W) -> Encoding with maps (B, C, h, w), which are also its features;
        (B, 1152, 16, 16) by default
    Range:
        input [0, 1], normalised by the model's own mean and std inside
    Raises:
        ConfigError: the model or weights do not exist; random weights are never a fallback.
    Source: none
    """

    fills: Ports = ("maps", "features")

    def __init__(
        self,
        *,
        name: str = "vit_small_patch14_dinov2",
        weights: str = DINOV2_SMALL,
        layers: Sequence[int] = (7, 9, 11),
        input_size: ImageSize = 224,
        frozen: bool = True,
        amp: bool = False,
    ) -> None:
        if not layers:
            raise ValueError("layers is empty; name at least one, such as layers=(-1,).")
        # a fixed-size model has position embeddings, which are resampled once, at construction
        image_size = input_size if fixed_input_size(name) else None
        backbone = load_backbone(name, weights, image_size, layers)
        super().__init__(backbone.requires_grad_(not frozen), frozen)
        self.input_size = input_size
        self.amp = amp
        self.out_channels = self.backbone.out_channels
        self._settings = f"{name} {self.backbone.layers} {input_size} {self.mean} {self.std}"
        if amp and fast_bfloat16("cpu", backward=False):  # only the host's features are cached
            self._settings += " bfloat16"
        self._key_memo: tuple[Any, str] = (None, "")

    def forward(self, image: Tensor) -> Encoding:
        maps = self._frozen_features(image, None)
        return Encoding(maps=maps, features=maps)

    def _frozen_features(self, image: Tensor, last_layer: FrozenLayer | None) -> Tensor:
        """Return the maps after a further frozen layer, if any, from the cache where possible."""
        if self.frozen and not image.requires_grad and not is_exporting() and _has_cache():
            return self._cached_features(image, last_layer)
        return _apply(last_layer, self._features(image))

    def in_precision(self, precision: str) -> Pretrained | None:
        """Return an inference copy with the backbone in ``precision``, or None if unsuitable."""
        converted: Pretrained | None = self._convert_backbone(precision, as_pair(self.input_size))
        if converted is not None:  # the copy must not share cache entries with the original
            converted._settings = f"{self._settings} {precision}"
            converted._key_memo = (None, "")
        return converted

    def _features(self, image: Tensor) -> Tensor:
        size = as_pair(self.input_size)
        if image.shape[-2:] != size:
            shrinks = all(old > new for old, new in zip(image.shape[-2:], size))
            exact = at_least_float32(image)  # a CPU cannot antialias in half precision
            image = F.interpolate(exact, size, mode="bilinear", antialias=shrinks).to(image.dtype)
        device = image.device.type
        image = (image - self.mean) / self.std
        is_mixed = self.amp and fast_bfloat16(
            device, backward=image.requires_grad or not self.frozen
        )
        with torch.autocast(device, torch.bfloat16) if is_mixed else nullcontext():
            first, *others = self.backbone(image)
        resized = (interpolate(maps, first.shape[-2:]) for maps in others)
        return torch.cat((first, *resized), dim=1)

    @torch.compiler.disable  # type: ignore[untyped-decorator]
    def _cached_features(self, image: Tensor, last_layer: FrozenLayer | None) -> Tensor:
        cache = active_feature_cache()
        if cache is None:
            return _apply(last_layer, self._features(image))
        key = self._key() if cache.stores(image.device) else ""
        return cache(partial(self._features_for, cache), key, image, last_layer)

    def _features_for(self, cache: FeatureCache, image: Tensor) -> Tensor:
        """Compute features in the cache's precision; the backbone is converted only on a miss."""
        if cache.precision == EXACT or image.dtype != torch.float32:
            return self._features(image)
        return (self.in_precision(cache.precision) or self)._features(image)

    def _key(self) -> str:
        """Return the hash of weights and settings; it is computed again if a tensor has changed."""
        tensors = (*self.backbone.parameters(), *self.backbone.buffers())
        versions = [(0 if t.is_sparse else t.data_ptr(), t._version) for t in tensors]
        if versions != self._key_memo[0]:
            self._key_memo = versions, fingerprint(self.backbone.state_dict(), self._settings)
        return self._key_memo[1]


@torch.compiler.assume_constant_result  # type: ignore[untyped-decorator]
def _has_cache() -> bool:
    """Return whether a feature cache is active; without one, a compiled graph needs no break."""
    return active_feature_cache() is not None


def _apply(layer: FrozenLayer | None, maps: Tensor) -> Tensor:
    return maps if layer is None else layer.forward(maps.movedim(1, -1)).movedim(-1, 1)
