"""Keypoint detectors trained on known warps, without a decoder."""

from typing import Any, cast

import numpy as np
import torch
from torch import Tensor

from components.base_pipeline import BasePipeline, read_landmarks
from components.wiring.connections import connect_detector
from components.wiring.on_backbone import on_backbone
from registry.contract import Batch, Landmarks, Outputs, as_encoding, need, nested
from registry.data.loader import evenly_spaced
from registry.protocols import Bottleneck, Encoder
from registry.roles import PIPELINES

MAX_POSES = 400  # annotated poses passed to `bottleneck.learn`


@PIPELINES.register_module("pipelines/detector")
class Detector(BasePipeline):
    """encoder -> bottleneck, on the driving image and on its warped view.

    Other pipelines can initialise their encoder and bottleneck from this one with ``train.init``.

    Args:
        encoder: maps an image to maps of landmarks.
        bottleneck: converts the encoder's maps to landmarks.
        tta_rotations: number of 90-degree rotations of a (square) image over which ``predict``
            averages the maps; use 4 for a model trained with arbitrary rotations.
        backbone: pretrained feature extractor, such as ``encoders/pretrained``. If given, a small
            head on its features replaces ``encoder``, with outputs of the same shapes.

    Source: thewlis sec 3
    """

    main_group = "detector"
    critic_parts = ()
    connect_parts: Any = staticmethod(connect_detector)

    def __init__(
        self,
        *,
        encoder: Encoder,
        bottleneck: Bottleneck,
        tta_rotations: int = 1,
        backbone: Encoder | None = None,
    ) -> None:
        super().__init__()
        encoder = on_backbone(encoder, bottleneck, backbone)
        self.fit_encoder = backbone is not None
        self.encoder = encoder
        self.bottleneck = bottleneck
        self.tta_rotations = tta_rotations
        self.infers = frozenset(nested("landmarks", bottleneck))
        self.fills = self.infers | {"warped_landmarks"}
        if "earlier" in encoder.fills:
            self.fills |= {"earlier_landmarks"}

    def forward(self, batch: Batch) -> Outputs:
        """Detect the landmarks of both views."""
        driving = need(batch, "driving")
        encoding = as_encoding(self.encoder(driving))
        landmarks = read_landmarks(self.bottleneck, encoding)
        earlier = tuple(self.bottleneck(maps) for maps in encoding.earlier or ())
        warped = None if batch.warped is None else BasePipeline.find_landmarks(self, batch.warped)
        return Outputs(
            landmarks=landmarks, earlier_landmarks=earlier or None, warped_landmarks=warped
        )

    def _encode_maps(self, images: Tensor) -> Tensor:
        return cast(Tensor, need(as_encoding(self.encoder(images)), "maps"))

    def prepare(self, dataset: Any, cache: Any) -> Any:
        """Fit the head on a ``backbone``, and a bottleneck with ``learn``, to ``data.train``."""
        BasePipeline.prepare(self, dataset, cache)
        if self.bottleneck.learn is not None:
            rng = np.random.default_rng(0)
            items = [dataset.sample(i, rng) for i in evenly_spaced(len(dataset), MAX_POSES)]
            poses = [np.where(i["visible"][:, None] > 0, i["keypoints"], np.nan) for i in items]
            self.bottleneck.learn(torch.from_numpy(np.stack(poses)))
        return dataset

    def find_landmarks(self, images: Tensor) -> Landmarks:
        if self.tta_rotations == 1:
            return read_landmarks(self.bottleneck, self.encoder(images))
        return self.bottleneck(self._add_rotations(images, self._encode_maps(images)))

    def _add_rotations(self, images: Tensor, maps: Tensor, step: int = 1) -> Tensor:
        """Return the mean of the images' own maps and those of every ``step``-th rotation."""
        rotations = range(0, self.tta_rotations, step)
        for rotation in rotations[1:]:
            rotated_maps = self._encode_maps(torch.rot90(images, rotation, (-2, -1)))
            maps = maps + torch.rot90(rotated_maps, -rotation, (-2, -1))
        return maps / len(rotations)
