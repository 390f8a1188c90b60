"""Find labels that a network should not learn from; for `prepare`, `check-data` and `fit`.

Legend: N instances, J keypoints, F frames. Positions are in pixels of the recording.
"""

import contextlib
import math
from collections import defaultdict
from collections.abc import Iterable, Iterator
from dataclasses import dataclass
from pathlib import Path
from typing import NamedTuple

import cv2
import numpy as np

from components.data.formats.frame_names import list_frames
from components.data.media.images import image_size, read_frame
from components.data.media.resize import fit_affine, to_pixels
from components.data.sources.instance_crops import INSTANCE_CLIPS
from components.data.sources.label_corrections import are_fractions
from components.data.store.reader import FrameStore
from registry.findings import Finding, Severity, as_finding
from registry.type_aliases import Array

# The labels of the papers' datasets are taken as they were released.
LABEL_READERS = ("video", "deeplabcut", "sleap", "coco", "yolo", "imglab")
MIN_FRAMES, MAX_FRAMES = 4, 24  # of a recording, to compare its labels with what moves
GRID = 128  # cells per side of the masks of what moves
MIN_CONTRAST = 15  # grey levels between the subject and the background
MIN_HITS = 0.7  # share of the points on the subject, for a way to read them to be right
MIN_GAIN = 0.35  # over that share as they stand, and with the frames mixed up
MARGIN = 0.1  # in sides of the frame; people guess points that are just outside
MAX_COPY_DISTANCE = 0.05  # in sizes of an instance


class _Fault(NamedTuple):
    """What several recordings may share; it becomes one finding with the frames of all."""

    code: str
    template: str
    severity: Severity = "note"  # an error makes training pointless
    cause: str = ""


@dataclass(frozen=True)
class _Instances:
    """Labelled instances: clip and frame (N, 2), xy (N, J, 2) with NaN, and crops (N, 4)."""

    store: FrameStore
    views: Array
    xy: Array
    windows: Array

    def __getitem__(self, rows: Array | list[int]) -> _Instances:
        return _Instances(self.store, self.views[rows], self.xy[rows], self.windows[rows])

    @property
    def placed(self) -> Array:
        return np.isfinite(self.xy[..., 0])

    def frames(self) -> str:
        store = self.store
        return list_frames(
            f"{store.name(c)}/{store.frame_name(c, t)}" for c, t in self.views.tolist()
        )

    def by_frame(self) -> list[list[int]]:
        """Return the rows of each whole frame; the instances must be of one recording."""
        rows = defaultdict(list)
        for row, view in enumerate(self.views.tolist()):
            rows[self.store.original_name(*view)].append(row)
        return list(rows.values())


def check_labels(store: FrameStore) -> list[Finding]:
    """Return what was corrected in the labels of a set, and what is wrong or doubtful.

    Each recording is checked for a wrong scale or orientation, stand-ins for hidden points and
    instances that are labelled twice; the set for copies of a frame and points outside the crops.
    The store must have all clips of its set.
    """
    if store.label_notes is None and store.about.get("reader") not in LABEL_READERS:
        return []
    instances = _read_instances(store)
    files = {clip: store.file(clip) for clip in set(instances.views[:, 0].tolist())}
    recordings = defaultdict(list)
    for row, clip in enumerate(instances.views[:, 0].tolist()):
        recordings[files[clip]].append(row)
    found: dict[_Fault, list[int]] = defaultdict(list)  # one finding for all its recordings
    usable: list[int] = []
    for rows in recordings.values():
        recording = instances[rows]
        faults = list(_check_geometry(recording))
        if not any(fault.severity == "error" for fault, _ in faults):  # the rest would follow
            faults += [*_find_stand_ins(recording), *_find_double_instances(recording)]
            usable += rows
        for fault, where in faults:
            found[fault] += np.array(rows)[where].tolist()
    remedy = "Check these labels."
    if store.crop_scale is not None:
        remedy = "If they are right, prepare with --set autocrop=false or a larger crop_scale."
    return [
        *(as_finding(note, "label_note", "note") for note in store.label_notes or ()),
        *(
            Finding(code, template, severity, cause=cause, frames=instances[rows].frames())
            for (code, template, severity, cause), rows in found.items()
        ),
        *_find_copied_frames(instances[usable]),
        *_check_crops(instances[usable], remedy),
    ]


