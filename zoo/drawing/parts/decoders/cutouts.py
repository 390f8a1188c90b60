"""A decoder that cuts the source into overlapping parts, and moves each with its own pixels."""

from typing import Any, NamedTuple

import cv2
import numpy as np
import torch
from torch import Tensor
from torch.nn import functional as F

from components.decoders._base import WarpingDecoder
from components.ops.grid import at_least_float32, plane
from components.ops.image import windows
from components.ops.image.foreground_mask import dilate
from components.ops.image.inpaint import push_pull
from components.ops.warp import warp
from registry.contract import Motion, need
from registry.ports import Ports
from registry.roles import DECODERS
from registry.testing.example_inputs import Example
from zoo.drawing.bodies.part_maps import Parts
from zoo.tracking.people.anatomy import FOREARMS, HANDS, PARTS, THIGHS, TRUNK

PRODUCER = "motions/body_parts"
MIN_OPACITY = 0.1  # of the cells that a cutout must hold
EDGE_GAIN = 2.5  # steepens the masks, which are enlarged from few cells
MIN_ALPHA = 1e-4
MIN_PIECE_SHARE = 0.3  # of a part's largest piece
SHADOW_WIDTH = 3  # cells
SKIRT = len(PARTS)  # its cutout follows those of the parts
LOWER_ARMS = [*FOREARMS, *HANDS]
IS_ON_TRUNK = [part.parent == TRUNK and index != TRUNK for index, part in enumerate(PARTS)]


class Cutout(NamedTuple):
    """A part of a picture, and the window of the picture that it fills.

    Attributes:
        pixels: (1, 5, h, w): its colours times its opacity, that opacity, and where it is drawn
            behind all other parts, as is the top of a thigh under a shirt.
        window: (2, 3).
    """

    pixels: Tensor
    window: Tensor


