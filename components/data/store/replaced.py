"""Notice that a recording of a set was replaced, and remove its clips for `prepare` to cut anew."""

from __future__ import annotations

import json
import sqlite3
from collections.abc import Collection, Iterator, Mapping
from pathlib import Path
from typing import Any

import numpy as np

from components.data.media.files import is_video
from components.data.media.images import read_frame
from components.data.store.database import read_about
from components.data.store.originals import match_error
from components.data.store.reader import FrameStore
from components.data.store.repeat import digest_recording
from registry.type_aliases import Array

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


def is_replaced(store: FrameStore, clip: int) -> bool:
    """Return whether the video or the folder of a clip still exists, but shows something else.

    Its digest tells that it is the same. With another digest it may only have got new metadata or
    further images, so its frames are then compared with the stored crops.
    """
    file, digest = store.file(clip), store.recording_digest(clip)
    path = Path(file)
    is_recording = path.is_dir() or (path.is_file() and is_video(path))  # not a file of labels
    if digest is None or not is_recording or digest_recording(path) in (digest, None):
        return False
    stored = FrameStore(store.root, cache=False)  # at the size of the crops
    clips = (each for each in range(len(stored.lengths)) if stored.file(each) == file)
    try:
        return any(
            np.isinf(match_error(frame, stored.window(each, t), stored.image(each, t)))
            for each in clips
            for t, frame in _iter_originals(stored, each)
        )
    except (OSError, ValueError):  # it is shorter or smaller now, or unreadable
        return True


def _iter_originals(store: FrameStore, clip: int) -> Iterator[tuple[int, Array]]:
    """Yield the index and the present original of each frame, unless its image was deleted."""
    path, names = Path(store.file(clip)), store.frame_names(clip)
    if not path.is_dir():
        return enumerate(store.open_video(clip).pick(map(int, names)))
    files = enumerate(path / name for name in names)
    return ((t, read_frame(file)) for t, file in files if file.is_file())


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