def check_crops(store: FrameStore) -> list[Finding]:
    """Return the findings on labels outside crops that were cut around these labels."""
    return list(_check_crops(_read_instances(store), "Check these labels."))


def _read_instances(store: FrameStore) -> _Instances:
    views, poses, windows = [], [], []
    for view in store.locate(store.labelled):
        window = store.window(*view)
        for xy in store.instances(*view):
            views.append(view)
            windows.append(window)
            poses.append(to_pixels(xy, fit_affine((0, 0), crop=window)))
    # Rounding undoes the detour through normalized coordinates, so that equal labels are equal.
    points = np.array(poses, np.float64).reshape(len(poses), len(store.keypoint_names), 2).round(2)
    return _Instances(
        store, np.array(views, int).reshape(-1, 2), points + 0.0, np.reshape(windows, (-1, 4))
    )


def _check_geometry(labels: _Instances) -> Iterator[tuple[_Fault, Array]]:
    """Yield findings on the scale and orientation of a recording's labels, with their rows."""
    frames, everywhere = labels.by_frame(), np.ones(len(labels.xy), bool)
    sample = frames[:: math.ceil(len(frames) / MAX_FRAMES)]
    sizes, images = _frame_sizes(labels, sample)
    points = labels.xy[labels.placed]
    in_fractions = np.array([are_fractions(xy[np.isfinite(xy[:, 0])]) for xy in labels.xy])
    in_fractions |= are_fractions(points)
    if in_fractions.any() and (np.isfinite(sizes).any() or labels.store.has_images):
        message = (
            "the labels of {frames} all lie in the first pixel, so they are fractions of the "
            "frame. Give them in pixels, or state each frame's width and height in the file."
        )
        yield _Fault("fractional_labels", message, "error"), in_fractions
        return
    cause, are_on_subject = None, False
    if (masks := _subject_masks(labels, sample, sizes, images)) is not None:
        cause, are_on_subject = _explain_misses([labels.xy[rows] for rows in sample], *masks)
    if cause:
        message = (
            "the labels of {frames} miss the animal, but fit it if {cause}. Give them in pixels "
            "from the top left of these frames."
        )
        yield _Fault("misplaced_labels", message, "error", cause), everywhere
        return
    outside = np.abs((labels.xy + 0.5) / sizes[:, None] - 0.5).max(axis=-1) > 0.5 + MARGIN
    is_known = np.isfinite(sizes[:, 0])
    if outside.any():
        share = (2 * outside.sum(axis=1) > labels.placed.sum(axis=1))[is_known].mean()
        cause = "If they stand for hidden points, leave these empty."
        if share and not (labels.xy[..., ::-1] > sizes[:, None]).any() and points.min() >= 0:
            cause = "They would fit with x and y exchanged, or if an EXIF rotation was ignored."
        elif share:
            cause = "They may be those of a larger copy of the frames, or have another origin."
        message = "labels of {frames} lie far outside the frame. {cause}"
        severity: Severity = "error" if share > 0.5 else "note"
        yield _Fault("labels_outside", message, severity, cause), outside.any(axis=1)
    elif not are_on_subject and len(frames) >= 2 * MIN_FRAMES and is_known.any():
        reach = np.nanmax(labels.xy / sizes[:, None])
        if reach < 0.5 or (points.max() <= 100 and np.nanmedian(sizes, axis=0).min() > 150):
            message = (
                "the labels of {frames} all lie in the top left of the frame. Check that they are "
                "in pixels, not in percent or of a smaller, resized copy."
            )
            yield _Fault("labels_in_corner", message), everywhere


