"""``predict --crop``: cut the subjects out of a recording, or reuse earlier crops."""

from __future__ import annotations

import contextlib
import hashlib
import sqlite3
from collections.abc import Mapping, Sequence
from pathlib import Path
from typing import Any

from components.data.formats.regions import Regions
from components.data.media.resize import DEFAULT_CROP_SCALE
from components.data.media.skipped_files import report_skipped
from components.data.sources.find_clips import Clip, find_clips
from components.data.store.database import open_database
from components.data.store.reader import STORE_FILE, FrameStore
from components.data.store.repeat import digest_recording
from components.data.store.replaced import keep_recordings, list_finished
from components.data.subjects.find import LABEL_FREE_FINDER, finder_config
from components.readers.video import Video
from registry.io.atomic import atomic_write
from registry.io.folders import LeftOut
from registry.io.provenance import digest_files
from registry.runtime.progress import write_line
from zoo.recordings.recording import VideoRecording, is_single_image

FINGERPRINT_FILE = "recordings.sha256"  # beside the crops: identifies the files they were made of
NOTHING_CROPPED = "none of its frames could be cropped."
NO_RECORDINGS = {"raw": (), "subject": None}


def describe_search(
    crop_scale: float | None,
    regions: Regions | None,
    finder: str | Mapping[str, Any] | None,
    subject: str | None,
) -> dict[str, Any]:
    """Return those arguments of `crop_recording` that are given, for ``readers/video``."""
    options = {
        "crop_scale": crop_scale or DEFAULT_CROP_SCALE,
        "regions": regions and regions.to_dict(),
        "finder": finder and finder_config(finder),
        "subject": subject,
    }
    return {key: value for key, value in options.items() if value is not None}


def build_reader(source: Path | Clip, search: Mapping[str, Any]) -> Video:
    """Return the reader that finds the subjects of an input, given `describe_search`."""
    from registry.build import build

    node = {"type": "readers/video", **search}
    node |= {"raw": str(source.absolute())} if isinstance(source, Path) else NO_RECORDINGS
    reader: Video = build(node, "readers/video", "readers")
    reader.default_finder = LABEL_FREE_FINDER
    if isinstance(source, Clip):
        reader.recordings = [source]
        reader.select_subjects(search.get("subject"))
    return reader


def crop_recording(
    path: Path,
    folder: Path,
    size: int,
    crop_scale: float | None,
    regions: Regions | None = None,
    finder: str | Mapping[str, Any] | None = None,
    subject: str | None = None,
) -> dict[str, Exception]:
    """Crop a recording to its subjects, as ``keypoint-zoo prepare video`` does.

    Args:
        path: a video, a folder of frames, or a folder of either.
        folder: of the prepared set. One that was made with the same options is used as it is,
            and only the recordings that are new or have changed since are cropped.
        size: side of the stored crops.
        crop_scale: side of a crop in lengths of its subject; None for the default.
        regions, finder, subject: as for ``readers/video``. With others, the crops are made again.

    Returns:
        For each recording of a folder that has no crops, an error that says why.
    """
    from components.data.store.writer import prepare

    search = describe_search(crop_scale, regions, finder, subject)
    reader = build_reader(path, search)
    options = {"raw": str(path.absolute()), **search}
    wanted = options["raw"], search.pop("crop_scale")
    read = [file for clip in reader.recordings for file in clip.paths]
    read += map(Path, reader.left_out.errors)
    origin = {"reader": "video", "options": options}
    _discard_outdated_crops(folder, path, reader.recordings, search, {**origin, "image_size": size})
    store = None
    with contextlib.suppress(OSError, ValueError):  # missing, or interrupted
        store = FrameStore(folder)
    if store is None or (store.about["options"].get("raw"), store.crop_scale) != wanted:
        prepare(reader, folder, origin=origin, image_size=size)
        store = FrameStore(folder)
        for note in reader.notes:
            if note not in reader.left_out.describe():
                write_line(note)
    else:  # the reader names what it skips only while it is read
        report_skipped(path.absolute(), read)  # as the reader has got it
    errors = dict(reader.left_out.errors)
    cropped = set(map(store.file, range(len(store.lengths))))
    for file in (str(clip.source.absolute()) for clip in reader.recordings):
        if file not in cropped:
            errors.setdefault(file, OSError(NOTHING_CROPPED))
    return errors


