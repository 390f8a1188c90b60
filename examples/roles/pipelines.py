"""A small Transporter (Kulkarni et al., NeurIPS 2019)."""

import torch
from torch import Tensor, nn
from torch.nn import functional as F

from components.base_pipeline import BasePipeline
from registry import PIPELINES
from registry.contract import Batch, Landmarks, Outputs, need
from registry.protocols import Bottleneck, Encoder, Rasterizer


@PIPELINES.register_module("pipelines/example/transporter")
class Transporter(BasePipeline):
    """Paste the driving frame's features into those of the source, around the landmarks.

    The base class derives prediction, scores and the export from ``forward`` and the first two
    parts.

    Args:
        encoder: maps an image to heatmaps.
        bottleneck: maps these to landmarks.
        rasterizer: draws the region around each landmark, from 0 to 1.
        width: channels of the features.

    Shapes:
        Batch with source and driving (B, 3, H, W)
        -> Outputs with landmarks.xy (B, K, 2) and render (B, 3, H, W)
    """

    def __init__(
        self, *, encoder: Encoder, bottleneck: Bottleneck, rasterizer: Rasterizer, width: int = 16
    ) -> None:
        super().__init__()
        self.encoder = encoder
        self.bottleneck = bottleneck
        self.rasterizer = rasterizer
        self.features = nn.Sequential(nn.Conv2d(3, width, 5, padding=2), nn.ReLU())
        self.refine = nn.Conv2d(width, 3, 7, padding=3)

    def cover(self, landmarks: Landmarks, image: Tensor) -> Tensor:
        """Return the mask (B, 1, H, W) of the landmarks' regions in images (B, 3, H, W)."""
        mask = self.rasterizer(landmarks).sum(dim=1, keepdim=True).clamp(max=1)
        return F.interpolate(mask, image.shape[-2:], mode="bilinear")

    def forward(self, batch: Batch) -> Outputs:
        source = need(batch, "source")
        driving = need(batch, "driving")
        with torch.no_grad():
            rest = (1 - self.cover(self.find_landmarks(source), source)) * self.features(source)
        landmarks = self.find_landmarks(driving)
        cover = self.cover(landmarks, driving)
        render = self.refine((1 - cover) * rest + cover * self.features(driving))
        return Outputs(landmarks=landmarks, render=render)
