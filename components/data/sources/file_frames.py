"""Frames of a video, of folders of images or clips, or of film strips, with their annotations."""

from __future__ import annotations

import filecmp
import glob
import os
import re
import warnings
from collections import Counter, defaultdict
from collections.abc import Iterable, Sequence
from fnmatch import fnmatchcase
from pathlib import Path
from typing import Any

import numpy as np
from numpy.typing import NDArray

from components.data.formats.annotations import MISSING, Annotations, keypoint_indices
from components.data.formats.detect_format import read_annotations
from components.data.formats.instances import (
    InstanceAnnotations,
    Source,
    concatenate_individuals,
    match_paths,
    original_names,
    path_parts,
)
from components.data.media.files import IMAGE_SUFFIXES, VIDEO_SUFFIXES, is_video
from components.data.media.frame_iterators import iter_video_frames
from components.data.media.resize import (
    Crop,
    check_crop,
    fit_affine,
    fit_image,
    fit_size,
    to_normalized,
)
from components.data.media.video import VideoReader
from components.data.sources.find_clips import Clip, clips_from_table, find_clips
from registry.config.options import format_option
from registry.runtime.progress import track_progress

Array = NDArray[Any]

OPEN_VIDEOS = 8  # file handles kept open if frames do not fit into memory
SUFFIXES = "|".join(map(re.escape, IMAGE_SUFFIXES + VIDEO_SUFFIXES))


