"""A student's landmarks and heatmaps against the landmarks of its teacher."""

from torch import Tensor, nn

from components.losses.annotated import heatmap_cross_entropy
from components.ops.grid import at_least_float32
from registry.contract import Batch, Outputs, need
from registry.roles import LOSSES


@LOSSES.register_module("losses/distillation")
class Distillation(nn.Module):
    """weight * mean over landmarks of (cross-entropy with a Gaussian + position * L1 distance).

    The cross-entropy quickly teaches a landmark's rough position, and the distance makes the
    heatmap's mean precise. Landmarks that augmentation has moved out of the image are ignored.

    Args:
        weight: loss weight.
        deviation: standard deviation of the Gaussian at the teacher's landmark, in normalized
            coordinates.
        position: weight of the L1 distance, which is summed over x and y.

    Shapes:
        outputs.landmarks with xy (B, K, 2) and prob (B, K, h, w), outputs.teacher_landmarks.xy
        (B, K, 2) -> scalar
    Source: none
    """

    reads = ("landmarks.prob", "teacher_landmarks")

    def __init__(
        self, *, weight: float = 1.0, deviation: float = 0.04, position: float = 10.0
    ) -> None:
        super().__init__()
        self.weight = weight
        self.deviation = deviation
        self.position = position

    def forward(self, outputs: Outputs, batch: Batch) -> Tensor:
        student = need(outputs, "landmarks")
        target = at_least_float32(need(outputs, "teacher_landmarks").xy)
        if target.shape != student.xy.shape:
            raise ValueError(
                f"losses/distillation: {student.xy.shape[1]} landmarks, but the teacher has "
                f"{target.shape[1]}. Set num_landmarks={target.shape[1]}."
            )
        prob = at_least_float32(need(student, "prob"))
        distance = (at_least_float32(student.xy) - target).abs().sum(dim=-1)
        errors = heatmap_cross_entropy(prob, target, self.deviation) + self.position * distance
        inside = (target.abs() <= 1).all(dim=-1)
        return self.weight * (errors * inside).sum() / inside.sum().clamp_min(1)