@DECODERS.register_module("decoders/cutouts")
class Cutouts(WarpingDecoder):
    """Cut out each part, fill in what other parts hide of it, and stack the moved parts by depth.

    It has no weights, and draws at the size of the source, so the result is as sharp as that. A
    hidden place gets the colours of the same part around it. Only the box around each part is
    computed.

    Args:
        margin: cells of the masks at the edge of a part, whose colours are not used for filling.

    Shapes:
        source (B or 1, 3, H, W) of any size, Motion of ``motions/body_parts`` -> (B, 4, H, W), the
        colours and their opacity. ``encode`` also takes the `Parts`; without these, the whole
        source is the first part. With them, a fourth channel is the opacity of a source that
        has been put on white.
    Range:
        [0, 1]
    Source: none. Related: Balakrishnan et al., Synthesizing Images of Humans in Unseen Poses (2018)
    """

    reads: Ports = ("motion.extra.affines", "motion.extra.donors", "motion.extra.depths")
    out_channels = 4
    any_size = True

    def __init__(self, *, margin: int = 1) -> None:
        super().__init__()
        self.margin = margin

    def encode(self, source: Tensor, parts: Parts | None = None) -> tuple[Tensor, list[Any]]:
        """Return the source, and for each of its pictures the cutouts; None for an absent part."""
        source = at_least_float32(source)
        if parts is None:
            whole = windows.square(0, 0, 1, source)
            opaque = F.pad(F.pad(source, (0, 0, 0, 0, 0, 1), value=1.0), (0, 0, 0, 0, 0, 1))
            return source, [[Cutout(picture, whole)] for picture in opaque.split(1)]
        skirts = parts.skirts or [None] * len(source)
        rows = zip(source.split(1), parts.shown, parts.shapes, parts.windows, skirts)
        return source, [self._cut(*row) for row in rows]

    def decode(self, features: tuple[Tensor, list[Any]], motion: Motion) -> Tensor:
        """Return the moved parts (B, 4, H, W), given the result of `encode`."""
        source, cutouts = features
        affines = at_least_float32(need(motion, "extra.affines", PRODUCER))
        donors = need(motion, "extra.donors", PRODUCER).tolist()
        orders = need(motion, "extra.depths", PRODUCER).argsort(dim=1, stable=True).tolist()
        images = []
        for row, order in enumerate(orders):
            own = dict(enumerate(cutouts[row % len(cutouts)]))
            image = source.new_zeros(4, *source.shape[-2:])
            for part in order:
                if (cutout := own.get(donors[row][part])) is not None:
                    _draw(image, cutout, affines[row, part])
                if (skirt := own.get(SKIRT)) and part == max(THIGHS, key=order.index):
                    _draw(image, skirt, motion.extra["skirt"][row].to(affines))
            images.append(image)
        drawn = images[0][None] if len(images) == 1 else torch.stack(images)  # it may be large
        colours, alpha = drawn.split((3, 1), dim=1)
        if not drawn.requires_grad:
            colours.div_(alpha.clamp_min(MIN_ALPHA)).clamp_(0, 1)
            return drawn
        return torch.cat(((colours / alpha.clamp_min(MIN_ALPHA)).clamp(0, 1), alpha), dim=1)

    def deform(self, source: Tensor, motion: Motion) -> Tensor:
        """Return an image or a map (B, C, i, j), moved as the first part is."""
        cells = plane(source.shape[2], source.shape[3], like=source)
        affines = need(motion, "extra.affines", PRODUCER)[:, 0].to(cells)
        return warp(source, torch.stack([windows.apply(each, cells) for each in affines]))

    def _cut(
        self, picture: Tensor, shown: Tensor, shapes: Tensor, window: Tensor, skirt: Tensor | None
    ) -> list[Any]:
        cells = windows.apply(window, plane(shown.shape[1], shown.shape[2], like=shown))
        is_outside = (cells.abs() > 1).any(dim=-1)
        shown = shown * ~is_outside
        subject = shown.sum(dim=0)
        shares = shown / subject.clamp_min(MIN_ALPHA)
        # A part is whole under any other one, and beyond the picture.
        alphas = torch.where(is_outside, shapes, subject * torch.maximum(shares, shapes))
        alphas = alphas * _find_main_pieces(alphas.detach())
        shown, shares = shown.detach(), shares.detach()
        # A thin part has no inside, and takes its colours from whatever it shows.
        eroded = -dilate(-shown[None], self.margin)[0]
        known = torch.maximum(sharpen(eroded), MIN_OPACITY**2 * sharpen(shown))
        # The masks lack the rim of a hand, which must not stay behind on the trunk.
        own = torch.where(is_outside, 0, shares)
        covers = sharpen(2 * shown[LOWER_ARMS].sum(dim=0, keepdim=True))[None]
        own[: FOREARMS[0]] *= 1 - dilate(covers, self.margin)[0]
        # Nor must its shadow colour what it has hidden.
        known[: FOREARMS[0]] *= 1 - (1 - MIN_OPACITY) * dilate(covers, SHADOW_WIDTH)[0]
        behind = shown.new_tensor(IS_ON_TRUNK)[:, None, None] * shares[TRUNK] * (1 - shares)
        # The hips lie under the thighs, and are in the same trousers.
        on_thighs = shares[THIGHS].sum(dim=0) * ~is_outside
        own[TRUNK] += on_thighs
        behind[TRUNK] = on_thighs
        layers = list(torch.stack((alphas, known, own, behind), dim=1))
        if skirt is not None:
            shows = (skirt * (own[TRUNK] > 0)).clamp_max(1 - dilate(covers, self.margin)[0, 0])
            layers.append(torch.stack((skirt, sharpen(shows), shows, torch.zeros_like(skirt))))
        return [_cut_part(picture, each, window) for each in layers]

    def example(self, make: Example) -> tuple[Any, ...]:
        """Return inputs for ``registry.check``."""
        affines = torch.eye(2, 3) + 0.1 * make.uniform(1, 2, 3, low=-1)
        extra = {"affines": affines, "donors": make.uniform(1).long(), "depths": make.uniform(1)}
        return make.image(), Motion(grid=make.motion().grid, extra=extra)


