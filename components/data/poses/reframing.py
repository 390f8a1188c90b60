"""Pad and crop poses as the training frames are padded and cropped."""

from contextlib import suppress
from dataclasses import dataclass

import numpy as np

from components.data.media.resize import Crop, source_window
from components.data.sources.file_frames import FileFrames
from components.data.store.reader import FrameStore
from registry.image_size import ImageSize, aspect_of
from registry.type_aliases import Array

MAX_CLIPS = 64  # whose geometry is looked at
CROPS_PER_CLIP = 8
SHAPE_TOLERANCE = 0.03  # between the aspect ratios of one camera
SUBJECT_LENGTH = 1.1  # in lengths of its pose, since keypoints lie inside the outline
# A crop suits a pose with such an offset from its centre and such a length, in sides of the crop.
MAX_OFFSET, MIN_LENGTH, MAX_LENGTH = 0.2, 0.35, 1.05


@dataclass(frozen=True)
class FrameGeometry:
    """Which parts of their recordings the training frames show.

    Attributes:
        size: (width, height) in pixels of a typical recording.
        fit, crop, aspect: as for `source_window`.
        crop_scale: the side of crops around a subject, in its lengths; None for whole frames.
        windows: (M, 4) left, top, width and height of some such crops, in fractions of ``size``.
        follows: (M,) bool, whether each moves with its subject.
    """

    size: tuple[int, int]
    fit: str = "stretch"
    crop: Crop | None = None
    aspect: float = 1.0
    crop_scale: float | None = None
    windows: Array | None = None
    follows: Array | None = None

    @property
    def shown_aspect(self) -> float:
        """Width / height of what a frame shows, in the pixels of its recording."""
        if self.crop_scale is not None:
            return 1.0
        *_, width, height = source_window(self.size, self.fit, self.crop, self.aspect)
        return width / height


def measure_geometry(clips: FrameStore | FileFrames, image_size: ImageSize) -> FrameGeometry | None:
    """Return how clips are framed; None for a dataset with crops of its own, such as CelebA."""
    chosen = range(0, len(clips.lengths), len(clips.lengths) // MAX_CLIPS + 1)
    if isinstance(clips, FileFrames):
        record = clips.describe_framing()
        sizes = []
        for clip in chosen:
            with suppress(OSError, ValueError):  # reported if the frame is ever read
                sizes.append(clips.original_size(clip, 0))
        if not sizes:
            return None
        size = _typical_size(sizes)
        return FrameGeometry(size, record["fit"], record.get("crop"), aspect_of(image_size))
    if clips.crop_scale is None and not clips.has_whole_frames:
        return None
    sizes = [clips.recording_size(clip) or clips.window(clip, 0)[2:] for clip in chosen]
    size = _typical_size(sizes)
    if clips.crop_scale is None:
        return FrameGeometry(size, clips.describe_fit()["fit"])
    windows, follows = [], []
    for clip, own_size in zip(chosen, sizes):
        if _has_shape(own_size, size):
            path = clips.windows(clip) / np.tile(own_size, 2)
            windows.append(path[np.linspace(0, len(path) - 1, CROPS_PER_CLIP, dtype=int)])
            travel = np.ptp(path[:, :2], axis=0) / path[0, 2:]
            follows += [travel.max() > MAX_OFFSET] * CROPS_PER_CLIP
    return FrameGeometry(
        size, crop_scale=clips.crop_scale, windows=np.vstack(windows), follows=np.array(follows)
    )


def _typical_size(sizes: list[tuple[int, int]]) -> tuple[int, int]:
    return sorted(sizes, key=lambda size: size[0] / size[1])[len(sizes) // 2]


def _has_shape(size: tuple[int, ...], other: tuple[int, ...]) -> bool:
    return abs(size[0] * other[1] / (size[1] * other[0]) - 1) <= SHAPE_TOLERANCE


def find_windows(xy: Array, sizes: Array, frames: FrameGeometry) -> Array:
    """Return the part of each pose's image that a training frame would show.

    Args:
        xy: (N, K, 2) in pixels.
        sizes: (N, 2) width and height of their images.
        frames: those of ``data.train``.

    Returns:
        (N, 4) left, top, width and height in pixels.
    """
    windows = np.empty((len(xy), 4))
    distinct, groups = np.unique(sizes, axis=0, return_inverse=True)
    for group, (width, height) in enumerate(distinct.tolist()):
        rows, size = groups.ravel() == group, (width, height)
        if frames.crop_scale is None:
            crop = _scale_crop(size, frames)
            windows[rows] = source_window(size, frames.fit, crop, frames.aspect)
        else:
            windows[rows] = _crop_to_subjects(xy[rows], size, frames)
    return windows


def _scale_crop(size: tuple[int, int], frames: FrameGeometry) -> Crop | None:
    """Return the user's crop for images of a size, unless they are of another camera or cropped."""
    if frames.crop is None or not _has_shape(size, frames.size):
        return None
    if size != frames.size and _has_shape(size, frames.crop[2:]):
        return None
    left, top, width, height = (round(value * size[0] / frames.size[0]) for value in frames.crop)
    return left, top, max(width, 1), max(height, 1)


def _crop_to_subjects(xy: Array, size: tuple[int, int], frames: FrameGeometry) -> Array:
    """Return the clips' own crops, else the whole images if they suit, else a square per pose.

    The first two are right even if the keypoints cover only a part of the subject.
    """
    assert frames.crop_scale is not None
    centres = (xy.min(axis=1) + xy.max(axis=1)) / 2
    lengths = np.ptp(xy, axis=1).max(axis=1, keepdims=True).clip(1)
    candidates = []
    if _has_shape(size, frames.size):
        candidates.append(_find_nearest_crops(centres, size, frames))
    if _has_shape(size, frames.size) or _has_shape(size, (1, 1)):
        candidates.append(np.array([source_window(size, "crop", None)]))
    for windows in candidates:
        offsets = np.abs((centres - windows[:, :2]) / windows[:, 2:] - 0.5).max(axis=1)
        length = np.median(lengths / windows[:, 2:3])
        if np.percentile(offsets, 75) <= MAX_OFFSET and MIN_LENGTH <= length <= MAX_LENGTH:
            return windows
    sides = frames.crop_scale * SUBJECT_LENGTH * lengths
    return np.hstack((centres - sides / 2, sides, sides))


def _find_nearest_crops(centres: Array, size: tuple[int, int], frames: FrameGeometry) -> Array:
    """Return the crop (N, 4) that is nearest to each point; one that follows is centred on it."""
    from scipy.spatial import KDTree  # slow to import

    assert frames.windows is not None
    assert frames.follows is not None
    crops = frames.windows * np.tile(size, 2)
    nearest = KDTree(crops[:, :2] + crops[:, 2:] / 2).query(centres)[1]
    windows: Array = crops[nearest]
    follows = frames.follows[nearest]
    windows[follows, :2] = centres[follows] - windows[follows, 2:] / 2
    return windows