class FileFrames:
    """Frames of the clips below `root` that pass the filters; arguments as of `datasets/frames`.

    It has the methods of `components.data.store.reader.FrameStore`, which reads prepared sets.

    Attributes:
        lengths: (C,) number of frames of each clip.
        skipped_clips: names of those with fewer than `shortest` frames, which are left out.
        labelled: positions, among the frames of all clips, of those with keypoints.
    """

    def __init__(
        self,
        root: Path,
        image_size: int,
        *,
        shortest: int,
        include: Sequence[str],
        exclude: Sequence[str],
        strip: bool,
        fit: str,
        crop: Crop | None,
        annotations: str | None,
        clip_columns: tuple[str, ...],
        edges: Sequence[Sequence[str | int]],
        flip_pairs: Sequence[Sequence[str | int]],
        cache_mb: int,
    ) -> None:
        self._image_size, self._fit, self._crop = image_size, fit, crop
        self._recent: list[VideoReader] = []
        self._sizes: dict[tuple[int, int], tuple[int, int]] = {}  # (width, height) of originals
        clips = (
            clips_from_table(root, annotations, clip_columns)
            if annotations and clip_columns
            else find_clips(root, strip)
        )
        selected = [
            clip
            for clip in clips
            if (not include or _matches(clip.name, include)) and not _matches(clip.name, exclude)
        ]
        if not selected:
            raise ValueError(
                f"datasets/frames: include={include}, exclude={exclude} match none of "
                f"the clips {', '.join(clip.name for clip in clips[:5])} of '{root}'."
            )
        self._index_clips(selected, shortest, limit=cache_mb * 2**20 // (3 * image_size**2))
        if not self._clips:
            raise ValueError(
                f"datasets/frames: '{selected[0].paths[0]}' has 1 frame; a pair needs "
                "two. Use pair='same', videos, or folders of frames."
            )
        if crop is not None:
            check_crop(crop, self._clips[0].size(0), "datasets/frames: crop")
        self.keypoint_names: tuple[str, ...] = ()
        self.edges: tuple[tuple[int, ...], ...] = ()
        self._rows: dict[int, int] = {}  # row of the annotations, by frame
        if annotations:
            self._labels = read_annotations(annotations)
            if isinstance(self._labels, InstanceAnnotations):
                # a whole frame is one sample, with one set of keypoints
                self._labels = concatenate_individuals(self._labels)
            filtered = include or exclude or self.skipped_clips
            paths = [
                clip.path(t)
                for clip, length in zip(self._clips, self.lengths.tolist())
                for t in range(length)
            ]
            self._rows = match_annotation_rows(
                self._labels,
                annotations,
                paths,
                [root],
                "datasets/frames",
                everything=not filtered,
            )
            self.keypoint_names, self.edges = self._labels.names, self._labels.edges
        if edges:
            self.edges = tuple(keypoint_indices(self.keypoint_names, edge) for edge in edges)
        self.flip_pairs = tuple(keypoint_indices(self.keypoint_names, pair) for pair in flip_pairs)
        self.labelled = np.array(sorted(self._rows), np.int64)

    def _index_clips(self, clips: list[Clip], shortest: int, limit: int) -> None:
        """Count the frames, and cache those decoded on the way if all fit into the cache."""
        self._clips: list[Clip] = []
        self.skipped_clips: list[str] = []
        self._cache: list[Array | None] | None = []  # one entry per frame; None: too many frames
        lengths = []
        for clip in clips:
            length = 0
            resized: list[Array | None] = []
            frames: Iterable[Array | None] = [None] * len(clip.paths)
            if clip.one_file:
                expected = None if clip.reader is None else clip.reader.stated_length
                frames = track_progress(clip.frames(), expected, f"reading {clip.paths[0].name}")
            for frame in frames:
                length += 1
                if self._cache is None or len(self._cache) + length > limit:
                    self._cache = None
                else:
                    resized.append(None if frame is None else self._resize(frame))
            if length < shortest:
                self.skipped_clips.append(clip.name)
                continue
            self._clips.append(clip)
            lengths.append(length)
            if self._cache is not None:
                self._cache += resized
        self.lengths: Array = np.array(lengths, np.int64)
        self._starts = np.cumsum(self.lengths) - self.lengths

    def names(self) -> list[str]:
        """Return the names of all clips."""
        return [clip.name for clip in self._clips]

    def name(self, clip: int) -> str:
        """Return the name of a clip."""
        return self._clips[clip].name

    def frame_name(self, clip: int, t: int) -> str:
        """Return the name of a frame within its clip."""
        return _strip_suffixes(self._clips[clip].path(t).name)

    def _resize(self, image: Array) -> Array:
        check_crop(self._crop, (image.shape[1], image.shape[0]), "datasets/frames: crop")
        return fit_image(image, self._image_size, self._fit, self._crop)[0]

    def list_files(self) -> list[Path]:
        """Return the video, the strip or the images of each clip."""
        return [file for clip in self._clips for file in clip.paths[: 1 if clip.one_file else None]]

    def image(self, clip: int, t: int) -> Array:
        """Return a frame (image_size, image_size, 3), uint8 RGB."""
        frame = int(self._starts[clip]) + t
        if self._cache and (cached := self._cache[frame]) is not None:
            return cached.copy()
        if (reader := self._clips[clip].reader) is not None:
            self._recent = [r for r in self._recent if r is not reader] + [reader]
            if len(self._recent) > OPEN_VIDEOS:
                self._recent.pop(0).close()
        image = self._resize(self._clips[clip].read(t))
        if self._cache:
            self._cache[frame] = image.copy()
        return image

    def _original_size(self, clip: int, t: int) -> tuple[int, int]:
        if (clip, t) not in self._sizes:
            self._sizes[clip, t] = self._clips[clip].size(t)
        return self._sizes[clip, t]

    def size(self, clip: int, t: int) -> Array:
        """Return width and height (2,) float32, in original pixels, of what a frame shows."""
        return fit_size(self._original_size(clip, t), self._fit, self._crop)

    def points(self, clip: int, t: int) -> tuple[Array, Array]:
        """Return the keypoints of a frame (J, 2) and which of them are annotated (J,)."""
        row = self._rows.get(int(self._starts[clip]) + t)
        if row is None:
            j = len(self.keypoint_names)
            return np.full((j, 2), np.nan, np.float32), np.zeros(j, bool)
        annotated = self._labels.visible[row] > MISSING
        affine = fit_affine(self._original_size(clip, t), self._fit, self._crop)
        xy = to_normalized(self._labels.xy[row], affine)
        return np.where(annotated[:, None], xy, np.float32(np.nan)), annotated


def _matches(name: str, patterns: Sequence[str]) -> bool:
    return any(fnmatchcase(name, pattern) for pattern in patterns)


def _strip_suffixes(path: str) -> str:
    """Drop the suffixes of images and videos: 'a/b.mp4/000012' is 'a/b/000012'."""
    return re.sub(rf"({SUFFIXES})(?=/|$)", "", path.replace("\\", "/"), flags=re.IGNORECASE)


def match_instance_rows(
    labels: Annotations,
    annotations: str,
    paths: Sequence[Path],
    roots: Sequence[Path],
    place: str,
    *,
    everything: bool,
) -> dict[int, list[int]]:
    """Like `match_frames`, and warn of what the file contains that was not read."""
    for note in labels.notes if isinstance(labels, InstanceAnnotations) else ():
        warnings.warn(f"{place}: {note}", stacklevel=4)
    return match_frames(labels, annotations, paths, roots, place, warn_unmatched=everything)


def match_annotation_rows(
    labels: Annotations,
    annotations: str,
    paths: Sequence[Path],
    roots: Sequence[Path],
    place: str,
    *,
    everything: bool,
) -> dict[int, int]:
    """Return the one annotation row of each annotated frame; arguments as in `match_frames`.

    Raises:
        ValueError: no row has a frame, a match is ambiguous, or a frame has several instances.
    """
    matches = match_instance_rows(labels, annotations, paths, roots, place, everything=everything)
    for frame, rows in matches.items():
        if len(rows) > 1:
            raise ValueError(
                f"{place}: '{annotations}' has {len(rows)} individuals in '{paths[frame]}', and a "
                "sample has one. Crop each animal with `keypoint-zoo prepare video VIDEO --set "
                f"{format_option('annotations', annotations)}`."
            )
    return {frame: rows[0] for frame, rows in matches.items()}


def match_frames(
    labels: Annotations,
    annotations: str,
    paths: Sequence[Path],
    roots: Sequence[Path],
    context: str,
    *,
    warn_unmatched: bool,
) -> dict[int, list[int]]:
    """Return the annotation rows of each annotated frame, by index into `paths`.

    Labels that record their videos are matched video by video. Otherwise the path of the frame must
    end in the name of the row, or the reverse; failing that, `original_names` are tried.

    Args:
        labels: the content of the file ``annotations``.
        annotations: its name, for messages.
        paths: one per frame, as returned by `Clip.path`.
        roots: folders or files that contain the paths.
        context: prefix of the messages.
        warn_unmatched: warn about rows without a frame.

    Raises:
        ValueError: no row has a frame, or a match is ambiguous.
    """
    folders = [root if root.is_dir() else root.parent for root in roots]
    location = ", ".join(f"'{folder}'" for folder in dict.fromkeys(folders))
    relative = [
        "/"
        + _strip_suffixes(
            path.relative_to(next(f for f in folders if f in path.parents)).as_posix()
        )
        for path in paths
    ]
    files = ["/" + _strip_suffixes(file) for file in labels.files]
    instances = labels.instances if isinstance(labels, InstanceAnnotations) else ()
    matches, by_track = None, False
    if isinstance(labels, InstanceAnnotations):
        try:
            matches = _match_sources(labels, paths, roots, Path(annotations).parent)
        except ValueError as error:
            raise ValueError(f"{context}: in '{annotations}', {error}.") from error
    if matches is None:
        matches = _match_names(files, paths, relative)
        if isinstance(labels, InstanceAnnotations) and not any(s.path for s in labels.sources):
            frames = [
                "/" + _strip_suffixes(instance.frame) for instance in instances
            ]  # without the tracks
            matches = matches or _match_names(frames, paths, relative)
        prefixes = [file.rpartition("/")[0] for file in labels.files]
        if not matches and tuple(prefixes) == labels.individuals:  # tracks of a SLEAP table
            frames = ["/" + file.rpartition("/")[2] for file in files]
            matches, by_track = _match_names(frames, paths, relative), True
        for names in () if matches or instances else original_names(labels.files):
            guessed = ["/" + _strip_suffixes(name) for name in names]
            if guessed != files and (matches := _match_names(guessed, paths, relative)):
                break
        if matches and isinstance(labels, InstanceAnnotations):
            frame, row = matches[0]
            stored = labels.sources[instances[row].source].path
            parts = path_parts(_strip_suffixes(paths[frame].absolute().as_posix()))
            if stored and not set(path_parts(_strip_suffixes(stored))[-1:]) <= set(parts):
                warnings.warn(
                    f"{context}: '{annotations}' was made for '{stored}', and is applied to "
                    f"'{paths[frame].parent}'. Check that these are the same frames.",
                    stacklevel=6,
                )
    if not matches:
        advice = "The names of the images or videos must agree."
        if isinstance(labels, InstanceAnnotations):
            source = labels.sources[instances[0].source]
            if source.path and not source.is_folder:
                advice = (
                    f"It labels '{source.path}': pass that video, or give yours that name if it "
                    "was renamed."
                )
        raise ValueError(
            f"{context}: '{annotations}' names no frame of {location}: it has "
            f"'{files[0][1:]}', the dataset '{relative[0][1:]}'. {advice}"
        )
    unmatched = sorted(set(range(len(files))) - {row for _, row in matches})
    if unmatched and warn_unmatched:
        warnings.warn(
            f"{context}: {len(unmatched)} of the {len(files)} rows of "
            f"'{annotations}' name no frame of {location}, such as '{files[unmatched[0]][1:]}'.",
            stacklevel=6,
        )
    # Instances of one labelled frame share it; repeated rows, and rows of two frames, must not.
    identities: Sequence[object] = instances or labels.individuals or [""] * len(files)
    copies = Counter(zip(files, identities))

    def origin(row: int) -> object:
        if copies[files[row], identities[row]] > 1:
            return row
        if instances:
            return instances[row][:2]
        return labels.files[row].rpartition("/")[2] if by_track else labels.files[row]

    keys = {(frame, origin(row)) for frame, row in matches}
    for listed, positions in ((relative, [f for f, _ in keys]), (files, [r for _, r in matches])):
        index, count = Counter(positions).most_common(1)[0]
        if count > 1:
            raise ValueError(
                f"{context}: '{listed[index][1:]}' matches {count} times between "
                f"'{annotations}' and {location}. Keep one row per frame, with "
                "its folder if names repeat."
            )
    rows = defaultdict(list)
    for frame, row in matches:
        rows[frame].append(row)
    return dict(rows)


def _match_sources(
    labels: InstanceAnnotations, paths: Sequence[Path], roots: Sequence[Path], base: Path
) -> list[tuple[int, int]] | None:
    """Return (frame, row) pairs; None if no recording has the name of a source.

    Raises:
        ValueError: a source could be one of several recordings, or is not the one of its name.
    """
    recordings: dict[Path, dict[str, int]] = defaultdict(dict)
    for frame, path in enumerate(paths):
        recordings[path.parent].setdefault(_strip_suffixes(path.name), frame)
        recordings[path.parent][path.name] = frame  # decides between a.png and a.jpg
    stored = [s.path if s.is_folder else os.path.splitext(s.path)[0] for s in labels.sources]
    recordings = _join_parts(recordings) | recordings
    candidates = list(recordings)
    if all(source.is_folder for source in labels.sources):  # a video may have its folder's name
        names = {_strip_suffixes(instance.frame) for instance in labels.instances}
        candidates = [folder for folder in candidates if not names.isdisjoint(recordings[folder])]
    by_path = _pair_recordings(list(dict.fromkeys(stored)), candidates, [base, *roots])
    if not by_path:
        return None
    repeated = {path.parent for path, count in Counter(paths).items() if count > 1}
    frames = {}
    for index in {instance.source for instance in labels.instances}:
        source = labels.sources[index]
        if (folder := by_path.get(stored[index])) is None:
            continue
        if not source.is_folder and (videos := _find_videos(folder, roots)):
            if folder in repeated:
                choices = " or ".join(f"'{video}'" for video in videos)
                raise ValueError(f"'{source.path}' could be {choices}. Pass only one of them")
            siblings = {s.path for s, stem in zip(labels.sources, stored) if stem == stored[index]}
            if len(siblings) > 1 and Path(source.path).suffix.lower() != videos[0].suffix.lower():
                continue
            _check_video(source, videos[0], base)
        frames[index] = recordings[folder]
    matches = []
    for row, instance in enumerate(labels.instances):
        by_name = frames.get(instance.source, {})
        match = by_name.get(instance.frame, by_name.get(_strip_suffixes(instance.frame)))
        if match is not None:
            matches.append((match, row))
    return matches


def _join_parts(recordings: dict[Path, dict[str, int]]) -> dict[Path, dict[str, int]]:
    """Return the recordings that `prepare video` cut into the clips ``name/1``, ``name/2`` ...

    Clips that share frames show several subjects, and are not joined.
    """
    parts = defaultdict(list)
    for folder, frames in recordings.items():
        if folder.name.isdecimal():
            parts[folder.parent].append(frames)
    joined = {}
    for parent, clips in parts.items():
        frames = {name: frame for clip in clips for name, frame in clip.items()}
        if len(clips) > 1 and len(frames) == sum(map(len, clips)):
            joined[parent] = frames
    return joined


def _pair_recordings(
    stored: Sequence[str], recordings: Sequence[Path], bases: Sequence[Path]
) -> dict[str, Path]:
    """Return the recording of each stored path; one that leads to it from a base comes first."""
    local = {os.path.abspath(recording): recording for recording in recordings}
    paths = []
    for path in stored:
        resolved = (os.path.abspath(base / path) for base in bases if path)
        paths.append(next((candidate for candidate in resolved if candidate in local), path))
    try:
        pairs = match_paths(paths, list(local), ignore_suffix=False)
    except ValueError as error:
        raise ValueError(f"{error}. Keep the folders that distinguish them") from error
    targets = list(local.values())
    return {stored[source]: targets[recording] for source, recording in pairs.items()}


def _find_videos(stem: Path, roots: Sequence[Path]) -> list[Path]:
    """Return the videos whose frames `Clip.path` puts below `stem`."""
    given = [root for root in roots if root.is_file() and root.with_suffix("") == stem]
    candidates = given or sorted(stem.parent.glob(f"{glob.escape(stem.name)}.*"))
    return [file for file in candidates if file.stem == stem.name and is_video(file)]


def _check_video(source: Source, video: Path, base: Path) -> None:
    """Raise ValueError if `video` has the name of `source`, but is evidently another recording."""
    original = base / source.path
    # a copy in another format cannot be compared
    is_comparable = original.suffix == video.suffix and os.path.isfile(original)
    if is_comparable and not (original.samefile(video) or filecmp.cmp(original, video)):
        raise ValueError(
            f"the labels are those of '{original}', and '{video}' is another file of that name. "
            "Pass the labelled video, or move it away if yours replaces it"
        )
    if source.size:
        frame = next(iter_video_frames(video, [0]))
        if not isinstance(frame, Exception) and (size := frame.shape[1::-1]) != source.size:
            raise ValueError(
                f"'{source.path}' was labelled at {source.size} pixels, but '{video}' has frames "
                f"of {size}. Pass the original"
            )


def _match_names(
    files: Sequence[str], paths: Sequence[Path], relative: Sequence[str]
) -> list[tuple[int, int]]:
    """Return (frame, row) pairs in which one path ends in the other."""
    absolute = ["/" + _strip_suffixes(path.absolute().as_posix()) for path in paths]
    by_name = defaultdict(list)
    for frame, path in enumerate(paths):
        by_name[_strip_suffixes(path.name)].append(frame)
    pairs = [(f, row) for row, file in enumerate(files) for f in by_name[file.rpartition("/")[2]]]
    return [(f, row) for f, row in pairs if absolute[f].endswith(files[row])] or [
        (f, row) for f, row in pairs if files[row].endswith(relative[f])
    ]
