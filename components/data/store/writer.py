"""Turn the clips of a reader into a prepared set; an interrupted run continues where it stopped."""

from __future__ import annotations

import contextlib
import json
import multiprocessing
import os
import signal
import sqlite3
import zlib
from collections import deque
from collections.abc import Callable, Iterable, Iterator
from concurrent.futures import BrokenExecutor, ProcessPoolExecutor
from functools import partial
from itertools import chain, islice
from pathlib import Path
from typing import Any, NamedTuple

import cv2
import numpy as np

from components.data.formats.annotations import MISSING, VISIBLE
from components.data.media.resize import FITS, fit_image, source_window
from components.data.store.reader import FILE, FORMAT, SCENES, TABLES
from registry._compat.configs import translate_component
from registry.errors import ConfigError, RunError
from registry.io.atomic import translate_disk_errors
from registry.io.locks import exclusive_lock
from registry.raw import RawClip
from registry.runtime.progress import progress_bar
from registry.runtime.work_sharing import Mapper, init_work_sharing, map_distributed, map_local

QUALITY = (cv2.IMWRITE_JPEG_QUALITY, 95, cv2.IMWRITE_JPEG_SAMPLING_FACTOR, 0x111111)  # 4:4:4
PAGE = 8192  # bytes; an image of 128 pixels takes one or two
BATCH = 32  # clips per transaction; a kill loses at most as many

Frame = tuple[Any, ...]  # a row of the table frames, without its number


class PrepareResult(NamedTuple):
    """What a run of `prepare` did.

    Attributes:
        clips: number of clips in the set.
        frames: number of frames in the set.
        new: clips that this run added.
        skipped: (name, reason) of what could not be read, or was left out.
    """

    clips: int
    frames: int
    new: int
    skipped: list[tuple[str, str]]


class _Encoded(NamedTuple):
    frames: list[Frame]
    skipped: list[tuple[str, str]]
    scene: tuple[int, int, bytes] | None = None  # width and height of the original, JPEG


def prepare(
    reader: Any,
    out: str | os.PathLike[str],
    *,
    origin: dict[str, Any],
    image_size: int | None = None,
    fit: str = "stretch",
    workers: int = 0,
    launcher: str = "none",
) -> PrepareResult:
    """Write the clips of a reader into the prepared set ``out``.

    Clips that are there already are left as they are, so that an interrupted run continues, and a
    repeated one does nothing. The result does not depend on interruptions or ``workers``.

    Args:
        reader: a component of the role ``readers``.
        out: folder of the set.
        origin: what identifies the data: the reader's name and options.
        image_size: side of the stored images; the reader's own if None.
        fit: how what a frame shows becomes a square: "stretch", "pad" or "crop".
        workers: processes that read images; 0 reads them in this one.
        launcher: none, pytorch (torchrun), slurm or mpi; its processes replace the workers. The
            first one writes the set, the others report no clips.

    Raises:
        ConfigError: ``out`` holds another set, or another process writes to it.
        OSError: it cannot be written.
        RunError: a process that reads images died.
        ValueError: nothing could be read.
    """
    if fit not in FITS:
        raise ConfigError(f"fit={fit!r} must be one of {', '.join(FITS)}.")
    size = image_size or reader.image_size
    work = partial(encode_clip, size=size, fit=fit, suffix=".png" if reader.lossless else ".jpg")
    rank, ranks = init_work_sharing(launcher)
    if rank:
        list(map_distributed(work, ()))
        return PrepareResult(0, 0, 0, [])
    out = Path(out)
    about = {
        "format": FORMAT,
        **origin,
        "image_size": size,
        "fit": fit,
        "names": list(reader.keypoint_names),
        "edges": [list(edge) for edge in reader.edges],
        "flip_pairs": [list(pair) for pair in reader.flip_pairs],
        "title": reader.about.title,
        "licence": reader.about.licence,
    }
    busy = f"'{out}' is being prepared by {{}}. Wait for it, or choose another --out."
    with exclusive_lock(out / ".preparing", busy), translate_disk_errors(out / FILE):
        database, count = _opened(out, about), 1
        try:
            before = database.execute("SELECT count(*) FROM clips").fetchone()[0]
            new = (clip for clip in reader.clips() if not _is_there(database, clip, out))
            with _mapper(workers, ranks) as mapper:
                _fill(database, mapper(work, new))
            count, frames = database.execute("SELECT count(*), sum(frames) FROM clips").fetchone()
            skipped = database.execute("SELECT name, reason FROM skipped").fetchall()
            if not count:
                first = f" First: {skipped[0][0]}: {skipped[0][1]}" if skipped else ""
                raise ValueError(f"nothing of the data could be read.{first}")
            if count > before or not _said(database, "complete"):
                found = {"shared": _shared(database), "complete": True}
                if reader.own_recordings:
                    found = {"pair_range": estimate_pair_range(database), **found}
                with database:
                    rows = [(key, json.dumps(value)) for key, value in found.items()]
                    database.executemany("INSERT OR REPLACE INTO about VALUES (?, ?)", rows)
        except BrokenExecutor as error:
            raise RunError(
                "a process that reads images ended unexpectedly, as when memory runs out. Complete "
                "clips are kept; run the same command again with --workers 1."
            ) from error
        except sqlite3.OperationalError as error:
            raise OSError(f"cannot write '{out / FILE}': {error}.") from error
        finally:
            with contextlib.suppress(sqlite3.Error):
                count = database.execute("SELECT count(*) FROM clips").fetchone()[0]
            database.close()
            if not count:  # nothing of a failed attempt binds the next one
                (out / FILE).unlink()
    return PrepareResult(count, frames, count - before, skipped)


