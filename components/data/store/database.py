"""The prepared format: all frames of a data set as small images in one SQLite file.

SQLite needs no further library, and decoding takes most of the time in any good format.
A prepared set is a folder with ``frames.sqlite``; any SQLite client can show its tables::

    about   key, value            JSON: format, reader, options, names, edges, ..., "complete" last
    clips   number, name, split, identity, file, first, frames
    frames  number, name, left, top, width, height, image, checksum, points
    skipped name, reason          what could not be read, or was left out
    scenes  clip, width, height, image   the static background, if it is known
    sizes   clip, width, height   of the original frames, if they all have one size
    timestamps  file, seconds     of all frames of a video that has times; little-endian float64
    findings  clip, record        JSON: finder, camera_moves, rough_masks, and its doubt
    subjects  frame, mask, camera the finder's result in a frame; either may be NULL
    searches  file, state, notes  of a finished recording: a digest of labels and findings; JSON

Frames of a clip have consecutive numbers from ``first`` on. ``image`` is a square JPEG or PNG that
shows the rectangle (left, top, width, height) of the original image, ``checksum`` its CRC-32;
``points`` is JSON, a row [x, y, flag] per keypoint in pixels of the original image, centres at
integers, with COCO's flags, or NULL where nothing is annotated. Sets of poses have no images. A
scene's image shows the whole original frame, downscaled from this width and height. A ``mask`` is a
black and white PNG of the same rectangle as its frame's image. ``camera`` is a homography of nine
little-endian float64, row by row, which takes the background from the recording's previous frame to
this one, in pixels of the original image.
"""

import contextlib
import json
import sqlite3
from collections.abc import Iterable
from pathlib import Path
from typing import Any

import numpy as np

from components.data.formats.labels import MISSING
from registry.migrations.sets import migrate_about
from registry.roles import READERS
from registry.runtime import shell
from registry.type_aliases import Array, PathLike

