"""DRNET's pose: a unit vector, interpreted as points."""

from torch import Tensor, nn
from torch.nn import functional as F

from components.ops.grid import at_least_float32
from registry.contract import Landmarks
from registry.ports import Port, Ports
from registry.roles import BOTTLENECKS
from registry.testing.example_inputs import Example


@BOTTLENECKS.register_module("bottlenecks/direction")
class Direction(nn.Module):
    """Global average pooling, then L2 normalisation; each pair of values is a point.

    Unlike coordinates from a sigmoid, the values cannot all saturate.

    Shapes:
        maps (B, 2 K, h, w) -> Landmarks with xy (B, K, 2)
    Range:
        in [-1, 1]; the squares of all coordinates sum to 1
    Source: drnet sec 3
    """

    reads: Ports = (Port("maps", channels=lambda sizes: (2 * sizes.num_landmarks,)),)

    def forward(self, maps: Tensor) -> Landmarks:
        unit_vector = F.normalize(at_least_float32(maps).mean(dim=(-2, -1)), dim=1)
        return Landmarks(xy=unit_vector.unflatten(1, (-1, 2)))

    def example(self, make: Example) -> tuple[Tensor, ...]:
        return (make.maps(6),)