@contextlib.contextmanager
def _mapper(workers: int, ranks: int) -> Iterator[Mapper]:
    """Yield what encodes the clips: a launcher's processes, a pool, or this process."""
    if ranks > 1 or not workers:
        yield map_distributed if ranks > 1 else map_local
        return

    def pooled(work: Callable[[Any], Any], clips: Iterable[Any]) -> Iterator[tuple[Any, Any]]:
        jobs = ((clip, pool.submit(work, clip)) for clip in clips)
        waiting = deque(islice(jobs, 2 * workers))
        while waiting:
            clip, job = waiting.popleft()
            yield clip, job.result()
            waiting.extend(islice(jobs, 1))

    # spawned, not forked: this process may have threads and an open database
    context = multiprocessing.get_context("spawn")
    others = set(multiprocessing.active_children())
    with ProcessPoolExecutor(workers, context, _set_up_worker) as pool:
        try:
            yield pooled
        except BaseException:  # do not wait for clips that nobody will take
            for process in set(multiprocessing.active_children()) - others:
                process.terminate()
            raise


def _set_up_worker() -> None:
    """Set up a process that reads images: one thread each, and Ctrl-C is for the main process."""
    signal.signal(signal.SIGINT, signal.SIG_IGN)
    cv2.setNumThreads(0)


def _opened(out: Path, about: dict[str, Any]) -> sqlite3.Connection:
    """Open the set for writing: a new one, or the same one again."""
    database = sqlite3.connect(out / FILE)  # undoes what a killed writer left half done
    # survives a kill at any time; only a power failure could cost the last clips
    database.execute("PRAGMA synchronous = NORMAL")
    if not database.execute("SELECT count(*) FROM sqlite_master").fetchone()[0]:
        database.execute(f"PRAGMA page_size = {PAGE}")
        with database:
            database.execute("BEGIN")
            for statement in TABLES.strip().split(";\n"):
                database.execute(statement.removesuffix(";"))
            rows = [(key, json.dumps(value)) for key, value in about.items()]
            database.executemany("INSERT INTO about VALUES (?, ?)", rows)
            database.execute(SCENES)
        return database
    known = {key: json.loads(v) for key, v in database.execute("SELECT key, value FROM about")}
    given = json.loads(json.dumps(about))
    for origin in (known, given):  # either may use former names of the reader's arguments
        if "reader" in origin and "options" in origin:
            node = {**origin["options"], "type": f"readers/{origin['reader']}"}
            origin["options"] = translate_component(node)
            origin["reader"] = origin["options"].pop("type").removeprefix("readers/")
    if other := [key for key in about if known.get(key) != given[key]]:
        database.close()
        key = other[0]
        raise ConfigError(
            f"'{out}' was prepared with {key}={known.get(key)!r}, not {given[key]!r}. Choose "
            "another --out, or remove that folder."
        )
    database.execute(SCENES)
    return database


