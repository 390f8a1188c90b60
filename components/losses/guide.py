"""The loss with which a method's encoder learns the landmarks of a teacher."""

from torch import Tensor, nn

from components.losses.annotated import heatmap_cross_entropy
from components.ops.grid import at_least_float32
from registry.contract import Batch, Outputs, need
from registry.roles import LOSSES


@LOSSES.register_module("losses/guide")
class Guide(nn.Module):
    """weight * (distance from the teacher's landmarks + error of the encoder's maps).

    The distance alone would leave the maps free to take any shape with the right mean, which the
    method's decoder or critic could not use. So a pose image must also equal the drawing of the
    teacher's landmarks, and a heatmap a Gaussian at its landmark. Landmarks that augmentation has
    moved out of the image count only in the pose image.

    Args:
        weight: loss weight.
        pose_image: weight of the mean squared error of a pose image.
        heatmaps: weight of the cross-entropy of the heatmaps, if there is no pose image.
        deviation: standard deviation of the Gaussians, in normalized coordinates.

    Shapes:
        outputs.landmarks.xy and outputs.teacher_landmarks.xy (B, K, 2); optionally
        outputs.pose_image and outputs.drawn (B, 1, H, W), or outputs.landmarks.prob (B, K, h, w)
        -> scalar
    Source: none
    """

    reads = ("landmarks", "teacher_landmarks")

    def __init__(
        self,
        *,
        weight: float = 1.0,
        pose_image: float = 10.0,
        heatmaps: float = 0.1,
        deviation: float = 0.04,
    ) -> None:
        super().__init__()
        self.weight = weight
        self.pose_image = pose_image
        self.heatmaps = heatmaps
        self.deviation = deviation

    def forward(self, outputs: Outputs, batch: Batch) -> Tensor:
        student = need(outputs, "landmarks")
        target = at_least_float32(need(outputs, "teacher_landmarks").xy)
        if target.shape != student.xy.shape:
            raise ValueError(
                f"losses/guide: {student.xy.shape[1]} landmarks, but the teacher has "
                f"{target.shape[1]}. Set num_landmarks={student.xy.shape[1]}."
            )
        errors = (at_least_float32(student.xy) - target).norm(dim=-1)
        of_image: Tensor | float = 0.0
        if outputs.pose_image is not None:
            difference = at_least_float32(outputs.pose_image) - need(outputs, "drawn")
            of_image = self.pose_image * difference.square().mean()
        elif student.prob is not None:
            prob = at_least_float32(student.prob)
            errors = errors + self.heatmaps * heatmap_cross_entropy(prob, target, self.deviation)
        inside = (target.abs() <= 1).all(dim=-1)
        return self.weight * ((errors * inside).sum() / inside.sum().clamp_min(1) + of_image)
