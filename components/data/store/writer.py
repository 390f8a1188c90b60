"""Turn the clips of a reader into a prepared set; an interrupted run can be resumed."""

import contextlib
import json
import os
import shutil
import sqlite3
from collections.abc import Callable, Iterable, Iterator
from concurrent.futures import BrokenExecutor, Future
from functools import partial
from itertools import islice
from pathlib import Path
from typing import Any, NamedTuple

import cv2
import numpy as np

from components.data.media.frame_cache import CachedVideoFrames
from components.data.store.database import (
    FORMAT_VERSION,
    OPTIONAL_TABLES,
    STORE_FILE,
    TABLES,
    can_lock,
    keep_lent_tables,
    lend_missing_tables,
    open_database,
    open_temporary_database,
    read_about,
)
from components.data.store.encode import EncodedClip, encode_clip
from components.data.store.recordings import (
    Encoder,
    Outcome,
    Recordings,
    search_and_encode,
    search_in_workers,
)
from components.data.store.repeat import Comparison, record_search
from components.data.store.subject_tables import read_crops, read_finders
from registry.errors import ConfigError, RunError
from registry.framing import FIT_MODES
from registry.io.atomic import translate_disk_errors
from registry.io.folders import claim_folder
from registry.io.provenance import RELEASE
from registry.migrations.sets import FORMER_FINDERS, adopt_searches
from registry.raw import RawClip
from registry.runtime.progress import progress_bar, track_progress, write_line
from registry.runtime.work_sharing import Mapper, init_work_sharing, map_distributed, map_local
from registry.runtime.workers import map_ahead, open_pool
from registry.subjects import STUDENT_FINDER

