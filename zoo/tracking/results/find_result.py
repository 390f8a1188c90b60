"""Find the result that a path means, and give it a record if it has none."""

import re
from dataclasses import replace
from pathlib import Path

import numpy as np

from components.data.formats.deeplabcut import DEEPLABCUT_SCORER
from components.data.formats.detect_format import read_labels
from components.data.formats.result_formats import FORMATS
from components.data.media.files import is_video
from components.data.media.own_results import CORRECTIONS_SUFFIX, OVERLAY_SUFFIXES, TABLE_SUFFIX
from registry.io.folders import sha256
from registry.runtime.progress import write_line
from zoo.tracking.results.fingerprint import check_unchanged
from zoo.tracking.results.output_folder import DOUBTFUL_SUFFIX, copy_aside
from zoo.tracking.results.result_record import RECORD_SUFFIX, EarlierResult, ResultRecord
from zoo.tracking.results.tracks import Tracks
from zoo.tracking.results.zone_tables import ZONE_SUFFIXES

FORMAT_SUFFIXES = {name: f"_landmarks{suffix}" for name, (suffix, _) in FORMATS.items()}
OTHER_SUFFIXES = (
    RECORD_SUFFIX,
    CORRECTIONS_SUFFIX,
    DOUBTFUL_SUFFIX,
    *ZONE_SUFFIXES,
    *OVERLAY_SUFFIXES,
)
FURTHER_INDIVIDUAL = re.compile(r"_individual\d+(?=\.nwb$)")


def find_result(path: Path) -> tuple[Path, str]:
    """Return the folder and the name of the result that a file belongs to, or that a folder holds.

    A file that ``predict`` has not named, such as ``mine.csv``, begins a result ``mine_csv``.

    Raises:
        ValueError: the folder holds several results.
    """
    if path.is_dir():
        first, *others = sorted(path.glob(f"*{TABLE_SUFFIX}"))
        if others:
            raise ValueError(
                f"'{path}' holds {len(others) + 1} results. Give one of them, such as '{first}'."
            )
        path = first
    return _find_owner(path) or (path.parent, path.name.replace(".", "_"))


def _find_owner(path: Path) -> tuple[Path, str] | None:
    """Return the folder and the name of the result that has a file of this name, if any has."""
    name, scorer, _ = path.name.rpartition(DEEPLABCUT_SCORER)
    root = path.absolute().parent.parent
    if scorer and (root / (name + TABLE_SUFFIX)).is_file():
        return root, name
    name = FURTHER_INDIVIDUAL.sub("", path.name)
    suffix = next(filter(name.endswith, (*FORMAT_SUFFIXES.values(), *OTHER_SUFFIXES)), None)
    return (path.parent, name.removesuffix(suffix)) if suffix else None


def read_record(path: Path, recording: str | Path | None) -> ResultRecord:
    """Return the record of the result that a path means, or make one; see `make_record`.

    The result of a user's own file is moved to ``NAME_replaced_N/`` once that file has changed.
    """
    root, name = find_result(path)
    origin = sha256(path) if path.is_file() and not _find_owner(path) else ""
    if (file := root / (name + RECORD_SUFFIX)).is_file():
        record = ResultRecord.read(file)
        if origin in ("", record.origin):
            return record
        files = (file.name, name + CORRECTIONS_SUFFIX, *record.files)
        present = [each for each in files if (root / each).is_file()]
        folder = copy_aside(root, f"{name}_replaced", present, move=True)
        write_line(f"{path} has changed since you corrected it. That result is kept in {folder}.")
    return replace(make_record(path, recording), origin=origin)


def make_record(path: Path, recording: str | Path | None) -> ResultRecord:
    """Return a record for a result that lacks one, from its files.

    A file that may have been edited is copied aside, since it is going to be written anew.

    Raises:
        FileNotFoundError: there is no such result, or its recording is unknown.
        ValueError: it cannot be read.
    """
    root, name = find_result(path)
    files = {key: root / (name + suffix) for key, suffix in FORMAT_SUFFIXES.items()}
    files = {key: file for key, file in files.items() if file.is_file()}
    if not files and not path.is_file():
        raise FileNotFoundError(f"there is no result '{path}'. Check the path.")
    earlier = EarlierResult.read(root, name)
    digests = {file.name: sha256(file) for file in files.values()}
    edited = [file for file, digest in digests.items() if digest != earlier.digests.get(file)]
    if "npz" in files and not edited:
        tracks = Tracks.load(files["npz"])
    else:
        tracks = Tracks.load(path if path in files.values() else next(iter(files.values()), path))
        for key in files.keys() & {"tidy", "coco", "npz", "slp", "nwb"}:
            tracks = _complete(tracks, Tracks.load(files[key]))
    if (table := files.get("csv", path)).suffix == ".csv" and tracks.predicted_frames is None:
        tracks = _with_listed_frames(tracks, table)
    if not tracks.source:
        tracks = replace(tracks, source=_list_source(tracks, recording or earlier.source, path))
    tracks = locate_recording(tracks, recording)
    if edited:
        folder = copy_aside(root, f"{name}_corrected", edited)
        write_line(f"{name}: the files that you may have edited are also kept in {folder}.")
    has_sizes = tracks.sizes is not None and (
        "csv" not in files or Tracks.load(files["csv"]).sizes is not None
    )
    return ResultRecord(tracks, [*files], has_sizes, {**earlier.digests, **digests})


def _with_listed_frames(tracks: Tracks, table: Path) -> Tracks:
    """Mark the frames that the table of a part lacks as not predicted, rather than as empty."""
    listed = set(read_labels(table, is_result=True).frames)
    predicted = np.flatnonzero([name in listed for name in tracks.frames])
    is_part = 0 < len(predicted) < len(tracks.xy) and len(set(np.diff(predicted))) <= 1
    return replace(tracks, predicted_frames=predicted) if is_part else tracks


def _complete(tracks: Tracks, other: Tracks) -> Tracks:
    """Add what only another format of the same result keeps."""
    if tracks.times is None and len(other.xy) == len(tracks.xy):
        tracks = replace(tracks, times=other.times, fps=other.fps)
    return replace(tracks, edges=tracks.edges or other.edges, source=tracks.source or other.source)


def _list_source(tracks: Tracks, recording: str | Path, result: Path) -> str | list[str]:
    """Return ``Tracks.source`` for a video, a folder of images, or the first of these."""
    if not recording:
        raise FileNotFoundError(
            f"'{result}' does not say in which recording its points were found. Give the video or "
            "the folder of images with --video PATH."
        )
    if is_video(path := Path(recording)):
        return str(path)
    return [str((path if path.is_dir() else path.parent) / Path(f).name) for f in tracks.frames]


def locate_recording(tracks: Tracks, recording: str | Path | None) -> Tracks:
    """Return the tracks with ``recording`` as their source, if given; check that it exists."""
    source = tracks.source
    if recording is not None:
        path = Path(recording).absolute()
        folder = path if path.is_dir() else path.parent
        source = (
            str(path) if isinstance(source, str) else [str(folder / Path(f).name) for f in source]
        )
    for file in [source] if isinstance(source, str) else source:
        if not Path(file).is_file():
            kind = "video" if isinstance(source, str) else "folder of images"
            raise FileNotFoundError(
                f"there is no file '{file}', in which these landmarks were found. Give the {kind} "
                "with --video PATH."
            )
    if recording is None:
        advice = "If it still shows the same frames, give it with --video PATH."
        check_unchanged(source, tracks.source_digest, advice)
    return replace(tracks, source=source)
