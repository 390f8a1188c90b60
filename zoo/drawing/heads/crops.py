"""Find the heads of a picture, and move between its coordinates and those of their crops."""

from collections.abc import Mapping, Sequence
from dataclasses import fields, is_dataclass, replace
from typing import Any

import torch
from torch import Tensor

from components.data.motion.windows import detection_window
from components.ops.grid import at_least_float32
from components.ops.image import windows
from components.ops.image.rescale import resize
from registry.contract import Landmarks
from registry.instances import MIN_SUBJECT_SCORE
from registry.protocols import InstanceDetector

Box = tuple[int, int, int, int]  # left, top, width and height in pixels


def find_heads(detector: InstanceDetector, pictures: Tensor) -> list[Tensor]:
    """Return the heads (N, 3) of each picture (B, 3, H, W), largest first, on the CPU.

    A head is the centre and the side of its crop, in pixels from the picture's corner.
    """
    frames = (255 * pictures.float()).round().clamp(0, 255).byte().movedim(1, -1).contiguous()
    heads = []
    for found in detector.find_instances(list(frames.cpu().numpy()), MIN_SUBJECT_SCORE, 1.0):
        sides = torch.tensor(found.sides)
        rows = torch.column_stack((torch.tensor(found.centers) + 0.5, sides))
        heads.append(rows[sides.argsort(descending=True, stable=True)])
    return heads


def select_within(heads: Tensor, box: Sequence[int] | None) -> Tensor:
    """Return those heads (N, 3) whose centres lie in a box; all of them without one."""
    if box is None:
        return heads
    offsets = heads[:, :2] - heads.new_tensor(box[:2])
    return heads[((offsets >= 0) & (offsets <= heads.new_tensor(box[2:]))).all(dim=1)]


def to_box(head: Tensor, scale: float = 1.0) -> Box:
    """Return the whole pixels of a head (3,), or of a square that is so many times as wide."""
    x, y, side = head.tolist()
    return detection_window((x - 0.5, y - 0.5), scale * side)


def to_head(window: Tensor, size: Sequence[int]) -> Tensor:
    """Return the head (3,) of a window (2, 3) in a picture of this width and height."""
    return torch.cat(((window[:, 2] + 1) * window.new_tensor(size) / 2, window[0, :1] * size[0]))


def to_window(box: Box, picture: Tensor) -> Tensor:
    """Return the window (2, 3) of a box in a picture (..., H, W), in at least float32."""
    return windows.of_box(box, at_least_float32(picture[:0]))


def cut(pictures: Tensor, box: Box, size: int | None = None) -> Tensor:
    """Return a box of pictures (B, C, H, W), at a size or its own; their border is repeated."""
    for dim, start, length in zip((-1, -2), box[:2], box[2:]):
        pixels = torch.arange(start, start + length, device=pictures.device)
        pictures = pictures.index_select(dim, pixels.clamp(0, pictures.shape[dim] - 1))
    return pictures if size is None else resize(pictures, (size, size))


def to_picture(pose: Landmarks, window: Tensor) -> Landmarks:
    """Return poses in a window (2, 3) as those of its picture."""
    extra = {**pose.extra, "window": window.expand(len(pose.xy), 2, 3)}
    return replace(pose, xy=windows.apply(window, pose.xy.to(window)), extra=extra)


def to_crop(pose: Landmarks, window: Tensor | None = None) -> Landmarks:
    """Return poses of a picture as those in a window (2, 3); by default, in their first own."""
    if window is None:
        if "window" not in pose.extra:
            raise ValueError("this takes poses of whole pictures. Get them from find_subject.")
        window = pose.extra["window"][0]
    return replace(pose, xy=windows.apply(windows.invert(window), pose.xy.to(window)))


def measure(xy: Tensor) -> tuple[Tensor, Tensor]:
    """Return the centre (B, 1, 2) and the spread (B, 1, 1) of points (B, K, 2)."""
    centre = xy.mean(dim=1, keepdim=True)
    return centre, (xy - centre).square().mean(dim=(1, 2), keepdim=True).sqrt() + 1e-6


def align(xy: Tensor, own: Tensor, other: Tensor) -> Tensor:
    """Shift and scale points (B, K, 2) by what gives ``own`` the place and size of ``other``."""
    (centre, spread), (new_centre, new_spread) = measure(own), measure(other)
    return new_centre + (xy - centre) * new_spread / spread


def concatenate(items: Sequence[Any]) -> Any:
    """Join tensors, or like containers of them, along the batch; None if one of them is."""
    first = items[0]
    if len(items) == 1:
        return first
    if any(item is None for item in items):
        return None
    if isinstance(first, Mapping):
        return {name: concatenate([item[name] for item in items]) for name in first}
    if is_dataclass(first) and not isinstance(first, type):
        names = [field.name for field in fields(first)]
        return replace(first, **concatenate([{n: getattr(i, n) for n in names} for i in items]))
    return tuple(map(concatenate, zip(*items))) if isinstance(first, tuple) else torch.cat([*items])
