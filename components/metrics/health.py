"""The fraction of degenerate landmarks; needs no annotation."""

from collections import defaultdict
from collections.abc import Iterator
from typing import Any

import cv2
import numpy as np

from components.baselines import (
    FOREGROUND_THRESHOLD,
    MIN_BACKGROUND_FRAMES,
    background_difference,
    to_grayscale,
)
from components.data.media.grayscale import expand_gray
from components.diagnostics.landmarks import (
    MASK_MARGIN,
    MOTION_MARGIN,
    Foreground,
    measure_landmarks,
)
from components.diagnostics.moving_camera import PREPARE_HINT, camera_moves
from components.metrics._base import StillBaseline, get_landmarks, item_names, to_numpy
from components.ops.stats.aggregate import clip_name, summarize
from components.training.fit_encoder import is_frames
from registry.contract import Batch, Outputs, need
from registry.findings import Finding
from registry.framing import unwrap_dataset
from registry.roles import METRICS
from registry.subjects import has_training_masks
from registry.type_aliases import Array

MAX_FOREGROUND_FRACTION = 0.8  # if more of the pixels differ, the camera has moved
MAX_ROUNDING = 2  # largest grey-level difference at which an image equals a stored frame
UNKNOWN_BACKGROUND = (
    "{count} of {total} frames have neither a mask nor a still background, so health does not "
    "judge whether their landmarks lie on the subject. " + PREPARE_HINT
)


@METRICS.register_module("metrics/health")
class Health(StillBaseline):
    """Share of landmarks that are dead, duplicates, or on the background, mean over frames.

    Dead landmarks hardly move within a clip (among all images, if no clip has several frames).
    Duplicates always coincide with a landmark of lower index. The background is the area outside
    the masks of a prepared set. Without masks, it is the pixels that equal the clip's median image
    or, in clips of fewer than 5 frames, that are equal in source and driving image. Without masks
    and with a moving camera, no landmark counts as on the background, and the result carries a
    warning. The number of landmarks of each kind is also reported; there, a landmark counts as on
    the background if it lies on it in most frames.
    """

    _frames: Any = None
    _moving_clips: frozenset[str] = frozenset()

    def __init__(self) -> None:
        self.landmarks: list[Array] = []
        self.images: list[Array] = []
        self.pair_differences: list[Array] = []
        self.names: list[str] = []

    def read_masks_from(self, dataset: Any) -> None:
        """Use the masks of the dataset that is scored, if it is a prepared set."""
        frames = unwrap_dataset(dataset)
        if is_frames(frames) and any(records := frames.findings()):
            self._frames = frames
            clips = zip(frames.frame_source().names(), records)
            self._moving_clips = frozenset(name for name, each in clips if each.get("camera_moves"))

    def update(self, outputs: Outputs, batch: Batch) -> None:
        """Add a batch: landmarks; driving, name and, if there is one, source."""
        images = to_grayscale(need(batch, "driving"))
        sources = images if batch.source is None else to_grayscale(batch.source)
        self.landmarks.append(to_numpy(get_landmarks(outputs).xy))
        self.images += list(images)
        self.pair_differences += [cv2.absdiff(*pair) for pair in zip(images, sources)]
        self.names += item_names(batch, len(images))

    def compute(self) -> dict[str, Any]:
        """Return metric, unit, value, interval, n, and further statistics under ``extra``."""
        points = np.concatenate(self.landmarks)
        clips = defaultdict(list)
        for row, name in enumerate(self.names):
            clips[clip_name(name)].append(row)
        height, width = self.images[0].shape
        unjudged: list[int] = []
        foregrounds = self._iter_foregrounds(clips, unjudged)
        health = measure_landmarks(points, foregrounds, clips.values(), width / height)
        useless = health.dead | health.duplicate | health.on_background
        result = summarize(100 * useless.mean(axis=1), self.names)
        result["extra"] = {
            "dead": float(health.dead.sum()),
            "duplicates": float(health.duplicate.sum()),
            "on the background": float((health.on_background.mean(axis=0) > 0.5).sum()),
        }
        if unjudged:
            counts = {"count": len(unjudged), "total": len(points)}
            result["warnings"] = [Finding("no_background", UNKNOWN_BACKGROUND, "note", **counts)]
        return {"metric": "useless_landmarks", "unit": "% of landmarks", **result}

    def _iter_foregrounds(
        self, clips: dict[str, list[int]], unjudged: list[int]
    ) -> Iterator[tuple[int, Foreground]]:
        """Yield (row, foreground); append rows with an unknown background to ``unjudged``."""
        masked = set()
        for row, foreground in self._iter_masks(clips):
            masked.add(row)
            yield row, foreground
        for name, rows in clips.items():
            if masked.issuperset(rows):
                continue
            for row, difference in zip(rows, self._subtract_background(name, rows)):
                if row in masked:
                    continue
                moving = None if difference is None else difference > FOREGROUND_THRESHOLD
                if moving is None or moving.mean() >= MAX_FOREGROUND_FRACTION:
                    unjudged.append(row)
                elif moving.any():
                    yield row, Foreground(moving, MOTION_MARGIN)

    def _subtract_background(self, name: str, rows: list[int]) -> list[Array | None]:
        """Return how the frames of a clip differ from its background; None if the camera moves."""
        if name in self._moving_clips:
            return [None] * len(rows)
        if len(rows) > 1 and camera_moves(lambda row: expand_gray(self.images[row]), rows):
            return [None] * len(rows)
        if len(rows) < MIN_BACKGROUND_FRAMES:
            return [self.pair_differences[row] for row in rows]
        differences = background_difference(np.stack([self.images[row] for row in rows]))
        return [None] * len(rows) if differences is None else list(differences)

    def _iter_masks(self, clips: dict[str, list[int]]) -> Iterator[tuple[int, Foreground]]:
        """Yield the rows whose images are frames of the prepared set, with their masks."""
        if (frames := self._frames) is None:
            return
        store = frames.frame_source()
        for clip, name in enumerate(store.names()):
            if name not in clips:
                continue
            is_sharp = has_training_masks(store.finding(clip))
            # Motion masks help only if the crop moves and the camera is static.
            if not is_sharp and (name in self._moving_clips or not frames.has_moving_crop(clip)):
                continue
            times = {f"{name}/{frame}": t for t, frame in enumerate(store.frame_names(clip))}
            positions = {f"{name}/{t:06d}": t for t in times.values()}  # as wrappers name them
            for row in clips[name]:
                for t in {each.get(self.names[row]) for each in (times, positions)} - {None}:
                    mask = store.subject_mask(clip, t)
                    if mask is not None and _is_same_image(self.images[row], store.image(clip, t)):
                        margin = MASK_MARGIN if is_sharp else MOTION_MARGIN
                        yield row, Foreground(mask >= 0.5, margin)


def _is_same_image(gray: Array, stored: Array) -> bool:
    """Return whether an image equals the stored frame; a wrapper may crop or flip it."""
    other = cv2.cvtColor(stored, cv2.COLOR_RGB2GRAY)
    return gray.shape == other.shape and cv2.norm(gray, other, cv2.NORM_INF) <= MAX_ROUNDING
