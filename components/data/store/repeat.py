"""Compare what ``prepare`` is given again with what its set already holds."""

import hashlib
import json
import sqlite3
from collections import defaultdict
from collections.abc import Iterable, Iterator, Sequence
from pathlib import Path
from typing import Any

import numpy as np

from components.data.media.frame_iterators import list_images
from components.data.store.encode import encode_points
from registry.errors import ConfigError
from registry.findings import Finding
from registry.io.provenance import digest_files
from registry.raw import RawClip

EDITED_LABELS_FILE = "points.csv"  # in a set: `annotate`'s copy of the labels, which `fit` prefers
CLIP_OR_ITS_FRAMES = "name = ?1 OR substr(name, 1, length(?1) + 1) = ?1 || '/'"


def digest_recording(path: Path) -> str | None:
    """Return the digest of a video or of a folder's images; None if they cannot be read."""
    try:
        return digest_files(sorted(list_images(path)) if path.is_dir() else [path])
    except OSError:
        return None


class Comparison:
    """Finds the clips that a set lacks, and the labels of the others that have changed.

    Args:
        database: of the set, open for writing.
        out: its folder.
        has_recordings: whether the clips are the user's own recordings, whose content may change.
    """

    def __init__(self, database: sqlite3.Connection, out: Path, has_recordings: bool) -> None:
        self.database, self.out, self.has_recordings = database, out, has_recordings
        self._names: dict[str, set[str]] = defaultdict(set)  # of the given clips, by their file
        self._changed_points: list[tuple[str | None, int]] = []  # and the number of their frame
        is_complete = "EXISTS (SELECT 1 FROM about WHERE key = 'complete')"
        rows = database.execute(f"SELECT DISTINCT file FROM clips WHERE {is_complete}")
        self._complete_files = {file for (file,) in rows}  # whole before this command

    def iter_new(self, clips: Iterable[RawClip]) -> Iterator[RawClip]:
        """Yield the clips that no earlier run has written or left out.

        Raises:
            ConfigError: a clip of the set has the same name, but other frames or crops.
        """
        for clip in clips:
            if self.has_recordings:
                if clip.file not in self._names:
                    self._check_content(clip)
                self._names[clip.file].add(clip.name)
            query = "SELECT file, first, frames FROM clips WHERE name = ?"
            if row := self.database.execute(query, (clip.name,)).fetchone():
                self._compare(clip, *row)
            elif not self._has("skipped", "name = ?", clip.name):
                if clip.finding is not None and clip.file in self._complete_files:
                    raise self._error(f"has other crops of '{clip.file}' than are found now")
                yield clip

    def recall(self, labels: RawClip) -> list[str] | None:
        """Return the notes of a recording that needs no search, and None for any other.

        Raises:
            ConfigError: its content has changed.
        """
        notes = recall_notes(self.database, labels)
        rows = self.database.execute("SELECT name FROM clips WHERE file = ?", (labels.file,))
        names = [name for (name,) in rows]
        if names:  # also with other labels, since its stored crops are then used again
            self._check_content(labels)
        if notes is not None:
            self._names[labels.file].update(names)
        return notes

    def finish(self, repeated: Sequence[tuple[RawClip, list[str]]] = ()) -> int:
        """Store the changed labels in one transaction; return of how many frames they are.

        Args:
            repeated: the labels and notes of the recordings that were searched again.

        Raises:
            ConfigError: the set has a clip that its recording no longer gives, or the user has
                edited its labels.
        """
        for name, file in self.database.execute("SELECT name, file FROM clips").fetchall():
            if file in self._names and name not in self._names[file]:
                raise self._error(f"has a clip '{name}' that '{file}' and its labels do not give")
        if self._changed_points and (self.out / EDITED_LABELS_FILE).is_file():
            raise ConfigError(
                f"the labels of {len(self._changed_points)} frames have changed, but '{self.out}' "
                f"has its own in {EDITED_LABELS_FILE}, from keypoint-zoo annotate. Rename that "
                "file to take the new labels, or choose another --out."
            )
        with self.database:
            query = "UPDATE frames SET points = ? WHERE number = ?"
            self.database.executemany(query, self._changed_points)
            for labels, notes in repeated:
                record_search(self.database, labels, notes)
        return len(self._changed_points)

    def _check_content(self, clip: RawClip) -> None:
        """Compare a video or a folder of frames with its recorded digest, or record that."""
        file = clip.file
        if (digest := digest_recording(Path(file))) is None:  # reading its frames reports that
            return
        query = "SELECT digest FROM recordings WHERE file = ?"
        stored = self.database.execute(query, (file,)).fetchone()
        if stored == (digest,):
            return
        if stored and self._has("clips", "file = ?", file):
            raise self._error(f"was prepared before the content of '{file}' changed")
        is_in_transaction = self.database.in_transaction
        if stored:  # it could not be read before, and may have been repaired
            self.database.execute(f"DELETE FROM skipped WHERE {CLIP_OR_ITS_FRAMES}", (clip.name,))
        self.database.execute("INSERT OR REPLACE INTO recordings VALUES (?, ?)", (file, digest))
        if not is_in_transaction:
            self.database.commit()

    def _compare(self, clip: RawClip, file: str, first: int, length: int) -> None:
        if Path(file).absolute() != Path(clip.file).absolute():  # it may be stored as it was typed
            raise ConfigError(
                f"'{self.out}' has a clip '{clip.name}' of another file, '{file}'. Rename one of "
                "them, or choose another --out."
            )
        query = 'SELECT number, name, points, "left", top, width, height FROM frames '
        rows = self.database.execute(
            f"{query} WHERE number BETWEEN ? AND ?", (first, first + length - 1)
        )
        index_of = {name: t for t, name in enumerate(clip.frames)}
        if len(clip.frames) > length and not self._has("skipped", CLIP_OR_ITS_FRAMES, clip.name):
            raise self._error(f"has fewer frames of '{clip.name}' than there are now")
        for position, (number, name, points, *window) in enumerate(rows.fetchall()):
            is_in_place = position < len(clip.frames) and clip.frames[position] == name
            t = position if is_in_place else index_of.get(name) if index_of else int(name)
            if t is None or (clip.xy is not None and t >= len(clip.xy)):
                raise self._error(f"has a frame '{clip.name}/{name}' that is gone")
            if (new_points := encode_points(clip, t)) != points:
                # A crop that was cut around the old labels may not show the new ones.
                if clip.boxes is not None and not _is_same_crop(clip.boxes[t], window):
                    raise self._error(f"has other labels and another crop for '{clip.name}/{name}'")
                self._changed_points.append((new_points, number))

    def _has(self, table: str, condition: str, value: str) -> bool:
        query = f"SELECT 1 FROM {table} WHERE {condition}"
        return bool(self.database.execute(query, (value,)).fetchone())

    def _error(self, what: str) -> ConfigError:
        return ConfigError(f"'{self.out}' {what}. Choose another --out.")


