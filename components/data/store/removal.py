"""Take recordings out of a prepared set, so that `prepare` cuts only these again."""

from __future__ import annotations

import json
import sqlite3
from collections.abc import Collection, Mapping
from typing import Any

from components.data.store.database import read_about

# The rows that belong to the recordings which are not kept, in an order in which they can go.
_CLIPS = "SELECT number FROM clips WHERE file NOT IN kept"
_FRAMES = f"""SELECT f.number FROM clips c JOIN frames f
              ON f.number BETWEEN c.first AND c.first + c.frames - 1 WHERE c.number IN ({_CLIPS})"""
_CONDITIONS = {
    "subjects": f"frame IN ({_FRAMES})",
    "frames": f"number IN ({_FRAMES})",
    **dict.fromkeys(("scenes", "sizes", "findings"), f"clip IN ({_CLIPS})"),
    **dict.fromkeys(("clips", "timestamps", "recordings", "searches"), "file NOT IN kept"),
}


def list_finished(database: sqlite3.Connection, about: Mapping[str, Any]) -> dict[str, list[str]]:
    """Return the names of the clips of each recording that a set holds whole, by its file.

    There are none if the set has other facts than those of `about`, or has recorded no searches.
    """
    stored = read_about(database)
    wanted = json.loads(json.dumps(about))
    if "release" not in stored or any(stored.get(key) != wanted[key] for key in wanted):
        return {}
    names: dict[str, list[str]] = {}
    for file, name in database.execute("SELECT file, name FROM clips JOIN searches USING (file)"):
        names.setdefault(file, []).append(name)
    return names


def keep_recordings(database: sqlite3.Connection, files: Collection[str]) -> None:
    """Delete all other recordings in one transaction, and mark the set as incomplete."""
    with database:
        database.execute("BEGIN")
        database.execute("CREATE TEMP TABLE kept (file TEXT PRIMARY KEY)")
        database.executemany("INSERT INTO kept VALUES (?)", [(file,) for file in files])
        for table, condition in _CONDITIONS.items():
            database.execute(f"DELETE FROM {table} WHERE {condition}")
        database.execute("DELETE FROM skipped")  # or a new recording of that name would be too
        database.execute("DELETE FROM about WHERE key = 'complete'")
        database.execute("DROP TABLE kept")