def list_croppable(path: Path) -> list[Path]:
    """Return the recordings that cropping an input will give results for, without reading them.

    Raises:
        ValueError: the path is a single image.
        OSError: it is a file that cannot be opened as a video.
    """
    if is_single_image(path):
        raise ValueError(f"--crop needs several frames, and '{path}' is one image. Leave it out.")
    if not path.is_dir():
        return [VideoRecording(path).path]
    clips = find_clips(path, skipped=[], left_out=LeftOut(OSError))  # cropping names the others
    return [clip.source for clip in clips]


def _discard_outdated_crops(
    folder: Path,
    input_path: Path,
    recordings: Sequence[Clip],
    search: Mapping[str, Any],
    about: Mapping[str, Any],
) -> None:
    """Delete the crops whose files or options have changed, and record the state of the input."""
    clips = [clip.paths[:1] if clip.one_file else clip.paths for clip in recordings]
    # The paths count too, because they name the clips and the frames.
    content = ascii([([str(file) for file in files], _digest(files)) for files in clips])
    content += " as displayed" * any(map(_is_mirrored_or_oblique, recordings))
    content += "".join(map(ascii, search.values()))
    prefix = f"{str(input_path.absolute())!a} "
    fingerprint = prefix + hashlib.sha256(content.encode()).hexdigest()
    fingerprint_file = folder / FINGERPRINT_FILE
    if fingerprint_file.is_file() and (folder / STORE_FILE).is_file():
        stored = fingerprint_file.read_text(encoding="ascii", errors="replace")
        if stored == fingerprint or not stored.startswith(prefix):  # `prepare` refuses the latter
            return
        if not _keep_unchanged(folder, recordings, about):
            write_line(
                f"{input_path} has changed since it was cropped, or its regions, finder or "
                "subject have, so it is cropped again."
            )
            for file in folder.glob(f"{STORE_FILE}*"):  # with the journal of an interrupted write
                file.unlink()
    with atomic_write(fingerprint_file) as temporary:
        temporary.write_text(fingerprint, encoding="ascii")


def _keep_unchanged(folder: Path, recordings: Sequence[Clip], about: Mapping[str, Any]) -> bool:
    """Take all other recordings out of a set; return False if nothing of it is of use."""
    with (
        contextlib.suppress(sqlite3.Error),  # a damaged set is made anew
        contextlib.closing(open_database(folder / STORE_FILE, lock=False)) as database,
    ):
        finished = list_finished(database, about)
        digests = dict(database.execute("SELECT file, digest FROM recordings"))
        present = {str(clip.source): clip for clip in recordings if str(clip.source) in finished}
        changed = [file for file in present if digest_recording(Path(file)) != digests.get(file)]
        # A new recording of the same name gives both longer ones.
        kept = [
            file
            for file, clip in present.items()
            if file not in changed and f"{finished[file][0]}/".startswith(f"{clip.name}/")
        ]
        if kept:
            keep_recordings(database, kept)
            for file in changed:
                write_line(f"{file} has changed since it was cropped, so it is cropped again.")
        return bool(kept)
    return False


def _is_mirrored_or_oblique(clip: Clip) -> bool:
    with contextlib.suppress(OSError):  # reading its frames reports that
        return clip.reader is not None and clip.reader.is_mirrored_or_oblique
    return False


def _digest(files: Sequence[Path]) -> str | None:
    with contextlib.suppress(OSError):  # reading its frames reports that
        return digest_files(files)
    return None
