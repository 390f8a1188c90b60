"""Propagate the masks of keyframes to the frames between them by optical flow."""

from collections.abc import Callable, Iterator, Sequence
from itertools import islice, pairwise

import cv2
import numpy as np
import torch

from components.data.media.recording import Recording
from components.data.motion.optical_flow import dense_flow, make_fine_flow, pixel_grid
from components.data.motion.windows import (
    box_centers,
    boxes_around,
    inside_frame,
    move_window,
    remove_specks,
    window_affine,
)
from components.ops.warp import warp
from registry.runtime.progress import track_progress
from registry.subjects import Mask
from registry.type_aliases import Array
from zoo.tracking.finders.subjects.keyframes import Keyframe, shrink
from zoo.tracking.finders.subjects.tracks import find_leaps

VIEW_SIZE = 192  # pixels of the square around the subject, in which the flow is estimated
VIEW_SCALE = 1.4  # side of that square, relative to the subject's length
FINE_LEVEL = 0.45  # threshold on a blurred mask; at 0.5, thin parts would vanish
MAX_MISMATCH = 12.0  # grey levels; a mask counts less where its image has changed by more


def propagate_masks(
    recording: Recording,
    keyframes: Sequence[Keyframe],
    masks: Sequence[Mask | None],
    is_fine: bool = False,
) -> list[Mask | None]:
    """Return a mask for each frame of a recording; None beside a keyframe that has none.

    With ``is_fine``, the flow has twice the resolution, which masks with thin legs need.
    """
    result: list[Mask | None] = [None] * recording.num_frames
    for keyframe, mask in zip(keyframes, masks):
        result[keyframe.number] = mask
    if len(keyframes) == recording.num_frames:
        return result
    frames = track_progress(recording, recording.num_frames, "following the subject")
    images = (shrink(cv2.cvtColor(frame, cv2.COLOR_RGB2GRAY)) for frame in frames)
    last = next(images)
    for (before, after), is_leap in zip(pairwise(keyframes), find_leaps(masks)):
        segment = [last, *islice(images, after.number - before.number)]
        last = segment[-1]
        first_mask, last_mask = result[before.number], result[after.number]
        if first_mask and last_mask and len(segment) > 2 and not is_leap:
            between = _fill_segment(segment, before.size, first_mask, last_mask, is_fine)
            result[before.number + 1 : before.number + 1 + len(between)] = between
    next(images, None)  # which ends the progress bar
    return result


def _fill_segment(
    images: Sequence[Array], size: tuple[int, int], first: Mask, last: Mask, is_fine: bool = False
) -> list[Mask | None]:
    """Return the masks of all but the first and the last of some gray images.

    The views move along with the subject, which leaves only a small flow to estimate.
    """
    windows = np.linspace(_view_window(first), _view_window(last), len(images))
    views = [_cut_view(image, size, window) for image, window in zip(images, windows)]
    # without the refinement, which smooths a leg's motion away
    flow = make_fine_flow(iterations=0) if is_fine else dense_flow
    forward = list(_carry(first, windows[0], views[:-1], flow))
    backward = list(_carry(last, windows[-1], views[:0:-1], flow))[::-1]
    masks: list[Mask | None] = []
    for t, (earlier, later) in enumerate(zip(forward, backward), 1):
        progress = t / (len(images) - 1)
        weights = (1 - progress) * earlier[1], progress * later[1]
        blend = (weights[0] * earlier[0] + weights[1] * later[0]) / (weights[0] + weights[1])
        pixels = _to_fine_mask(blend, windows[t], size) if is_fine else blend > 0.5
        masks.append(Mask(pixels, tuple(windows[t].tolist())) if pixels.any() else None)
    return masks


def _to_fine_mask(blend: Array, window: Array, size: tuple[int, int]) -> Array:
    pixels = cv2.GaussianBlur(blend, (0, 0), 1) > FINE_LEVEL
    return remove_specks(pixels & inside_frame(window.tolist(), size, pixels.shape))


def _view_window(mask: Mask) -> Array:
    box = np.array(mask.box)
    return boxes_around(box_centers(box), VIEW_SCALE * box[2:].max(keepdims=True))


def _cut_view(image: Array, size: tuple[int, int], window: Array) -> Array:
    to_frame = window_affine((0, 0, *size), image.shape[::-1])
    affine = np.linalg.solve(to_frame, window_affine(window.tolist(), (VIEW_SIZE, VIEW_SIZE)))
    if affine[0, 0] > 1.5:  # against aliasing
        image = cv2.GaussianBlur(image, (0, 0), affine[0, 0] / 3)
    flags = cv2.INTER_LINEAR | cv2.WARP_INVERSE_MAP
    border = cv2.BORDER_REPLICATE
    return cv2.warpAffine(image, affine[:2], (VIEW_SIZE,) * 2, flags=flags, borderMode=border)


def _carry(
    mask: Mask, window: Array, views: Sequence[Array], flow: Callable[[Array, Array], Array]
) -> Iterator[tuple[Array, Array]]:
    """Yield the first view's mask warped to each later view, with a confidence per pixel."""
    soft = move_window(mask.pixels, mask.window, window.tolist(), (VIEW_SIZE, VIEW_SIZE))
    carried = np.stack((soft, views[0].astype(np.float32)))
    grid = pixel_grid(soft.shape)
    for previous, view in pairwise(views):
        origins = grid + flow(view, previous)
        normalized = torch.from_numpy((2 * origins + 1) / VIEW_SIZE - 1)
        carried = warp(torch.from_numpy(carried)[None], normalized[None], "border")[0].numpy()
        mismatch = cv2.blur(np.abs(carried[1] - view), (5, 5))
        yield carried[0], 1 / (1 + (mismatch / MAX_MISMATCH) ** 2)
