"""Record which recordings a set holds whole, so that they are not searched again."""

from __future__ import annotations

import hashlib
import json
import sqlite3
from collections.abc import Sequence
from typing import Any

from components.data.store.encode import encode_points
from components.data.tracking.subjects.find import describe_camera
from registry.findings import Finding, with_origin
from registry.raw import RawClip
from registry.subjects import Camera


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
    if digest is None:
        return _derive_notes(database, labels) if _has_points(database, labels) else None
    if digest != _digest(database, labels):
        return None
    return list(map(_restore_note, json.loads(notes)))


def _list_points(labels: RawClip) -> list[tuple[str, str]]:
    rows = ((name, encode_points(labels, t)) for t, name in enumerate(labels.frames))
    return [(name, points) for name, points in rows if points]


def _read_findings(database: sqlite3.Connection, file: str) -> list[dict[str, Any]]:
    query = "SELECT record FROM clips JOIN findings ON clip = number WHERE file = ? ORDER BY clip"
    return [json.loads(record) for (record,) in database.execute(query, (file,))]


def _digest(database: sqlite3.Connection, labels: RawClip) -> str:
    """Return a digest of what the notes are about: the labels, and the finder's results."""
    findings = _read_findings(database, labels.file)
    content = json.dumps([labels.name, labels.identity, _list_points(labels), findings])
    return hashlib.sha256(content.encode()).hexdigest()


def _has_points(database: sqlite3.Connection, labels: RawClip) -> bool:
    query = """SELECT f.name, points FROM clips c JOIN frames f
               ON f.number BETWEEN c.first AND c.first + c.frames - 1
               WHERE file = ? AND points IS NOT NULL"""
    return sorted(database.execute(query, (labels.file,))) == sorted(_list_points(labels))


def _derive_notes(database: sqlite3.Connection, labels: RawClip) -> list[str]:
    """Return what the findings tell of the notes, for a search that has stored none."""
    notes: list[str] = []
    for finding in _read_findings(database, labels.file):
        notes += describe_camera(Camera(moves=finding.get("camera_moves", False)))
        if doubt := finding.get("doubt"):
            message = "the subject is uncertain: {doubt}."
            notes.append(Finding("uncertain_subject", message, doubt=doubt))
    return [with_origin(note, labels.name, "finder_note") for note in dict.fromkeys(notes)]


def _restore_note(note: str | dict[str, Any]) -> str:
    if isinstance(note, str):
        return note
    # Values that have been through JSON may be formatted otherwise.
    template = note["message"].replace("{", "{{").replace("}", "}}")
    return Finding(note["code"], template, note["severity"], **note["values"])
