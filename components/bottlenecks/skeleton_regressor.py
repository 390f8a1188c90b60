"""KeypointGAN's eta: regresses keypoints from a skeleton image."""

from typing import Any, Literal

from torch import Tensor, nn

from components.layers.readout import apply_readout
from components.ops.gaussians import spatial_softmax
from components.ops.grid import Grid
from components.ops.soft_argmax import separable_soft_argmax, separable_softmax, soft_argmax
from registry.contract import Landmarks, as_encoding, need
from registry.ports import Port, Ports, Sizes
from registry.protocols import Bottleneck, Encoder
from registry.roles import BOTTLENECKS
from registry.testing.example_inputs import Example


@BOTTLENECKS.register_module("bottlenecks/skeleton_regressor")
class SkeletonRegressor(nn.Module):
    """Pose image to K maps to K points.

    Args:
        encoder: pose image (B, 1, H, W) to logits (B, K, h, w); ``encoders/stem`` in the paper.
        grid: coordinate convention of the map; ``corners`` in the official code.
        softmax: how a map becomes a distribution: one softmax per axis of the mean over the other
            (``separable``, official code) or one over the whole map (``spatial``, paper).
        readout: optional bottleneck that computes the positions from the encoder's logits instead.

    Shapes:
        maps (B, 1, H, W), a pose image -> Landmarks with xy (B, K, 2) and prob, without score:
        the spread of its maps was found not to predict errors, so pipelines/reconstruction
        compares pose images instead
    Range:
        input about [-1, 1]; output inside the map's outermost pixel centres
    Source: keypointgan eq 3; keypointgan fig 19; keypointgan sec F.2
    Differs: as in the official code, one input channel and instance norm (the table prints three
        and batch norm); both are arguments of the encoder
    """

    reads: Ports = (Port("maps", channels=1, stride=1, blank=-1, layout="map"),)
    fills = ("prob",)

    def __init__(
        self,
        *,
        encoder: Encoder,
        grid: Grid = "half_pixel",
        softmax: Literal["separable", "spatial"] = "separable",
        readout: Bottleneck | None = None,
    ) -> None:
        super().__init__()
        if encoder.in_channels != 1:
            raise ValueError(
                "the encoder must read a one-channel pose image: set its in_channels to 1, or "
                "pass takes='pose_image' to encoders/stem."
            )
        self.encoder = encoder
        self.grid = grid
        self.softmax = softmax
        self.readout = readout

    @staticmethod
    def derive_arguments(sizes: Sizes) -> dict[str, Any]:
        """Make a replacement encoder read the pose image and output one map per landmark."""
        if not sizes.is_new:
            return {}
        return {"encoder.takes": "pose_image", "encoder.out_channels": sizes.num_landmarks}

    def forward(self, maps: Tensor) -> Landmarks:
        logits = need(as_encoding(self.encoder(maps)), "maps")
        if self.softmax == "spatial":
            xy, prob = soft_argmax(logits, self.grid), spatial_softmax(logits)
        else:
            xy, prob = separable_soft_argmax(logits, self.grid), separable_softmax(logits)
        return apply_readout(Landmarks(xy=xy, prob=prob), self.readout, logits)

    def example(self, make: Example) -> tuple[Tensor, ...]:
        return (make.maps(1, stride=1),)
