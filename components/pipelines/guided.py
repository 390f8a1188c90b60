"""The start of a method: its own encoder learns the landmarks of a teacher."""

from torch import nn

from components.base_pipeline import read_landmarks
from components.data.pseudo_labels import shrink
from components.pipelines.distillation import Distillation
from registry.contract import Batch, Outputs, as_encoding, need
from registry.image_size import ImageSize
from registry.protocols import Bottleneck, Encoder, Pipeline, Rasterizer
from registry.roles import PIPELINES


@PIPELINES.register_module("pipelines/guided")
class Guided(Distillation):
    """``pipelines/distillation`` for the encoder of any method; ``train.teacher`` trains it first.

    Args:
        encoder, bottleneck: those of the method.
        input_size: the size of the method's images; they come at the teacher's size.
        teacher: a trained pipeline, whose weights come from ``train.init``.
        rasterizer: that of the method. If the encoder gives a pose image, as in KeypointGAN, the
            teacher's landmarks are drawn as that image's target.
        train_bottleneck: False for a bottleneck that has been trained before, and stays as it is.

    Source: none
    """

    training_only = ("teacher",)
    resized_parts = ("encoder", "bottleneck", "rasterizer")  # their image_size is the input_size

    def __init__(
        self,
        *,
        encoder: Encoder,
        bottleneck: Bottleneck,
        input_size: ImageSize,
        teacher: Pipeline | None = None,
        rasterizer: Rasterizer | None = None,
        train_bottleneck: bool = True,
    ) -> None:
        super().__init__(
            encoder=encoder, bottleneck=bottleneck, input_size=input_size, teacher=teacher
        )
        self.rasterizer = rasterizer
        if isinstance(bottleneck, nn.Module) and not train_bottleneck:
            bottleneck.requires_grad_(False)
        if rasterizer is not None and teacher is not None:
            self.fills |= {"pose_image", "drawn"}

    def forward(self, batch: Batch) -> Outputs:
        """Return the driving image's landmarks and pose image, beside those of the teacher."""
        driving = need(batch, "driving")
        encoding = as_encoding(self.encoder(shrink(driving, self.input_size)))
        landmarks = read_landmarks(self.bottleneck, encoding)
        if self.teacher is None:
            return Outputs(landmarks=landmarks)
        target = self._find_target(batch)
        if self.rasterizer is None:
            return Outputs(landmarks=landmarks, teacher_landmarks=target)
        return Outputs(
            landmarks=landmarks,
            teacher_landmarks=target,
            pose_image=need(encoding, "maps"),
            drawn=self.rasterizer(target),
        )
