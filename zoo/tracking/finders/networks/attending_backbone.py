"""A frozen vision transformer for images of any shape, which also says where it looks."""

from collections.abc import Sequence
from typing import Any, NamedTuple

import torch
from torch import Tensor, nn

from components.layers.pretrained.backbone import fixed_input_size, load_backbone
from registry.errors import ConfigError


class Patches(NamedTuple):
    """What the backbone sees in one image.

    Attributes:
        features: (h, w, C) of the chosen blocks, side by side.
        attention: (h, w) of the class token in the last of these, with a mean of 1.
    """

    features: Tensor
    attention: Tensor


class AttendingBackbone(nn.Module):
    """The patch features of a transformer of timm, and the attention of its class token.

    A self-supervised transformer attends to the main object (Caron et al., Emerging Properties in
    Self-Supervised Vision Transformers, 2021).

    Args:
        name, weights: as for ``encoders/pretrained``.
        layers: indices of the blocks.

    Attributes:
        patch_size: pixels; both sides of an image must be multiples of it.

    Raises:
        ConfigError: the model is no plain vision transformer, or its weights are unavailable.
    """

    mean: Tensor
    std: Tensor

    def __init__(self, name: str, weights: str, layers: Sequence[int]) -> None:
        super().__init__()
        backbone: Any = load_backbone(name, weights, fixed_input_size(name), layers)
        self.model: Any = getattr(backbone, "model", backbone)
        if type(self.model).__name__ != "VisionTransformer" or self.model.cls_token is None:
            raise ConfigError(
                f"'{name}' is not a VisionTransformer of timm with a class token. Take one such as "
                "vit_small_patch14_dinov2."
            )
        self.layers = list(backbone.layers)
        self.patch_size: int = self.model.patch_embed.patch_size[0]
        for key in ("mean", "std"):
            self.register_buffer(key, torch.tensor(backbone.pretrained_cfg[key])[:, None, None])
        self.model.dynamic_img_size = True  # timm then resamples the positions for each image
        self.requires_grad_(False).eval()

    @torch.no_grad()
    def forward(self, image: Tensor) -> Patches:
        """Image (3, H, W) in [0, 1] -> its patches, on the CPU."""
        model = self.model
        image = image.to(self.mean.device)
        grid = model.patch_embed.proj((image[None] - self.mean) / self.std).movedim(1, -1)
        tokens = model.norm_pre(model._pos_embed(grid))
        features = []
        for index, block in enumerate(model.blocks[: self.layers[-1] + 1]):
            previous, tokens = tokens, block(tokens)
            if index in self.layers:
                features.append(model.norm(tokens)[0, model.num_prefix_tokens :])
        attention = _class_attention(block, previous)[model.num_prefix_tokens :]
        shape = grid.shape[1:3]
        return Patches(
            torch.cat(features, dim=-1).unflatten(0, shape).cpu(),
            (attention / attention.mean()).unflatten(0, shape).cpu(),
        )


def _class_attention(block: Any, tokens: Tensor) -> Tensor:
    """Return the attention (N,) of the first of a block's tokens (1, N, C), mean over the heads."""
    layer = block.attn
    projected = layer.qkv(block.norm1(tokens[0])).unflatten(-1, (3, layer.num_heads, -1))
    query = layer.q_norm(projected[0, 0])
    keys = layer.k_norm(projected[:, 1])
    logits: Tensor = layer.scale * (query * keys).sum(dim=-1)
    return logits.softmax(dim=0).mean(dim=1)
