"""Lorenz et al.'s appearance encoder: one vector per part, from the trunk and the part maps."""

from torch import Tensor, nn

from components.layers.blocks import init_convolutions
from components.layers.conv import Conv2d
from components.layers.networks.residual_hourglass import hourglass_head
from components.ops.image.rescale import resize
from components.ops.part_pooling import pool_parts
from registry.contract import Encoding, Pose, need
from registry.ports import Port, Ports
from registry.roles import ENCODERS


@ENCODERS.register_module("encoders/hourglass_appearance")
class HourglassAppearance(nn.Module):
    """Part maps added to the pose encoder's trunk, a feature hourglass with two poolings, pooling.

    Args:
        num_landmarks: K.
        features: channels of the pose encoder's trunk and of this network.
        out_channels: D.

    Shapes:
        image (B, 3, H, W), its Pose -> Encoding with codes (B, K, D)
    Source: lorenz sec 3; lorenz sec 4
    """

    reads: Ports = (
        Port("encoding.features", channels="features"),
        Port("landmarks.prob", channels="num_landmarks"),
    )
    fills = ("codes",)
    needs_pose = True

    def __init__(self, *, num_landmarks: int, features: int = 256, out_channels: int = 64) -> None:
        super().__init__()
        self.merge = Conv2d(num_landmarks, features, 1, bias=False)
        head = Conv2d(features, out_channels, 1, bias=False)
        self.net = nn.Sequential(*hourglass_head(features, depth=1), head)
        init_convolutions(self, nn.init.xavier_normal_)

    def forward(self, image: Tensor, pose: Pose) -> Encoding:
        prob = need(pose.landmarks, "prob")
        trunk = resize(need(pose.encoding, "features"), prob.shape[-2:])
        features = self.net(trunk + self.merge(prob.to(trunk.dtype)))
        return Encoding(codes=pool_parts(prob, features, "sum"))
