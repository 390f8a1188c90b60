"""Frames of a video or of folders of images or clips, with their annotations."""

import math
from collections.abc import Iterable, Sequence
from fnmatch import fnmatchcase
from pathlib import Path

import numpy as np

from components.data.formats.detect_format import read_labels
from components.data.formats.labels import Labels, from_dense, keypoint_indices, to_dense
from components.data.media.bit_depth import sample_indices
from components.data.media.damaged_images import check_images, describe_damage
from components.data.media.recording import Recording
from components.data.media.resize import (
    Crop,
    check_crop,
    fit_affine,
    fit_image,
    fit_size,
    source_window,
    to_normalized,
)
from components.data.media.skipped_files import MAX_LISTED_FILES, report_skipped
from components.data.media.transparency import find_background
from components.data.media.video import VideoReader
from components.data.sources.find_clips import (
    clips_from_table,
    describe_frames,
    find_clips,
    frame_path,
    warn_of_unmatched,
)
from components.data.sources.label_matching import match_frames, strip_suffixes
from registry.config.options import format_option
from registry.findings import Finding, warn, with_origin
from registry.framing import Framing
from registry.image_size import ImageSize, as_pair, aspect_of
from registry.io.folders import LeftOut
from registry.runtime.progress import track_progress, write_line
from registry.type_aliases import Array

OPEN_VIDEOS = 8  # file handles kept open if frames do not fit into memory