def _is_there(database: sqlite3.Connection, clip: RawClip, out: Path) -> bool:
    """Return whether an earlier run wrote a clip, or left it out."""
    found = database.execute("SELECT file FROM clips WHERE name = ?", (clip.name,)).fetchone()
    if found and found[0] != clip.file:
        raise ConfigError(
            f"'{out}' has a clip '{clip.name}' of another file, '{found[0]}'. Rename one of them, "
            "or choose another --out."
        )
    left_out = "SELECT 1 FROM skipped WHERE name = ?"
    return bool(found or database.execute(left_out, (clip.name,)).fetchone())


def _fill(database: sqlite3.Connection, encoded: Iterator[tuple[RawClip, _Encoded]]) -> None:
    """Add clips to the set, some at a time."""
    [done], [first] = (
        database.execute(query).fetchone()
        for query in ("SELECT count(*) FROM clips", "SELECT coalesce(max(number), -1) FROM frames")
    )
    first += 1
    with progress_bar(None, "preparing", "frames") as progress:
        for start in encoded:
            with database:
                database.execute("BEGIN")
                for clip, found in chain([start], islice(encoded, BATCH - 1)):
                    database.executemany("INSERT INTO skipped VALUES (?, ?)", found.skipped)
                    if not found.frames:
                        continue
                    numbered = ((first + t, *frame) for t, frame in enumerate(found.frames))
                    database.executemany(
                        "INSERT INTO frames VALUES (?, ?, ?, ?, ?, ?, ?, ?, ?)", numbered
                    )
                    database.execute("DELETE FROM about WHERE key = 'complete'")
                    row = (done, clip.name, clip.split, clip.identity, clip.file, first)
                    database.execute(
                        "INSERT INTO clips VALUES (?, ?, ?, ?, ?, ?, ?)", (*row, len(found.frames))
                    )
                    if found.scene is not None:
                        database.execute(
                            "INSERT INTO scenes VALUES (?, ?, ?, ?)", (done, *found.scene)
                        )
                    done, first = done + 1, first + len(found.frames)
                    progress.update(len(found.frames))


def _shared(database: sqlite3.Connection) -> list[Any]:
    """Return which splits show the same individuals: [split, split, how many, one of them]."""
    seen = "(SELECT DISTINCT split, identity FROM clips WHERE identity <> '')"
    query = f"""SELECT a.split, b.split, count(*), min(a.identity) FROM {seen} a JOIN {seen} b
                ON a.identity = b.identity AND a.split < b.split GROUP BY a.split, b.split"""
    return database.execute(query).fetchall()


def _said(database: sqlite3.Connection, key: str) -> bool:
    return bool(database.execute("SELECT 1 FROM about WHERE key = ?", (key,)).fetchone())


def estimate_pair_range(database: sqlite3.Connection) -> tuple[int, int]:
    """Return the distances, in frames, at which two frames of a clip differ enough to be a pair.

    The smallest is where half of the usual difference is reached; the largest is 8 times as far.
    """
    rng = np.random.default_rng(0)
    clips = "SELECT first, frames FROM clips ORDER BY frames DESC, number LIMIT 8"
    gaps = [2**k for k in range(9)]
    apart: dict[int, list[float]] = {gap: [] for gap in gaps}
    for first, frames in database.execute(clips).fetchall():
        for start in rng.integers(0, frames, 16).tolist():
            near = [gap for gap in (0, *gaps) if start + gap < frames]
            images = [_grey(database, first + start + gap) for gap in near]
            for gap, image in zip(near[1:], images[1:]):
                apart[gap].append(float(np.abs(image - images[0]).mean()))
    known = {gap: float(np.median(found)) for gap, found in apart.items() if found}
    if not known:
        return 1, 1
    half = max(known.values()) / 2
    low = next(gap for gap, difference in known.items() if difference >= half)
    return low, max(8 * low, 2)


