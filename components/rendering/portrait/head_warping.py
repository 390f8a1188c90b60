"""Draw a picture whose head and face have moved, at its own size and over its still background."""

from __future__ import annotations

import torch
from torch import Tensor
from torch.nn import functional as F

from components.ops.grid import plane
from components.ops.image import windows
from components.ops.image.borders import inner_box
from components.ops.image.foreground_mask import dilate
from components.ops.warp import warp
from components.rendering.portrait.face_finding import FACE_WINDOW, encode, face_window
from components.rendering.portrait.head_mask import head_mask
from registry.protocols import Compositor, Encoder

REACH = 1.3  # in the head window: nothing moves beyond this, and the head moves freely up to 1
NECK = (0.5, 1.0)  # between these heights, the head's motion fades into the still shoulders


class HeadWarper:
    """Renders one picture. Only the box around its head costs time, and a plain border stays still.

    Args:
        source: (1, 3, H, W) in [0, 1].
        head: (2, 3), its head window.
        encoder: gives the features that tell the person from the background.
        compositor: lays the moved person over the picture.
    """

    def __init__(
        self, source: Tensor, head: Tensor, encoder: Encoder, compositor: Compositor
    ) -> None:
        self._picture = source
        self._compositor = compositor
        inner = inner_box(source[0])
        left, top, width, height = inner
        self._inner = (..., slice(top, top + height), slice(left, left + width))
        head = windows.compose(windows.invert(windows.of_box(inner, source)), head)
        source = source[self._inner]
        self._source = source
        mask = head_mask(source, head, encode(encoder, source, head))
        box = windows.bounding_box(windows.compose(head, windows.square(0, 0, REACH, head)), source)
        self._box = (..., *box)
        pixels = plane(height, width, like=source)
        places = windows.apply(windows.invert(head), pixels[box])
        self._hole = warp(mask, places[None], padding="border")
        # It is opaque all over the hole, so that a head at rest gives the picture itself.
        self._opacity = F.avg_pool2d(dilate(mask, 2), 3, 1, 1, count_include_pad=False)
        self._motion_weight = windows.smoothstep((NECK[1] - places[..., 1:]) / (NECK[1] - NECK[0]))
        outside = places.abs().amax(dim=-1, keepdim=True)
        self._motion_weight *= windows.smoothstep((REACH - outside) / (REACH - 1))
        self._head = head
        self._places = places
        self._to_face = windows.invert(face_window(head))

    def __call__(self, motions: Tensor, flows: Tensor, paints: Tensor) -> Tensor:
        """Return the picture in T poses.

        Args:
            motions: (T, 2, 3), from the moved head window to the one at rest.
            flows, paints: (T, 2, S, S) and (T, 4, S, S), as ``ExpressionTransfer`` gives them.

        Shapes:
            -> (T, 3, H, W)
        """
        foreground = torch.cat([self._move(*pose) for pose in zip(motions, flows, paints)])
        source = self._source[self._box]
        blended, _ = self._compositor(foreground, foreground[:, 3:], source, self._hole)
        renders = self._picture.repeat(len(motions), 1, 1, 1)
        renders[self._inner][self._box] = blended
        return renders

    def _move(self, motion: Tensor, flow: Tensor, paint: Tensor) -> Tensor:
        """Return the colours and the opacity (1, 4, h, w) of the person in the box."""
        rest = torch.lerp(self._places, windows.apply(motion, self._places), self._motion_weight)[
            None
        ]
        maps = warp(torch.cat((flow, paint))[None], windows.apply(self._to_face, rest))
        shifts, colours, alpha = maps.split((2, 3, 1), dim=1)
        rest = rest + FACE_WINDOW[2] * shifts.movedim(1, -1)
        moved = warp(self._source, windows.apply(self._head, rest), "border", mode="bicubic")
        colours = torch.addcmul(colours, moved, 1 - alpha).clamp_(0, 1)
        return torch.cat((colours, warp(self._opacity, rest, padding="border")), dim=1)
