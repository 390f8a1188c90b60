"""Motion in layers that are ordered in depth, so that one limb can pass in front of another."""

import torch
from torch import Tensor, nn
from torch.nn import functional as F

from components.layers.blocks import conv_block
from components.layers.networks.light_unet import LightUNet
from components.motions.dense_motion import local_motions
from components.ops.grid import at_least_float32, plane
from components.ops.image.rescale import shrink
from components.ops.warp import freedom, warp
from registry.contract import Landmarks, Motion
from registry.roles import MOTIONS

RESIDUAL_SCALE = 0.1  # scale of the predicted residual flow, in normalized coordinates
FIRST_OPACITY = 3.0  # logit of the back layer before training; the others start at 0


@MOTIONS.register_module("motions/layered")
class Layered(nn.Module):
    """A small U-Net gives each layer a mixture of the landmarks' motions, and an opacity.

    A single motion field is discontinuous where two legs cross, and upsampling blurs the
    discontinuity. Each layer's field can stay smooth, because the opacities decide which layer is
    visible.

    Args:
        num_landmarks: K.
        layers: L.
        map_size: side of the motion maps, independent of the image size; a multiple of 2^levels.
        width: channels of the finest level.
        levels: downsampling steps.
        radius: if positive, estimate each landmark's rotation from its neighbours within this
            distance; 0 uses the landmark's own affine map or covariance, or a pure translation if
            it has neither.
        prior_std: standard deviation of a Gaussian prior on each landmark's motion weight.

    Shapes:
        source (B, 3, H, W), Landmarks of driving, Landmarks of source, affine map (B, 2, 3) of the
        background from driving to source or None if it is static
        -> Motion with grids (B, L, h, w, 2), opacities (B, L, h, w), drawn (B, K, h, w), and grid
        (B, h, w, 2) and weights (B, K + 1, h, w) of what is seen; h = w = map_size
    Source: none; the mixture of each layer is that of ``motions/dense_motion``
    """

    fills = ("grids", "opacities", "drawn", "weights")
    moves_background = True

    def __init__(
        self,
        *,
        num_landmarks: int,
        layers: int = 2,
        map_size: int = 32,
        width: int = 32,
        levels: int = 3,
        radius: float = 0.0,
        prior_std: float = 0.15,
    ) -> None:
        super().__init__()
        if map_size % 2**levels:
            raise ValueError(f"map_size={map_size} must be a multiple of 2^levels = {2**levels}.")
        self.layers = layers
        self.map_size = map_size
        self.radius = radius
        self.prior_std = prior_std
        self.squeeze = conv_block(4 * num_landmarks + 3, width, kernel=1)
        outputs = layers * (num_landmarks + 4)
        self.net = LightUNet(inputs=width, width=width, outputs=outputs, levels=levels)
        with torch.no_grad():
            self.net.head.weight.mul_(0.1)

    def forward(
        self,
        source: Tensor,
        landmarks: Landmarks,
        source_landmarks: Landmarks,
        background: Tensor | None = None,
    ) -> Motion:
        size = self.map_size
        motions = local_motions(
            landmarks, source_landmarks, size, size, "half_pixel", background, self.radius
        )
        # all warped copies in one tall image; their gradient is costly and of little use
        copies = warp(shrink(source, size), motions.detach().flatten(1, 2), padding="border")
        copies = copies.unflatten(2, (-1, size)).flatten(1, 2)
        closeness = self._closeness(landmarks.xy)
        drawn = (2 * closeness).exp()
        inputs = torch.cat((2 * copies - 1, drawn), dim=1)
        maps = self.net(self.squeeze(inputs.contiguous(memory_format=torch.channels_last)))[0]
        maps = at_least_float32(maps).contiguous().unflatten(1, (self.layers, -1))
        logits, residual, opacities = maps.tensor_split((-3, -1), dim=2)

        prior = F.pad(closeness, (0, 0, 0, 0, 1, 0), value=-2.0)  # the background comes first
        weights = (logits + prior[:, None]).softmax(dim=2)  # (B, L, K + 1, h, w)
        mixed = (weights[:, :, None] * motions.movedim(-1, 1)[:, None]).sum(dim=3)
        scale = RESIDUAL_SCALE * freedom(landmarks.xy - source_landmarks.xy)
        grids = (mixed + scale[..., None] * residual).movedim(2, -1)
        opacities = torch.cat((opacities[:, :1, 0] + FIRST_OPACITY, opacities[:, 1:, 0]), dim=1)
        grid = grids[:, 0]
        seen = weights[:, 0]
        for layer in range(1, self.layers):
            grid = torch.lerp(grid, grids[:, layer], opacities[:, layer, :, :, None].sigmoid())
            seen = torch.lerp(seen, weights[:, layer], opacities[:, layer, None].sigmoid())
        return Motion(grid=grid, weights=seen, grids=grids, opacities=opacities, drawn=drawn)

    def _closeness(self, xy: Tensor) -> Tensor:
        """Return -d^2 / (2 prior_std^2) (B, K, h, w), with d the distance from each landmark."""
        xy = at_least_float32(xy)
        coords = plane(self.map_size, self.map_size, like=xy)
        across = (coords[:1, :, 0] - xy[..., 0, None, None]).square()
        down = (coords[:, :1, 1] - xy[..., 1, None, None]).square()
        # the limit keeps denormals, which are slow on a CPU, out of the exponentials
        return ((across + down) / (-2 * self.prior_std**2)).clamp(min=-12.0)