def sharpen(mask: Tensor) -> Tensor:
    """Return a mask that rises from 0 to 1 over a shorter distance."""
    return (EDGE_GAIN * (mask - 0.5) + 0.5).clamp(0, 1)


def _find_main_pieces(alphas: Tensor) -> Tensor:
    """Return masks (P, h, w) without the specks that would fly along beside each part."""
    masks = []
    for alpha in alphas.float().cpu().numpy():
        _, pieces, statistics, _ = cv2.connectedComponentsWithStats((alpha > 0.5).astype(np.uint8))
        areas = statistics[:, cv2.CC_STAT_AREA]
        areas[0] = 0  # the background
        masks.append((areas > MIN_PIECE_SHARE * areas.max())[pieces])
    return dilate(torch.from_numpy(np.stack(masks)).to(alphas)[None], 1)[0]


def _cut_part(picture: Tensor, maps: Tensor, window: Tensor) -> Cutout | None:
    """Return a part, given its opacity, and where it is sure, its own and behind, as (4, h, w)."""
    rows, columns = (maps[0] > MIN_OPACITY).nonzero().unbind(dim=1)
    if not len(rows) or not maps[1].any():
        return None
    cells = plane(maps.shape[1], maps.shape[2], like=maps)
    corners = cells[rows.min(), columns.min()], cells[rows.max(), columns.max()]
    margin = 2 / maps.shape[-1]
    ends = windows.apply(window, torch.stack((corners[0] - margin, corners[1] + margin)))
    size = ends.new_tensor(picture.shape[:1:-1])
    (left, top), (right, bottom) = ((ends + 1) * size / 2).round().long().tolist()
    width, height = max(right - left, 1), max(bottom - top, 1)
    own_window = windows.of_box((left, top, width, height), picture)
    grid = windows.apply(own_window, plane(height, width, like=maps))[None]
    colours, opacity = warp(picture, grid, padding="border").tensor_split([3], dim=1)
    maps = warp(maps[None], windows.apply(windows.invert(window), grid))
    alpha, known, is_own, is_behind = maps.split(1, dim=1)
    alpha = sharpen(alpha)
    if opacity.numel():  # the masks are coarse, and their rim must not hide what lies behind it
        alpha, known = alpha * opacity, known * opacity.clamp_min(MIN_ALPHA)
        colours = ((colours - 1 + opacity) / opacity.clamp_min(MIN_ALPHA)).clamp(0, 1)  # off white
        is_own = is_own * (opacity > MIN_OPACITY)
    colours = torch.lerp(push_pull(colours, known), colours, sharpen(is_own))
    return Cutout(torch.cat((alpha * colours, alpha, sharpen(is_behind)), dim=1), own_window)


def _draw(image: Tensor, cutout: Cutout, affine: Tensor) -> None:
    """Put a cutout before what an image (4, H, W) has, in place; ``affine`` leads to the source."""
    to_cutout = windows.compose(windows.invert(cutout.window), affine)
    rows, columns = windows.bounding_box(windows.invert(to_cutout.detach()), image)
    left, top = columns.start, rows.start
    box = left, top, columns.stop - left, rows.stop - top
    if min(box[2:]) < 1:
        return
    cells = plane(box[3], box[2], like=image)
    grid = windows.apply(windows.compose(to_cutout, windows.of_box(box, image)), cells)
    moved, is_behind = warp(cutout.pixels, grid[None])[0].split(4)
    before, behind = moved * (1 - is_behind), moved * is_behind
    drawn = before + (1 - before[3:]) * image[:, rows, columns].clone()
    image[:, rows, columns] = drawn + (1 - drawn[3:]) * behind