def _is_same_crop(box: Iterable[float], window: Iterable[int]) -> bool:
    """Return whether a box and its stored window, which may be padded, have the same centre."""
    (corner, size), (stored_corner, stored_size) = np.reshape([*box, *window], (2, 2, 2))
    has_same_center = np.abs(corner + size / 2 - stored_corner - stored_size / 2).max() <= 1.5
    return bool(has_same_center and np.abs(size - stored_size).min() <= 1)


def record_search(database: sqlite3.Connection, labels: RawClip, notes: Sequence[str]) -> None:
    """Mark a recording as finished, within the caller's transaction."""
    plain = [note.to_dict() if isinstance(note, Finding) else note for note in notes]
    row = labels.file, _digest(database, labels), json.dumps(plain)
    database.execute("INSERT OR REPLACE INTO searches VALUES (?, ?, ?)", row)


def recall_notes(database: sqlite3.Connection, labels: RawClip) -> list[str] | None:
    """Return the notes of a recording if it was finished with these labels, and otherwise None."""
    query = "SELECT state, notes FROM searches JOIN recordings USING (file) WHERE file = ?"
    row = database.execute(query, (labels.file,)).fetchone()
    if row is None:
        return None
    digest, notes = row
    if digest is None:  # see `adopt_searches`
        return [] if _has_points(database, labels) else None
    if digest != _digest(database, labels):
        return None
    return list(map(_restore_note, json.loads(notes)))


def _list_points(labels: RawClip) -> list[tuple[str, str]]:
    rows = ((name, encode_points(labels, t)) for t, name in enumerate(labels.frames))
    return [(name, points) for name, points in rows if points]


def _digest(database: sqlite3.Connection, labels: RawClip) -> str:
    """Return a digest of what the notes are about: the labels, and the finder's results."""
    query = "SELECT record FROM clips JOIN findings ON clip = number WHERE file = ? ORDER BY clip"
    findings = [json.loads(record) for (record,) in database.execute(query, (labels.file,))]
    content = json.dumps([labels.name, labels.identity, _list_points(labels), findings])
    return hashlib.sha256(content.encode()).hexdigest()


def _has_points(database: sqlite3.Connection, labels: RawClip) -> bool:
    query = """SELECT f.name, points FROM clips c JOIN frames f
               ON f.number BETWEEN c.first AND c.first + c.frames - 1
               WHERE file = ? AND points IS NOT NULL"""
    return sorted(database.execute(query, (labels.file,))) == sorted(_list_points(labels))


def _restore_note(note: str | dict[str, Any]) -> str:
    if isinstance(note, str):
        return note
    # Values that have been through JSON may be formatted otherwise.
    template = note["message"].replace("{", "{{").replace("}", "}}")
    return Finding(note["code"], template, note["severity"], **note["values"])