def _frame_sizes(labels: _Instances, sample: list[list[int]]) -> tuple[Array, list[Path]]:
    """Return the frames' sizes (N, 2), NaN if unknown, and image files of the sampled frames.

    The files are looked for only if the stored frames are crops around the labels.
    """
    store, views = labels.store, labels.views.tolist()
    by_clip = {clip: store.recording_size(clip) for clip in {clip for clip, _ in views}}
    sizes = np.array([by_clip[clip] or (np.nan, np.nan) for clip, _ in views], float)
    if store.has_whole_frames:
        return np.where(np.isnan(sizes), labels.windows[:, 2:], sizes), []
    images = []
    for rows in sample if store.crop_scale is None else ():
        with contextlib.suppress(OSError):  # a set of poses has no images
            if (image := store.source_image(*views[rows[0]])) is not None:
                sizes[rows] = image_size(image)
                images.append(image)
    return sizes, images


def _subject_masks(
    labels: _Instances, sample: list[list[int]], sizes: Array, images: list[Path]
) -> tuple[Array, Array, Array] | None:
    """Return masks (F, GRID, GRID) of what moves, the box (4,) they cover, and the frames' size.

    None if the frames are too few, differ in size, or cannot be read.
    """
    store, first = labels.store, [rows[0] for rows in sample]
    size, views = sizes[first[0]], labels.views[first].tolist()
    if len(sample) < MIN_FRAMES or not (sizes[first] == size).all():
        return None
    whole, windows = np.array([0, 0, *size]), labels.windows[first]
    try:
        if len(images) == len(sample):
            return _foreground(map(read_frame, images)), whole, size
        is_fixed = (windows == windows[0]).all()
        if is_fixed and (store.has_whole_frames or (windows[0, 2:] >= size).all()):
            small = FrameStore(store.root, GRID, cache=False)
            return _foreground(small.image(*view) for view in views), windows[0], size
    except OSError:
        return None
    if store.crop_scale is None:
        return None
    index = {store.frame_name(*view): k for k, view in enumerate(views)}
    masks, file = np.zeros((len(views), GRID, GRID), bool), store.file(views[0][0])
    for clip, name in enumerate(store.names()):  # the automatic crops follow what moves
        if INSTANCE_CLIPS not in name and store.file(clip) == file:
            for frame, window in zip(store.frame_names(clip), store.windows(clip)):
                if frame in index:
                    corners = np.array([window[:2], window[:2] + window[2:]]) * GRID / size
                    left, top, right, bottom = corners.round().clip(0).astype(int).ravel()
                    masks[index[frame], top:bottom, left:right] = True
    return masks, whole, size


def _foreground(frames: Iterable[Array]) -> Array:
    """Return where frames (H, W, 3) differ from their median, with a margin: (F, GRID, GRID)."""
    small = np.stack([cv2.resize(f, (GRID, GRID), interpolation=cv2.INTER_AREA) for f in frames])
    masks = np.abs(small - np.median(small, axis=0)).max(axis=-1) > MIN_CONTRAST
    kernel = np.ones((5, 5), np.uint8)
    return np.stack([cv2.dilate(mask.astype(np.uint8), kernel) > 0 for mask in masks])


