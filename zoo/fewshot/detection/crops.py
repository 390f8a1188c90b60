"""A prepared set of crops around labelled and detected instances, for the keypoint networks."""

from __future__ import annotations

from collections.abc import Iterator
from pathlib import Path

import numpy as np

from components.data.store.reader import FrameStore
from components.data.store.writer import prepare
from registry.protocols import InstanceDetector
from registry.raw import About, RawClip
from registry.runtime.progress import track_progress
from registry.type_aliases import Array
from zoo.fewshot.detection.frames import (
    CROP_SCALE,
    FrameKey,
    Frames,
    WholeFrame,
    iter_whole_frames,
)

MIN_DETECTION_SCORE = 0.4
MAX_CROPS_PER_FRAME = 4  # of an unlabelled frame


def crop_prefix(store: FrameStore, key: FrameKey, frame: WholeFrame) -> str:
    """Return what the names of all crops of a whole frame begin with."""
    return f"{store.name(frame.views[0][0])}/{Path(key.name).stem}"


class InstanceCrops:
    """A reader with a clip of one frame per instance.

    Args:
        store, frames: the labelled set, and its whole frames.
        crops: centre x, y and side (N, 3) of the instances of each labelled frame.
        detector: finds the instances of the other frames.
    """

    lossless = own_recordings = False

    def __init__(
        self,
        store: FrameStore,
        frames: Frames,
        crops: dict[FrameKey, Array],
        detector: InstanceDetector,
    ) -> None:
        self.store, self.frames, self.crops, self.detector = store, frames, crops, detector
        self.keypoint_names, self.edges = store.keypoint_names, store.edges
        self.flip_pairs = store.flip_pairs
        title, licence = (store.about.get(key, "") for key in ("title", "licence"))
        self.about = About(title=title, origin="", licence=licence, layout="")

    def write(self, folder: Path, image_size: int) -> None:
        """Write the set, or finish it."""
        # as from `prepare video`, so that `predict --crop` cuts crops of this scale
        origin = {"reader": "video", "options": {"crop_scale": CROP_SCALE}}
        prepare(self, folder, origin=origin, image_size=image_size)

    def clips(self) -> Iterator[RawClip]:
        """Yield ``<clip>/<frame>/<instance>``."""
        images = iter_whole_frames(self.store, self.frames)
        for key, image in track_progress(images, len(self.frames), "cropping"):
            if (frame := self.frames[key]).is_empty:
                continue
            crops = self.crops[key] if frame.labels else self._detect(image)
            for index, (x, y, side) in enumerate(crops):
                yield RawClip(
                    name=f"{crop_prefix(self.store, key, frame)}/{index + 1}",
                    images=[image].copy,
                    file=key.recording,
                    frames=[key.name],
                    boxes=np.array([[x + (1 - side) / 2, y + (1 - side) / 2, side, side]]),
                    xy=frame.labels.xy[index][None] if frame.labels else None,
                )

    def _detect(self, image: Array) -> Array:
        [detections] = self.detector.find_instances([image], MIN_DETECTION_SCORE, 1.0)
        found: Array = np.column_stack((detections.centers, detections.sides))
        if self.detector.single:
            return found[:1]
        return found[np.random.default_rng(0).permutation(len(found))[:MAX_CROPS_PER_FRAME]]
