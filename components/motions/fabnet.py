"""FAb-Net's motion: one network turns two embeddings into a warp."""

import torch
from torch import Tensor, nn

from components.layers.networks.vector_autoencoder import FromVector
from components.motions.x2face import shifts_to_grid
from registry.contract import Landmarks, Motion
from registry.roles import MOTIONS


@MOTIONS.register_module("motions/fabnet")
class FabNet(nn.Module):
    """Decode the landmark coordinates of both images, as one vector, into a sampling grid.

    Args:
        num_landmarks: K; 128 for the paper's embedding of 256 dimensions.
        image_size: side of the images, a power of two.
        width: channels of the largest map.

    Shapes:
        source (B, 3, H, W), which is not used, Landmarks of driving, Landmarks of the source
        -> Motion with grid (B, H, W, 2)
    Source: fabnet sec 3
    """

    def __init__(self, *, num_landmarks: int, image_size: int, width: int = 32) -> None:
        super().__init__()
        self.net = FromVector(size=4 * num_landmarks, image_size=image_size, width=width, outputs=2)

    def forward(self, source: Tensor, landmarks: Landmarks, source_landmarks: Landmarks) -> Motion:
        embedding = torch.cat((source_landmarks.xy, landmarks.xy), dim=1).flatten(1)
        return Motion(grid=shifts_to_grid(self.net(embedding.to(source)[..., None, None])))
