"""Train a keypoint head on features that a frozen backbone computes once for each view."""

from __future__ import annotations

import math
import zlib
from collections.abc import Sequence
from typing import Any

import numpy as np
import torch
from torch import Tensor, nn
from torch.nn import functional as F

from components.pipelines.detector import Detector
from registry.contract import Batch, Outputs, need
from registry.data.feature_cache import active_feature_cache
from registry.data.loader import collate, sample_fixed, to_batch
from registry.protocols import Bottleneck, Encoder, Transform
from registry.roles import PIPELINES
from registry.runtime.progress import track_progress


@PIPELINES.register_module("pipelines/frozen_features")
class FrozenFeatures(Detector):
    """Train the heads of an encoder on fixed augmented views, whose features are in memory.

    A step then takes a small fraction of one pass through the backbone. ``data.transforms`` are
    still drawn anew in every step, but they change only the pixels that the heads see, so they must
    not move anything. The linear read-out of the features is supervised as an earlier stage.

    Args:
        encoder: ``encoders/fusion``. Its backbone is never trained.
        bottleneck: maps logits to landmarks.
        augmentation: makes the views of a labelled image. The views depend only on the image and
            its name, so runs find each other's features in the feature cache.
        num_views: views of all labelled images together; each image gets at least one. An image
            with pseudo-labels (``datasets/self_training``) is used once, as it is.

    Raises:
        ValueError: the encoder has no separate backbone, or that is meant to be trained.

    Source: none
    """

    training_only = ("augmentation",)

    def __init__(
        self,
        *,
        encoder: Encoder,
        bottleneck: Bottleneck,
        augmentation: Sequence[Transform] | None = None,
        num_views: int = 240,
    ) -> None:
        super().__init__(encoder=encoder, bottleneck=bottleneck)
        self.encoder: Any
        if not hasattr(encoder, "read_out"):
            raise ValueError("the encoder must be encoders/fusion. Replace its backbone instead.")
        if not getattr(self.encoder.backbone, "frozen", True):
            raise ValueError("the features are computed once, so the backbone must be frozen.")
        self.encoder.backbone.requires_grad_(False).eval()
        self.augmentation, self.num_views = augmentation or (), num_views
        self.fills = self.infers | {"earlier_landmarks"}

    def train(self, mode: bool = True) -> FrozenFeatures:
        """Set the mode of the heads; the backbone stays in evaluation mode."""
        nn.Module.train(self, mode)
        self.encoder.backbone.eval()
        return self

    def forward(self, batch: Batch) -> Outputs:
        """Detect the landmarks of the views from :meth:`prepare`, or of any other images."""
        pixels = need(batch, "driving", "the training dataset (data.train)")
        if "features" in batch.extra:
            features = batch.extra["features"].movedim(-1, 1)
        else:
            pixels, features = F.avg_pool2d(pixels, 2), self.encoder.features(pixels)
        logits, linear = self.encoder.read_out(pixels, features)
        return Outputs(
            landmarks=self.bottleneck(logits), earlier_landmarks=(self.bottleneck(linear),)
        )

    def prepare(self, dataset: Any, cache: Any) -> _Views:
        """Return the views of the images of ``data.train``, with their features."""
        dataset = super().prepare(dataset, cache)
        is_pseudo = [
            sample_fixed(dataset, i).get("is_pseudo_labelled") for i in range(len(dataset))
        ]
        per_image = math.ceil(self.num_views / max(len(dataset) - sum(map(bool, is_pseudo)), 1))
        keys = [
            (index, view)
            for index in range(len(dataset))
            for view in ([None] if is_pseudo[index] else range(per_image))
        ]
        if (feature_cache := active_feature_cache()) is not None:
            feature_cache.count_images = keys.__len__  # for the size that it announces
        # Runs that start together take different orders, so that they share the backbone's work.
        order = np.random.default_rng().permutation(len(keys))
        views = {
            i: self._make_view(dataset, *keys[i])
            for i in track_progress(order, len(keys), "pretrained features", "images")
        }
        return _Views([views[i] for i in sorted(views)], dataset)

    @torch.no_grad()
    def _make_view(self, dataset: Any, index: int, view: int | None) -> dict[str, Any]:
        """Return an augmented copy of an item; the item itself if ``view`` is None."""
        item = sample_fixed(dataset, index)
        name_hash = zlib.crc32(item["name"].encode("utf-8", "surrogateescape"))
        item["seed"] = int(np.random.default_rng((name_hash, view or 0)).integers(2**62))
        device = next(self.parameters()).device
        batch = to_batch(collate([item]), device, () if view is None else self.augmentation)
        image: Tensor = need(batch, "driving")
        provider = "an annotated dataset (data.train)"
        return {
            "name": item["name"],
            "target": _channels_last((255 * F.avg_pool2d(image, 2)).round().clamp(0, 255).byte()),
            "features": _channels_last(self.encoder.features(image).half()),
            "keypoints": need(batch, "keypoints", provider)[0].cpu(),
            "visible": need(batch, "visible", provider)[0].cpu(),
        }


class _Views:
    """A dataset of items that are in memory, with the skeleton of the one that they are from."""

    def __init__(self, items: list[dict[str, Any]], dataset: Any) -> None:
        self.items, self.keypoint_names = items, dataset.keypoint_names
        self.edges, self.flip_pairs = dataset.edges, dataset.flip_pairs

    def __len__(self) -> int:
        return len(self.items)

    def sample(self, index: int, rng: np.random.Generator) -> dict[str, Any]:
        return self.items[index]


def _channels_last(batch_of_one: Tensor) -> Tensor:
    """Convert (1, C, H, W) to (H, W, C) on the CPU."""
    return batch_of_one[0].movedim(0, -1).contiguous().cpu()
