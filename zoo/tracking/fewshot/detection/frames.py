"""The whole frames behind a prepared set, where its instances are in them, and their crops."""

from collections import defaultdict
from collections.abc import Iterable, Iterator, Sequence
from dataclasses import dataclass, replace
from itertools import groupby
from pathlib import Path
from typing import NamedTuple

import cv2
import numpy as np

from components.data.formats.labels import Labels
from components.data.media.files import is_video
from components.data.media.images import read_frame
from components.data.media.resize import Crop, cut_window
from components.data.sources.instance_crops import POINT_BOX
from components.data.store.reader import FrameStore
from components.data.store.writer import prepare
from registry.data.loader import evenly_spaced
from registry.protocols import InstanceDetector
from registry.raw import About, RawClip
from registry.runtime.progress import track_progress
from registry.type_aliases import Array
from zoo.tracking.training.labels.label_table import FrameId, from_normalized, labelled_instances
from zoo.tracking.training.labels.marks import read_empty

CROP_SCALE = 1.4  # side of a crop, in diameters of the circle around the keypoints
MIN_SIZE_RATIO = 1.6  # instances that differ less in size get crops of one size
# In half sides of a crop: the trunk's radius, and the aim and the limit for its farthest keypoint.
TRUNK_RADIUS, TRUNK_REACH, MAX_TRUNK_REACH = 0.42, 0.92, 1.05
MAX_MEDIAN_DIFFERENCE = 16  # grey levels between a stored crop and its recording
COMPARED_SIZE = 32  # pixels
MIN_DETECTION_SCORE = 0.4
MAX_CROPS_PER_FRAME = 4  # of an unlabelled frame


class RecordingError(OSError):
    """The whole frames of a recording cannot be read, or are not those that a set was made of."""


class FrameKey(NamedTuple):
    """A whole frame: its video or folder, and its name there."""

    recording: str
    name: str


@dataclass
class WholeFrame:
    """What a prepared set knows about a frame of a recording; positions are in its pixels.

    Attributes:
        file: the image, if it is not a frame of a video.
        views: the stored frames that were cut from it.
        labels: its labelled instances.
        windows: of the stored frame that each of them was labelled in.
        others: windows of the stored frames without labels.
        is_empty: whether all of these are marked as showing no animal.
    """

    file: Path | None
    views: list[FrameId]
    labels: Labels
    windows: list[Crop]
    others: list[Crop]
    is_empty: bool = False


Frames = dict[FrameKey, WholeFrame]


def collect_frames(store: FrameStore, num_unlabelled: int) -> Frames:
    """Return the labelled, the empty and evenly spaced other frames, by recording and time."""
    empty = set(read_empty(store))
    labelled = labelled_instances(store)
    sampled = store.locate(evenly_spaced(int(store.lengths.sum()), num_unlabelled))
    files: dict[FrameKey, Path | None] = {}
    views = defaultdict(set)
    for view in [*labelled, *empty, *sampled]:
        file = store.source_image(*view)
        key = FrameKey(store.file(view[0]), store.frame_name(*view))
        key = key if file is None else FrameKey(str(file.parent), file.name)
        files.setdefault(key, file)
        views[key].add(view)
    recordings = {key.recording for key in files}
    for clip, length in enumerate(store.lengths):  # the same frames, in the clips of other animals
        if (recording := store.file(clip)) in recordings:
            for t in range(length):
                if (key := FrameKey(recording, store.frame_name(clip, t))) in files:
                    views[key].add((clip, t))
    frames = {}
    for key in sorted(files, key=lambda key: (key.recording, key.name.zfill(20))):
        own = sorted(views[key])
        labels = from_normalized(
            store, ((view, labelled[view]) for view in own if view in labelled)
        )
        labels = replace(labels, xy=labels.xy.astype(np.float32))  # as its stored digest has them
        windows = [store.window(*view) for view in labels.row_places]
        others = [store.window(*view) for view in own if view not in labelled]
        frames[key] = WholeFrame(files[key], own, labels, windows, others, empty.issuperset(own))
    return frames


