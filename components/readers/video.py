"""Your own recordings: cropped to what moves, which the crop follows."""

from __future__ import annotations

import re
from collections import Counter, defaultdict
from collections.abc import Iterator, Sequence
from functools import partial
from pathlib import Path
from typing import Any

import numpy as np

from components.data.formats.annotations import MISSING, Annotations
from components.data.formats.instances import InstanceAnnotations
from components.data.formats.pose_files import read_annotations
from components.data.media.frame_iterators import iter_images, iter_video_frames
from components.data.media.resize import ROOM
from components.data.motion.autocrop import Crop, autocrop
from components.data.motion.foreground import isolate_subject
from components.data.sources.file_frames import match_frames
from components.data.sources.find_clips import Clip, find_clips, make_names_unique
from components.data.sources.instance_crops import instance_boxes
from registry.raw import About, RawClip
from registry.roles import READERS


@READERS.register_module("readers/video")
class Video:
    """One clip per thing that moves, as long as it is seen; without `autocrop`, one per recording.

    If there are several things, a clip shows one of them, and the empty scene where others are.

    Args:
        raw: a video, a folder of frames, a folder of either, or a list of these.
        autocrop: crop to what moves, with a square that follows it.
        crop_scale: side of the square, in lengths of what moves.
        annotations: keypoints of some frames: CSV, COCO, DeepLabCut, SLEAP or imglab. Of several
            animals, each instance goes to the crop that shows it, or else to a clip of its own.
        predictions: also use the predicted instances of a SLEAP project; if None, only when it has
            no labels.
        split: name of the part of the set that these recordings are.

    Attributes:
        notes: what was noticed about each recording, once `clips` has reached it.

    Raises:
        FileNotFoundError: there is no video or image.
    """

    about = About(
        title="your own videos",
        origin="your camera: it should stand still, with one animal that is well visible",
        licence="yours",
        layout="videos, or folders of frames",
    )
    edges: tuple[tuple[int, int], ...] = ()
    flip_pairs = ()
    keypoint_names: tuple[str, ...] = ()
    own_recordings = True

    def __init__(
        self,
        *,
        raw: str | tuple[str, ...],
        autocrop: bool = True,
        crop_scale: float = ROOM,
        annotations: str | None = None,
        predictions: bool | None = None,
        split: str = "train",
    ) -> None:
        self.autocrop, self.crop_scale, self.split = autocrop, crop_scale, split
        self.notes: list[str] = []
        self.recordings: list[Clip] = []
        self.rows: list[dict[int, list[int]]] = []  # of the annotations, by recording and frame
        self.labels: Annotations | None = None
        labels = read_annotations(annotations, predictions) if annotations else None
        paths = [Path(path) for path in ([raw] if isinstance(raw, str) else raw)]
        for path in paths:
            if not path.exists():
                raise FileNotFoundError(f"readers/video: there is no '{path}'.")
            self.recordings += find_clips(path)
        make_names_unique(self.recordings)
        for clip in self.recordings:
            if clip.reader is not None:
                clip.reader.warn = False  # what is missing is among the notes
        self._roots = paths
        if annotations and labels is not None:
            self.annotate(labels, annotations)

    def annotate(self, labels: Annotations, file: str) -> None:
        """Attach the `labels` that were read from `file` to the frames of the recordings.

        Raises:
            ValueError: they name no frame, or a match is ambiguous.
        """
        self.labels, self.keypoint_names, self.edges = labels, labels.names, labels.edges
        self.rows = _rows(self.recordings, labels, file, self._roots)
        if isinstance(labels, InstanceAnnotations):
            self.notes += labels.notes

    def clips(self) -> Iterator[RawClip]:
        """Yield ``<recording>`` or, if there are several things or gaps, ``<recording>/1`` ..."""
        for number, clip in enumerate(self.recordings):
            crops: list[Crop] | None = None
            scene, threshold = None, 0.0
            if self.autocrop:
                found = autocrop(partial(self._readable, clip), _fps(clip), self.crop_scale)
                self.notes += [f"{clip.name}: {note}" for note in found.notes]
                crops, total, scene = found.crops, found.frames, found.scene
                threshold = found.threshold
            else:
                total = sum(1 for _ in self._readable(clip))
            rows = self.rows[number] if self.rows else {}
            if beyond := [frame for frame in rows if frame >= total]:
                self.notes.append(
                    f"{clip.name}: it has {total} frames, so the labels of {len(beyond)} later "
                    f"frames, such as {min(beyond)}, are left out."
                )
            rows = {frame: found for frame, found in rows.items() if frame < total}
            assigned, remaining = self._assign(rows, crops)
            for part, crop in enumerate(crops or [Crop(0, np.empty((0, 4)))], 1):
                frames = range(crop.start, crop.start + len(crop.boxes)) if crops else range(total)
                images = _images(clip, frames)
                if crop.things:
                    images = partial(_alone, images, crop.things, scene, threshold)
                yield RawClip(
                    name=clip.name if len(crops or "1") == 1 else f"{clip.name}/{part}",
                    images=images,
                    split=self.split,
                    **_origin(clip, frames),
                    boxes=crop.boxes if crops else None,
                    scene=scene,
                    **self._points(assigned[part - 1], frames),
                )
            yield from self._instance_clips(clip, remaining)

    def _xy(self, rows: Sequence[int]) -> Any:
        """Return the keypoints (T, J, 2) of annotation rows, NaN where missing."""
        assert self.labels is not None
        visible = self.labels.visible[list(rows), :, None] > MISSING
        return np.where(visible, self.labels.xy[list(rows)], np.nan)

    def _assign(
        self, rows: dict[int, list[int]], crops: list[Crop] | None
    ) -> tuple[list[dict[int, int]], list[tuple[int, int]]]:
        """Return the row of each frame for each crop, and the (frame, row) that no crop shows."""
        assigned: list[dict[int, int]] = [{} for _ in range(len(crops) if crops else 1)]
        remaining = []
        several_instances = any(len(candidates) > 1 for candidates in rows.values())
        for frame, candidates in sorted(rows.items()):
            points = {
                r: xy for r, xy in zip(candidates, self._xy(candidates)) if np.isfinite(xy).any()
            }
            boxes = {
                part: crop.boxes[frame - crop.start]
                for part, crop in enumerate(crops or ())
                if 0 <= frame - crop.start < len(crop.boxes)
            }
            pairs = [] if crops else [(0.0, 0, row) for row in points]
            for part, box in boxes.items():
                for row, xy in points.items():
                    offsets = np.abs(xy - box[:2] - box[2:] / 2) / (box[2:] / 2)
                    is_only_animal = len(boxes) == 1 and not several_instances
                    if is_only_animal or np.nanmax(offsets) <= 1:
                        pairs.append((float(np.nanmean(offsets)), part, row))
            for _, part, row in sorted(pairs):
                if row in points and frame not in assigned[part]:
                    assigned[part][frame] = row
                    del points[row]
            remaining += [(frame, row) for row in points]
        return assigned, remaining

    def _instance_clips(self, clip: Clip, instances: list[tuple[int, int]]) -> Iterator[RawClip]:
        """Yield ``<recording>/instances/<individual>``, cropped around their own keypoints."""
        groups: dict[str, dict[int, int]] = defaultdict(dict)
        seen: Counter[tuple[int, str]] = Counter()
        for frame, row in instances:
            individual = ""
            if isinstance(self.labels, InstanceAnnotations):
                individual = self.labels.instances[row].individual
            seen[frame, individual] += 1
            count = seen[frame, individual]
            name = individual if individual and count == 1 else f"{individual}/{count}".lstrip("/")
            groups[name][frame] = row
        if groups:
            self.notes.append(
                f"{clip.name}: {len(instances)} labelled instances have no crop to themselves, and "
                f"are in the clips {clip.name}/instances/*."
            )
        for name, rows in groups.items():
            frames = list(rows)
            xy = self._xy(list(rows.values()))
            yield RawClip(
                name=f"{clip.name}/instances/{name}",
                images=_images(clip, frames),
                split=self.split,
                boxes=instance_boxes(xy, self.crop_scale) if self.autocrop else None,
                **_origin(clip, frames),
                **self._points(rows, frames),
            )

    def _readable(self, clip: Clip) -> Iterator[Any]:
        """Yield the frames; instead of one that cannot be read, the next one of its folder."""
        frame, missing = None, 0
        found = iter_images(clip.paths) if clip.reader is None else iter_video_frames(clip.reader)
        for image in found:
            if isinstance(image, Exception):
                note = f"{clip.name}: {image}"
                self.notes += [note] if note not in self.notes else []
                missing += not clip.one_file
            else:
                if self.autocrop and frame is not None and frame.shape != image.shape:
                    raise ValueError(
                        f"the images of {clip.name} have different sizes, so they are not frames "
                        "of one recording. Take whole images with --set autocrop=false."
                    )
                yield from [image] * (missing + 1)
                frame, missing = image, 0
        if frame is not None:
            yield from [frame] * missing

    def _points(self, rows: dict[int, int], frames: Sequence[int]) -> dict[str, Any]:
        """Return the keypoints of some frames of a recording, as `RawClip` takes them."""
        if self.labels is None:
            return {}
        xy = np.full((len(frames), len(self.keypoint_names), 2), np.nan)
        visible = np.zeros(xy.shape[:2], int)
        for index, frame in enumerate(frames):
            if frame in rows:
                xy[index], visible[index] = (
                    self.labels.xy[rows[frame]],
                    self.labels.visible[rows[frame]],
                )
        return {"xy": xy, "visible": visible}