SPOOL_DIR = ".spool"
WORK_DIR = ".unfinished"  # of the finders; unlike the spool, it outlives an interruption
PAGE_BYTES = 8192  # an image of 128 x 128 pixels takes one or two pages
CLIPS_PER_TRANSACTION = 32  # an interruption loses at most this many clips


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

    Clips that the set already has keep their images, so an interrupted run resumes. Labels that
    have changed are replaced. The result does not depend on interruptions or ``workers``.
    A finished recording of ``readers/video`` is searched again only if its labels have changed.

    Args:
        reader: a component of the role ``readers``.
        out: folder of the set.
        origin: what identifies the data: the reader's name and options.
        image_size: side of the stored images; the reader's own if None.
        fit: how a frame's crop is made square: "stretch", "pad" or "crop".
        workers: processes that search recordings and read images; 0 does that in this one.
            Fewer search if the memory is short, or if they share a GPU.
        launcher: none, pytorch (torchrun), slurm or mpi; its processes replace the workers. The
            first one writes the set, the others report no clips.

    Raises:
        ConfigError: ``out`` holds another set, a recording in it has changed, or another process
            writes to it.
        OSError: it cannot be written.
        RunError: a process that reads images died.
        ValueError: nothing could be read.
    """
    if fit not in FIT_MODES:
        raise ConfigError(f"fit={fit!r} must be one of {', '.join(FIT_MODES)}.")
    size = image_size or reader.image_size
    out = Path(out)
    spool_dir, suffix = out.absolute() / SPOOL_DIR, ".png" if reader.lossless else ".jpg"
    encode = partial(encode_clip, size=size, fit=fit, suffix=suffix, spool_dir=spool_dir)
    rank, world_size = init_work_sharing(launcher)
    # a subclass may have overridden `clips`
    is_divisible = getattr(reader.clips, "__func__", None) is Recordings.clips
    recordings: Recordings | None = reader if is_divisible else None
    if recordings:
        recordings.work_dir = out.absolute() / WORK_DIR
    if rank:
        if recordings:
            _share_default_finder(reader, world_size)
        work = partial(search_and_encode, recordings, encode) if recordings else encode
        list(map_distributed(work, ()))
        return PrepareResult(0, 0, 0, [])
    about = _describe_set(reader, origin, size, fit)
    with claim_folder(out), translate_disk_errors(out / STORE_FILE):
        database, count = _open_for_writing(out, about), 1
        try:
            num_existing = database.execute("SELECT count(*) FROM clips").fetchone()[0]
            if isinstance(reader, Recordings):
                _recall_crops(reader, database)
            if recordings and world_size > 1:
                _share_default_finder(reader, world_size)
            comparison = Comparison(database, out, reader.own_recordings)
            repeated = []
            with _spool_folder(spool_dir):
                if recordings:
                    repeated = _add_recordings(comparison, recordings, encode, workers, world_size)
                else:
                    with _make_mapper(workers, world_size) as mapper:
                        _insert_clips(database, mapper(encode, comparison.iter_new(reader.clips())))
            if num_relabelled := comparison.finish(repeated):
                write_line(
                    f"{out}: the labels of {num_relabelled} frames have changed, and are replaced"
                )
            count, frames = database.execute("SELECT count(*), sum(frames) FROM clips").fetchone()
            skipped = database.execute("SELECT name, reason FROM skipped").fetchall()
            if not count:
                detail = f" First: {skipped[0][0]}: {skipped[0][1]}" if skipped else ""
                raise ValueError(f"nothing of the data could be read.{detail}")
            if count > num_existing or "complete" not in read_about(database):
                summary = {"shared": _find_shared_identities(database), "complete": True}
                if reader.own_recordings:
                    summary = {"pair_range": estimate_pair_range(database), **summary}
                with database:
                    rows = [(key, json.dumps(value)) for key, value in summary.items()]
                    database.executemany("INSERT OR REPLACE INTO about VALUES (?, ?)", rows)
            shutil.rmtree(out / WORK_DIR, ignore_errors=True)
        except BrokenExecutor as error:
            raise RunError(
                "a process that reads images ended unexpectedly, as when memory runs out. Complete "
                "clips are kept; run the same command again with --workers 1."
            ) from error
        except sqlite3.OperationalError as error:
            raise OSError(f"cannot write '{out / STORE_FILE}': {error}.") from error
        finally:
            with contextlib.suppress(sqlite3.Error):
                count = database.execute("SELECT count(*) FROM clips").fetchone()[0]
            database.close()
            if not count:  # the next attempt may then use other options
                (out / STORE_FILE).unlink()
    return PrepareResult(count, frames, count - num_existing, skipped)


def prepare_temporary(
    reader: Any,
    results: Iterable[tuple[RawClip, EncodedClip]],
    *,
    origin: dict[str, Any],
    image_size: int,
) -> sqlite3.Connection:
    """Write encoded clips of a reader into a set that lasts only as long as the connection to it.

    Its tables are those that `prepare` writes with the same arguments.

    Raises:
        OSError: its temporary file cannot be written.
    """
    database = open_temporary_database()
    try:
        _create_tables(database, _describe_set(reader, origin, image_size, "stretch"))
        with database:
            _append_clips(database, results)
            database.execute("INSERT INTO about VALUES ('complete', 'true')")
    except sqlite3.OperationalError as error:
        raise OSError(
            f"cannot write a temporary file: {error}. Set TMPDIR to a folder with space."
        ) from error
    return database


def _describe_set(reader: Any, origin: dict[str, Any], size: int, fit: str) -> dict[str, Any]:
    """Return the entries of the table ``about`` that must match for a set to be extended."""
    return {
        "format": FORMAT_VERSION,
        **origin,
        "image_size": size,
        "fit": fit,
        "names": list(reader.keypoint_names),
        "edges": [list(edge) for edge in reader.edges],
        "flip_pairs": [list(pair) for pair in reader.flip_pairs],
        "title": reader.about.title,
        "licence": reader.about.licence,
    }


def _create_tables(database: sqlite3.Connection, about: dict[str, Any]) -> None:
    with database:
        database.execute("BEGIN")
        for statement in (*TABLES.strip().split(";\n"), *OPTIONAL_TABLES):
            database.execute(statement.removesuffix(";"))
        facts = {**about, "release": RELEASE}
        rows = [(key, json.dumps(value)) for key, value in facts.items()]
        database.executemany("INSERT INTO about VALUES (?, ?)", rows)


def _recall_crops(reader: Any, database: sqlite3.Connection) -> None:
    """Tell a reader of videos what the set holds, so that its clips come out again."""
    adopt_searches(database)
    reader.earlier_finders = read_finders(database)
    if reader.keypoint_names:  # only changed labels make it return to a finished recording
        reader.earlier_crops = read_crops(database)
    release = read_about(database).get("release")
    # A model that has learned from a set must find the subject of all its recordings alike.
    if release in FORMER_FINDERS and reader.default_finder == STUDENT_FINDER:
        reader.default_finder = FORMER_FINDERS[release]


def _share_default_finder(reader: Any, world_size: int) -> None:
    """Give all ranks the default finder of the first, which alone has seen the set."""
    names = [reader.default_finder] * world_size
    list(map_distributed(partial(setattr, reader, "default_finder"), names))


def _add_recordings(
    comparison: Comparison, recordings: Recordings, encode: Encoder, workers: int, world_size: int
) -> list[tuple[RawClip, list[str]]]:
    """Commit each unfinished recording; return the labels and notes of those searched again."""
    database = comparison.database
    labels = list(recordings.iter_labels())
    recalled = [comparison.recall(each) for each in labels]
    outcomes = [Outcome(notes or []) for notes in recalled]
    pending = [number for number, notes in enumerate(recalled) if notes is None]
    # The clips of these are compared with the set, which only this process can do.
    known = {file for (file,) in database.execute("SELECT file FROM clips")}
    new = [number for number in pending if labels[number].file not in known]
    repeated = []
    with contextlib.ExitStack() as stack:
        searched: Iterator[tuple[int, Outcome]] | None
        if world_size > 1:
            searched = map_distributed(partial(search_and_encode, recordings, encode), new)
        else:
            searched = stack.enter_context(search_in_workers(recordings, encode, new, workers))
        mapper = stack.enter_context(_make_mapper(0 if searched else workers, 1))
        for number in track_progress(pending, len(pending), "preparing", "recordings"):
            is_new = labels[number].file not in known
            results: Iterator[tuple[RawClip, EncodedClip]]
            if searched and is_new:
                _, outcome = next(searched)
                results = (pair for pair in outcome.clips if list(comparison.iter_new(pair[:1])))
            else:
                outcome = Outcome()
                results = mapper(encode, comparison.iter_new(recordings.search(number, outcome)))
            with database:
                database.execute("BEGIN")
                num_frames = _append_clips(database, results)
                if outcome.error is None and not is_new:
                    repeated.append((labels[number], outcome.notes))
                elif outcome.error is None and num_frames:
                    record_search(database, labels[number], outcome.notes)
            outcomes[number] = Outcome(outcome.notes, outcome.error)
        list(searched or ())  # this lets the other ranks go
    recordings.report(outcomes)
    return repeated


@contextlib.contextmanager
def _spool_folder(folder: Path) -> Iterator[None]:
    """Provide a folder for rows in transit; remove it afterwards, with a killed run's leftovers."""
    folder.mkdir(exist_ok=True)
    try:
        yield
    finally:
        shutil.rmtree(folder, ignore_errors=True)


