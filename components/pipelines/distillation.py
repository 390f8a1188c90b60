"""A trained landmark model teaches a small network on unlabelled images."""

from __future__ import annotations

from collections.abc import Sequence
from typing import TYPE_CHECKING, Any

import torch
from torch import Tensor, nn

from components.data.landmark_cache import fingerprint
from components.data.pseudo_labels import PseudoLabelled, shrink
from registry.contract import Batch, Landmarks, Outputs, as_encoding, need
from registry.data.loader import RunCache
from registry.protocols import Bottleneck, Encoder, Pipeline
from registry.roles import PIPELINES

if TYPE_CHECKING:
    from registry.protocols import BatchPredictor


@PIPELINES.register_module("pipelines/distillation")
class Distillation(nn.Module):
    """encoder -> bottleneck, trained towards the landmarks of a frozen teacher.

    The teacher runs once per training image, and its landmarks follow the augmentation. It is
    scored beside the student, and is no part of a loaded or published model.

    Args:
        encoder: the student; maps an image to maps of landmarks.
        bottleneck: maps these to landmarks.
        input_size: side to which the student reduces the images, which have the teacher's size.
        teacher: a trained pipeline, whose weights come from ``train.init``.
        edges: limbs between the landmarks, for drawings and tables.

    Source: none
    """

    training_only = ("teacher",)

    def __init__(
        self,
        *,
        encoder: Encoder,
        bottleneck: Bottleneck,
        input_size: int,
        teacher: Pipeline | None = None,
        edges: Sequence[Sequence[int]] = (),
    ) -> None:
        super().__init__()
        self.encoder, self.bottleneck, self.input_size = encoder, bottleneck, input_size
        self.teacher = None if teacher is None else teacher.requires_grad_(False).eval()
        self.edges = [(a, b) for a, b in edges]
        self.infers = frozenset({"landmarks", *(f"landmarks.{name}" for name in bottleneck.fills)})
        self.fills = self.infers if teacher is None else self.infers | {"teacher_landmarks"}

    def train(self, mode: bool = True) -> Distillation:
        """Set the mode of the student; the teacher stays in evaluation mode."""
        super().train(mode)
        if self.teacher is not None:
            self.teacher.eval()
        return self

    def forward(self, batch: Batch) -> Outputs:
        """Detect the landmarks of the driving image, beside those of the teacher."""
        driving = need(batch, "driving", "the training dataset (data.train)")
        target = None
        if self.teacher is not None:
            # keypoints are the teacher's once `prepare` has run
            xy = self._teach(driving) if batch.keypoints is None else batch.keypoints
            target = Landmarks(xy=xy)
        return Outputs(landmarks=self._detect(driving), teacher_landmarks=target)

    def _detect(self, images: Tensor) -> Landmarks:
        encoding = as_encoding(self.encoder(shrink(images, self.input_size)))
        return self.bottleneck(need(encoding, "maps"))

    def _teach(self, images: Tensor) -> Tensor:
        assert self.teacher is not None
        xy: Tensor = need(self.teacher.predict(images), "landmarks").xy
        return xy

    def prepare(self, dataset: Any, cache: RunCache) -> Any:
        """Return the images of ``data.train``, labelled by the teacher."""
        if self.teacher is None:
            return dataset
        key, device = fingerprint(self.teacher.state_dict(), ""), next(self.parameters()).device
        return PseudoLabelled(dataset, self._teach, key, device, cache, self.input_size)

    def parameter_groups(self) -> dict[str, list[nn.Parameter]]:
        """Return the student's parameters as the only group."""
        return {"student": [p for p in self.parameters() if p.requires_grad]}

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

    @torch.no_grad()
    def predict(self, images: Tensor) -> Outputs:
        """Detect the landmarks of images with the student.

        Shapes:
            (B, 3, H, W) in [0, 1] -> Outputs with landmarks
        """
        return Outputs(landmarks=self._detect(images))

    def infer(self, batch: Batch) -> Outputs:
        """Return the outputs for evaluation: the student's landmarks of the driving image.

        Shapes:
            Batch with driving (B, 3, H, W) -> Outputs with landmarks
        """
        return self.predict(need(batch, "driving"))