STORE_FILE = "frames.sqlite"
FORMAT_VERSION = 1
# A set may lack these tables, and gets them when it is extended.
OPTIONAL_TABLES = (
    "CREATE TABLE IF NOT EXISTS scenes "
    "(clip INTEGER PRIMARY KEY, width INTEGER, height INTEGER, image BLOB)",
    "CREATE TABLE IF NOT EXISTS sizes (clip INTEGER PRIMARY KEY, width INTEGER, height INTEGER)",
    "CREATE TABLE IF NOT EXISTS timestamps (file TEXT PRIMARY KEY, seconds BLOB)",
    "CREATE TABLE IF NOT EXISTS recordings (file TEXT PRIMARY KEY, digest TEXT)",
    "CREATE TABLE IF NOT EXISTS findings (clip INTEGER PRIMARY KEY, record TEXT)",
    "CREATE TABLE IF NOT EXISTS subjects (frame INTEGER PRIMARY KEY, mask BLOB, camera BLOB)",
    "CREATE TABLE IF NOT EXISTS searches (file TEXT PRIMARY KEY, state TEXT, notes TEXT)",
)
_STATEMENTS = {text.partition("EXISTS")[2].split()[0]: text for text in OPTIONAL_TABLES}
# Python represents the bytes of a file name that are not UTF-8 by surrogates, which SQLite refuses.
# Characters for private use stand for them in a set.
_ESCAPES = {0xDC00 + byte: 0x10FE00 + byte for byte in range(0x80, 0x100)}
_SURROGATES = {escape: surrogate for surrogate, escape in _ESCAPES.items()}
INCOMPLETE_MESSAGE = (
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


def is_prepared(root: PathLike) -> bool:
    """Return whether a folder is a prepared set, complete or not."""
    return Path(root, STORE_FILE).is_file()


def prepare_hint(root: PathLike) -> str:
    """Return the command that prepares a missing set; '' if its name is not that of a reader."""
    name = Path(root).name
    if f"readers/{name}" not in READERS.names():
        return ""
    if name == "video":  # the user's own recordings
        command = f"keypoint-zoo prepare video CLIPS --out {shell.quote(str(root))}"
        return f"Run `{command}` with your recordings, or name them with --data."
    return (
        f"Run `keypoint-zoo prepare {name} --raw FOLDER --out {shell.quote(str(root))}`, where "
        f"FOLDER is what you downloaded; `keypoint-zoo prepare --list {name}` says from where."
    )


class Connection(sqlite3.Connection):
    """A connection that takes any file name as text, and closes silently with its last user."""

    def __init__(self, *args: Any, **options: Any) -> None:
        super().__init__(*args, **options)
        self.text_factory = _decode_text

    def execute(self, sql: str, parameters: Any = (), /) -> sqlite3.Cursor:
        return super().execute(sql, _escape_texts(parameters))

    def executemany(self, sql: str, parameters: Iterable[Any], /) -> sqlite3.Cursor:
        return super().executemany(sql, map(_escape_texts, parameters))

    def __del__(self) -> None:
        with contextlib.suppress(sqlite3.ProgrammingError):  # it failed to open
            self.close()


def _escape_texts(values: Iterable[Any]) -> list[Any]:
    return [
        value.translate(_ESCAPES) if isinstance(value, str) and not value.isascii() else value
        for value in values
    ]


def _decode_text(data: bytes) -> str:
    text = data.decode(errors="replace")
    return text if text.isascii() else text.translate(_SURROGATES)


def open_temporary_database() -> sqlite3.Connection:
    """Open an empty database that vanishes with its connection, even if the process is killed.

    SQLite keeps 2 MB of it in memory, and the rest in a temporary file without a name.
    """
    return sqlite3.connect("", check_same_thread=False, factory=Connection)


def open_database(file: Path, mode: str = "rwc", *, lock: bool = True) -> sqlite3.Connection:
    """Open a file with SQLite; a server's threads may share the connection.

    Args:
        file: of the database.
        mode: "ro" to read, or "rwc" to write and create.
        lock: use SQLite's own locks, with which readers and a writer take turns.
    """
    uri = f"{file.absolute().as_uri()}?mode={mode}&nolock={int(not lock)}"
    uri = uri if uri.startswith("file:///") else uri.replace("file://", "file:////", 1)  # UNC
    return sqlite3.connect(uri, uri=True, check_same_thread=False, factory=Connection)


def can_lock(file: Path, statement: str) -> bool:
    """Return whether SQLite gets the locks for a statement at once.

    It never does on NFS without a lock service, and on some SMB shares it gets none for writing.
    """
    mode = "ro" if statement.startswith("SELECT") else "rwc"
    with contextlib.closing(open_database(file, mode)) as database:
        try:
            database.execute("PRAGMA busy_timeout = 20")
            database.execute(statement)
        except sqlite3.OperationalError:
            return False
    return True


def connect(root: PathLike) -> sqlite3.Connection:
    """Open a prepared set for reading; one connection per process.

    Raises:
        OSError: the file cannot be opened.
        ValueError: it is incomplete, damaged or of another format.
    """
    path = Path(root, STORE_FILE).absolute()
    try:
        is_written = path.with_name(f"{STORE_FILE}-journal").exists
        lock = is_written() or can_lock(path, "SELECT 1 FROM sqlite_master") or is_written()
        database = open_database(path, "ro", lock=lock)
        row = database.execute("SELECT value FROM about WHERE key = 'format'").fetchone()
    except sqlite3.OperationalError as error:
        if path.with_name(f"{STORE_FILE}-journal").exists():
            raise ValueError(INCOMPLETE_MESSAGE.format(root)) from error
        raise OSError(f"'{path}' cannot be read: {error}.") from error
    except sqlite3.DatabaseError as error:
        raise ValueError(f"'{path}' is damaged ({error}). Prepare the set again.") from error
    version = row[0] if row else 0
    if int(version) != FORMAT_VERSION:
        raise ValueError(
            f"'{path}' has format {version}, this version reads {FORMAT_VERSION}. "
            "Prepare the set again."
        )
    return database


def list_recorded_files(root: PathLike) -> list[str]:
    """Return the files from which the clips of a set were read; none without a readable set."""
    try:
        with contextlib.closing(connect(root)) as database:
            return [file for (file,) in database.execute("SELECT DISTINCT file FROM clips")]
    except OSError, ValueError, sqlite3.Error:  # writing to it reports a damaged one
        return []


def read_about(database: sqlite3.Connection) -> dict[str, Any]:
    """Return the table ``about`` of a set, by key."""
    rows = database.execute("SELECT key, value FROM about")
    return migrate_about({key: json.loads(value) for key, value in rows})


def parse_points(points: str) -> Array:
    """Return a frame's keypoints (J, 2) in pixels of the original image; NaN where missing."""
    rows = np.array(json.loads(points), np.float64).reshape(-1, 3)
    return np.where(rows[:, 2:] > MISSING, rows[:, :2], np.nan)


def lend_missing_tables(database: sqlite3.Connection) -> None:
    """Give a set its missing tables for the time of this connection.

    Its file stays as it is unless it gains a clip, since runs know it by its bytes.
    """
    present = {name for (name,) in database.execute("SELECT name FROM sqlite_master")}
    for name, statement in _STATEMENTS.items():
        if name not in present:
            database.execute(statement.replace("TABLE", "TEMP TABLE", 1))


def keep_lent_tables(database: sqlite3.Connection) -> None:
    """Write the tables of `lend_missing_tables` into the set."""
    query = "SELECT name FROM sqlite_temp_master WHERE type = 'table'"
    for (name,) in database.execute(query).fetchall():
        database.execute(_STATEMENTS[name])
        database.execute(f"INSERT INTO main.{name} SELECT * FROM temp.{name}")
        database.execute(f"DROP TABLE temp.{name}")