def iter_whole_frames(
    store: FrameStore, frames: Frames, keys: Iterable[FrameKey]
) -> Iterator[tuple[FrameKey, Array]]:
    """Yield some frames (H, W, 3) uint8 RGB in their order, with one pass over each video.

    Raises:
        RecordingError: a recording is gone, or is no longer the one that the set was made of.
    """
    try:
        store = FrameStore(store.root, COMPARED_SIZE, cache=False)
        for recording, group in groupby(keys, key=lambda key: key.recording):
            own = list(group)
            images: Iterable[Array]
            if all(files := [frames[key].file for key in own]):
                images = (read_frame(file) for file in files if file)
            elif is_video(Path(recording)) and all(key.name.isdecimal() for key in own):
                clip, _ = frames[own[0]].views[0]
                images = store.open_video(clip).pick(int(key.name) for key in own)
            else:
                raise OSError(f"the whole frames of '{recording}' cannot be read")
            for key, image in zip(own, images):
                if not _shows(image, store, frames[key].views[0]):
                    raise OSError(f"'{recording}' has changed since the set was prepared")
                yield key, image
    except OSError as error:
        raise RecordingError(str(error)) from error


def _shows(image: Array, store: FrameStore, view: FrameId) -> bool:
    """Return whether a stored frame was cut from an image; masked neighbours may differ."""
    stored = store.image(*view)
    try:
        crop = cut_window(image, store.window(*view), COMPARED_SIZE)
    except ValueError:  # the image is smaller now
        return False
    return bool(np.median(cv2.absdiff(crop, stored)) <= MAX_MEDIAN_DIFFERENCE)


def crops_around(poses: Iterable[Array]) -> Array:
    """Return centre x, y and side (N, 3) of a square crop around each pose (J, 2).

    It is centred on the smallest circle around the keypoints, which no rotation changes.
    """
    circles = [cv2.minEnclosingCircle(xy[np.isfinite(xy[:, 0])].astype(np.float32)) for xy in poses]
    crops = np.array([(*center, 2 * CROP_SCALE * radius) for center, radius in circles])
    low, high = np.percentile(crops[:, 2], (20, 80))
    # hidden keypoints make an animal look small
    crops[:, 2] = high if high < MIN_SIZE_RATIO * low else np.maximum(crops[:, 2], low)
    crops[crops[:, 2] < 4, 2] = POINT_BOX
    return crops


def crops_on_trunks(poses: Sequence[Array]) -> Array:
    """Return crops as :func:`crops_around` does, but centred on the trunk of each pose.

    The middle of the circle around a bent body with a tail lies on the floor, or on a neighbour. A
    centre on the trunk tells which of two animals is meant. The trunk is the mean of the keypoints
    that are usually near the mean of all. If that is at one end of the body, as when most keypoints
    are on the head, the circles are kept.
    """
    crops, xy = crops_around(poses), np.ma.masked_invalid(np.stack(poses))

    def distances(centers: Array) -> Array:
        """Return those (N, J) of the keypoints from centres (N, 2), in half sides of a crop."""
        lengths: Array = np.ma.sqrt(((xy - centers[:, None]) ** 2).sum(axis=-1))
        return lengths / (crops[:, 2:] / 2)

    trunks = xy.mean(axis=1).filled()
    is_trunk = np.ma.filled(distances(trunks).mean(axis=0), np.inf) < TRUNK_RADIUS
    if is_trunk.any():
        inner = xy[:, is_trunk].mean(axis=1)
        trunks = np.where(np.ma.getmaskarray(inner), trunks, inner.data)
    reach = np.percentile(np.asarray(distances(trunks).max(axis=1)), 80)
    if reach > MAX_TRUNK_REACH:
        return crops
    return np.column_stack((trunks, crops[:, 2] * max(reach / TRUNK_REACH, 1)))


def crop_prefix(store: FrameStore, key: FrameKey, frame: WholeFrame) -> str:
    """Return what the names of all crops of a whole frame begin with."""
    return f"{store.name(frame.views[0][0])}/{Path(key.name).stem}"


@dataclass
class InstanceCrops:
    """A reader with a clip of one frame per instance.

    Args:
        store, frames: the labelled set, and its whole frames.
        crops: centre x, y and side (N, 3) of the instances of each labelled frame.
        detector: finds the instances of the other frames.
    """

    store: FrameStore
    frames: Frames
    crops: dict[FrameKey, Array]
    detector: InstanceDetector
    lossless = own_recordings = False

    def __post_init__(self) -> None:
        store = self.store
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
        images = iter_whole_frames(self.store, self.frames, self.frames)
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