@contextlib.contextmanager
def _make_mapper(workers: int, world_size: int) -> Iterator[Mapper]:
    """Yield a map function that runs in a launcher's processes, in a pool, or in this process."""
    if world_size > 1 or not workers:
        yield map_distributed if world_size > 1 else map_local
        return

    def submit(function: Callable[[Any], Any], clip: RawClip) -> Future[Any]:
        if not (isinstance(clip.images, CachedVideoFrames) and len(clip.images.cache)):
            return pool.submit(function, clip)
        job: Future[Any] = Future()  # a worker would have to decode the frames again
        job.set_result(function(clip))
        return job

    with open_pool(workers) as pool:
        yield lambda function, clips: map_ahead(partial(submit, function), clips, 2 * workers)


def _open_for_writing(out: Path, about: dict[str, Any]) -> sqlite3.Connection:
    """Create the set, or reopen it for writing after checking that `about` matches."""
    with _spool_folder(out / SPOOL_DIR):  # no other process can be in the way in a new file
        lock = can_lock(out / SPOOL_DIR / f"{os.urandom(4).hex()}.sqlite", "CREATE TABLE probe (a)")
    database = open_database(out / STORE_FILE, lock=lock)  # rolls back a killed writer's changes
    # survives a kill at any time; only a power failure could cost the last clips
    database.execute("PRAGMA synchronous = NORMAL")
    if not database.execute("SELECT count(*) FROM sqlite_master").fetchone()[0]:
        database.execute(f"PRAGMA page_size = {PAGE_BYTES}")
        _create_tables(database, about)
        return database
    stored = read_about(database)
    requested = json.loads(json.dumps(about))
    if differing := [key for key in about if stored.get(key) != requested[key]]:
        database.close()
        key = differing[0]
        before, now = (each.get("options", {}).get("regions") for each in (stored, requested))
        if before != now:
            difference = (
                "other regions" if before and now else "regions" if before else "no regions"
            )
        elif key == "masks":
            difference = "mask files that have changed since"
        else:
            difference = _describe_difference(key, stored.get(key), requested[key])
        raise ConfigError(
            f"'{out}' was prepared with {difference}. Choose "
            "another --out. If you have labelled this set, its labels are in its points.csv."
        )
    lend_missing_tables(database)
    return database


def _describe_difference(name: str, stored: Any, requested: Any) -> str:
    """Return the first setting in which two values differ, such as ``image_size=16, not 32``."""
    if isinstance(stored, dict) or isinstance(requested, dict):
        before, now = (v if isinstance(v, dict) else {"type": v} for v in (stored, requested))
        for key in ("type", *before, *now):
            if before.get(key) != now.get(key):
                inner = name if key == "type" else f"{name}.{key}".removeprefix("options.")
                return _describe_difference(inner, before.get(key), now.get(key))
        return f"other {name}"
    if stored is None:
        return f"the default {name}, not {_format_setting(requested)}"
    return f"{name}={_format_setting(stored)}, not {_format_setting(requested)}"


def _format_setting(value: Any) -> str:
    if isinstance(value, list):
        return f"({', '.join(map(_format_setting, value))})"
    return "the default" if value is None else str(value)


