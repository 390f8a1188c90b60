"""A trained landmark model teaches a small network on unlabelled images."""

from collections.abc import Sequence
from typing import Any

import torch
from torch import Tensor

from components.base_pipeline import BasePipeline, read_landmarks
from components.data.landmark_cache import fingerprint
from components.data.pseudo_labels import PseudoLabelled, shrink
from components.training.fit_encoder import read_prior_poses
from components.wiring.connections import connect_detector
from registry.contract import Batch, Landmarks, Outputs, need, nested
from registry.data.loader import RunCache
from registry.errors import ConfigError, prefix_errors
from registry.image_size import ImageSize
from registry.protocols import BatchPredictor, Bottleneck, Encoder, Pipeline, ShapePrior
from registry.roles import PIPELINES

MAX_POSES = 5000  # of data.prior


@PIPELINES.register_module("pipelines/distillation")
class Distillation(BasePipeline):
    """encoder -> bottleneck, trained towards the landmarks of a frozen teacher.

    The teacher runs once per training image, and its landmarks are transformed with the
    augmentation. The teacher is evaluated alongside the student, but is not part of a loaded or
    published model.

    Args:
        encoder: the student; maps an image to maps of landmarks.
        bottleneck: converts the encoder's maps to landmarks.
        input_size: side, or (height, width), to which images are downsampled for the student; they
            come at the teacher's size.
        teacher: a trained pipeline, whose weights come from ``train.init``.
        edges: limbs between the landmarks, for drawings and tables.
        prior: turns the teacher's landmarks into the keypoints of the poses in ``data.prior``,
            which the student then learns. No image needs a label.

    Source: none
    """

    main_group = "student"
    frozen_parts = ("teacher",)
    critic_parts = ()
    connect_parts = staticmethod(connect_detector)
    training_only: tuple[str, ...] = ("teacher", "prior")

    def __init__(
        self,
        *,
        encoder: Encoder,
        bottleneck: Bottleneck,
        input_size: ImageSize,
        teacher: Pipeline | None = None,
        edges: Sequence[Sequence[int]] = (),
        prior: ShapePrior | None = None,
    ) -> None:
        super().__init__()
        self.encoder = encoder
        self.bottleneck = bottleneck
        self.input_size = input_size
        self.teacher: Any = teacher
        self.prior = prior
        self.edges = [(a, b) for a, b in edges]
        self.infers = frozenset(nested("landmarks", bottleneck))
        self.fills = self.infers if teacher is None else self.infers | {"teacher_landmarks"}

    def forward(self, batch: Batch) -> Outputs:
        """Detect the landmarks of the driving image, beside those of the teacher."""
        target = None if self.teacher is None else self._find_target(batch)
        landmarks = self.find_landmarks(need(batch, "driving"))
        return Outputs(landmarks=landmarks, teacher_landmarks=target)

    def _find_target(self, batch: Batch) -> Landmarks:
        # keypoints are the teacher's once `prepare` has run
        xy = self._teach(need(batch, "driving")) if batch.keypoints is None else batch.keypoints
        return Landmarks(xy=xy)

    def find_landmarks(self, images: Tensor) -> Landmarks:
        """Return the landmarks (B, K, 2) of images (B, 3, H, W), found at the ``input_size``."""
        return read_landmarks(self.bottleneck, self.encoder(shrink(images, self.input_size)))

    def _teach(self, images: Tensor) -> Tensor:
        xy = self._teacher_landmarks(images)
        return xy if self.prior is None else self.prior(xy)

    def _teacher_landmarks(self, images: Tensor) -> Tensor:
        return need(self.teacher.predict(images), "landmarks").xy

    def prepare(self, dataset: Any, cache: RunCache) -> Any:
        """Return the images of ``data.train``, labelled by the teacher.

        Raises:
            ConfigError: ``prior`` cannot be fitted to the teacher's landmarks and ``data.prior``.
        """
        super().prepare(dataset, cache)
        if self.teacher is None:
            return dataset
        key = fingerprint(self.teacher.state_dict(), "")
        device = next(self.parameters()).device
        if self.prior is not None and cache.prior is None:
            raise ConfigError("model.prior needs poses. Add data.prior, such as datasets/poses.")
        items = PseudoLabelled(
            dataset, self._teacher_landmarks, key, device, cache, self.input_size
        )
        if self.prior is not None:
            poses = read_prior_poses(cache.prior, cache.prior_size, cache.seed, MAX_POSES)
            landmarks = torch.from_numpy(items.xy)
            with prefix_errors("model.prior", ValueError):
                self.prior.learn_unpaired(
                    landmarks, torch.empty(0) if poses is None else poses.float()
                )
            items.xy = self.prior(landmarks.to(device)).detach().float().cpu().numpy()
        return items

    def limbs(self) -> list[tuple[int, int]]:
        """Return ``edges``."""
        return self.edges

    def baselines(self, untrained: Any) -> dict[str, BatchPredictor]:
        """Return the teacher, if there is one."""
        if self.teacher is None:
            return {}
        return {
            "teacher": lambda batch: Outputs(landmarks=Landmarks(xy=self._teach(batch.driving)))
        }
