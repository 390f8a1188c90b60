"""Train a keypoint head on features that a frozen backbone computes once for each view."""

import math
import zlib
from collections.abc import Sequence
from itertools import product
from typing import Any

import numpy as np
import torch
from torch import Tensor
from torch.nn import functional as F

from components.data.pseudo_labels import NUM_TEACHER_VIEWS, label_views
from components.pipelines.detector import Detector
from registry.contract import Batch, Outputs, need
from registry.data.loader import collate, evenly_spaced, sample_fixed, select_extra, to_batch
from registry.errors import ConfigError
from registry.protocols import Bottleneck, Encoder, Pipeline, Transform, Warp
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
        teacher: a trained pipeline, whose weights come from ``train.init``. It labels the
            ``unlabelled`` images of ``datasets/self_training`` from four views of each image, two
            of them mirrored if the keypoints have sides. A keypoint on which the views agree
            becomes a pseudo-label in all four.
        teacher_warp: samples the teacher's views; required with a ``teacher``.
        max_disagreement: the distance within which views agree, as a fraction of the image size.
        num_unlabelled: the most images that the teacher labels; they are evenly spaced.

    Raises:
        ValueError: the encoder has no separate backbone, or that is meant to be trained; or a
            teacher has no warp.

    Source: none
    """

    frozen_parts = ("teacher",)
    trains_backbone = False
    connect_parts = None  # its encoders are not plainly called on the image
    training_only = ("augmentation", "teacher", "teacher_warp")

    def __init__(
        self,
        *,
        encoder: Encoder,
        bottleneck: Bottleneck,
        augmentation: Sequence[Transform] | None = None,
        num_views: int = 240,
        teacher: Pipeline | None = None,
        teacher_warp: Warp | None = None,
        max_disagreement: float = 0.03,
        num_unlabelled: int = 800,
    ) -> None:
        super().__init__(encoder=encoder, bottleneck=bottleneck)
        self.encoder: Any
        if not hasattr(encoder, "read_out"):
            raise ValueError("the encoder must be encoders/fusion. Replace its backbone instead.")
        if not (self.trains_backbone or getattr(self.encoder.backbone, "frozen", True)):
            raise ValueError("the features are computed once, so the backbone must be frozen.")
        if teacher is not None and teacher_warp is None:
            raise ValueError("a teacher needs a teacher_warp, such as warps/similarity.")
        self.encoder.backbone.requires_grad_(False).eval()
        self.teacher: Any = teacher
        self.teacher_warp = teacher_warp
        self.max_disagreement = max_disagreement
        self.num_unlabelled = num_unlabelled
        self.augmentation = augmentation or ()
        self.num_views = num_views
        self.fills = self.infers | {"earlier_landmarks"}

    def train(self, mode: bool = True) -> FrozenFeatures:
        """Set the mode of the heads; the backbone and a teacher stay in evaluation mode."""
        super().train(mode)
        self.encoder.backbone.eval()
        return self

    def forward(self, batch: Batch) -> Outputs:
        """Detect the landmarks of the views from :meth:`prepare`, or of any other images."""
        pixels = need(batch, "driving")
        if "features" in batch.extra:
            features = batch.extra["features"].movedim(-1, 1)
        else:
            pixels, features = F.avg_pool2d(pixels, 2), self.encoder.features(pixels)
        logits, linear = self.encoder.read_out(pixels, features)
        return Outputs(
            landmarks=self.bottleneck(logits), earlier_landmarks=(self.bottleneck(linear),)
        )

    def prepare(self, dataset: Any, cache: Any) -> _Views:
        """Return the views of the images of ``data.train``, with their features.

        Raises:
            ConfigError: there are unlabelled images but no teacher, or the reverse.
        """
        if getattr(dataset, "needs_teacher", False) != (self.teacher is not None):
            raise ConfigError(
                "model.teacher labels the images in data.train.unlabelled of "
                "datasets/self_training. Give both, or neither."
            )
        dataset = super().prepare(dataset, cache)
        num_labelled = getattr(dataset, "num_labelled", len(dataset))
        per_image = math.ceil(self.num_views / max(num_labelled, 1))
        keys: list[tuple[int, int | None]] = [*product(range(num_labelled), range(per_image))]
        num_others = len(dataset) - num_labelled
        limit = None if self.teacher is None else self.num_unlabelled
        keys += [(num_labelled + index, None) for index in evenly_spaced(num_others, limit)]
        # Runs that start together take different orders, so that they share the backbone's work.
        order = np.random.default_rng().permutation(len(keys))
        views = {
            i: self._make_views(dataset, *keys[i])
            for i in track_progress(order, len(keys), "pretrained features", "images")
        }
        return _Views([view for i in sorted(views) for view in views[i]], dataset)

    @torch.no_grad()
    def _make_views(self, dataset: Any, index: int, view: int | None) -> list[dict[str, Any]]:
        """Return an augmented copy of an item; without ``view``, the item or its teacher views."""
        item = sample_fixed(dataset, index)
        name_hash = zlib.crc32(item["name"].encode("utf-8", "surrogateescape"))
        item["seed"] = seed = int(np.random.default_rng((name_hash, view or 0)).integers(2**62))
        device = next(self.parameters()).device
        batch = to_batch(collate([item]), device, () if view is None else self.augmentation)
        if view is None and self.teacher is not None and self.teacher_warp is not None:
            spline = self.teacher_warp(seed + torch.arange(NUM_TEACHER_VIEWS), 1, device)
            image = need(batch, "driving")[0]
            batch = label_views(
                self.teacher, image, spline, dataset.flip_pairs, self.max_disagreement
            )
        images: Tensor = need(batch, "driving")
        arrays = {
            "target": (255 * F.avg_pool2d(images, 2)).round().clamp(0, 255).byte().movedim(1, -1),
            "features": self.encoder.features(images).half().movedim(1, -1),
            "keypoints": need(batch, "keypoints"),
            "visible": need(batch, "visible"),
        }
        kept = {"name": item["name"], **select_extra(item)}
        return [
            kept | {key: a[row].contiguous().cpu() for key, a in arrays.items()}
            for row in range(len(images))
        ]


class _Views:
    """An in-memory dataset of views, with the skeleton of the original dataset."""

    def __init__(self, items: list[dict[str, Any]], dataset: Any) -> None:
        self.items = items
        self.keypoint_names = dataset.keypoint_names
        self.edges = dataset.edges
        self.flip_pairs = dataset.flip_pairs

    def __len__(self) -> int:
        return len(self.items)

    def sample(self, index: int, rng: np.random.Generator) -> dict[str, Any]:
        return self.items[index]
