"""Train a keypoint head together with the later layers of its pretrained backbone."""

from typing import Any

from torch import nn

from components.layers.pretrained.backbone import freeze_first
from components.pipelines.detector import Detector
from components.training.parameter_groups import group_parameters
from registry.protocols import Bottleneck, Encoder
from registry.roles import PIPELINES
from zoo.tracking.parts.pipelines.frozen_features import FrozenFeatures


@PIPELINES.register_module("pipelines/finetuning")
class Finetuning(FrozenFeatures):
    """As ``pipelines/frozen_features``, but the backbone runs in every step, and learns too.

    The parameter groups are ``head`` and ``backbone``. The backbone stays in evaluation mode, since
    a few images would spoil its batch statistics.

    Args:
        encoder: ``encoders/fusion``, as it is built with a frozen backbone.
        bottleneck: maps logits to landmarks.
        frozen_share: the fraction of the backbone's parameters, counted from the input, that stays
            frozen. The backward pass stops at the frozen layers.

    Raises:
        ValueError: ``frozen_share`` leaves nothing to train, or the encoder has no backbone.

    Source: none
    """

    training_only = ()  # type: ignore[assignment]
    trains_backbone = True

    def __init__(
        self, *, encoder: Encoder, bottleneck: Bottleneck, frozen_share: float = 0.5
    ) -> None:
        super().__init__(encoder=encoder, bottleneck=bottleneck)
        if not 0 <= frozen_share < 1:
            raise ValueError(f"frozen_share={frozen_share} must be from 0 to below 1.")
        freeze_first(self.encoder.backbone, frozen_share)
        self.encoder.backbone.frozen = False  # its features must not come from the cache

    def prepare(self, dataset: Any, cache: Any) -> Any:
        """Return the dataset itself: ``data.transforms`` make new views in every step."""
        return Detector.prepare(self, dataset, cache)

    def parameter_groups(self) -> dict[str, list[nn.Parameter]]:
        """Return the parameters of the heads, and the trained ones of the backbone."""
        return group_parameters(self, head=[self.encoder.heads], backbone=[self.encoder.backbone])
