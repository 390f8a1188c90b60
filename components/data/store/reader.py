"""The prepared format: all frames of a data set as small images in one SQLite file.

A prepared set is a folder with ``frames.sqlite``; any SQLite program shows what is in it::

    about   key, value            JSON: format, reader, options, names, edges, ..., "complete" last
    clips   number, name, split, identity, file, first, frames
    frames  number, name, left, top, width, height, image, checksum, points
    skipped name, reason          what could not be read, or was left out
    scenes  clip, width, height, image   the empty scene behind what moves, if it is known

Frames of a clip have consecutive numbers from ``first`` on. ``image`` is a square JPEG or PNG that
shows the rectangle (left, top, width, height) of the original picture, ``checksum`` its CRC-32;
``points`` is JSON, a row [x, y, flag] per keypoint in pixels of the original picture, centres at
integers, with COCO's flags, or NULL where nothing is annotated. Sets of poses have no images. A
scene's image is a small picture of the whole original, which has this width and height.
"""

from __future__ import annotations

import contextlib
import json
import os
import sqlite3
from collections.abc import Iterator, Sequence
from functools import cached_property
from pathlib import Path
from typing import Any

import cv2
import numpy as np
from numpy.typing import NDArray

from components.data.formats.annotations import MISSING, Annotations, make_annotations
from components.data.formats.penn_300w import flip_pairs_from_names
from components.data.formats.pose_files import read_annotations
from components.data.media.resize import ROOM, Crop, fit_affine, fit_image, to_normalized
from components.data.media.video import VideoReader, read_image
from components.data.motion.background import Background
from components.data.sources.file_frames import match_annotation_rows
from registry.roles import READERS

Array = NDArray[Any]

FILE = "frames.sqlite"
FORMAT = 1
FOLLOWING = ("video", "deeplabcut")  # readers that crop to what moves
RIMS = 0.01  # of the animal: what differs beside hidden neighbours; 5 % or more if it moved
FINEST = 2048  # pixels, of the side
ALIKE = 6  # levels of brightness; 3 at most in the same frame, 12 or more if something moved
KEPT = 256 * 2**20  # bytes of decoded images that are kept in memory, if all of them fit
# apart from the others, because sets that were prepared before it existed can still grow
SCENES = (
    "CREATE TABLE IF NOT EXISTS scenes "
    "(clip INTEGER PRIMARY KEY, width INTEGER, height INTEGER, image BLOB)"
)
INCOMPLETE = (
    "'{}' is not complete: its preparation was interrupted. Run the same command again to continue."
)
TABLES = """
CREATE TABLE about (key TEXT PRIMARY KEY, value TEXT) WITHOUT ROWID;
CREATE TABLE clips (number INTEGER PRIMARY KEY, name TEXT UNIQUE, split TEXT, identity TEXT,
                    file TEXT, first INTEGER, frames INTEGER);
CREATE TABLE frames (number INTEGER PRIMARY KEY, name TEXT, "left" INTEGER, top INTEGER,
                     width INTEGER, height INTEGER, image BLOB, checksum INTEGER, points TEXT);
CREATE TABLE skipped (name TEXT, reason TEXT);
CREATE INDEX skipped_name ON skipped (name);
"""


def is_prepared(root: str | os.PathLike[str]) -> bool:
    """Return whether a folder is a prepared set, complete or not."""
    return Path(root, FILE).is_file()


def prepare_hint(root: str | os.PathLike[str]) -> str:
    """Return the command that makes a set that is missing, or '' if its name says nothing."""
    name = Path(root).name
    if f"readers/{name}" not in READERS.names():
        return ""
    return (
        f"Run `keypoint-zoo prepare {name} --raw FOLDER --out {root}`, where FOLDER is what you "
        f"downloaded; `keypoint-zoo prepare --list {name}` says from where."
    )


