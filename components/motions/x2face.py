"""X2Face's motion: from the source to a canonical pose, and from there to the driving one."""

from typing import Any

from torch import Tensor, nn

from components.layers.networks.vector_autoencoder import FromVector, ToVector
from components.ops.grid import at_least_float32, plane
from components.ops.warp import warp
from registry.contract import Landmarks, Motion
from registry.roles import MOTIONS


@MOTIONS.register_module("motions/x2face")
class X2Face(nn.Module):
    """Compose two warps: one predicted from the source, one from the driving landmarks.

    The landmarks have no spatial meaning: their coordinates are an embedding that a network decodes
    into a warp.

    Args:
        num_landmarks: K; 64 for the paper's vector of 128 dimensions.
        image_size: side of the images, a power of two.
        width: channels of the largest map; 64 in the official code.

    Shapes:
        source (B, 3, H, W), Landmarks of driving, Landmarks of the source, which are not used
        -> Motion with grid (B, H, W, 2)
    Source: x2face sec 3
    Differs: one source, so no weights to mix several; pixel centres instead of corners; the
        embedding keeps its sign; both warps are composed before the source is sampled, so that it
        is blurred once
    """

    def __init__(self, *, num_landmarks: int, image_size: int, width: int = 64) -> None:
        super().__init__()
        size_args: dict[str, Any] = {"image_size": image_size, "width": width}
        self.read = ToVector(size=8 * width, **size_args)
        self.embed = FromVector(size=8 * width, outputs=2, joined=True, **size_args)
        self.drive = FromVector(size=2 * num_landmarks, outputs=2, **size_args)

    def forward(self, source: Tensor, landmarks: Landmarks, source_landmarks: Landmarks) -> Motion:
        canonical_grid = shifts_to_grid(self.embed(*self.read(2 * source - 1)))
        embedding = landmarks.xy.to(source).flatten(1)[..., None, None]
        driving_grid = shifts_to_grid(self.drive(embedding))
        grid = warp(canonical_grid.movedim(-1, 1), driving_grid, padding="border")
        return Motion(grid=grid.movedim(1, -1))


def shifts_to_grid(shifts: Tensor) -> Tensor:
    """Return a sampling grid whose displacements are at most half an image.

    Shapes:
        (B, 2, H, W), before a tanh -> (B, H, W, 2)
    """
    shifts = at_least_float32(shifts).tanh().movedim(1, -1)
    height, width = shifts.shape[1:3]
    return plane(height, width, like=shifts) + shifts