def _explain_misses(
    poses: list[Array], masks: Array, box: Array, size: Array
) -> tuple[str | None, bool]:
    """Return a mistake that explains why labels miss the subject, and whether they hit it.

    Args:
        poses: the instances (N, J, 2) of each of F frames.
        masks, box, size: as `_subject_masks` returns them.
    """
    by_frame = [xy[np.isfinite(xy[..., 0])] for xy in poses]
    frames = np.repeat(np.arange(len(poses)), [len(xy) for xy in by_frame])
    points = np.concatenate(by_frame)

    def hits(xy: Array, shift: int = 0) -> float:
        cells = np.floor((xy + 0.5 - box[:2]) / box[2:] * GRID)
        inside = ((cells >= 0) & (cells < GRID)).all(axis=1)
        columns, rows = cells[inside].astype(int).T
        return float(masks[(frames[inside] + shift) % len(masks), rows, columns].sum() / len(xy))

    def chance(xy: Array) -> float:
        return float(np.mean([hits(xy, shift) for shift in range(1, len(masks))]))

    if (given := hits(points)) >= 0.5:
        return None, given - chance(points) >= MIN_GAIN
    (x, y), (right, bottom) = points.T, size - 1
    exif = "degrees, as when a labelling tool ignores the EXIF orientation"
    readings = [
        ("they are percent of the frame's width and height", points * size / 100),
        ("x and y are exchanged", points[:, ::-1]),
        (
            "y is flipped, so that it counts upwards from the bottom",
            np.column_stack((x, bottom - y)),
        ),
        ("x is flipped, as in a mirrored copy", np.column_stack((right - x, y))),
        (f"they are rotated by 90 {exif}", np.column_stack((right - y, x))),
        (f"they are rotated by 180 {exif}", np.column_stack((right - x, bottom - y))),
        (f"they are rotated by 270 {exif}", np.column_stack((y, bottom - x))),
        # the same, for labels that were fractions of the frame, as in YOLO
        (f"they are rotated by 90 {exif}", np.column_stack((bottom - y, x)) * size / size[::-1]),
        (f"they are rotated by 270 {exif}", np.column_stack((y, right - x)) * size / size[::-1]),
    ]
    scales = 2 ** np.arange(-3, 3.01, 1 / 32)
    scores = np.array([hits(points * scale) for scale in scales])
    scale = float(np.median(scales[scores == scores.max()]))
    resized = "they are scaled{}, as labels of a resized copy need"
    readings.append((resized.format(" up" if scale > 1 else " down"), points * scale))
    if masks.any():  # a copy may also have another aspect ratio
        center = box[:2] + (np.argwhere(masks).mean(axis=0)[:0:-1] + 0.5) * box[2:] / GRID
        stretched = points * center / np.maximum(points.mean(axis=0), 1)
        readings.append((resized.format(" unevenly"), stretched))
    # Among readings that fit about equally well, the first has the fewest free parameters.
    best = max(hits(xy) for _, xy in readings)
    cause, xy = next(reading for reading in readings if hits(reading[1]) >= best - 0.05)
    is_explained = hits(xy) >= max(MIN_HITS, given + MIN_GAIN, chance(xy) + MIN_GAIN)
    return cause if is_explained else None, False


def _find_stand_ins(labels: _Instances) -> Iterator[tuple[_Fault, Array]]:
    """Yield the places to which keypoints jump, away from the rest of the animal."""
    xy, placed = labels.xy, labels.placed
    places, counts = np.unique(xy[placed], axis=0, return_counts=True)
    is_usual = (places[:, 0] == places[:, 1]) & np.isin(places[:, 0], (0, -1))
    repeated = np.flatnonzero((counts > 1) | is_usual)
    # Whole pixels coincide often in a large set, but never as often as a stand-in.
    for index in repeated[np.argsort(-counts[repeated] - len(xy) * is_usual[repeated])][:20]:
        here = (xy == places[index]).all(axis=-1)
        if is_usual[index] or _is_detached(xy, here):
            names = ", ".join(np.array(labels.store.keypoint_names)[here.any(axis=0)])
            x, y = places[index]
            cause = f"{x:g}, {y:g} is the place of {names}"
            message = (
                "{cause} in {frames}. If it stands for a hidden point, leave the point empty, or "
                "it is learned there."
            )
            yield _Fault("stand_in", message, cause=cause), here.any(axis=1)