def _fps(clip: Clip) -> float:
    """Return the frames per second of a recording; 25 if it does not say, or cannot be read."""
    try:
        return 25.0 if clip.reader is None else clip.reader.fps
    except OSError:
        return 25.0


def _origin(clip: Clip, frames: Sequence[int]) -> dict[str, Any]:
    """Return the file and the frame names of a `RawClip`."""
    file = clip.paths[0] if clip.one_file else clip.paths[0].parent
    names = [f"{t:06d}" if clip.one_file else clip.paths[t].name for t in frames]
    return {"file": str(file.absolute()), "frames": names}


def _images(clip: Clip, frames: Sequence[int]) -> Any:
    if clip.reader is not None:
        return partial(iter_video_frames, clip.reader, frames)
    return partial(iter_images, [clip.paths[t] for t in frames])


def _alone(images: Any, *others: Any) -> Iterator[Any]:
    return isolate_subject(images(), *others)


def _rows(
    clips: Sequence[Clip], labels: Annotations, annotations: str, roots: Sequence[Path]
) -> list[dict[int, list[int]]]:
    """Return the annotation rows of each annotated frame, for each recording."""
    numbers = sorted({0, *_numbers(labels)})  # the length of a video is not known yet
    frames = [
        (index, t)
        for index, clip in enumerate(clips)
        for t in (numbers if clip.one_file else range(len(clip.paths)))
    ]
    paths = [clips[index].path(t) for index, t in frames]
    matches = match_frames(labels, annotations, paths, roots, "readers/video", warn_unmatched=True)
    rows: list[dict[int, list[int]]] = [{} for _ in clips]
    for position, matched in matches.items():
        index, t = frames[position]
        rows[index][t] = matched
    return rows


def _numbers(labels: Annotations) -> list[int]:
    """Return the frame numbers in names such as video/000012."""
    return [int(found[0]) for file in labels.files if (found := re.search(r"\d+$", file))]
