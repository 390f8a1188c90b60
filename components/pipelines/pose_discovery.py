"""Discover landmarks that describe a pose, and keep the skeleton that joins them."""

from typing import Any

import torch
from torch import Tensor

from components.pipelines.feature_reconstruction import FeatureReconstruction
from components.rendering.select_limbs import select_limbs
from registry.data.loader import RunCache
from registry.findings import Finding
from registry.protocols import Bottleneck, Decoder, Encoder, Rasterizer
from registry.roles import PIPELINES
from registry.runtime.progress import write_line

NEW_LANDMARKS = (
    "the points are chosen anew for these data, so the landmarks will not keep the body parts that "
    "they had. To apply a model to another clip, predict with it."
)


@PIPELINES.register_module("pipelines/pose_discovery")
class PoseDiscovery(FeatureReconstruction):
    """``pipelines/feature_reconstruction`` whose limbs are the skeleton of its training data.

    The skeleton comes from ``datasets/point_tracks``. It is stored with the weights, so results and
    published models include it. A dataset without a skeleton leaves the model's limbs unchanged; a
    new model has none.

    Args:
        encoder, bottleneck, rasterizer, decoder: as in ``pipelines/feature_reconstruction``.
        num_landmarks: K.

    Source: lee sec 1.1
    Differs: features are reconstructed instead of pixels, and the landmarks are joined by limbs
    """

    adjacency: Tensor

    def __init__(
        self,
        *,
        encoder: Encoder,
        bottleneck: Bottleneck,
        rasterizer: Rasterizer,
        decoder: Decoder,
        num_landmarks: int,
    ) -> None:
        super().__init__(
            encoder=encoder, bottleneck=bottleneck, rasterizer=rasterizer, decoder=decoder
        )
        self.register_buffer("adjacency", torch.zeros(num_landmarks, num_landmarks))

    def prepare(self, dataset: Any, cache: RunCache) -> Any:
        """Fit the encoder to the images of ``data.train``, and store the dataset's ``skeleton``.

        Raises:
            ConfigError: the images show no object.
        """
        if skeleton := getattr(dataset, "skeleton", None):
            if self.limbs() and self.limbs() != skeleton:
                write_line(Finding("new_landmarks", NEW_LANDMARKS))
            self.adjacency.zero_()
            for limb in skeleton:
                self.adjacency[limb] = 1
        return super().prepare(dataset, cache)

    def limbs(self) -> list[tuple[int, int]]:
        """Return the limbs of the skeleton."""
        return select_limbs(self.adjacency)
