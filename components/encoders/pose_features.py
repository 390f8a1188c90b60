"""BKinD's appearance: the pose encoder's features of the source, so one backbone does both."""

from torch import Tensor, nn

from registry.contract import Encoding, Pose, need
from registry.ports import Port, Ports
from registry.roles import ENCODERS


@ENCODERS.register_module("encoders/pose_features")
class PoseFeatures(nn.Module):
    """Return the features of the source's pose encoding as the appearance; it has no weights.

    Shapes:
        image (B, 3, H, W), its Pose -> Encoding with maps (B, D, h, w)
    Source: bkind sec 3
    """

    reads: Ports = (Port("encoding.features"),)
    needs_pose = True

    def forward(self, image: Tensor, pose: Pose) -> Encoding:
        return Encoding(maps=need(pose.encoding, "features", "encoders/timm_pyramid"))
