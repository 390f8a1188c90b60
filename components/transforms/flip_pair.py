"""Flips of an image pair: source and driving exchanged, or both mirrored."""

from collections.abc import Sequence
from dataclasses import dataclass, replace

import torch
from torch import Tensor

from components.ops.backend.transfer import constant, indices
from components.ops.flips import flip_order
from components.ops.per_item_random import ItemRandom
from registry.contract import Batch, need
from registry.data.deferred_images import transform_images
from registry.roles import TRANSFORMS

DRIVING_ONLY_FIELDS = ("mask", "weight", "keypoints", "flow")


@TRANSFORMS.register_module("transforms/flip_pair")
@dataclass(kw_only=True, eq=False)
class FlipPair:
    """Exchange source and driving with probability 1/2, else mirror both with probability 1/2.

    All annotations of the driving image are mirrored with it. A second view is dropped, so put
    ``transforms/second_view`` after this transform.

    Args:
        time: allow swapping source and driving (a flip in time); if False, half of the pairs are
            mirrored.
        flip_pairs: left and right keypoints to swap in a mirrored image, so that "left ear" stays
            the animal's left ear. An empty sequence disables mirroring. None mirrors without
            swapping any keypoints.

    Shapes:
        Batch, seeds (B,) -> Batch
    Raises:
        ValueError: ``time`` is on, and the driving image has a field that the source lacks, such as
            optical flow.
    Differs: none from FOMM's official code; the paper does not mention it
    """

    time: bool = True
    flip_pairs: Sequence[Sequence[int]] | None = None

    def __call__(self, batch: Batch, seeds: Tensor) -> Batch:
        driving, source = need(batch, "driving"), need(batch, "source")
        target = driving if batch.target is None else batch.target
        unswappable = [name for name in DRIVING_ONLY_FIELDS if getattr(batch, name) is not None]
        if target is not driving:
            unswappable.append("target")
        for name in ("scene", "finder_mask"):
            if getattr(batch, f"source_{name}") is None and getattr(batch, name) is not None:
                unswappable.append(name)
        if self.time and unswappable:
            raise ValueError(
                f"transforms/flip_pair: {' and '.join(unswappable)} of the driving image would be "
                "wrong after a flip in time. Set time=False, or put this transform before the one "
                "that creates it."
            )
        draws = ItemRandom(seeds, 8, driving.device).uniform(0, 1, 2, 1, 1, 1) < 0.5
        swap = draws[:, 0] & self.time
        mirror = draws[:, 1] & ~swap & (self.flip_pairs is None or len(self.flip_pairs) > 0)

        def maybe_mirror(x: Tensor | None) -> Tensor | None:
            if x is None or not x.is_cpu:  # reading the mask would wait for a GPU
                return None if x is None else torch.where(mirror, x.flip(-1), x)
            return transform_images(x, mirror_rows, "mirror", mirror)

        def mirror_rows(x: Tensor) -> Tensor:
            mirrored = x.clone()
            for row in mirror.flatten().nonzero()[:, 0].tolist():
                mirrored[row] = x[row].flip(-1)
            return mirrored

        new_source = torch.where(swap, driving, source) if self.time else source
        new_driving = torch.where(swap, source, driving) if self.time else driving
        source_scene, scene = _exchange(swap, batch.source_scene, batch.scene)
        source_mask, mask = _exchange(swap, batch.source_finder_mask, batch.finder_mask)
        flipped_driving = maybe_mirror(new_driving)
        mirror_factor = mirror[:, 0].to(driving.dtype)
        sign = 1 - 2 * mirror_factor * constant((1, 0), mirror_factor)  # of x, y
        flow = maybe_mirror(batch.flow)
        points = batch.keypoints
        visible = batch.visible
        if points is not None:
            order = indices(flip_order(points.shape[1], self.flip_pairs or ()), points)
            is_mirrored = mirror[:, 0, 0]
            points = torch.where(is_mirrored[..., None], points[:, order], points) * sign
            visible = (
                None if visible is None else torch.where(is_mirrored, visible[:, order], visible)
            )
        return replace(
            batch,
            source=flipped_driving if source is driving else maybe_mirror(new_source),
            driving=flipped_driving,
            target=flipped_driving if target is driving else maybe_mirror(target),
            source_scene=maybe_mirror(source_scene),
            scene=maybe_mirror(scene),
            source_finder_mask=maybe_mirror(source_mask),
            finder_mask=maybe_mirror(mask),
            warped=None,
            warp=None,
            mask=maybe_mirror(batch.mask),
            weight=maybe_mirror(batch.weight),
            keypoints=points,
            visible=visible,
            flow=None if flow is None else flow * sign.transpose(1, 2)[..., None],
        )


def _exchange(
    swap: Tensor, first: Tensor | None, second: Tensor | None
) -> tuple[Tensor | None, Tensor | None]:
    if first is None or second is None:
        return first, second
    return torch.where(swap, second, first), torch.where(swap, first, second)