def _insert_clips(
    database: sqlite3.Connection, results: Iterator[tuple[RawClip, EncodedClip]]
) -> None:
    """Append clips to the set, `CLIPS_PER_TRANSACTION` at a time."""
    with progress_bar(None, "preparing", "frames") as progress:
        for result in results:
            with database:
                database.execute("BEGIN")
                progress.update(_append_clips(database, [result]))
                if result[0].finding is None:  # or else the next clip may take a long search
                    for other in islice(results, CLIPS_PER_TRANSACTION - 1):
                        progress.update(_append_clips(database, [other]))


def _append_clips(
    database: sqlite3.Connection, results: Iterable[tuple[RawClip, EncodedClip]]
) -> int:
    """Append clips within the caller's transaction; return the number of their frames."""
    num_frames = 0
    for clip, encoded in results:
        database.executemany("INSERT INTO skipped VALUES (?, ?)", encoded.skipped)
        if encoded.rows:
            _insert_clip(database, clip, encoded)
            num_frames += len(encoded.rows)
    return num_frames


def _insert_clip(database: sqlite3.Connection, clip: RawClip, encoded: EncodedClip) -> None:
    [number] = database.execute("SELECT coalesce(max(number), -1) + 1 FROM clips").fetchone()
    [first_frame] = database.execute("SELECT coalesce(max(number), -1) + 1 FROM frames").fetchone()
    keep_lent_tables(database)
    for frame, (*columns, mask, camera) in enumerate(encoded.rows.drain(), first_frame):
        database.execute("INSERT INTO frames VALUES (?, ?, ?, ?, ?, ?, ?, ?, ?)", (frame, *columns))
        if mask or camera:
            database.execute("INSERT INTO subjects VALUES (?, ?, ?)", (frame, mask, camera))
    if clip.finding is not None:
        database.execute("INSERT INTO findings VALUES (?, ?)", (number, json.dumps(clip.finding)))
    database.execute("DELETE FROM about WHERE key = 'complete'")
    row = (number, clip.name, clip.split, clip.identity, clip.file, first_frame, len(encoded.rows))
    database.execute("INSERT INTO clips VALUES (?, ?, ?, ?, ?, ?, ?)", row)
    if encoded.background is not None:
        database.execute("INSERT INTO scenes VALUES (?, ?, ?, ?)", (number, *encoded.background))
    if encoded.size is not None:
        database.execute("INSERT INTO sizes VALUES (?, ?, ?)", (number, *encoded.size))
    if encoded.timestamps is not None:
        seconds = encoded.timestamps.astype("<f8").tobytes()
        database.execute("INSERT OR IGNORE INTO timestamps VALUES (?, ?)", (clip.file, seconds))


def _find_shared_identities(database: sqlite3.Connection) -> list[Any]:
    """Return the pairs of splits that share identities: [split, split, count, an example]."""
    identities = "(SELECT DISTINCT split, identity FROM clips WHERE identity <> '')"
    query = f"""SELECT a.split, b.split, count(*), min(a.identity) FROM {identities} a
                JOIN {identities} b ON a.identity = b.identity AND a.split < b.split
                GROUP BY a.split, b.split"""
    return database.execute(query).fetchall()


def estimate_pair_range(database: sqlite3.Connection) -> tuple[int, int]:
    """Return the range of frame gaps at which two frames of a clip differ enough to be a pair.

    It starts where the median pixel difference reaches half its maximum, and ends 8 times later.
    """
    rng = np.random.default_rng(0)
    clips = "SELECT first, frames FROM clips ORDER BY frames DESC, number LIMIT 8"
    gaps = [2**k for k in range(9)]
    differences: dict[int, list[float]] = {gap: [] for gap in gaps}
    for first, frames in database.execute(clips).fetchall():
        for start in rng.integers(0, frames, 16).tolist():
            valid_gaps = [gap for gap in (0, *gaps) if start + gap < frames]
            images = [_read_thumbnail(database, first + start + gap) for gap in valid_gaps]
            for gap, image in zip(valid_gaps[1:], images[1:]):
                differences[gap].append(float(np.abs(image - images[0]).mean()))
    medians = {gap: float(np.median(values)) for gap, values in differences.items() if values}
    if not medians:
        return 1, 1
    half = max(medians.values()) / 2
    min_gap = next(gap for gap, difference in medians.items() if difference >= half)
    return min_gap, max(8 * min_gap, 2)


def _read_thumbnail(database: sqlite3.Connection, number: int) -> Any:
    [data] = database.execute("SELECT image FROM frames WHERE number = ?", (number,)).fetchone()
    image: Any = cv2.imdecode(np.frombuffer(data, np.uint8), cv2.IMREAD_GRAYSCALE)
    return cv2.resize(image, (32, 32), interpolation=cv2.INTER_AREA).astype(np.float32)
