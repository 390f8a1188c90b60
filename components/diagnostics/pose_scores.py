"""Score discovered landmarks on a few pairs of training frames, by their masks and their flow.

Legend: K landmarks. Coordinates are in [-1, 1].
"""

from functools import partial
from itertools import compress
from typing import Any, NamedTuple

import numpy as np
import torch
from torch import Tensor

from components.data.motion.articulation import find_limbs
from components.data.motion.point_tracker import Transition, link_spans
from components.data.wrapped_frames import read_rgb
from components.diagnostics.exchanges import Exchange, choose_span, find_exchanges
from components.diagnostics.landmarks import Foreground, measure_landmarks
from components.ops.pixel_coordinates import to_pixel
from components.ops.warp import warp
from registry.data.loader import collate, evenly_spaced, to_batch
from registry.framing import unwrap_dataset
from registry.subjects import has_training_masks
from registry.type_aliases import Array
from registry.typecheck import is_shipped

NUM_PAIRS = 12
PAIR_GAP = 8  # frames; long enough for a landmark to slide, and short enough for the flow
COVER_RADIUS = 0.25  # of the root of the subject's area
MIN_LIMB_SHARE = 0.03  # of the subject's area; a face or a ball has no limbs
MIN_FOLLOWED = 24  # landmarks that the flow has carried, in all pairs together
LIMB_RADIUS = 0.2  # of the root of the subject's area, within which a landmark covers a limb
MAX_ROUND_TRIP = 0.05  # flow that does not lead back so close says nothing about a landmark
MAX_SLIDE = 0.2  # of the landmarks' RMS distance from their centre


class PoseScores(NamedTuple):
    """Shares from 0 to 1; None where the data cannot tell.

    Attributes:
        on_subject: of the landmarks, those on the mask.
        cover: of the mask, what is near a landmark.
        limbs: the same for its thin parts. Masks by motion are too rough for it.
        sliding: of the landmarks, those that leave their place on the body within `PAIR_GAP`.
    """

    on_subject: float | None = None
    cover: float | None = None
    limbs: float | None = None
    sliding: float | None = None


class FramePairs:
    """Frames from all over a ``datasets/frames``, on which several models can be scored alike.

    If some clips have sharp masks, the others are skipped.

    Args:
        dataset: such a dataset, or one that wraps it.
    """

    def __init__(self, dataset: Any) -> None:
        frames = unwrap_dataset(dataset)
        clips = [clip for _, clip in frames.clip_ranges()]
        sharp = list(compress(clips, map(has_training_masks, frames.findings())))
        self.has_sharp_masks = bool(sharp)
        self._frames, self._longest = frames, max(sharp, key=len, default=range(0))
        self.num_skipped_clips = len(clips) - len(sharp or clips)
        spans = [
            clip[t : t + PAIR_GAP + 1]
            for clip in sharp or clips
            for t in range(max(len(clip) - PAIR_GAP, min(len(clip), 1)))
        ]
        spans = [spans[i] for i in evenly_spaced(len(spans), NUM_PAIRS)]
        ends = sorted({index for span in spans for index in (span[0], span[-1])})
        masks = {index: frames.subject_mask(index) for index in ends}
        self.masks = {i: m >= 0.5 for i, m in masks.items() if m is not None and m.max() >= 0.5}
        spans = [span for span in spans if len(span) > 1 and _shows_own_frames(dataset)]
        links = link_spans(partial(read_rgb, frames), spans)
        self.transitions = {(span[0], span[-1]): link for span, link in zip(spans, links)}
        used = ends if any(self.transitions.values()) else self.masks
        self.images = {index: frames.image(index) for index in used}

    def score(self, pipeline: Any) -> PoseScores:
        """Return the scores of a pipeline in evaluation mode."""
        points = {index: _predict(pipeline, image) for index, image in self.images.items()}
        has_slid = [
            each
            for (first, last), transition in self.transitions.items()
            if transition is not None
            for each in find_sliding(points[first], points[last], transition)
        ]
        sliding = float(np.mean(has_slid)) if len(has_slid) >= MIN_FOLLOWED else None
        if not self.masks:
            return PoseScores(sliding=sliding)
        masked = [(points[index].numpy(), mask) for index, mask in self.masks.items()]
        on_subject, cover = np.mean([compare_with_mask(*each) for each in masked], axis=0).tolist()
        is_covered = np.concatenate([cover_limbs(*each) for each in masked])
        area = sum(mask.sum() for mask in self.masks.values())
        has_limbs = self.has_sharp_masks and len(is_covered) >= MIN_LIMB_SHARE * area
        limbs = float(is_covered.mean()) if has_limbs else None
        return PoseScores(on_subject, cover, limbs, sliding)

    def find_exchanges(self, pipeline: Any) -> tuple[list[Exchange], str]:
        """Return the landmarks that seem to change limbs, and the name of a frame to label."""
        span = choose_span(len(self._longest)) if any(self.transitions.values()) else ()
        if not (indices := [self._longest[t] for t in span]):
            return [], ""
        xy = torch.stack([_predict(pipeline, self._frames.image(index)) for index in indices])
        if not (found := find_exchanges(xy.numpy(), list(map(self._frames.subject_mask, indices)))):
            return [], ""
        store = self._frames.frame_source()
        clip, t = self._frames._locate_frame(indices[found[0].frame])
        return found, f"{store.name(clip)}/{store.frame_name(clip, t)}"