def connect(root: str | os.PathLike[str]) -> sqlite3.Connection:
    """Open a prepared set for reading; one connection per process.

    Raises:
        OSError: the file cannot be opened.
        ValueError: it is incomplete, damaged or of another format.
    """
    path = Path(root, FILE).absolute()
    try:
        # read-only; a server's threads take turns
        uri = f"{path.as_uri()}?mode=ro"
        database = sqlite3.connect(uri, uri=True, check_same_thread=False)
        [found] = database.execute("SELECT value FROM about WHERE key = 'format'").fetchone() or [0]
    except sqlite3.OperationalError as error:
        if path.with_name(f"{FILE}-journal").exists():
            raise ValueError(INCOMPLETE.format(root)) from error
        raise OSError(f"'{path}' cannot be read: {error}.") from error
    except sqlite3.DatabaseError as error:
        raise ValueError(f"'{path}' is damaged ({error}). Prepare the set again.") from error
    if int(found) != FORMAT:
        raise ValueError(
            f"'{path}' has format {found}, this version reads {FORMAT}. Prepare the set again."
        )
    return database


class FrameStore:
    """Frames of the clips of a prepared set that pass the filters.

    Opens in constant time per clip and holds 12 bytes per clip; images, names and points are read
    when they are asked for.

    Args:
        root: the folder.
        image_size: side of the images that `image` returns.
        split: keep the clips of this split, or of these; all if None.
        include: keep clips whose name matches one of these patterns, or all.
        exclude: drop clips whose name matches one of these patterns.
        annotations: file of keypoints, in original pixels, that count instead of those in the set;
            its images are named ``<clip>/<frame>``.

    Attributes:
        about: what is recorded about the set, by key.
        lengths: (C,) number of frames of each clip.

    Raises:
        OSError: the file cannot be opened.
        ValueError: the set is incomplete or damaged, or no clip passes the filters.
    """

    def __init__(
        self,
        root: str | os.PathLike[str],
        image_size: int = 0,
        *,
        split: str | Sequence[str] | None = None,
        include: Sequence[str] = (),
        exclude: Sequence[str] = (),
        annotations: str | None = None,
    ) -> None:
        self.root, self.image_size = Path(root), image_size
        self._database: sqlite3.Connection | None = None
        self._pid = -1
        self._kept: dict[int, Array] = {}  # images by number
        self._answers: dict[tuple[str, int], tuple[Any, ...]] = {}  # their names, crops, points
        rows = self._rows("SELECT key, value FROM about")
        self.about: dict[str, Any] = {key: json.loads(value) for key, value in rows}
        if not self.about.get("complete"):
            raise ValueError(INCOMPLETE.format(root))
        self.keypoint_names = tuple(self.about["names"])
        self.edges = tuple((a, b) for a, b in self.about["edges"])
        stated = tuple((a, b) for a, b in self.about["flip_pairs"])
        self.flip_pairs = stated or flip_pairs_from_names(self.keypoint_names)
        chosen, values = ["1"], list[str]()
        if split is not None:
            splits = [split] if isinstance(split, str) else list(split)
            chosen.append(f"split IN ({', '.join('?' * len(splits))})")
            values += splits
        for patterns, negated in ((include, ""), (exclude, "NOT ")):
            if patterns:
                chosen.append(f"{negated}({' OR '.join(['name GLOB ?'] * len(patterns))})")
                values += [pattern.replace("[!", "[^") for pattern in patterns]
        found = self._rows(
            f"SELECT number, first, frames FROM clips WHERE {' AND '.join(chosen)} ORDER BY number",
            values,
        )
        kind = np.dtype([("number", "u4"), ("first", "i8"), ("frames", "u4")])
        self._clips = np.fromiter(found, kind)
        if not len(self._clips):
            splits = [repr(s) for (s,) in self._rows("SELECT DISTINCT split FROM clips")]
            raise ValueError(
                f"no clip of '{root}' has split={split!r}, include={tuple(include)} and "
                f"exclude={tuple(exclude)}. Its splits are {', '.join(splits)}."
            )
        self.lengths: Array = self._clips["frames"].astype(np.int64)
        self._labels: tuple[Annotations, dict[int, int]] | None = None
        if annotations:
            self._annotate(annotations)

    def _annotate(self, file: str) -> None:
        """Read keypoints from a file; its rows by number of the frame."""
        labels, paths = read_annotations(file), []
        numbers: list[int] = []
        for clip, name in zip(self._clips.tolist(), self.names()):
            first = clip[1]
            rows = self._rows(
                "SELECT number, name FROM frames WHERE number BETWEEN ? AND ?",
                (first, first + clip[2] - 1),
            )
            for number, frame in rows:
                numbers.append(number)
                paths.append(self.root / name / frame)
        rows_by_place = match_annotation_rows(
            labels, file, paths, [self.root], str(self.root), everything=True
        )
        self._labels = labels, {numbers[at]: row for at, row in rows_by_place.items()}
        self.keypoint_names, self.edges = labels.names, labels.edges
        self.flip_pairs = flip_pairs_from_names(labels.names)

    @property
    def room(self) -> float | None:
        """Side of the squares around what moves, in its lengths; None if it was not cropped so."""
        options: dict[str, Any] = self.about.get("options", {})
        if self.about.get("reader") not in FOLLOWING or not options.get("follow", True):
            return None
        return float(options.get("room", ROOM))

    def __getstate__(self) -> dict[str, Any]:
        return {**self.__dict__, "_database": None, "_kept": {}, "_answers": {}}

    def __del__(self) -> None:
        database = getattr(self, "_database", None)
        if database is not None and self._pid == os.getpid():
            database.close()

    def keep(self, clips: Array) -> None:
        """Use only these clips from now on, given by position."""
        self._clips, self.lengths = self._clips[clips], self.lengths[clips]

    def _rows(self, query: str, values: Sequence[Any] = ()) -> Iterator[tuple[Any, ...]]:
        if self._database is None or self._pid != os.getpid():  # not shared after a fork
            self._database, self._pid = connect(self.root), os.getpid()
        return self._database.execute(query, values)

    def _one(self, columns: str, clip: int, t: int) -> tuple[Any, ...]:
        number = int(self._clips["first"][clip]) + t
        return self._row(f"SELECT {columns} FROM frames WHERE number = ?", number)

    def _row(self, query: str, number: int) -> tuple[Any, ...]:
        """Return one row; of a small set only once, as asking takes longer than copying a frame."""
        if (row := self._answers.get((query, number))) is None:
            row = next(self._rows(query, (number,)))
            if self._few:
                self._answers[query, number] = row
        return row

    def name(self, clip: int) -> str:
        """Return the name of a clip."""
        number = int(self._clips["number"][clip])
        return str(self._row("SELECT name FROM clips WHERE number = ?", number)[0])

    def names(self) -> list[str]:
        """Return the names of all clips."""
        kept = set(self._clips["number"].tolist())
        rows = self._rows("SELECT number, name FROM clips ORDER BY number")
        return [name for number, name in rows if number in kept]

    def file(self, clip: int) -> str:
        """Return the path of the recording that a clip was cut from."""
        number = int(self._clips["number"][clip])
        return str(next(self._rows("SELECT file FROM clips WHERE number = ?", (number,)))[0])

    def identities(self) -> list[str]:
        """Return who or what is seen in each clip; the empty string if that is unknown."""
        kept = set(self._clips["number"].tolist())
        rows = self._rows("SELECT number, identity FROM clips ORDER BY number")
        return [identity or "" for number, identity in rows if number in kept]

    def frame_name(self, clip: int, t: int) -> str:
        """Return the name of a frame within its clip."""
        return str(self._one("name", clip, t)[0])

    def image(self, clip: int, t: int) -> Array:
        """Return a frame (image_size, image_size, 3), uint8 RGB."""
        number = int(self._clips["first"][clip]) + t
        if number not in self._kept:
            image = self._stored(clip, t)
            if len(image) != self.image_size:
                image = fit_image(image, self.image_size)[0]
            if not self._few:
                return image
            self._kept[number] = image
        return self._kept[number].copy()

    def detailed(self, clip: int, t: int) -> Array:
        """Return a frame as its recording shows it, or as `image` does if that is not there.

        Of the frames that were sought in a video, it is the one in which what is not background
        looks most as in the stored one. Where that hides other animals, so does this.

        Returns:
            (S, S, 3) with S from ``image_size`` to `FINEST`, uint8 RGB.
        """
        stored, window, name = self._stored(clip, t), self.window(clip, t), self.frame_name(clip, t)
        file, side = Path(self.file(clip)), min(max(self.image_size, *window[2:]), FINEST)
        half = max(len(stored) // 2, 1)

        def small(image: Array) -> Array:
            return cv2.resize(image, (half, half), interpolation=cv2.INTER_AREA).astype(np.float32)

        figure, scene = np.ones((half, half), bool), self.scene(clip)
        if scene is not None:
            empty = scene.behind(stored, np.array(window))
            figure = np.abs(small(stored) - small(empty)).max(axis=2) > ALIKE
            figure |= not figure.any()
        best, least = self.image(clip, t), RIMS * figure.sum()
        with contextlib.suppress(OSError, ValueError):
            picture = file / name
            for frame in (
                [read_image(picture)] if picture.is_file() else VideoReader(file).guesses(int(name))
            ):
                found = fit_image(frame, side, crop=window, border=cv2.BORDER_REPLICATE)[0]
                apart = cv2.blur(np.abs(small(found) - small(stored)), (3, 3)).max(axis=2) >= ALIKE
                if (moved := (apart & figure).sum()) < least:
                    hidden = cv2.resize(apart.astype(np.uint8), (side, side)) > 0
                    best = np.where(hidden[..., None], cv2.resize(stored, (side, side)), found)
                    least = moved
                if not moved:
                    break
        return best

    @cached_property
    def _few(self) -> bool:
        """Whether all images fit into the memory that is set aside for them."""
        return 0 < int(self.lengths.sum()) * 3 * self.image_size**2 <= KEPT

    def _stored(self, clip: int, t: int) -> Array:
        number = int(self._clips["first"][clip]) + t
        [data] = next(self._rows("SELECT image FROM frames WHERE number = ?", (number,)))
        image = None if data is None else cv2.imdecode(np.frombuffer(data, np.uint8), 1)
        if image is None:
            what = "has no image" if data is None else "is damaged"
            raise OSError(
                f"frame {t} of '{self.name(clip)}' in '{self.root}' {what}. "
                f"`keypoint-zoo check {self.root}` says more."
            )
        return cv2.cvtColor(image, cv2.COLOR_BGR2RGB)

    def window(self, clip: int, t: int) -> Crop:
        """Return (left, top, width, height), in original pixels, of what a frame shows."""
        left, top, width, height = self._one('"left", top, width, height', clip, t)
        return left, top, width, height

    def windows(self, clip: int) -> Array:
        """Return the same for all frames of a clip, (T, 4)."""
        first = int(self._clips["first"][clip])
        query = 'SELECT "left", top, width, height FROM frames WHERE number BETWEEN ? AND ?'
        rows = self._rows(f"{query} ORDER BY number", (first, first + int(self.lengths[clip]) - 1))
        return np.array(list(rows), np.float64)

    def scene(self, clip: int) -> Background | None:
        """Return the empty scene behind a clip; None if it was not found, or never sought."""
        if not list(self._rows("SELECT 1 FROM sqlite_master WHERE name = 'scenes'")):
            return None
        number = int(self._clips["number"][clip])
        for width, data in self._rows("SELECT width, image FROM scenes WHERE clip = ?", (number,)):
            picture = cv2.imdecode(np.frombuffer(data, np.uint8), 1)
            if picture is not None:
                rgb = cv2.cvtColor(picture, cv2.COLOR_BGR2RGB)
                seen = np.ones(rgb.shape[:2], np.uint8)
                return Background(rgb, seen, 0.0, 0.0, width / rgb.shape[1])
        return None

    def size(self, clip: int, t: int) -> Array:
        """Return width and height (2,) float32, in original pixels, of what a frame shows."""
        return np.array(self.window(clip, t)[2:], np.float32)

    def points(self, clip: int, t: int) -> tuple[Array, Array]:
        """Return the keypoints of a frame (J, 2) and which of them are annotated (J,)."""
        if self._labels:
            labels, rows = self._labels
            row = rows.get(int(self._clips["first"][clip]) + t)
            if row is None:
                return decode_points(None, None, len(labels.names))
            there = labels.visible[row] > MISSING
            xy = to_normalized(labels.xy[row], fit_affine((0, 0), crop=self.window(clip, t)))
            return np.where(there[:, None], xy, np.float32(np.nan)), there
        *window, points = self._one('"left", top, width, height, points', clip, t)
        return decode_points(points, tuple(window), len(self.keypoint_names))

    @cached_property
    def labelled(self) -> Array:
        """Positions, among the frames of all clips, of those with keypoints."""
        if self._labels:
            numbers = np.array(sorted(self._labels[1]), np.int64)
        else:
            rows = self._rows("SELECT number FROM frames WHERE points IS NOT NULL ORDER BY number")
            numbers = np.fromiter((number for (number,) in rows), np.int64)
        ends = np.cumsum(self.lengths)
        clip = np.searchsorted(self._clips["first"], numbers, side="right") - 1
        inside = (clip >= 0) & (numbers < (self._clips["first"] + self.lengths)[clip])
        offset = numbers - self._clips["first"][clip]
        found: Array = (ends[clip] - self.lengths[clip] + offset)[inside]
        return found


def decode_points(points: str | None, window: Any, count: int) -> tuple[Array, Array]:
    """Return keypoints (J, 2) in contract coordinates of a window, and which are there (J,)."""
    if points is None:
        return np.full((count, 2), np.nan, np.float32), np.zeros(count, bool)
    rows = np.array(json.loads(points), np.float64).reshape(-1, 3)
    there = rows[:, 2] > MISSING
    xy = to_normalized(rows[:, :2], fit_affine((0, 0), crop=window))
    return np.where(there[:, None], xy, np.float32(np.nan)), there


def read_prepared(
    root: str | os.PathLike[str], split: str | Sequence[str] | None = None
) -> Annotations:
    """Return the keypoints of a prepared set; pixels and sizes are those of what its frames show.

    Raises:
        OSError: the file cannot be opened.
        ValueError: the set is incomplete or damaged, or has no keypoints in this split.
    """
    found = FrameStore(root, split=split)
    files, rows, windows = [], [], []
    count = len(found.keypoint_names)
    kept = set(found.names())
    query = (
        'SELECT clips.name, frames.name, "left", top, width, height, points FROM clips JOIN frames '
        "ON frames.number BETWEEN first AND first + frames - 1 WHERE points IS NOT NULL"
    )
    for clip, name, *window, points in connect(root).execute(query):
        if clip not in kept:
            continue
        files.append(f"{clip}/{name}")
        windows.append(window)
        rows.append(np.array(json.loads(points), np.float32).reshape(count, 3))
    if not rows:
        raise ValueError(f"'{root}' has no keypoints in split={split!r}.")
    points, corners = np.stack(rows), np.array(windows)
    return make_annotations(
        found.keypoint_names,
        files,
        points[..., :2] - corners[:, None, :2],
        points[..., 2],
        corners[:, 2:],
        found.edges,
    )