def _grey(database: sqlite3.Connection, number: int) -> Any:
    [data] = database.execute("SELECT image FROM frames WHERE number = ?", (number,)).fetchone()
    image: Any = cv2.imdecode(np.frombuffer(data, np.uint8), cv2.IMREAD_GRAYSCALE)
    return cv2.resize(image, (32, 32), interpolation=cv2.INTER_AREA).astype(np.float32)


def encode_clip(clip: RawClip, size: int, fit: str, suffix: str) -> _Encoded:
    """Return the rows of a clip's frames, and what had to be left out."""
    rows: list[Frame] = []
    skipped: list[tuple[str, str]] = []
    length = len(clip.frames) or (0 if clip.boxes is None else len(clip.boxes))
    pictures: Iterable[Any] = [None] * length if clip.images is None else clip.images()
    read, size_of = 0, ()
    for t, picture in enumerate(pictures):
        name = clip.frames[t] if t < len(clip.frames) else f"{t:06d}"
        if isinstance(picture, Exception):
            skipped.append((f"{clip.name}/{name}", " ".join(str(picture).split())))
            continue
        if length and t >= length:
            skipped.append((clip.name, f"it has more frames than the {length} that are annotated"))
            break
        read = t + 1
        box = None if clip.boxes is None else tuple(np.rint(clip.boxes[t]).astype(int).tolist())
        if box is not None and min(box[2:]) < 1:
            skipped.append((f"{clip.name}/{name}", f"its box {box} is empty"))
            continue
        data = checksum = None
        if picture is None:
            assert box is not None
            window = box
        else:
            size_of = picture.shape[1::-1]
            window = source_window(size_of, fit, box)
            try:
                small = fit_image(picture, size, crop=window, border=cv2.BORDER_REPLICATE)[0]
            except ValueError as error:  # a box outside the picture
                skipped.append((f"{clip.name}/{name}", str(error)))
                continue
            data = _file(small, suffix)
            checksum = zlib.crc32(data)
        rows.append((name, *window, data, checksum, _points(clip, t)))
    if length > read and not skipped:
        skipped.append((clip.name, f"{length - read} of its {length} frames are missing"))
    if not rows:  # one line, under the name by which a later run knows it
        skipped = [(clip.name, skipped[0][1] if skipped else "it has no frames")]
    scene = None if clip.scene is None or not size_of else (*size_of, _file(clip.scene, suffix))
    return _Encoded(rows, skipped, scene)


def _file(picture: Any, suffix: str) -> bytes:
    options = () if suffix == ".png" else QUALITY
    bgr = cv2.cvtColor(picture, cv2.COLOR_RGB2BGR)
    return cv2.imencode(suffix, bgr, options)[1].tobytes()


def _points(clip: RawClip, t: int) -> str | None:
    """Return the keypoints of a frame as JSON; None if there are none."""
    if clip.xy is None:
        return None
    xy = np.asarray(clip.xy[t], np.float64)
    flags = np.full(len(xy), VISIBLE) if clip.visible is None else np.asarray(clip.visible[t])
    there = np.isfinite(xy).all(axis=1) & (flags > MISSING)
    if not there.any():
        return None
    return json.dumps(
        [
            [round(x, 3), round(y, 3), flag] if ok else [0, 0, MISSING]
            for (x, y), flag, ok in zip(xy.tolist(), flags.tolist(), there.tolist())
        ],
        separators=(",", ":"),
    )