def compare_with_mask(xy: Array, mask: Array) -> tuple[float, float]:
    """Return the share of landmarks on a mask, and the share of the mask that is near one.

    Shapes:
        (K, 2) in [-1, 1], (H, W) bool with some true pixel
    """
    on_subject = ~measure_landmarks(xy[None], [(0, Foreground(mask))]).on_background
    covered = _is_near(xy, mask, COVER_RADIUS * mask.sum() ** 0.5)
    return float(on_subject.mean()), float(covered.mean())


def _shows_own_frames(dataset: Any) -> bool:
    """Return whether a model has seen the innermost frames; a user's wrapper may crop them."""
    while is_shipped(type(dataset)) and hasattr(dataset, "frame_dataset"):
        dataset = dataset.frame_dataset
    return not hasattr(dataset, "frame_dataset")


@torch.no_grad()
def _predict(pipeline: Any, image: Array) -> Tensor:
    """Return the landmarks (K, 2) of an image (H, W, 3) uint8, on the CPU."""
    batch = to_batch(collate([{"target": image}]), next(pipeline.parameters()).device)
    xy: Tensor = pipeline.predict(batch.driving).landmarks.xy[0]
    return xy.float().cpu()


def cover_limbs(xy: Array, mask: Array) -> Array:
    """Return for each pixel of the limbs of a mask (H, W) whether a landmark (K, 2) is near it."""
    return _is_near(xy, find_limbs(mask), LIMB_RADIUS * mask.sum() ** 0.5)


def _is_near(xy: Array, mask: Array, radius: float) -> Array:
    """Return for each pixel of a mask whether a landmark is within so many pixels of it."""
    offsets = np.argwhere(mask)[:, None, ::-1] - to_pixel(xy, np.array(mask.shape[::-1]))
    return (np.linalg.norm(offsets, axis=-1) <= radius).any(axis=1)


def find_sliding(before: Tensor, after: Tensor, transition: Transition) -> Array:
    """Return whether landmarks (K, 2) have left the places to which the flow carries them.

    Those for which the flow is unreliable are left out.
    """
    carried = _carry(before, transition.forward)
    is_reliable = (_carry(carried, transition.backward) - before).norm(dim=-1) < MAX_ROUND_TRIP
    radius = (before - before.mean(dim=0)).square().sum(dim=-1).mean().sqrt()
    return ((carried - after).norm(dim=-1) > MAX_SLIDE * radius)[is_reliable].numpy()


def _carry(xy: Tensor, grid: Tensor) -> Tensor:
    return warp(grid.movedim(-1, 0)[None], xy[None, None], "border")[0, :, 0].T
