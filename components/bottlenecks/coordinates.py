"""TPSM's bottleneck: a linear layer regresses the coordinates directly, without heatmaps."""

from torch import Tensor, nn

from components.ops.grid import at_least_float32
from registry.contract import Landmarks
from registry.ports import Port, Ports
from registry.roles import BOTTLENECKS
from registry.testing.example_inputs import Example


@BOTTLENECKS.register_module("bottlenecks/coordinates")
class Coordinates(nn.Module):
    """Global average pooling, a linear layer, and a sigmoid rescaled to [-1, 1].

    Args:
        num_landmarks: K; 50 in TPSM, ten sets of five.
        in_channels: C; 512 for ``encoders/resnet`` of the published width.

    Shapes:
        maps (B, C, h, w) -> Landmarks with xy (B, K, 2)
    Range:
        inside the image
    Source: tpsm sec 3
    """

    reads: Ports = (Port("maps", channels="in_channels"),)

    def __init__(self, *, num_landmarks: int, in_channels: int = 512) -> None:
        super().__init__()
        self.head = nn.Linear(in_channels, 2 * num_landmarks)

    def forward(self, maps: Tensor) -> Landmarks:
        logits = at_least_float32(self.head(maps.mean(dim=(-2, -1))))
        return Landmarks(xy=2 * logits.sigmoid().unflatten(1, (-1, 2)) - 1)

    def example(self, make: Example) -> tuple[Tensor, ...]:
        return (make.maps(self.head.in_features),)
