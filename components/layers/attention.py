"""Self-attention over the cells of a feature map."""

import torch
from torch import Tensor, nn
from torch.nn import functional as F

from components.ops.grid import axis


class MapAttention(nn.Module):
    """Add each cell's position, then apply transformer layers.

    All weights are kernels of convolutions, so that ``train.muon`` applies to them.

    Args:
        width: channels; a multiple of ``num_heads``.
        num_layers: each is self-attention and a small convolutional network.
        num_heads: of the attention.

    Shapes:
        (B, width, h, w) -> the same
    """

    def __init__(self, width: int, num_layers: int, num_heads: int) -> None:
        super().__init__()
        self.position = nn.Conv2d(2, width, 1)
        self.layers = nn.Sequential(*(_Layer(width, num_heads) for _ in range(num_layers)))

    def forward(self, maps: Tensor) -> Tensor:
        grid = torch.meshgrid(*(axis(size, like=maps) for size in maps.shape[-2:]), indexing="ij")
        return self.layers(maps + self.position(torch.stack(grid)[None].to(self.position.weight)))


class _Layer(nn.Module):
    def __init__(self, width: int, num_heads: int) -> None:
        super().__init__()
        self.num_heads = num_heads
        self.qkv = nn.Sequential(nn.BatchNorm2d(width), nn.Conv2d(width, 3 * width, 1))
        self.out = nn.Conv2d(width, width, 1)
        self.local = nn.Sequential(
            nn.BatchNorm2d(width),
            nn.Conv2d(width, 2 * width, 1),
            nn.Conv2d(2 * width, 2 * width, 3, padding=1, groups=2 * width),
            nn.ReLU(),
            nn.Conv2d(2 * width, width, 1),
        )

    def forward(self, maps: Tensor) -> Tensor:
        tokens = self.qkv(maps).flatten(2).mT.unflatten(2, (3, self.num_heads, -1))
        query, key, value = tokens.permute(2, 0, 3, 1, 4).unbind()
        attended = F.scaled_dot_product_attention(query, key, value).transpose(1, 2).flatten(2)
        maps = maps + self.out(attended.unflatten(1, maps.shape[-2:]).permute(0, 3, 1, 2))
        return maps + self.local(maps)
