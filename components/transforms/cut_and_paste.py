"""Cut the subject out of a pair of frames, and vary its place, size, colours and background."""

from dataclasses import dataclass, replace

import torch
from torch import Tensor

from components.ops.backend.transfer import constant
from components.ops.grid import axis
from components.ops.image.foreground_mask import subject_mask
from components.ops.image.rescale import enlarge, shrink
from components.ops.per_item_random import ItemRandom
from components.ops.pixel_coordinates import from_pixel
from components.ops.regions import Cutout, silhouette_coordinates
from components.ops.warp import warp
from components.training.foreground import prefer_finder
from registry.contract import Batch, need
from registry.roles import TRANSFORMS

MAX_SHIFT = (0.5, 0.15)  # horizontal and vertical, in normalized coordinates
MAX_CROP_SHIFT = (0.15, 0.15)
STRETCH = 0.15  # largest logarithm of the change of the aspect ratio
LEAVE = (0.3, 0.1)  # probabilities that a pasted source and a pasted target are partly out of frame
MAX_BRIGHTNESS = 0.88  # upper limit on an image's mean after the gain
MIN_BORDER_PIXELS = 3  # a subject with this many mask pixels on the side borders is truncated


@TRANSFORMS.register_module("transforms/cut_and_paste")
@dataclass(kw_only=True, eq=False)
class CutAndPaste:
    """Cut out the subject, and apply the same random shift and scale to both frames.

    The subject is the finder's mask, or else what differs from the scene.
    A pasted subject also gets other colours and the background of another clip, and may be pushed
    half out of the image. This diversifies a dataset of few individuals in few scenes.

    Args:
        paste: probability that the subject is pasted onto another background.
        scale: range of the random scaling, as the logarithm of the factor.
        flip: mirror half of the pairs.
        shadow: probability that the subject casts a long shadow, as under a low sun.
        tint: largest relative change of each colour channel, in a third of the pasted layers.
        cropped: whether the frames are crops that follow the subject. If True, the subject stays
            near the centre, and the target shows it on the source's background, as with a finder's
            masks.

    Shapes:
        Batch with scenes, seeds (B,) -> Batch with ``extra.cutouts``
        (B, 2, 5, H, W): a ``components.ops.regions.Cutout`` of the source and of the target
    Source: none
    """

    fills = ("cutouts",)
    subtracts_background = True

    paste: float = 0.6
    scale: float = 0.25
    flip: bool = True
    shadow: float = 0.0
    tint: float = 0.25
    cropped: bool = False

    def __call__(self, batch: Batch, seeds: Tensor) -> Batch:
        provider = "datasets/backgrounds, or datasets/frames with scene=True (data.train)"
        images = torch.cat((need(batch, "source"), need(batch, "target"))).contiguous()
        scenes = torch.cat([need(batch, name, provider) for name in ("source_scene", "scene")])
        random = ItemRandom(seeds, 41, images.device)
        is_pasted = _twice(random.uniform(0, 1) < self.paste)
        source_mask, target_mask = subject_mask(images, scenes.contiguous()).chunk(2)
        source_mask = prefer_finder(batch.source_finder_mask, source_mask)
        mask = torch.cat((source_mask, prefer_finder(batch.finder_mask, target_mask)))
        is_whole = mask[..., :1].sum(dim=(1, 2, 3)) + mask[..., -1:].sum(dim=(1, 2, 3))
        is_whole = is_whole < MIN_BORDER_PIXELS
        grid, is_mirrored = self._draw_grid(random, mask, is_whole, is_pasted)
        shadow = self._cast_shadow(random, mask, grid)
        layers = torch.cat((images, mask, silhouette_coordinates(mask)), dim=1)
        images, mask, x, y = warp(layers, grid, padding="border").split((3, 1, 1, 1), dim=1)
        x = torch.where(is_mirrored, 1 - x, x)

        backdrop = batch.extra.get("backdrop")
        backdrop = need(batch, "scene") if backdrop is None else backdrop.movedim(-1, 1) / 255
        backdrop = _twice(self._vary_backdrop(random, backdrop.to(images)))
        pasted = torch.lerp(backdrop, self._recolour(random, images, y), mask)
        images = torch.where(is_pasted[:, None, None, None], pasted, images)
        shadow = shadow * (1 - mask)
        images = images * (1 - shadow * _twice(random.uniform(0.25, 0.85, 1, 1, 1)))
        offset = random.uniform(-0.08, 0.08, 1, 1, 1)
        log_gain = random.uniform(-0.3, 0.6, 1, 1, 1)
        # limit the gain to avoid overexposure
        limit = MAX_BRIGHTNESS / (images.chunk(2)[0].mean(dim=(1, 2, 3), keepdim=True) + 1e-3)
        gain = torch.minimum(log_gain.exp(), limit)
        source, driving = (images * _twice(gain) + _twice(offset)).clamp(0, 1).chunk(2)
        target = driving
        if self.cropped or batch.finder_mask is not None:
            # The background has moved, and a render can reproduce only the source's background.
            scene = warp(scenes.chunk(2)[0], grid.chunk(2)[0], padding="border")
            is_kept = torch.maximum(mask + shadow, is_pasted[:, None, None, None]).chunk(2)[1]
            if batch.finder_mask is not None and not self.cropped:
                is_kept = torch.maximum(is_kept, batch.finder_mask < 0)
            target = torch.lerp((scene * gain + offset).clamp(0, 1), driving, is_kept)
        cutout = Cutout(
            mask=mask,
            whole_mask=mask * is_whole[:, None, None, None],
            coordinates=torch.cat((x, y), dim=1),
            shadow=shadow,
        )
        cutouts = torch.cat(tuple(cutout), dim=1)
        extra = {**batch.extra, "cutouts": torch.stack(cutouts.chunk(2), dim=1)}
        batch = _move_labels(batch, grid.chunk(2)[1])
        return replace(
            batch, source=source, driving=driving, target=target, scene=None, source_scene=None,
            finder_mask=None, source_finder_mask=None, extra=extra,
        )  # fmt: skip

    def _draw_grid(
        self, random: ItemRandom, mask: Tensor, is_whole: Tensor, is_pasted: Tensor
    ) -> tuple[Tensor, Tensor]:
        """Return the sampling grids (2 B, H, W, 2), and which are mirrored (2 B, 1, 1, 1)."""
        x, y = axis(mask.shape[-1], like=mask), axis(mask.shape[-2], like=mask)[:, None]
        centre = (mask * x).sum(dim=(1, 2, 3)) / (mask.sum(dim=(1, 2, 3)) + 1e-6)
        height = _twice(random.uniform(-0.8 * self.scale, 1.2 * self.scale).exp())
        width = height * _twice(random.uniform(-STRETCH, STRETCH).exp())
        direction = _twice(torch.where(random.uniform(0, 1) < 0.5 * self.flip, -1.0, 1.0))
        limits = MAX_CROP_SHIFT if self.cropped else MAX_SHIFT
        left, top = (_twice(random.uniform(-limit, limit)) for limit in limits)

        # a truncated subject must stay at the border, or its cut edge would show
        side = _twice((centre * ~is_whole).unflatten(0, (2, -1)).sum(dim=0).sign())
        width = torch.where(side != 0, width.clamp(max=1), width)
        left = torch.where(side != 0, side * (1 - width), left)
        leaves = torch.cat([random.uniform(0, 1) < chance for chance in LEAVE])
        place = torch.cat(
            [random.uniform(-1, 1).sign() * random.uniform(0.85, 1.15) for _ in LEAVE]
        )
        if not self.cropped:
            left = torch.where(leaves & is_pasted & is_whole, centre - width * place, left)
        return _grid(x, y, direction * width, height, left, top), direction[:, None, None, None] < 0

    def _cast_shadow(self, random: ItemRandom, mask: Tensor, grid: Tensor) -> Tensor:
        """Return shadows (2 B, 1, H, W): the masks projected on the ground, sampled at ``grid``."""
        y = axis(mask.shape[-2], like=mask)
        ground = torch.where(mask[:, 0].amax(dim=2) > 0.5, y, -1).amax(dim=1)[:, None, None] - 0.04
        slant = _twice(random.uniform(-1, 1, 1, 1).sign() * random.uniform(0.4, 1.2, 1, 1))
        rise = random.uniform(-0.1, 0.4, 1, 1)
        height = (ground - grid[..., 1]) / _twice(rise + 0.12 * rise.sign())
        shadow = warp(mask, torch.stack((grid[..., 0] - slant * height, ground - height), dim=-1))
        is_cast = _twice(random.uniform(0, 1, 1, 1, 1) < self.shadow)
        half_size = [side // 2 for side in shadow.shape[-2:]]
        return is_cast * enlarge(shrink(shadow, half_size), shadow.shape[-2:])

    def _vary_backdrop(self, random: ItemRandom, backdrop: Tensor) -> Tensor:
        """Return backgrounds (B, 3, H, W) that are moved, roughened, shaded and tinted."""
        height, width = backdrop.shape[-2:]
        x, y = axis(width, like=backdrop), axis(height, like=backdrop)[:, None]
        size = random.uniform(-0.35, 0.15).exp()
        direction = random.uniform(-1, 1).sign()
        left, top = random.uniform(-0.4, 0.4), random.uniform(-0.4, 0.4)
        moved = warp(backdrop, _grid(x, y, direction * size, size, left, top), "reflection")
        shade = random.normal(1, 3, 3) * random.uniform(0, 0.08, 1, 1, 1)
        shade = shade + random.uniform(-0.2, 0.35, 1, 1, 1)
        mean = moved.mean(dim=(2, 3), keepdim=True)
        moved = torch.lerp(mean, moved, random.uniform(-0.3, 0.9, 1, 1, 1).exp())
        return (moved + enlarge(shade, (height, width))) * self._draw_tint(random)

    def _recolour(self, random: ItemRandom, images: Tensor, y: Tensor) -> Tensor:
        """Change the subject's contrast, and lighten its upper and lower part independently."""
        gain = random.uniform(-0.4, 0.4, 1, 1, 1).exp() * self._draw_tint(random)
        upper, lower = (
            _twice(
                random.uniform(-1.1, 0.85, 1, 1, 1).clamp(min=0).square() * self._draw_tint(random)
            )
            for _ in range(2)
        )
        is_lower = (30 * (y - _twice(random.uniform(0.1, 0.8, 1, 1, 1)))).sigmoid()
        return (images * _twice(gain) + torch.lerp(upper.to(y), lower.to(y), is_lower)).clamp(0, 1)

    def _draw_tint(self, random: ItemRandom) -> Tensor:
        is_tinted = random.uniform(0, 1, 1, 1, 1) < 1 / 3
        return 1 + is_tinted * random.uniform(-self.tint, self.tint, 3, 1, 1)


def _move_labels(batch: Batch, grid: Tensor) -> Batch:
    """Transform mask and keypoints by a grid (B, H, W, 2) that scales and shifts each axis."""
    if batch.mask is not None:
        batch = replace(batch, mask=warp(batch.mask, grid))
    if batch.keypoints is None:
        return batch
    first = grid[:, :1, 0]
    last = grid[:, -1:, -1]
    sides = constant((grid.shape[2], grid.shape[1]), grid)
    keypoints = from_pixel((batch.keypoints - first) / (last - first) * (sides - 1), sides)
    inside = (keypoints.abs() <= 1).all(dim=-1).float()
    visible = inside if batch.visible is None else batch.visible * inside
    return replace(batch, keypoints=keypoints, visible=visible)


def _twice(values: Tensor) -> Tensor:
    """Repeat per-pair values (B, ...) to (2 B, ...), for the sources and then the targets."""
    return torch.cat((values, values))


def _grid(x: Tensor, y: Tensor, width: Tensor, height: Tensor, left: Tensor, top: Tensor) -> Tensor:
    """Return the grids (B, H, W, 2) of x (W,) and y (H, 1), scaled and shifted by numbers (B,)."""
    across = x * width[:, None, None] + left[:, None, None]
    down = y * height[:, None, None] + top[:, None, None]
    return torch.stack(torch.broadcast_tensors(across, down), dim=-1)
