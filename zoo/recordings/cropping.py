"""``predict --crop``: cut the subjects out of a recording, or reuse earlier crops."""

from __future__ import annotations

import contextlib
import hashlib
from collections.abc import Iterable, Mapping, Sequence
from itertools import chain
from pathlib import Path
from typing import Any

from components.data.formats.regions import Regions
from components.data.media.resize import DEFAULT_CROP_SCALE
from components.data.media.skipped_files import report_skipped
from components.data.sources.find_clips import Clip, find_clips
from components.data.store.reader import STORE_FILE, FrameStore
from components.data.subjects.find import DEFAULT_FINDER, LABEL_FREE_FINDER, finder_config
from registry.findings import Finding
from registry.io.atomic import atomic_write
from registry.io.folders import LeftOut
from registry.io.provenance import digest_files
from registry.runtime.progress import write_line
from zoo.recordings.recording import VideoRecording, is_single_image, name_of_drawn

FINGERPRINT_FILE = "recordings.sha256"  # beside the crops: identifies the files they were made of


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
            unless a recording has changed since.
        size: side of the stored crops.
        crop_scale: side of a crop in lengths of its subject; None for the default.
        regions, finder, subject: as for ``readers/video``. With others, the crops are made again.

    Returns:
        For each recording of a folder that has no crops, an error that says why.
    """
    from components.data.store.writer import prepare
    from registry.build import build

    wanted = str(path.absolute()), crop_scale or DEFAULT_CROP_SCALE
    search = {
        "regions": regions and regions.to_dict(),
        "finder": finder and finder_config(finder),
        "subject": subject,
    }
    search = {key: value for key, value in search.items() if value is not None}
    options: dict[str, Any] = dict(zip(("raw", "crop_scale"), wanted)) | search
    reader = build({"type": "readers/video", **options}, "readers/video", "readers")
    reader.default_finder = LABEL_FREE_FINDER
    read = [file for clip in reader.recordings for file in clip.paths]
    read += map(Path, reader.left_out.errors)
    # --out may lie inside the input folder
    reader.recordings = [c for c in reader.recordings if not _is_overlay(c, path, folder.parent)]
    _discard_outdated_crops(folder, path, reader.recordings, search)
    store = None
    with contextlib.suppress(OSError, ValueError):  # missing, or interrupted
        store = FrameStore(folder)
    if store is None or (store.about["options"].get("raw"), store.crop_scale) != wanted:
        prepare(reader, folder, origin={"reader": "video", "options": options}, image_size=size)
        store = FrameStore(folder)
        for note in reader.notes:
            if note not in reader.left_out.describe():
                write_line(note)
    else:  # the reader names what it skips only while it is read
        report_skipped(path.absolute(), read)  # as the reader has got it
        names = ", ".join(store.finders)
        if options.get("finder", {}).get("type") == DEFAULT_FINDER and DEFAULT_FINDER not in names:
            message = "'{folder}' has crops by {finder}. If it was made offline, delete it."
            write_line(Finding("other_finder", message, "note", folder=folder, finder=names))
    errors = dict(reader.left_out.errors)
    cropped = set(map(store.file, range(len(store.lengths))))
    for file in (str(_recording_path(clip).absolute()) for clip in reader.recordings):
        if file not in cropped:
            errors.setdefault(file, OSError("none of its frames could be cropped."))
    return errors


def _recording_path(clip: Clip) -> Path:
    return clip.paths[0] if clip.one_file else clip.paths[0].parent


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
    clips = find_clips(path, left_out=LeftOut(OSError))  # cropping names what is left out
    return list(map(_recording_path, clips))


def _is_overlay(clip: Clip, input_path: Path, out: Path) -> bool:
    """Return whether a clip that was found in an input folder is a result of an earlier call."""
    file = _recording_path(clip)
    is_result = name_of_drawn(file) is not None and file.resolve().parent == out.resolve()
    return is_result and file.resolve() != input_path.resolve()


def _discard_outdated_crops(
    folder: Path, input_path: Path, recordings: Sequence[Clip], search: Mapping[str, Any]
) -> None:
    """Delete the crops of an input whose files or options have changed; record its state."""
    clips = [clip.paths[:1] if clip.one_file else clip.paths for clip in recordings]
    # The paths count too, because they name the clips and the frames.
    content = ascii([([str(file) for file in files], _digest(files)) for files in clips])
    # Earlier releases cropped these in another orientation, and their fingerprints must differ.
    is_reoriented = any(map(_is_mirrored_or_oblique, recordings))
    content += " as displayed" * is_reoriented
    content += "".join(map(ascii, search.values()))
    prefix = f"{str(input_path.absolute())!a} "
    fingerprint = prefix + hashlib.sha256(content.encode()).hexdigest()
    fingerprint_file = folder / FINGERPRINT_FILE
    if fingerprint_file.is_file() and (folder / STORE_FILE).is_file():
        stored = fingerprint_file.read_text(encoding="ascii", errors="replace")
        if stored == fingerprint or not stored.startswith(prefix):  # `prepare` refuses the latter
            return
        if is_reoriented or search or stored != prefix + _former_digest(chain.from_iterable(clips)):
            write_line(
                f"{input_path} has changed since it was cropped, or its regions, finder or "
                "subject have, so it is cropped again."
            )
            for file in folder.glob(f"{STORE_FILE}*"):  # with the journal of an interrupted write
                file.unlink()
    with atomic_write(fingerprint_file) as temporary:
        temporary.write_text(fingerprint, encoding="ascii")


def _is_mirrored_or_oblique(clip: Clip) -> bool:
    with contextlib.suppress(OSError):  # reading its frames reports that
        return clip.reader is not None and clip.reader.is_mirrored_or_oblique
    return False


def _digest(files: Sequence[Path]) -> str | None:
    with contextlib.suppress(OSError):  # reading its frames reports that
        return digest_files(files)
    return None


def _former_digest(files: Iterable[Path]) -> str:
    """Return the digest that earlier releases stored beside the crops of these files."""
    digest = hashlib.sha256()
    for file in files:
        status = file.stat()
        digest.update(repr((str(file), status.st_size, status.st_mtime_ns)).encode())
    return digest.hexdigest()
