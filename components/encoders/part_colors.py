"""The simplest appearance: one colour for each drawn map."""

from torch import Tensor, nn

from components.ops.image.rescale import resize
from components.ops.part_pooling import pool_parts
from registry.contract import Encoding, Pose
from registry.ports import Port, Ports
from registry.roles import ENCODERS


@ENCODERS.register_module("encoders/part_colors")
class PartColors(nn.Module):
    """The mean colour of the image under each map of its pose; it has no weights.

    One black pixel is added to each mean, so that an empty map has a colour and a finite gradient.

    Shapes:
        image (B, 3, H, W), its Pose with drawn (B, P, h, w) -> Encoding with codes (B, P, 3)
    Range:
        image and codes [0, 1]
    Source: factorized eq 1
    Differs: it pools the pixels themselves, not the features of a network
    """

    reads: Ports = (Port("drawn", blank=0, layout="map"),)
    fills = ("codes",)
    needs_pose = True

    def forward(self, image: Tensor, pose: Pose) -> Encoding:
        weights = pose.drawn / (pose.drawn.sum(dim=(2, 3), keepdim=True) + 1)
        return Encoding(codes=pool_parts(weights, resize(image, weights.shape[-2:]), "sum"))
