"""A decoder that draws the subject and its mask from the ellipses of its regions, at any size."""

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

SHIFT_SCALE = 0.05  # scale of the predicted flow corrections, in normalized coordinates
FLOW_GAIN = 16.0  # scales the network's input flows to about 1
MIN_DENSITY = 0.005  # where the drawn landmarks add up to less, the mask fades to 0
# The channels that the network sees besides the K drawn landmarks, in this order.
INPUT_CHANNELS = {
    "sum of the drawn landmarks": 1,
    "source moved by its regions": 3,
    "source moved by its body": 3,
    "source": 3,
    "colours of the regions": 3,
    "source's mask under both motions, and unmoved": 3,
    "difference between the motions": 2,
    "length of the body's motion": 1,
}
OUTPUT_CHANNELS = {"shifts of both motions": 4, "mask, body's share, paint's share": 3, "paint": 3}


@DECODERS.register_module("decoders/regions")
class Regions(WarpingDecoder):
    """Blend, at each pixel, two warped copies of the source and an inpainted colour.

    A small U-Net takes the drawn landmarks and both copies. It corrects the flows, weights the
    three candidates, and predicts the mask. The inpainted colour fills regions that the source does
    not show, such as the part of a person that is out of frame. It has the resolution of the maps,
    while the copies keep that of the source.

    Args:
        num_landmarks: K.
        width: channels of the finest level.
        levels: downsampling steps; the side of the maps is a multiple of 2^levels.
        opacity: return the mask as a fourth channel, for a compositor. If False, the result is
            blended over the source, so the decoder must also inpaint the subject's old position.

    Shapes:
        source (B, 3, H, W) of any size, Motion of ``motions/regions`` -> (B, 4 or 3, H, W)
    Range:
        about [0, 1]
    Source: factorized sec 3
    Differs: one network gives foreground and mask, and it moves pixels instead of decoding vectors
    """

    reads: Ports = (
        Port("motion.extra.masks"),
        Port("motion.extra.colours"),
        Port("motion.grids"),
        Port("motion.drawn", channels="num_landmarks"),
    )
    any_size = True

    def __init__(
        self, *, num_landmarks: int, width: int = 16, levels: int = 3, opacity: bool = True
    ) -> None:
        super().__init__()
        self.out_channels = 4 if opacity else 3
        inputs = num_landmarks + sum(INPUT_CHANNELS.values())
        outputs = sum(OUTPUT_CHANNELS.values())
        self.net = LightUNet(inputs=inputs, width=width, outputs=outputs, levels=levels)
        with torch.no_grad():
            self.net.head.weight.mul_(0.1)

    @staticmethod
    def derive_arguments(sizes: Sizes) -> dict[str, Any]:
        """Output an opacity if the compositor needs one."""
        return {"opacity": sizes.out_channels == 4}

    def decode(self, features: Tensor, motion: Motion) -> Tensor:
        """Return the image, at the size of the source.

        Shapes:
            (B, 3, H, W), Motion -> (B, 4 or 3, H, W)
        """
        source = features
        grids = need(motion, "grids")
        drawn = need(motion, "drawn")
        masks, colours = (
            need(motion, f"extra.{k}", "motions/regions") for k in ("masks", "colours")
        )
        height, width = drawn.shape[-2:]
        density = drawn.sum(dim=1, keepdim=True)
        small = shrink(source, (height, width))
        copies = [warp(small, grid, padding="border") for grid in grids.detach().unbind(dim=1)]
        flows = (grids.detach() - plane(height, width, like=grids)).movedim(-1, 2)
        inputs = (
            2 * drawn,
            density,
            2 * torch.cat((*copies, small, colours), dim=1) - 1,
            masks,
            (FLOW_GAIN * (flows[:, 0] - flows[:, 1])).clamp(-2, 2),
            (FLOW_GAIN * flows[:, 1].norm(dim=1, keepdim=True)).tanh(),
        )
        maps = self.net(torch.cat(inputs, dim=1).contiguous(memory_format=torch.channels_last))[0]
        maps = at_least_float32(maps).contiguous()
        shifts, choice, paint = maps.split(list(OUTPUT_CHANNELS.values()), dim=1)

        shifts = SHIFT_SCALE * freedom(flows * density.detach()[:, None].clamp(max=1)) * shifts
        mode: Any = "bilinear" if self.training else "bicubic"  # bicubic is sharper, but slower
        by_region, by_body = (
            warp_at_own_size(source, grid + shift.movedim(1, -1), mode)
            for grid, shift in zip(grids.unbind(dim=1), shifts.split(2, dim=1))
        )
        # before training, the mask is the union of the ellipses
        logits = torch.cat((3 * choice[:, :1] + 4 * (density - 0.6), 2 * choice[:, 1:]), dim=1)
        mask, body_share, paint_share = enlarge(logits, source.shape[-2:]).sigmoid().split(1, dim=1)
        painted = enlarge(colours + 0.3 * paint, source.shape[-2:])
        image = torch.lerp(torch.lerp(by_region, by_body, body_share), painted, paint_share)
        if self.out_channels == 4:
            mask = mask * enlarge((density.detach() / MIN_DENSITY).clamp(max=1), source.shape[-2:])
        if (shadow := motion.extra.get("shadow")) is not None:
            below = (1 - mask) * enlarge(shadow, source.shape[-2:])
            mask = mask + below
            moved = warp_at_own_size(source, grids[:, 1].detach(), mode)
            image = torch.lerp(image, moved, below / (mask + 1e-6))
        if self.out_channels == 3:
            return torch.lerp(source.to(image), image, mask)
        return torch.cat((image, mask), dim=1)

    def example(self, make: Example) -> tuple[Any, ...]:
        grids = 0.9 * make.uniform(2, 16, 16, 2, low=-1)
        extra = {"masks": make.uniform(3, 16, 16), "colours": make.uniform(3, 16, 16)}
        drawn = make.uniform(make.landmarks, 16, 16)
        return make.image(), Motion(grid=grids[:, 0], grids=grids, drawn=drawn, extra=extra)
