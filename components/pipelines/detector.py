"""Detectors that learn from known warps alone, without drawing any image."""

from __future__ import annotations

from typing import Any, cast

import numpy as np
import torch
from torch import Tensor, nn

from registry.contract import Batch, Outputs, as_encoding, need
from registry.data.loader import evenly_spaced
from registry.protocols import Bottleneck, Encoder
from registry.roles import PIPELINES

POSES = 400  # at most, that a bottleneck learns from


@PIPELINES.register_module("pipelines/detector")
class Detector(nn.Module):
    """encoder -> bottleneck, on the driving image and on its warped view.

    Its parts fit other pipelines, which start from them with ``train.init``.

    Args:
        encoder: maps an image to maps of landmarks.
        bottleneck: maps these to landmarks.
        tta_rotations: quarter turns of a (square) image whose maps ``predict`` averages: 4 for a
            model that learned from pictures turned in any direction.

    Source: thewlis sec 3
    """

    def __init__(self, *, encoder: Encoder, bottleneck: Bottleneck, tta_rotations: int = 1) -> None:
        super().__init__()
        self.encoder, self.bottleneck, self.tta_rotations = encoder, bottleneck, tta_rotations
        read = (f"landmarks.{name}" for name in bottleneck.fills)
        self.infers = frozenset({"landmarks", *read})
        self.fills = self.infers | {"warped_landmarks"}
        if "earlier" in encoder.fills:
            self.fills |= {"earlier_landmarks"}

    def forward(self, batch: Batch) -> Outputs:
        """Find the landmarks of both views."""
        driving = need(batch, "driving", "the training dataset (data.train)")
        encoding = as_encoding(self.encoder(driving))
        landmarks = self.bottleneck(need(encoding, "maps"))
        earlier = tuple(self.bottleneck(maps) for maps in encoding.earlier or ())
        warped = None if batch.warped is None else self.bottleneck(self._maps(batch.warped))
        return Outputs(
            landmarks=landmarks, earlier_landmarks=earlier or None, warped_landmarks=warped
        )

    def _maps(self, images: Tensor) -> Tensor:
        return cast(Tensor, need(as_encoding(self.encoder(images)), "maps"))

    def prepare(self, dataset: Any, cache: Any) -> Any:
        """Show the annotated poses of ``data.train`` to a bottleneck that learns from them."""
        if self.bottleneck.learn is not None:
            rng = np.random.default_rng(0)
            items = [dataset.sample(i, rng) for i in evenly_spaced(len(dataset), POSES)]
            poses = [np.where(i["visible"][:, None] > 0, i["keypoints"], np.nan) for i in items]
            self.bottleneck.learn(torch.from_numpy(np.stack(poses)))
        return dataset

    def parameter_groups(self) -> dict[str, list[nn.Parameter]]:
        """Return all parameters as the only group."""
        return {"detector": [p for p in self.parameters() if p.requires_grad]}

    @torch.no_grad()
    def predict(self, images: Tensor) -> Outputs:
        """Find the landmarks of images.

        Shapes:
            (B, 3, H, W) in [0, 1] -> Outputs with landmarks
        """
        maps = self._maps(images)
        for turn in range(1, self.tta_rotations):
            turned = self._maps(torch.rot90(images, turn, (-2, -1)))
            maps = maps + torch.rot90(turned, -turn, (-2, -1))
        return Outputs(landmarks=self.bottleneck(maps / self.tta_rotations))

    def infer(self, batch: Batch) -> Outputs:
        """Return what metrics read: driving's landmarks.

        Shapes:
            Batch with driving (B, 3, H, W) -> Outputs with landmarks
        """
        return self.predict(need(batch, "driving"))
