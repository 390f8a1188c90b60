"""Pass landmark coordinates to the decoder as a vector, without drawing them."""

from torch import Tensor, nn

from registry.contract import Landmarks
from registry.ports import Port, Ports
from registry.roles import RASTERIZERS


@RASTERIZERS.register_module("rasterizers/coordinates")
class Coordinates(nn.Module):
    """The coordinates as the channels of a map of one pixel, for ``decoders/embedding``.

    Shapes:
        Landmarks with xy (B, K, 2) -> (B, 2 K, 1, 1), x and y of each in turn
    Source: drnet sec 3
    """

    fills: Ports = (Port("drawn", layout="vector"),)

    def forward(self, landmarks: Landmarks) -> Tensor:
        return landmarks.xy.flatten(1)[..., None, None]
