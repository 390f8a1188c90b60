"""Find the files of a prior, and join their poses by the names of the keypoints."""

import glob
import re
from collections.abc import Callable, Iterator, Mapping, Sequence
from dataclasses import replace
from itertools import islice
from pathlib import Path

import numpy as np

from components.data.formats.detect_format import find_export
from components.data.formats.labels import Labels, make_labels
from components.data.formats.landmark_dumps import ADVICE, is_landmark_dump, read_landmark_dump
from components.data.formats.limits import check_shape
from components.data.formats.openpose import is_openpose, read_openpose
from components.data.formats.skeleton_file import SKELETON_FILE
from components.data.formats.text import UnparsableFileError
from components.data.formats.yolo import is_yolo
from components.data.media.damaged_images import describe_damage
from components.data.media.files import is_image, is_video, natural_sort_key
from components.data.media.skipped_files import MAX_LISTED_FILES, describe_skipped
from components.data.store.database import is_prepared
from registry.findings import Finding
from registry.io.folders import LeftOut

# Of files that differ only in these, as DeepLabCut's table and its HDF5 file do, the first is read.
POSE_SUFFIXES = (".csv", ".tsv", ".json", ".xml", ".slp", ".h5", ".hdf5", ".npz", ".nwb")
# Beside other poses, such files are rather a calibration or a log.
FALLBACK_SUFFIXES = (".npy", ".jsonl", ".ndjson")


def find_pose_files(sources: Sequence[str], remarks: list[str]) -> list[Path]:
    """Return the files that paths, patterns and folders stand for, each once.

    A folder that is read as a whole, such as a prepared set, stays, and so does a missing path.

    Args:
        sources: as the user has given them.
        remarks: gets a line on the files of a folder that are left out.
    """
    files: dict[Path, Path] = {}
    for source in sources:
        matches = [] if Path(source).exists() else glob.glob(str(source), recursive=True)
        for path in sorted(map(Path, matches or [source]), key=natural_sort_key):
            for file in _list_folder(path, remarks) or [path]:
                files.setdefault(file.resolve(), file)
    return list(files.values())


def _list_folder(folder: Path, remarks: list[str]) -> list[Path]:
    if not folder.is_dir() or is_prepared(folder) or is_yolo(folder):
        return []
    if Path(find_export(folder)) != folder or any(folder.rglob("*.pts")):
        return []
    files = [
        file
        for file in folder.rglob("*")
        if file.is_file() and file.name != SKELETON_FILE
        if not any(part.startswith(".") for part in file.relative_to(folder).parts)
    ]
    by_stem: dict[Path, Path] = {}
    has_fallback = any(file.suffix.lower() in FALLBACK_SUFFIXES for file in files)
    needs_fallback = has_fallback and not any(map(_may_have_poses, files))
    for suffix in reversed(FALLBACK_SUFFIXES if needs_fallback else POSE_SUFFIXES):
        by_stem |= {file.with_suffix(""): file for file in files if file.suffix.lower() == suffix}
    others = [file for file in files if file.with_suffix("") not in by_stem]
    others = [file for file in others if not (is_image(file) or is_video(file))]
    if by_stem:
        remarks += describe_skipped(others, "poses")
    return sorted(by_stem.values(), key=natural_sort_key)


def _may_have_poses(file: Path) -> bool:
    """Return whether a file is of `POSE_SUFFIXES`, and not just a record of settings."""
    if file.suffix.lower() not in POSE_SUFFIXES:
        return False
    if is_openpose(file) or not is_landmark_dump(file):
        return True
    return bool(read_landmark_dump(file).has_points.any())


def read_pose_files(
    files: Sequence[Path], read: Callable[[str], Labels], remarks: list[str]
) -> Iterator[tuple[str, Labels]]:
    """Yield each file with what ``read`` returns for it; those of OpenPose come as one.

    A tool that is stopped leaves its last file empty or cut. Such files are named in ``remarks``.

    Raises:
        FileNotFoundError, ValueError: a file is missing or of no known layout, or none has poses.
    """
    damaged = LeftOut(UnparsableFileError)
    frames = dict.fromkeys(filter(is_openpose, files))
    if frames:
        labels = read_openpose(list(frames), damaged)
        remarks += labels.notes
        yield str(next(iter(frames)).parent), labels
    empty = []
    for file in files:
        if file in frames:
            continue
        with damaged.trying(file, announce=False):
            labels = read(str(file))
        if str(file) in damaged.errors:
            continue
        if not labels.has_points.any() and is_landmark_dump(file):
            empty.append(file)
        else:
            yield str(file), labels
    if len(empty) + len(damaged.errors) == len(files):
        damaged.raise_first()
        raise ValueError(
            f"no poses were recognized in '{empty[0]}'. It is not laid out as COCO's labels, or "
            f"with the 'people' of OpenPose. {ADVICE}"
        )
    if empty:
        remarks.append(
            f"left out: {len(empty)} of the {len(files)} files, in which no landmarks were found, "
            f"such as '{empty[0]}'"
        )
    remarks += map(describe_damage, islice(damaged.errors.values(), MAX_LISTED_FILES))
    if len(damaged.errors) > MAX_LISTED_FILES:
        remarks.append(f"left out: {len(damaged.errors) - MAX_LISTED_FILES} more damaged files")


def join_poses(parts: Mapping[str, Labels], remarks: list[str]) -> Labels:
    """Return the poses of several files as one set; names may differ in case and separators.

    Args:
        parts: the poses of each file.
        remarks: gets a warning if a file lacks keypoints that another has.

    Raises:
        ValueError: a file shares no keypoint with the first.
    """
    (first_file, first), *others = parts.items()
    if not others:
        return first
    spellings: dict[str, str] = {}
    renamed = {}
    for file, labels in parts.items():
        own = tuple(spellings.get(_fold(name), name) for name in labels.names)
        own = own if len(set(own)) == len(own) else labels.names
        if set(own).isdisjoint(first.names):
            raise ValueError(
                f"datasets/poses: '{file}' has other keypoints than '{first_file}', such as "
                f"{own[0]!r} and not {first.names[0]!r}. Name them alike, or leave one file out."
            )
        spellings |= {_fold(name): name for name in own}
        renamed[file] = replace(labels, names=own)
    names = list(dict.fromkeys(name for labels in renamed.values() for name in labels.names))
    for file, labels in renamed.items():
        if lacking := [name for name in names if name not in labels.names]:
            message = "'{file}' lacks {names}, unlike other files"
            finding = Finding(
                "missing_keypoints", message, "note", file=file, names=", ".join(lacking)
            )
            remarks.append(finding)
            break
    count = sum(map(len, parts.values()))
    check_shape(first_file, count, len(names))
    ordered = [labels.with_scores().select_keypoints(names) for labels in renamed.values()]
    drawn = max(renamed.values(), key=lambda labels: len(labels.edges))
    return make_labels(
        names,
        map(str, range(count)),
        np.concatenate([labels.xy for labels in ordered]),
        sizes=np.concatenate([labels.sizes[labels.frame_ids] for labels in ordered]),
        edges=[(names.index(drawn.names[a]), names.index(drawn.names[b])) for a, b in drawn.edges],
        scores=np.concatenate([np.asarray(labels.scores) for labels in ordered]),
    )


def _fold(name: str) -> str:
    return re.sub(r"[\W_]", "", name).casefold()
