"""Read the clips, frames and keypoints of a prepared set; `database` describes its format."""

import json
import math
import os
import re
import sqlite3
from collections.abc import Iterator, Sequence
from functools import cached_property
from pathlib import Path
from typing import Any

import cv2
import numpy as np
from numpy.typing import ArrayLike, NDArray

from components.data.formats.detect_format import read_labels
from components.data.formats.labels import Labels, make_labels
from components.data.formats.mirror_symmetry import flip_pairs_from_names
from components.data.media.bit_depth import sample_indices
from components.data.media.files import is_video
from components.data.media.images import read_frame
from components.data.media.resize import (
    DEFAULT_CROP_SCALE,
    Crop,
    fit_affine,
    fit_image,
    to_normalized,
)
from components.data.media.transparency import find_background
from components.data.media.video import VideoReader
from components.data.motion.background import Background
from components.data.sources.find_clips import warn_of_unmatched
from components.data.sources.instance_crops import INSTANCE_CLIPS
from components.data.sources.label_corrections import correct_labels
from components.data.sources.label_matching import RecordingFrames, match_frames, stated_names
from components.data.store import originals
from components.data.store.database import (
    INCOMPLETE_MESSAGE,
    STORE_FILE,
    connect,
    is_prepared,
    parse_points,
    prepare_hint,
    read_about,
)
from components.data.store.subject_tables import decode_mask
from registry.framing import SUBJECT_KEY, Framing
from registry.image_size import ImageSize, as_pair
from registry.migrations.sets import UNNAMED_FINDER, UNRECORDED_SUPERVISION
from registry.runtime import shell
from registry.subjects import FILE_FINDER, MOTION_FINDER, STUDENT_FINDER, TRACKED_FINDER, UNKNOWN
from registry.type_aliases import Array

__all__ = ["STORE_FILE", "FrameStore", "is_prepared", "prepare_hint"]


AUTOCROP_READERS = ("video", "deeplabcut")
INSTANCE_READERS = ("coco", "imglab", "yolo")  # their frames are named <row>_<stem>
WINDOW = '"left", top, width, height'  # the columns of a frame's crop
MAX_DETAIL_SIZE = 2048  # pixels per side
MAX_CACHE_BYTES = 256 * 2**20  # decoded images are cached only if all of them fit