class FileFrames:
    """Frames of the clips below `root` that pass the filters; arguments as of `datasets/frames`.

    It has the methods of `components.data.store.reader.FrameStore`, which reads prepared sets.

    Attributes:
        lengths: (C,) number of frames of each clip.
        skipped_clips: names of those with fewer than `shortest` frames, which are left out.
        labelled: positions, among the frames of all clips, of those with keypoints.
        damage: a finding for each file that is left out, or read only in part.
        skipped_notes: lines on the files that are neither images nor videos.
    """

    damage: Sequence[Finding] = ()
    skipped_notes: Sequence[str] = ()

    def __init__(
        self,
        root: Path,
        image_size: ImageSize,
        *,
        shortest: int,
        include: Sequence[str],
        exclude: Sequence[str],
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
        left_out = LeftOut(OSError)
        clips = (
            clips_from_table(root, annotations, clip_columns)
            if annotations and clip_columns
            else find_clips(root, left_out=left_out)
        )
        if not (annotations and clip_columns):  # or the table has chosen the files
            tables = [Path(annotations), root / Path(annotations).name] if annotations else []
            files = [path for clip in clips for path in clip.files]
            self.skipped_notes = report_skipped(
                root, [*tables, *files, *map(Path, left_out.errors)]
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
        names = [clip.name for clip in clips]
        warn_of_unmatched(
            include, exclude, lambda text: any(fnmatchcase(n, text) for n in names), root, names
        )
        frame_bytes = 3 * math.prod(as_pair(image_size))
        check_images([image for clip in selected for image in clip.images], left_out)
        found = self._index_clips(selected, shortest, cache_mb * 2**20 // frame_bytes, left_out)
        if not self._clips:
            left_out.raise_first()
            raise ValueError(
                f"datasets/frames: '{selected[0].files[0]}' has 1 frame; a pair needs "
                "two. Use pair='same', videos, or folders of frames."
            )
        self._report_damage(left_out)
        if crop is not None:
            check_crop(crop, self._clips[0].size_of(0), "datasets/frames: crop")
        self.keypoint_names: tuple[str, ...] = ()
        self.edges: tuple[tuple[int, ...], ...] = ()
        self._rows: dict[int, int] = {}  # row of the annotations, by frame
        if annotations:
            is_filtered = bool(include or exclude or self.skipped_clips or left_out.errors)
            self._read_labels(annotations, root, is_filtered, found)
            self.keypoint_names, self.edges = self._labels.names, self._labels.edges
        if edges:
            self.edges = tuple(keypoint_indices(self.keypoint_names, edge) for edge in edges)
        self.flip_pairs = tuple(keypoint_indices(self.keypoint_names, pair) for pair in flip_pairs)
        self.labelled = np.array(sorted(self._rows), np.int64)

    def _report_damage(self, left_out: LeftOut) -> None:
        findings = list(map(describe_damage, left_out.errors.values()))
        for finding in findings[:MAX_LISTED_FILES]:
            write_line(finding)
        if len(findings) > MAX_LISTED_FILES:
            write_line(f"left out: {len(findings) - MAX_LISTED_FILES} more damaged files")
        for clip in self._clips:
            if clip.reader is not None and clip.reader.missing:  # the reader has warned
                message = "left out: at least {count} frames of '{path}', which is damaged"
                values = {"count": clip.reader.missing, "path": clip.path}
                findings.append(Finding("damaged_video", message, "warning", **values))
        self.damage = findings

    def _read_labels(
        self, file: str, root: Path, is_filtered: bool, found: list[Recording]
    ) -> None:
        """Read the labels, and find the one row of each labelled frame.

        They are matched with the clips as ``found``, since a frame's number counts damaged images.
        """
        labels, sizes = read_labels(file).without_boxes(), self.lengths.tolist()
        for note in labels.notes:
            warn(with_origin(note, "datasets/frames", "label_note"), stacklevel=4)
        recordings = [describe_frames(clip, [root], length) for clip, length in zip(found, sizes)]
        labels = match_frames(labels, file, recordings, "datasets/frames", is_partial=is_filtered)
        self._labels = _concatenate_individuals(labels)
        positions = [{path: t for t, path in enumerate(clip.files)} for clip in self._clips]
        for (clip, number), rows in self._labels.rows_by_place().items():
            is_whole = found[clip] is self._clips[clip]
            t = number if is_whole else positions[clip].get(found[clip].images[number])
            if t is None:
                continue
            if len(rows) > 1:
                raise ValueError(
                    f"datasets/frames: '{file}' has {len(rows)} individuals in "
                    f"'{frame_path(self._clips[clip], t)}', and a sample has one. Crop each "
                    "animal with `keypoint-zoo prepare video VIDEO --set "
                    f"{format_option('annotations', file)}`."
                )
            self._rows[int(self._starts[clip]) + t] = rows[0]

    def _index_clips(
        self, clips: list[Recording], shortest: int, limit: int, left_out: LeftOut
    ) -> list[Recording]:
        """Count the readable frames, and return the clips that are used, as they were given."""
        self._clips: list[Recording] = []
        self.skipped_clips: list[str] = []
        self._cache: list[Array | None] | None = []  # one entry per frame; None: too many frames
        lengths, used = [], []
        for found in clips:
            paths = [path for path in found.files if str(path) not in left_out.errors]
            if not paths:
                continue
            is_whole = len(paths) == len(found.files)
            clip = found if is_whole else Recording(found.path, paths, name=found.name)
            with left_out.trying(paths[0], announce=False):
                length, resized = self._count_frames(clip, limit)
                if length < shortest:
                    self.skipped_clips.append(clip.name)
                    continue
                self._clips.append(clip)
                used.append(found)
                lengths.append(length)
                if self._cache is not None:
                    self._cache += resized
        self.lengths: Array = np.array(lengths, np.int64)
        self._starts = np.cumsum(self.lengths) - self.lengths
        return used

    def _count_frames(self, clip: Recording, limit: int) -> tuple[int, list[Array | None]]:
        """Return a clip's length, and the frames decoded on the way if all fit into the cache."""
        length = 0
        resized: list[Array | None] = []
        frames: Iterable[Array | None] = [None] * len(clip.images)
        if not clip.images:
            frames = track_progress(clip, clip.expected_length or None, f"reading {clip.path.name}")
        for frame in frames:
            length += 1
            if self._cache is None or len(self._cache) + length > limit:
                self._cache = None
            else:
                resized.append(None if frame is None else self._resize(frame))
        return length, resized

    def names(self) -> list[str]:
        """Return the names of all clips."""
        return [clip.name for clip in self._clips]

    def name(self, clip: int) -> str:
        """Return the name of a clip."""
        return self._clips[clip].name

    def frame_name(self, clip: int, t: int) -> str:
        """Return the name of a frame within its clip."""
        return strip_suffixes(frame_path(self._clips[clip], t).name)

    def _resize(self, image: Array) -> Array:
        check_crop(self._crop, (image.shape[1], image.shape[0]), "datasets/frames: crop")
        return fit_image(image, self._image_size, self._fit, self._crop)[0]

    def list_files(self) -> list[Path]:
        """Return the video or the images of each clip."""
        return [file for clip in self._clips for file in clip.files]

    def describe_framing(self) -> Framing:
        """Return how its frames are made; see :mod:`registry.framing`."""
        record: Framing = {"fit": self._fit}
        clips = sample_indices(len(self._clips))
        if self._crop is not None:
            record["crop"] = list(self._crop)
            size, *other_sizes = {self.original_size(clip, 0) for clip in clips}
            if not other_sizes:
                record["frame_size"] = [int(side) for side in size]
        files = self.list_files()
        sample = [files[index] for index in sample_indices(len(files))] if files else []
        if background := find_background(sample):
            record["background"] = background
        return record

    def image(self, clip: int, t: int) -> Array:
        """Return a frame (H, W, 3), uint8 RGB."""
        frame = int(self._starts[clip]) + t
        if self._cache and (cached := self._cache[frame]) is not None:
            return cached.copy()
        image = self._resize(self._read(clip, t))
        if self._cache:
            self._cache[frame] = image.copy()
        return image

    def _read(self, clip: int, t: int) -> Array:
        if (reader := self._clips[clip].reader) is not None:
            self._recent = [r for r in self._recent if r is not reader] + [reader]
            if len(self._recent) > OPEN_VIDEOS:
                self._recent.pop(0).close()
        return self._clips[clip].read(t)

    def picture(self, clip: int, t: int) -> Array:
        """Return what `image` shows, with the resolution and the proportions of its file."""
        aspect = aspect_of(self._image_size)
        window = source_window(self.original_size(clip, t), self._fit, self._crop, aspect)
        return fit_image(self._read(clip, t), (window[3], window[2]), "stretch", window)[0]

    def picture_size(self, clip: int, t: int) -> tuple[int, int]:
        """Return width and height of `picture`."""
        width, height = self.size(clip, t).astype(int).tolist()
        return width, height

    def original_size(self, clip: int, t: int) -> tuple[int, int]:
        """Return (width, height) of a frame in its file."""
        if (clip, t) not in self._sizes:
            self._sizes[clip, t] = self._clips[clip].size_of(t)
        return self._sizes[clip, t]

    def size(self, clip: int, t: int) -> Array:
        """Return width and height (2,) float32, in original pixels, of what a frame shows."""
        return fit_size(
            self.original_size(clip, t), self._fit, self._crop, aspect_of(self._image_size)
        )

    def points(self, clip: int, t: int) -> tuple[Array, Array]:
        """Return the keypoints of a frame (J, 2) and which of them are annotated (J,)."""
        row = self._rows.get(int(self._starts[clip]) + t)
        if row is None:
            j = len(self.keypoint_names)
            return np.full((j, 2), np.nan, np.float32), np.zeros(j, bool)
        affine = fit_affine(
            self.original_size(clip, t), self._fit, self._crop, aspect_of(self._image_size)
        )
        xy = to_normalized(self._labels.xy[row], affine)
        return xy, np.isfinite(xy[:, 0])


def _concatenate_individuals(labels: Labels) -> Labels:
    """Return one row per frame, with keypoints named ``<individual>_<keypoint>``.

    Labels with one instance per frame, or with unidentified instances, are returned unchanged.
    """
    if len(np.unique(labels.frame_ids)) == len(labels) or (labels.individual_ids < 0).any():
        return labels
    labels, count = labels.select(range(len(labels))), len(labels.names)
    used = list(dict.fromkeys(labels.individual_ids.tolist()))
    return from_dense(
        (f"{labels.individuals[k]}_{name}" for k in used for name in labels.names),
        labels.frames,
        to_dense(labels)[0][:, used].reshape(len(labels.frames), 1, -1, 2),
        edges=tuple(
            (a + k * count, b + k * count) for k in range(len(used)) for a, b in labels.edges
        ),
        places=labels.places,
    )


def _matches(name: str, patterns: Sequence[str]) -> bool:
    return any(fnmatchcase(name, pattern) for pattern in patterns)