def _is_detached(xy: Array, here: Array) -> bool:
    """Return whether the labels `here` (N, J) are far from where their instances would put them."""
    others = np.ma.masked_invalid(np.where(here[..., None], np.nan, xy))
    size = np.ma.median(np.ma.hypot(*(others.max(axis=1) - others.min(axis=1)).T))
    is_far = []
    for j in np.flatnonzero(here.any(axis=0)):
        # A point of the apparatus has no other place, or only ones nearby.
        if not np.ma.filled(np.ma.hypot(*(others[:, j] - xy[here][0]).T) > size / 2, False).any():
            continue
        rest = others[:, np.arange(xy.shape[1]) != j]  # np.delete would drop the mask
        gaps = np.ma.hypot(*(rest - np.ma.masked_invalid(xy[:, [j]])).T)
        if gaps.count():
            nearest = gaps.min(axis=0)
            limit = np.ma.maximum(3 * np.ma.median(nearest[~here[:, j]]), size / 2)
            is_far += np.ma.filled(nearest[here[:, j]] > limit, False).tolist()
    return len(is_far) > 1 and bool(np.mean(is_far) > 0.5)


def _find_double_instances(labels: _Instances) -> Iterator[tuple[_Fault, Array]]:
    """Yield the frames in which two instances have nearly the same points."""
    is_double = np.zeros(len(labels.xy), bool)
    for rows in labels.by_frame():
        if len(rows) == 1:
            continue
        xy = labels.xy[rows]
        sizes = np.hypot(*(np.nanmax(xy, axis=1) - np.nanmin(xy, axis=1)).T)
        centers = np.nanmean(xy, axis=1)
        near = np.linalg.norm(centers[:, None] - centers, axis=-1) <= sizes
        for a, b in np.argwhere(np.triu(near, 1)).tolist():
            distances = np.hypot(*(xy[a] - xy[b]).T)
            if (shared := np.isfinite(distances)).sum() >= min(2, len(shared)):
                is_double[rows[a]] |= distances[shared].mean() <= MAX_COPY_DISTANCE * sizes[a]
    if is_double.any():
        message = "an animal seems to be labelled twice in {frames}. Remove the duplicate."
        yield _Fault("double_instance", message), is_double


def _find_copied_frames(labels: _Instances) -> Iterator[Finding]:
    """Yield a finding if labelled frames of different names are the same picture."""
    store, views = labels.store, labels.views.tolist()
    pictures: dict[object, dict[tuple[str, str], int]] = defaultdict(dict)
    for row, (clip, t) in enumerate(views):
        if (checksum := store.checksum(clip, t)) is not None:
            name = store.file(clip), store.original_name(clip, t)
            pictures[checksum, store.window(clip, t)].setdefault(name, row)
    if rows := [row for each in pictures.values() if len(each) > 1 for row in each.values()]:
        message = (
            "the same picture is labelled more than once, as {frames}. Remove the duplicates, or "
            "the measured error is too low."
        )
        yield Finding("copied_frames", message, "note", frames=labels[rows].frames())


def _check_crops(labels: _Instances, remedy: str) -> Iterator[Finding]:
    corners, sides = labels.windows[:, None, :2], labels.windows[:, None, 2:]
    outside = np.abs((labels.xy + 0.5 - corners) / sides - 0.5).max(axis=-1) > 0.5
    is_lost = (outside == labels.placed).all(axis=1)
    if is_lost.any():
        message = (
            "a whole animal lies outside the crop in {frames}, so the labels or the crop are "
            "wrong. {remedy}"
        )
        yield Finding(
            "instance_outside_crop", message, "note", frames=labels[is_lost].frames(), remedy=remedy
        )
    outside, placed = outside[~is_lost], labels.placed[~is_lost]
    for j in np.flatnonzero(2 * outside.sum(axis=0) > placed.sum(axis=0)):
        name = labels.store.keypoint_names[j]
        frames = labels[~is_lost][outside[:, j]].frames()
        count, total = outside[:, j].sum(), placed[:, j].sum()
        message = (
            "{name} lies outside the crop in {count} of its {total} labels, and cannot be learned "
            "there: {frames}. {remedy}"
        )
        yield Finding(
            "keypoint_outside_crop",
            message,
            "note",
            name=name,
            count=count,
            total=total,
            frames=frames,
            remedy=remedy,
        )