class FrameStore:
    """Frames of the clips of a prepared set that pass the filters.

    Opens in constant time per clip and holds 12 bytes per clip; images, names and points are read
    on demand.

    Args:
        root: the folder.
        image_size: side, or (height, width), to which `image` stretches the stored squares; 0
            keeps their size.
        split: keep the clips of this split, or of these; all if None.
        include: keep clips whose name matches one of these patterns, or all.
        exclude: drop clips whose name matches one of these patterns.
        annotations: file of keypoints, in original pixels, that replace those in the set;
            its images are named ``<clip>/<frame>``, and may have several instances each.
        cache: keep the decoded images in memory if all of them fit.
        max_cache_bytes: the memory for that, of which at most `MAX_CACHE_BYTES` are used.

    Attributes:
        about: the set's metadata, by key.
        lengths: (C,) number of frames of each clip.
        label_notes: what was left out of `annotations` or changed; None without that file.

    Raises:
        OSError: the file cannot be opened.
        ValueError: the set is incomplete or damaged, or no clip passes the filters.
    """

    def __init__(
        self,
        root: str | os.PathLike[str],
        image_size: ImageSize = 0,
        *,
        split: str | Sequence[str] | None = None,
        include: Sequence[str] = (),
        exclude: Sequence[str] = (),
        annotations: str | None = None,
        cache: bool = True,
        max_cache_bytes: int = MAX_CACHE_BYTES,
    ) -> None:
        self.root, self.image_size = Path(root), image_size
        self._cache_bytes = min(max_cache_bytes, MAX_CACHE_BYTES) if cache else 0
        self._database: sqlite3.Connection | None = None
        self._pid = -1
        self._image_cache: dict[int, Array] = {}  # images by number
        self._row_cache: dict[tuple[str, int], tuple[Any, ...]] = {}  # their names, crops, points
        self.about = read_about(self._connect())
        if not self.about.get("complete"):
            raise ValueError(INCOMPLETE_MESSAGE.format(root))
        self.keypoint_names = tuple(self.about["names"])
        self.edges = tuple((a, b) for a, b in self.about["edges"])
        flip_pairs = tuple((a, b) for a, b in self.about["flip_pairs"])
        self.flip_pairs = flip_pairs or flip_pairs_from_names(
            self.keypoint_names, self._iter_poses()
        )
        conditions, values = ["1"], list[str]()
        if split is not None:
            splits = [split] if isinstance(split, str) else list(split)
            conditions.append(f"split IN ({', '.join('?' * len(splits))})")
            values += splits
        for patterns, negated in ((include, ""), (exclude, "NOT ")):
            if patterns:
                conditions.append(f"{negated}({' OR '.join(['name GLOB ?'] * len(patterns))})")
                values += [pattern.replace("[!", "[^") for pattern in patterns]
        where = " AND ".join(conditions)
        clips = self._query(
            f"SELECT number, first, frames FROM clips WHERE {where} ORDER BY number",
            values,
        )
        dtype = np.dtype([("number", "u4"), ("first", "i8"), ("frames", "u4")])
        self._clips = np.fromiter(clips, dtype)
        if not len(self._clips):
            splits = list(map(repr, self.list_splits()))
            raise ValueError(
                f"no clip of '{root}' has split={split!r}, include={tuple(include)} and "
                f"exclude={tuple(exclude)}. Its splits are {', '.join(splits)}."
            )
        if include or exclude:
            names = [name for (name,) in self._query("SELECT name FROM clips LIMIT 5")]
            warn_of_unmatched(include, exclude, self._has_match, root, names)
        self.lengths: Array = self._clips["frames"].astype(np.int64)
        self._labels: tuple[Labels, dict[int, list[int]]] | None = None
        self._image_files: dict[Path, dict[str, list[Path]]] = {}  # by folder and stem
        self.label_notes: list[str] | None = None
        if annotations:
            self._annotate(annotations)

    def _iter_poses(self) -> Iterator[Array]:
        """Yield the stored poses (J, 2) of all splits, in pixels, with NaN for missing points."""
        for (points,) in self._query("SELECT points FROM frames WHERE points IS NOT NULL"):
            yield parse_points(points)

    def _has_match(self, pattern: str) -> bool:
        query = "SELECT 1 FROM clips WHERE name GLOB ? LIMIT 1"
        return bool(list(self._query(query, [pattern.replace("[!", "[^")])))

    def _annotate(self, file: str) -> None:
        """Read keypoints from a file, and map frame numbers to its rows."""
        labels, names = read_labels(file).without_boxes(), self.names()
        if self.about.get("reader") == "sleap":
            labels = _name_by_track(labels, {name.rpartition("/")[2] for name in names})
        # A row that does not name a repeated frame's clip is meant for the frame's first copy.
        names_copies = any(INSTANCE_CLIPS in name for name in labels.frames)
        copies = {} if names_copies else self.repeated_clips()
        clips = [clip for clip in range(len(names)) if clip not in copies]
        recordings = [
            RecordingFrames(self.root / names[clip], names[clip], self.frame_names(clip))
            for clip in clips
        ]
        labels = match_frames(labels, file, recordings, str(self.root))
        rows_by_view = {(clips[k], t): rows for (k, t), rows in labels.rows_by_place().items()}
        view_of = {row: view for view, rows in rows_by_view.items() for row in rows}

        def size_of(row: int) -> tuple[int, int] | None:
            if row not in view_of:
                return None
            size = self.recording_size(view_of[row][0])
            if size is None and self.has_whole_frames and self.about["fit"] == "stretch":
                return self.window(*view_of[row])[2:]
            return size

        labels, self.label_notes = correct_labels(
            labels, file, size_of, lambda row: self.source_image(*view_of[row])
        )
        first = self._clips["first"].tolist()
        self._labels = labels, {first[clip] + t: rows for (clip, t), rows in rows_by_view.items()}
        self.keypoint_names, self.edges = labels.names, labels.edges
        self.flip_pairs = flip_pairs_from_names(labels.names, labels.xy)

    @property
    def crop_scale(self) -> float | None:
        """Side of the crops relative to the subject's length; None without autocropping."""
        options: dict[str, Any] = self.about.get("options", {})
        is_autocropped = options.get("autocrop", True)
        if self.about.get("reader") not in AUTOCROP_READERS or not is_autocropped:
            return None
        return float(options.get("crop_scale", DEFAULT_CROP_SCALE))

    @property
    def shows_subjects(self) -> bool:
        """False if its finder has seen no subject in any clip, and has kept the whole frames."""
        clips = range(len(self._clips) if self.crop_scale else 0)
        return not clips or not all(self.finding(clip).get("no_subject") for clip in clips)

    @property
    def has_whole_frames(self) -> bool:
        """Whether the set holds the user's own frames or images, and no crops around a subject."""
        is_own = self.about.get("reader") in (*AUTOCROP_READERS, "images")
        return is_own and self.crop_scale is None

    def describe_fit(self) -> Framing:
        """Return how its frames were padded or cropped; nothing if it holds stretched crops."""
        fit = self.about.get("fit", "stretch")
        if fit == "stretch":
            return {"fit": fit} if self.has_whole_frames else {}
        record: Framing = {"fit": fit}
        if fit == "pad":
            record["padding"] = "edge"
        height, width = as_pair(self.image_size)
        if height != width:
            record["square"] = True
        return record

    def describe_framing(self) -> Framing:
        """Return `describe_fit`, the finder, the subject, and the background of any originals."""
        record = self.describe_fit()
        views = self.locate(sample_indices(int(self.lengths.sum())))
        files = (self.source_image(*view) for view in views)
        recordings = [Path(self.file(clip)) for clip in dict(views)]
        videos = [file for file in recordings if file.is_file() and is_video(file)]
        if background := find_background([*filter(None, files), *videos]):
            record["background"] = background
        return record | self.describe_finder() | self._describe_subject()

    @property
    def has_images(self) -> bool:
        """Whether the set holds images, and not only poses."""
        return self.checksum(0, 0) is not None

    def repeated_clips(self) -> dict[int, int]:
        """Return, for each clip that repeats whole frames of another one, that other clip.

        These are the clips ``<recording>/instances/*``, which hold the further animals of a frame.
        """
        names = self.names() if self.has_whole_frames else []
        clips = {name: clip for clip, name in enumerate(names)}
        recordings = (name.rpartition(INSTANCE_CLIPS)[0] for name in names)
        return {
            clip: clips[name]
            for clip, name in enumerate(recordings)
            if name in clips and self.file(clip) == self.file(clips[name])
        }

    def __getstate__(self) -> dict[str, Any]:
        return {**self.__dict__, "_database": None, "_image_cache": {}, "_row_cache": {}}

    def keep(self, clips: Array) -> None:
        """Restrict the store to the clips at these positions."""
        self._clips, self.lengths = self._clips[clips], self.lengths[clips]

    def _connect(self) -> sqlite3.Connection:
        if self._database is None or self._pid != os.getpid():  # not shared after a fork
            self._database, self._pid = connect(self.root), os.getpid()
        return self._database

    def _query(self, query: str, values: Sequence[Any] = ()) -> Iterator[tuple[Any, ...]]:
        return self._connect().execute(query, values)

    def _number(self, clip: int, t: int) -> int:
        return int(self._clips["first"][clip]) + t

    def _frame_row(self, columns: str, clip: int, t: int) -> tuple[Any, ...]:
        return self._cached_row(
            f"SELECT {columns} FROM frames WHERE number = ?", self._number(clip, t)
        )

    def _frame_rows(self, columns: str, clip: int) -> Iterator[tuple[Any, ...]]:
        query = f"SELECT {columns} FROM frames WHERE number >= ? AND number < ? ORDER BY number"
        return self._query(query, [self._number(clip, t) for t in (0, int(self.lengths[clip]))])

    def _clip_text(self, column: str, clip: int) -> str:
        number = int(self._clips["number"][clip])
        return str(self._cached_row(f"SELECT {column} FROM clips WHERE number = ?", number)[0])

    def _clip_texts(self, column: str) -> list[str]:
        texts = dict(self._query(f"SELECT number, {column} FROM clips"))
        return [texts[number] or "" for number in self._clips["number"].tolist()]

    def locate(self, positions: ArrayLike) -> list[tuple[int, int]]:
        """Return the clip and the frame in it of each position among the frames of all clips."""
        positions, ends = np.asarray(positions, int), np.cumsum(self.lengths)
        clips = np.searchsorted(ends, positions, side="right")
        return list(zip(clips.tolist(), (positions - (ends - self.lengths)[clips]).tolist()))

    def _cached_row(self, query: str, number: int) -> tuple[Any, ...]:
        """Return one row; cached for small sets, as a query takes longer than copying a frame."""
        if (row := self._row_cache.get((query, number))) is None:
            row = next(self._query(query, (number,)))
            if self._fits_cache:
                self._row_cache[query, number] = row
        return row

    def name(self, clip: int) -> str:
        """Return the name of a clip."""
        return self._clip_text("name", clip)

    def names(self) -> list[str]:
        """Return the names of all clips."""
        return self._clip_texts("name")

    def file(self, clip: int) -> str:
        """Return the path of the recording that a clip was cut from."""
        return self._clip_text("file", clip)

    def list_splits(self) -> list[str]:
        """Return the names of all splits of the set."""
        return [split for (split,) in self._query("SELECT DISTINCT split FROM clips")]

    def identities(self) -> list[str]:
        """Return the identity of each clip's subject; the empty string if that is unknown."""
        return self._clip_texts("identity")

    def frame_name(self, clip: int, t: int) -> str:
        """Return the name of a frame within its clip."""
        return str(self._frame_row("name", clip, t)[0])

    def original_name(self, clip: int, t: int) -> str:
        """Return a name that all crops of a whole frame share within its recording."""
        name = self.frame_name(clip, t)
        return name.partition("_")[2] if self.about.get("reader") in INSTANCE_READERS else name

    def checksum(self, clip: int, t: int) -> int | None:
        """Return the CRC-32 of a stored image; None in a set of poses."""
        return self._frame_row("checksum", clip, t)[0]

    def frame_names(self, clip: int) -> list[str]:
        """Return `frame_name` for all frames of a clip."""
        return [name for (name,) in self._frame_rows("name", clip)]

    def image(self, clip: int, t: int) -> Array:
        """Return a frame (H, W, 3), uint8 RGB."""
        number = self._number(clip, t)
        if number not in self._image_cache:
            image = self._resize(self._decode(clip, t))
            if not self._fits_cache:
                return image
            self._image_cache[number] = image
        return self._image_cache[number].copy()

    def picture(self, clip: int, t: int) -> Array:
        """Return a frame at its stored resolution, with the proportions of its recording."""
        return fit_image(self._decode(clip, t), self.picture_size(clip, t)[::-1])[0]

    def picture_size(self, clip: int, t: int) -> tuple[int, int]:
        """Return width and height of `picture`."""
        size = self.size(clip, t)
        side = max(as_pair(self.about["image_size"]))
        width, height = np.rint(size * side / size.max()).clip(1).astype(int).tolist()
        return width, height

    def iter_images(self, clip: int, frames: Sequence[int]) -> Iterator[Array]:
        """Yield `image` for ascending frames of a clip, without caching them."""
        return map(self._resize, self._iter_decoded(clip, frames))

    def _resize(self, image: Array) -> Array:
        has_size = not self.image_size or image.shape[:2] == as_pair(self.image_size)
        return image if has_size else fit_image(image, self.image_size)[0]

    def detailed(self, clip: int, t: int) -> Array:
        """Return a frame at the resolution of its recording; as `image` if that is unavailable.

        Seeking in a video is inexact, so this takes the candidate whose foreground matches the
        stored frame best. Other animals that are masked in the stored frame are masked here too.

        Returns:
            (S, S, 3) with S from ``image_size`` to `MAX_DETAIL_SIZE`, uint8 RGB.
        """
        stored, window = self._decode(clip, t), self.window(clip, t)
        side = min(max(*as_pair(self.image_size), *window[2:]), MAX_DETAIL_SIZE)
        file, name = Path(self.file(clip)), self.frame_name(clip, t)
        candidates = originals.iter_candidates(file, name, window, stored)
        best = originals.restore_detail(stored, window, candidates, self.scene(clip), side)
        return self.image(clip, t) if best is None else best

    def open_video(self, clip: int) -> VideoReader:
        """Return the video that a clip was cut from, oriented like the stored frames.

        Raises:
            OSError: it is gone.
        """
        file, name = Path(self.file(clip)), self.frame_name(clip, 0)
        return originals.open_video(file, name, self.window(clip, 0), self._decode(clip, 0))

    def source_image(self, clip: int, t: int) -> Path | None:
        """Return the image file that a frame was cut from; None for a video's, or if it is gone.

        A folder that was given to `prepare` as a relative path starts at the working directory.
        """
        file, name = Path(self.file(clip)), self.frame_name(clip, t)
        if (file / name).is_file():
            return (file / name).absolute()
        # Instances of COCO, YOLO and imglab are named <row>_<stem>, without subfolder and suffix.
        if not (match := re.fullmatch(r"\d{6,}_(.+)", name)):
            return None
        if file not in self._image_files:
            self._image_files[file] = originals.index_images(file)
        if not (files := self._image_files[file].get(match[1])):
            return None
        return originals.find_original(
            sorted(files), read_frame, self.window(clip, t), self._decode(clip, t)
        )

    def source_frame(self, clip: int, t: int) -> Array | None:
        """Return the whole original frame (H, W, 3), uint8 RGB, to which `window` refers.

        It is None if the recording is gone, or has no frame that looks like the stored one; a crop
        in which other animals are masked looks like none.
        """
        stored, window = self._decode(clip, t), self.window(clip, t)
        file, name = Path(self.file(clip)), self.frame_name(clip, t)
        if (image := self.source_image(clip, t)) is not None:
            file, name = image.parent, image.name
        frames = originals.iter_candidates(file, name, window, stored)
        return originals.find_original(frames, np.asarray, window, stored)

    @cached_property
    def _fits_cache(self) -> bool:
        """Whether decoded images are cached: if all of them fit."""
        num_bytes = int(self.lengths.sum()) * 3 * math.prod(as_pair(self.image_size))
        return 0 < num_bytes <= self._cache_bytes

    def _decode(self, clip: int, t: int) -> Array:
        [image] = self._iter_decoded(clip, [t])
        return image

    def _iter_decoded(self, clip: int, frames: Sequence[int]) -> Iterator[Array]:
        for t, data in zip(frames, self._iter_encoded(clip, frames)):
            image = None if data is None else cv2.imdecode(np.frombuffer(data, np.uint8), 1)
            if image is None:
                problem = "has no image" if data is None else "is damaged"
                raise OSError(
                    f"frame {t} of '{self.name(clip)}' in '{self.root}' {problem}. "
                    f"`keypoint-zoo check-data {shell.quote(str(self.root))}` says more."
                )
            yield cv2.cvtColor(image, cv2.COLOR_BGR2RGB)

    def _iter_encoded(self, clip: int, frames: Sequence[int]) -> Iterator[bytes | None]:
        """Yield the JPEG or PNG file of ascending frames of a clip."""
        query = "SELECT image FROM frames WHERE number = ?"
        return (next(self._query(query, (self._number(clip, t),)))[0] for t in frames)

    def window(self, clip: int, t: int) -> Crop:
        """Return (left, top, width, height), in original pixels, of a frame's crop."""
        return self._frame_row(WINDOW, clip, t)

    def windows(self, clip: int) -> Array:
        """Return `window` for all frames of a clip, (T, 4)."""
        return np.array(list(self._frame_rows(WINDOW, clip)), np.float64)

    def scene(self, clip: int) -> Background | None:
        """Return the static background of a clip; None if it has not been estimated."""
        row = self._optional_row("scenes", "width, image", "clip", int(self._clips["number"][clip]))
        image = None if row is None else cv2.imdecode(np.frombuffer(row[1], np.uint8), 1)
        if row is None or image is None:
            return None
        rgb = cv2.cvtColor(image, cv2.COLOR_BGR2RGB)
        return Background(rgb, np.ones(rgb.shape[:2], np.uint8), 0.0, 0.0, row[0] / rgb.shape[1])

    def finding(self, clip: int) -> dict[str, Any]:
        """Return what the subject finder has said of a clip; nothing if there was none."""
        row = self._optional_row("findings", "record", "clip", int(self._clips["number"][clip]))
        return {} if row is None else dict(json.loads(row[0]))

    def _findings(self) -> list[dict[str, Any]]:
        return list(filter(None, map(self.finding, range(len(self._clips)))))

    def subject_mask(self, clip: int, t: int, size: ImageSize | None = None) -> Array | None:
        """Return the finder's mask of a frame, (H, W) float32 from 0 to 1; None without one.

        It shows the same as `image`, at its size unless another is given.
        """
        png = self.subject_png(clip, t)
        return None if png is None else decode_mask(png, as_pair(size or self.image_size)[::-1])

    def subject_png(self, clip: int, t: int) -> bytes | None:
        """Return `subject_mask` as it is stored."""
        row = self._optional_row("subjects", "mask", "frame", self._number(clip, t))
        return None if row is None else row[0]

    def camera_step(self, clip: int, t: int) -> Array | None:
        """Return the homography (3, 3) of the background from the previous frame, if it is known.

        It maps pixels of the original frames. A static camera has none.
        """
        row = self._optional_row("subjects", "camera", "frame", self._number(clip, t))
        return None if row is None or row[0] is None else np.frombuffer(row[0], "<f8").reshape(3, 3)

    @property
    def finders(self) -> list[str]:
        """The names of the subject finders that have cropped its clips."""
        if self.crop_scale is None:
            return []
        return sorted({finding["finder"] for finding in self._findings()}) or [UNNAMED_FINDER]

    @property
    def supervision(self) -> list[str]:
        """The labels, or the models trained on labels, that its masks come from."""
        sources = {finding.get("supervision", "") for finding in self._findings()}
        sources |= {UNRECORDED_SUPERVISION.get(finder, "") for finder in self.finders}
        return sorted(filter(None, sources))

    def describe_finder(self) -> Framing:
        """Return the ``finder`` that crops a recording like its clips; nothing for ``auto``."""
        names = self.finders
        chosen = self.about.get("options", {}).get("finder")
        if STUDENT_FINDER in names and not chosen:
            return {"finder": {"type": STUDENT_FINDER}}
        if FILE_FINDER in names or (TRACKED_FINDER in names and not chosen):
            return {"finder": {"type": TRACKED_FINDER}}  # the files are of no other recording
        defaults = {TRACKED_FINDER, STUDENT_FINDER}  # these may have left all clips to another
        if names and chosen and (chosen.get("type") not in defaults or defaults & {*names}):
            return {"finder": dict(chosen)}
        findings = self._findings()
        is_static = findings and not any(finding.get("camera_moves") for finding in findings)
        # That crops a static camera's clips alike, and also serves a moving one.
        if len(names) != 1 or (names == [MOTION_FINDER] and is_static):
            return {}
        return {"finder": {"type": names[0]}}

    def _describe_subject(self) -> Framing:
        """Return the ``subject`` of its clips: their classes, and what the user has chosen."""
        findings = self._findings()
        subject: dict[str, Any] = {}
        if any("class" in finding for finding in findings):
            subject["classes"] = sorted({finding.get("class", UNKNOWN) for finding in findings})
        if choices := [finding["choice"] for finding in findings if "choice" in finding]:
            subject["choice"] = choices[0]
        return {SUBJECT_KEY: subject} if subject else {}

    def recording_size(self, clip: int) -> tuple[int, int] | None:
        """Return (width, height) of a clip's original frames; None if unknown or not constant."""
        number = int(self._clips["number"][clip])
        for table in ("sizes", "scenes"):
            if (row := self._optional_row(table, "width, height", "clip", number)) is not None:
                return row[0], row[1]
        return None

    def recording_timestamps(self, clip: int) -> NDArray[np.float64] | None:
        """Return the seconds of all frames of a clip's recording; None if it has no stored times.

        Frame `t` of the clip is frame ``int(frame_name(clip, t))`` of the recording.
        """
        row = self._optional_row("timestamps", "seconds", "file", self.file(clip))
        return None if row is None else np.frombuffer(row[0], "<f8").astype(np.float64)

    def recording_digest(self, clip: int) -> str | None:
        """Return the digest that a clip's recording had when it was prepared; None if unknown."""
        row = self._optional_row("recordings", "digest", "file", self.file(clip))
        return None if row is None else str(row[0])

    def _optional_row(
        self, table: str, columns: str, key: str, value: int | str
    ) -> tuple[Any, ...] | None:
        """Return a row of one of `OPTIONAL_TABLES`; None if the row or the table is absent."""
        if not list(self._query("SELECT 1 FROM sqlite_master WHERE name = ?", (table,))):
            return None
        return next(self._query(f"SELECT {columns} FROM {table} WHERE {key} = ?", (value,)), None)

    def size(self, clip: int, t: int) -> Array:
        """Return width and height (2,) float32, in original pixels, of a frame's crop."""
        return np.array(self.window(clip, t)[2:], np.float32)

    def instances(self, clip: int, t: int) -> Array:
        """Return the keypoints (N, J, 2) float32 of all labelled instances of a frame.

        They are in [-1, 1] of the frame's window, and NaN where one is missing. An instance without
        any keypoint does not count, and N is 0 in a frame without labels.
        """
        *window, points = self._frame_row(f"{WINDOW}, points", clip, t)
        if self._labels:
            xy = self._labels[0].xy[self._labels[1].get(self._number(clip, t), [])]
        else:
            xy = (
                parse_points(points)[None] if points else np.empty((0, len(self.keypoint_names), 2))
            )
        xy = to_normalized(xy, fit_affine((0, 0), crop=tuple(window)))
        return xy[np.isfinite(xy).any(axis=(1, 2))]

    def points(self, clip: int, t: int) -> tuple[Array, Array]:
        """Return the keypoints of a frame (J, 2) and which of them are annotated (J,).

        Raises:
            ValueError: the frame has several instances; `instances` returns them.
        """
        instances = self.instances(clip, t)
        if len(instances) > 1:
            raise ValueError(
                f"'{self.root}': the labels have {len(instances)} individuals in "
                f"'{self.name(clip)}/{self.frame_name(clip, t)}', and a sample has one. Crop each "
                "animal with `keypoint-zoo prepare video VIDEO --set annotations=FILE`."
            )
        xy = instances[0] if len(instances) else np.full(instances.shape[1:], np.nan, np.float32)
        return xy, np.isfinite(xy[:, 0])

    @cached_property
    def labelled(self) -> Array:
        """Positions, among the frames of all clips, of those with keypoints."""
        if self._labels:
            numbers = np.array(sorted(self._labels[1]), np.int64)
        else:
            rows = self._query("SELECT number FROM frames WHERE points IS NOT NULL ORDER BY number")
            numbers = np.fromiter((number for (number,) in rows), np.int64)
        ends = np.cumsum(self.lengths)
        clip = np.searchsorted(self._clips["first"], numbers, side="right") - 1
        inside = (clip >= 0) & (numbers < (self._clips["first"] + self.lengths)[clip])
        offset = numbers - self._clips["first"][clip]
        return (ends[clip] - self.lengths[clip] + offset)[inside]


