"""Zhang et al.'s detector: an image to maps of logits, one per landmark and the background."""

from torch import Tensor, nn

from components.layers.networks.skip_hourglass import SkipHourglass
from registry.contract import Encoding
from registry.ports import Port, Ports
from registry.roles import ENCODERS


@ENCODERS.register_module("encoders/zhang")
class Zhang(nn.Module):
    """An hourglass with maps as large as the image.

    Args:
        num_landmarks: K.
        width: channels at full size; 32 in the official code.

    Shapes:
        (B, 3, H, W) -> Encoding with maps (B, K + 1, H, W), the background last; features
        (B, width, H, W)
    Range:
        input [0, 1], mapped to [-1, 1] inside; output logits, for ``bottlenecks/channel_softmax``
    Source: zhang sec 3
    Differs: the official code first pads the image, by a tenth on each side, with the mean colour
        of its border; its running statistics have a smaller momentum
    """

    fills: Ports = (Port("maps", stride=1), "features")

    def __init__(self, *, num_landmarks: int, width: int = 32) -> None:
        super().__init__()
        self.net = SkipHourglass(inputs=3, width=width, outputs=num_landmarks + 1)

    def forward(self, image: Tensor) -> Encoding:
        features = self.net.features(2 * image - 1)
        return Encoding(maps=self.net.head(features), features=features)
