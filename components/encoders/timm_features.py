"""Any timm backbone as a pose encoder, with a light head that upsamples to half the size."""

from __future__ import annotations

import os
from collections.abc import Mapping
from pathlib import Path
from typing import Any

import torch
from torch import Tensor, nn
from torch.nn import functional as F

from components.layers.blocks import conv_norm_relu
from components.layers.conv import Conv2d
from registry.contract import Encoding
from registry.errors import ConfigError, did_you_mean
from registry.io.downloads import MissingWeightsError, call_with_timeout
from registry.roles import ENCODERS


@ENCODERS.register_module("encoders/timm_features")
class TimmFeatures(nn.Module):
    """Every backbone level reduced to ``width`` channels, upsampled and added; two convolutions.

    Args:
        num_landmarks: K.
        name: model name in timm: ``resnet18``, ``convnext_atto``, ``vit_small_patch16_dinov3``.
        weights: ``timm`` downloads the pretrained ones once; a ``.safetensors`` or ``.pth`` file of
            the whole model as saved by timm; ``random`` trains from scratch.
        frozen: never train the backbone or update its batch statistics.
        width: channels of the head and of ``features``.
        image_size: side of the images, a multiple of the patch size, for transformers, whose
            position grid it fixes; None for convolutional networks, which accept any.

    Shapes:
        (B, 3, H, W) -> Encoding with maps (B, K, H/2, W/2), features (B, width, H/2, W/2)
    Range:
        input [0, 1], normalised by the model's own mean and std inside; output logits;
        features are those of the finest level
    Raises:
        ConfigError: the model or weights do not exist; random weights are never a fallback.
    Source: none; an alternative to ``encoders/unet``
    """

    fills = ("maps", "features")

    fetches_weights = True

    mean: Tensor
    std: Tensor

    def __init__(
        self,
        *,
        num_landmarks: int,
        name: str,
        weights: str,
        frozen: bool = False,
        width: int = 32,
        image_size: int | None = None,
    ) -> None:
        super().__init__()
        self.frozen = frozen
        backbone: Any = load_backbone(name, weights, image_size)  # Any: timm's attributes
        self.backbone = backbone.requires_grad_(not frozen)
        for key in ("mean", "std"):
            value = torch.tensor(backbone.pretrained_cfg[key]).view(1, 3, 1, 1)
            self.register_buffer(key, value, persistent=False)
        channels = backbone.feature_info.channels()
        self.levels = nn.ModuleList(Conv2d(c, width, 1) for c in channels)
        head = conv_norm_relu(width, width, norm="instance")
        self.head = nn.Sequential(*head, Conv2d(width, num_landmarks, 1))
        self.train()

    @staticmethod
    def describe_weights(arguments: Mapping[str, Any]) -> dict[str, Any]:
        """Return name and licence of the pretrained backbone; see :func:`describe_backbone`."""
        return describe_backbone(arguments["name"], arguments["weights"])

    def train(self, mode: bool = True) -> TimmFeatures:
        """Set the mode; a frozen backbone stays in evaluation mode."""
        super().train(mode)
        if self.frozen:
            self.backbone.eval()
        return self

    def forward(self, image: Tensor) -> Encoding:
        size = (image.shape[-2] // 2, image.shape[-1] // 2)
        maps = [
            F.interpolate(level(x), size, mode="bilinear", align_corners=False)
            for level, x in zip(self.levels, self.backbone((image - self.mean) / self.std))
        ]
        return Encoding(maps=self.head(torch.stack(maps).sum(dim=0)), features=maps[0].relu())


def load_backbone(name: str, weights: str, image_size: int | None = None) -> nn.Module:
    """Return the backbone; called with images, it returns a list of (B, C, h, w), finest first.

    Raises:
        ConfigError: the model does not exist, or its weights are unavailable or do not fit.
    """
    import timm  # slow to import

    # pretrained names include their tags: vit_small_patch16_224.dino
    available = timm.list_models(pretrained="." in name)
    if name not in available:
        raise ConfigError(
            f"timm {timm.__version__} has no model '{name}'.{did_you_mean(name, available)}"
        )
    # the getter returns (B, C, h, w) for every architecture and keeps the whole model's names
    options: dict[str, Any] = {"features_only": True, "feature_cls": "getter"}
    if image_size is not None:
        options["img_size"] = image_size
    if weights == "random":
        return _create_model(name, options)
    if weights == "timm":
        try:
            _check_hub_reachable(name)
            return _create_model(name, {**options, "pretrained": True})
        except ConfigError:
            raise
        except Exception as error:  # whatever the download's HTTP library raises
            raise MissingWeightsError(
                f"cannot download the weights of timm's '{name}': {type(error).__name__}: {error}. "
                "Download them elsewhere and pass the file as weights=, or train from scratch "
                "with weights='random'."
            ) from error
    path = Path(weights)
    if not path.is_file():
        raise MissingWeightsError(
            f"no weights of timm's '{name}' at '{path}'. Set weights= to 'timm' to download them, "
            "the path of a .safetensors or .pth file, or 'random' to train from scratch."
        )
    state = timm.models.load_state_dict(str(path))
    file_keys = set(state)
    options |= {"pretrained": True, "pretrained_cfg_overlay": {"state_dict": state}}
    try:
        backbone: Any = _create_model(name, options)
    except RuntimeError as error:  # a shape differs
        raise ConfigError(f"{path}: not the weights of timm's '{name}': {error}") from error
    # timm loads features non-strictly: tensors missing from the file would stay random
    missing = [key for key in backbone.model.state_dict() if key not in file_keys]
    if missing:
        raise ConfigError(f"{path}: not the weights of timm's '{name}': no '{missing[0]}'.")
    return backbone


def describe_backbone(name: str, weights: str) -> dict[str, Any]:
    """Return ``name``, ``license`` and ``hub_id`` of timm's weights, as far as timm states them.

    A local file can hold any weights of the architecture; it is recorded as ``file``.
    """
    import timm

    cfg: Any = timm.models.get_pretrained_cfg(name)
    tag = getattr(cfg, "tag", None)
    return {
        "name": f"timm/{name.partition('.')[0]}.{tag}" if tag else f"timm/{name}",
        "license": getattr(cfg, "license", None),
        "hub_id": getattr(cfg, "hf_hub_id", None) if weights == "timm" else None,
        "file": None if weights == "timm" else Path(weights).name,
    }


def _check_hub_reachable(name: str) -> None:
    """Raise the connection error if uncached weights would come from an unreachable Hub.

    timm's own download retries each of several file names, which takes minutes.
    """
    import timm
    from huggingface_hub import get_hf_file_metadata, hf_hub_url, try_to_load_from_cache

    cfg: Any = timm.models.get_pretrained_cfg(name)
    if cfg is None or not cfg.hf_hub_id or os.environ.get("TIMM_USE_OLD_CACHE", "0") != "0":
        return
    repo_id, _, revision = cfg.hf_hub_id.partition("@")
    files = [cfg.hf_hub_filename or "pytorch_model.bin"]
    files += ["model.safetensors", "open_clip_model.safetensors"]  # timm prefers these
    cached = (try_to_load_from_cache(repo_id, file, revision=revision or None) for file in files)
    if any(isinstance(path, str) for path in cached):
        return
    try:
        call_with_timeout(lambda: get_hf_file_metadata(hf_hub_url(repo_id, "config.json")))
    except Exception as error:
        if getattr(error, "response", None) is None:  # an HTTP status is timm's to handle
            raise


def _create_model(name: str, options: dict[str, Any]) -> nn.Module:
    import timm

    try:
        model: nn.Module = timm.create_model(name, **options)
    except TypeError as error:
        raise ConfigError(
            f"timm's '{name}' does not accept these arguments: {error}. Set image_size for "
            "transformers only."
        ) from error
    return model
