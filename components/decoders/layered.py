"""A decoder that stacks warped copies of the source's own pixels, at any size."""

from typing import Any

import torch
from torch import Tensor

from components.decoders._base import WarpingDecoder
from components.layers.networks.light_unet import LightUNet
from components.ops.grid import at_least_float32, plane
from components.ops.image.rescale import enlarge, shrink
from components.ops.warp import freedom, warp, warp_at_own_size
from registry.contract import Motion, need
from registry.ports import Port, Ports, Sizes
from registry.roles import DECODERS
from registry.testing.example_inputs import Example

MATTE_GAIN = 4.0  # scale of the matte: logits per unit of colour and of network output
SHIFT_SCALE = 0.05  # scale of the predicted flow corrections, in normalized coordinates


@DECODERS.register_module("decoders/layered")
class Layered(WarpingDecoder):
    """Warp the source once per layer, and blend the layers from back to front over a fill.

    A small U-Net takes the warped layers at the motion's resolution. It corrects their flows and
    opacities, and inpaints the fill: the regions that the source does not show. Only the U-Net's
    outputs are upsampled, so the result is as sharp as the source wherever a layer covers it. An
    opacity logit is locally linear in the layer's colour, so it can follow edges finer than the
    maps. Corrections and fill vanish with the motion: zero motion returns the source.

    Args:
        num_landmarks: K.
        layers: L, as in ``motions/layered``.
        map_size: side of the downsampled source that the U-Net takes, as in ``motions/layered``.
        width: channels of the finest level.
        levels: downsampling steps.
        fill: inpaint regions that the source does not show; if False, the back layer is opaque. On
            a subject with little texture, the network learns to inpaint the whole subject, losing
            detail.
        opacity: also return the subject's opacity, as a fourth channel for ``compositors/opacity``.

    Shapes:
        source (B, 3, H, W) of any size, Motion with grids (B, L, h, w, 2), opacities (B, L, h, w),
        drawn (B, K, h, w) -> (B, 3 or 4, H, W)
    Range:
        about [0, 1]
    Source: none
    """

    reads: Ports = (
        Port("motion.grids"),
        Port("motion.opacities", channels="layers"),
        Port("motion.drawn", channels="num_landmarks"),
    )
    any_size = True

    def __init__(
        self,
        *,
        num_landmarks: int,
        layers: int = 2,
        map_size: int = 32,
        width: int = 16,
        levels: int = 2,
        fill: bool = True,
        opacity: bool = False,
    ) -> None:
        super().__init__()
        self.layers = layers
        self.map_size = map_size
        self.out_channels = 4 if opacity else 3
        # per layer: a shift (2) and a matte (4); the fill (3); the subject's matte (4)
        self.splits = [6] * layers + [3 * fill, 4 * opacity]
        inputs = 4 * layers + 3 + num_landmarks
        self.net = LightUNet(inputs=inputs, width=width, outputs=sum(self.splits), levels=levels)
        with torch.no_grad():
            self.net.head.weight.mul_(0.1)

    @staticmethod
    def derive_arguments(sizes: Sizes) -> dict[str, Any]:
        """Match ``map_size`` to the motion, and output an opacity if the compositor needs one."""
        return {"map_size": sizes.inputs["motion.grid"][2], "opacity": sizes.out_channels == 4}

    def encode(self, source: Tensor) -> list[Tensor]:
        """Return the source, and a copy downsampled to ``map_size``."""
        return [source, shrink(source, self.map_size)]

    def decode(self, features: list[Tensor], motion: Motion) -> Tensor:
        """Return the image, at the size of the source.

        Shapes:
            result of ``encode``, Motion -> (B, 3 or 4, H, W)

        Raises:
            ValueError: the motion's number of layers or map size differs from the decoder's.
        """
        source, small = features
        grids = need(motion, "grids")
        opacities = need(motion, "opacities")
        if grids.shape[1:4] != (self.layers, self.map_size, self.map_size):
            raise ValueError(
                f"decoders/layered has layers={self.layers} and map_size={self.map_size}, but its "
                f"motion has {grids.shape[1]} and {grids.shape[2]}. Give both the same."
            )
        seen = warp(small, grids.detach().flatten(1, 2), padding="border")
        seen = seen.unflatten(2, (self.layers, -1)).flatten(1, 2)
        inputs = (2 * seen - 1, 2 * small - 1, opacities.sigmoid(), need(motion, "drawn"))
        maps = self.net(torch.cat(inputs, dim=1).contiguous(memory_format=torch.channels_last))[0]
        maps = at_least_float32(maps).contiguous()
        *layers, fill, subject = maps.split(self.splits, dim=1)

        free = freedom(grids - plane(self.map_size, self.map_size, like=grids))
        for depth, layer in enumerate(layers):
            shift, matte = layer.split((2, 4), dim=1)
            grid = grids[:, depth] + SHIFT_SCALE * free * shift.movedim(1, -1)
            moved = warp_at_own_size(source, grid)
            if depth == 0:
                image = moved
                if fill.shape[1]:
                    hole = free * (1 - _opacity(matte, moved, opacities[:, :1]))
                    image = torch.lerp(moved, enlarge(fill + 0.5, source.shape[-2:]), hole)
            else:
                image = torch.lerp(image, moved, _opacity(matte, moved, opacities[:, depth, None]))
        if self.out_channels == 3:
            return image
        return torch.cat((image, _opacity(subject, image)), dim=1)

    def example(self, make: Example) -> tuple[Any, ...]:
        size = (self.map_size, self.map_size)
        return make.image(), Motion(
            grid=0.9 * make.uniform(*size, 2, low=-1),
            grids=0.9 * make.uniform(self.layers, *size, 2, low=-1),
            opacities=make.uniform(self.layers, *size, low=-1),
            drawn=make.uniform(make.landmarks, *size),
        )


def _opacity(matte: Tensor, colours: Tensor, logit: Tensor | float = 0.0) -> Tensor:
    """Return sigmoid(logit + b + a . colour) (B, 1, H, W), for a matte (B, 4, h, w) of a and b."""
    slopes = MATTE_GAIN * matte[:, :3]
    offset = matte[:, 3:] + logit
    offset = offset - 0.5 * slopes.sum(dim=1, keepdim=True)  # centre the colours on mid-grey
    logits = enlarge(offset, colours.shape[-2:])
    for slope, colour in zip(slopes.split(1, dim=1), colours.split(1, dim=1)):
        logits = torch.addcmul(logits, enlarge(slope, colours.shape[-2:]), colour)
    return logits.sigmoid()