def _name_by_track(labels: Labels, tracks: set[str]) -> Labels:
    """Put each row into ``video/track``, if the set has a clip for each track as that of SLEAP."""
    if not tracks.intersection(labels.individuals):
        return labels
    names = [name.rpartition("/") for name in stated_names(labels)]
    files = [
        "/".join(filter(None, (names[frame][0], track * (track in tracks), names[frame][2])))
        for frame, track in zip(labels.frame_ids.tolist(), labels.row_individuals)
    ]
    return make_labels(labels.names, files, labels.xy, edges=labels.edges, notes=labels.notes)


def read_prepared(root: str | os.PathLike[str], split: str | Sequence[str] | None = None) -> Labels:
    """Return the keypoints of a prepared set; pixels and sizes are relative to the crops.

    Raises:
        OSError: the file cannot be opened.
        ValueError: the set is incomplete or damaged, or has no keypoints in this split.
    """
    store = FrameStore(root, split=split)
    files, rows, windows = [], [], []
    count = len(store.keypoint_names)
    selected = set(store.names())
    query = (
        'SELECT clips.name, frames.name, "left", top, width, height, points FROM clips JOIN frames '
        "ON frames.number BETWEEN first AND first + frames - 1 WHERE points IS NOT NULL"
    )
    for clip, name, *window, points in connect(root).execute(query):
        if clip not in selected:
            continue
        files.append(f"{clip}/{name}")
        windows.append(window)
        rows.append(np.array(json.loads(points), np.float32).reshape(count, 3))
    if not rows:
        raise ValueError(f"'{root}' has no keypoints in split={split!r}.")
    points, corners = np.stack(rows), np.array(windows)
    return make_labels(
        store.keypoint_names,
        files,
        points[..., :2] - corners[:, None, :2],
        points[..., 2],
        corners[:, 2:],
        store.edges,
    )
