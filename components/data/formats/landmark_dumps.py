"""Landmarks as scripts save them with ``json.dump`` or NumPy, above all those of MediaPipe."""

import re
import zlib
from collections import defaultdict
from collections.abc import Collection, Iterator
from pathlib import Path
from typing import Any
from zipfile import BadZipFile, ZipFile, is_zipfile

import numpy as np

from components.data.formats.labels import Labels, make_labels
from components.data.formats.limits import MAX_FILE_BYTES, check_limit, check_shape
from components.data.formats.mediapipe import (
    BODY_KEY,
    HOLISTIC_COUNTS,
    NUM_BODY,
    NUM_FACE,
    NUM_HAND,
    is_body,
    name_format,
    without_unset_scores,
)
from components.data.formats.text import (
    JSON_SUFFIXES,
    UnparsableFileError,
    explain_errors,
    read_json_values,
    read_text,
)
from registry.type_aliases import Array

Pose = dict[str, Any]  # each landmark as the file has it, by its name or number

FIELDS = ("x", "y", "z", "visibility", "presence")
SCORE_KEYS = ("visibility", "vis", "v", "score", "confidence")
NAME_KEYS = ("name", "landmark_name", "landmark", "landmark_id", "landmark_index", "id", "index")
WIDTHS = range(2, len(FIELDS) + 1)
MIN_LANDMARKS = 3  # fewer are rather the corners of a box
# Holistic in one row: four numbers for each landmark of the body, then three for each other one
HOLISTIC_LENGTHS = {NUM_BODY + 3 * count for count in HOLISTIC_COUNTS}
ROW_LENGTHS = {NUM_BODY * width for width in WIDTHS}
SET_WORDS = re.compile("pose|body|face|hand|world|3d|pixel|normalized")
LABEL_FILE_KEYS = re.compile('"(annotations|categories|original_width|keypointlabels)"')
ADVICE = (
    "Save MediaPipe's landmarks as numbers of the shape (poses, landmarks, 2 to 5), as JSON lists "
    'of {"x": 0.5, "y": 0.5}, or as a table with the columns x0, y0, x1, y1 and so on.'
)


def is_landmark_dump(file: Path) -> bool:
    """Return whether a file is of NumPy or JSON, and neither a result nor of a labelling tool."""
    suffix = file.suffix.lower()
    if not file.is_file():
        return False
    if suffix == ".npz" and is_zipfile(file):
        try:
            with ZipFile(file) as archive:
                names = {*archive.namelist()}
            return "xy.npy" not in names or names.isdisjoint(("about.npy", "edges.npy"))
        except BadZipFile:
            return False
    if suffix in JSON_SUFFIXES:
        return not LABEL_FILE_KEYS.search(read_text(file))
    return suffix == ".npy"


def read_landmark_dump(file: Path) -> Labels:
    """Return a row for each pose, in the units of the file; none if it shows nobody.

    Of several sets, such as world landmarks and hands, the body in the image is read. A point's
    score is the lower of its visibility and its presence, and one at 0, 0 is missing.

    Raises:
        ValueError: the file is damaged, too large or of another layout.
    """
    names, values = _read_json(file) if file.suffix.lower() in JSON_SUFFIXES else _read_numpy(file)
    if values.shape[2] > 2 and (values[..., 0] == np.arange(len(names))).all():
        values = values[..., 1:]  # each landmark begins with its number
    xy, further = values[..., :2], values[..., 2:]
    labels = make_labels(
        names,
        map(str, range(len(xy))),
        np.where(xy.any(axis=-1, keepdims=True), xy, np.nan),
        scores=_find_scores(further),
        format=name_format(int(np.isfinite(further).any(axis=(0, 1)).sum())),
    )
    return without_unset_scores(labels)


def _find_scores(further: Array) -> Array | None:
    """Return the scores (N, K) among the values (N, K, 0 to 3) that follow x and y."""
    width = further.shape[2]
    if width == 1:
        is_depth = ((further < 0) | (further > 1)).any()
        return None if is_depth else further[..., 0]
    if width == 0:
        return None
    visibility, presence = further[..., 1], further[..., -1]
    return np.where(presence > 0, np.fmin(visibility, presence), visibility)


def _choose_set(file: Path, keys: Collection[str]) -> str:
    """Return the key of the body's landmarks in the image, or else the only key."""
    in_image = [key for key in keys if not re.search("world|3d", key, re.I)] or list(keys)
    bodies = [key for key in in_image if not re.search("face|hand", key, re.I)] or in_image
    chosen = [key for key in bodies if BODY_KEY.search(key)] or bodies
    if len(chosen) > 1:
        raise ValueError(
            f"'{file}' has several sets of landmarks, such as {chosen[0]!r} and {chosen[1]!r}. "
            "Save each in a file of its own."
        )
    return chosen[0]


def _read_numpy(file: Path) -> tuple[list[str], Array]:
    arrays = _load_arrays(file)
    found = {key: poses for key, each in arrays.items() if (poses := _as_poses(each)) is not None}
    if not found:
        held = ", ".join(f"{each.dtype} of the shape {each.shape}" for each in arrays.values())
        raise ValueError(f"'{file}' holds {held or 'nothing'}. {ADVICE}")
    values = found[_choose_set(file, found)]
    check_shape(file, *values.shape[:2])
    return list(map(str, range(values.shape[1]))), values.astype(np.float32)


def _load_arrays(file: Path) -> dict[str, Array]:
    try:
        stored = np.load(file, mmap_mode="r")
        if isinstance(stored, np.ndarray):
            return {"": stored}
        with stored:
            size = sum(member.file_size for member in stored.zip.infolist())
            check_limit(file, size, MAX_FILE_BYTES, "bytes")
            return {key: np.asarray(array) for key, array in stored.items()}
    except (ValueError, EOFError, BadZipFile, zlib.error) as error:
        raise UnparsableFileError(
            f"'{file}' is damaged, too large, or holds Python objects, which are never loaded. "
            + ADVICE
        ) from error


def _as_poses(array: Array) -> Array | None:
    """Return an array as (N, K, 2 to 5), or None if its shape does not tell the landmarks."""
    if array.dtype.kind not in "iuf" or not array.ndim:
        return None
    if not array.size:
        return np.empty((0, 0, 2))
    if array.shape[-1] in HOLISTIC_LENGTHS:
        array = array[..., : 4 * NUM_BODY]
        if ((array[..., 3::4] < 0) | (array[..., 3::4] > 1)).any():
            return None  # these are no visibilities, so the body does not come first
        return array.reshape(-1, NUM_BODY, 4)
    length = array.shape[-1]
    if length in ROW_LENGTHS:
        poses = array.reshape(-1, NUM_BODY, length // NUM_BODY)
        # 66 numbers may as well be 22 points with a depth; a single frame is too little to tell
        format = name_format(poses.shape[2] - 2)
        return poses if len(poses) == 1 or is_body(poses[..., :2].astype(float), format) else None
    is_one_pose = array.ndim == 2 and _is_known_count(len(array))
    if length in WIDTHS and (array.ndim > 2 or is_one_pose):
        return array.reshape(-1, *array.shape[-2:])
    return None


def _is_known_count(count: int) -> bool:
    return count in (NUM_BODY, NUM_HAND, *NUM_FACE, *HOLISTIC_COUNTS)


def _read_json(file: Path) -> tuple[list[str], Array]:
    sets: dict[str, list[Pose]] = defaultdict(list)
    with explain_errors(file, "a file of landmarks", ADVICE):
        for key, pose in _find_poses(read_json_values(file), ""):
            sets[key].append(pose)
    if not sets:
        return [], np.empty((0, 0, 2))
    poses = sets[_choose_set(file, sets)]
    names = list(dict.fromkeys(name for pose in poses for name in pose))
    check_shape(file, len(poses), len(names))
    values = np.full((len(poses), len(names), len(FIELDS)), np.nan, np.float32)
    width = min(WIDTHS)
    for row, column in np.ndindex(values.shape[:2]):
        point = poses[row].get(names[column]) or []
        numbers = _list_numbers(point) if isinstance(point, dict) else point
        try:
            values[row, column, : len(numbers)] = [None if n == "" else n for n in numbers]
        except (ValueError, TypeError, OverflowError) as error:
            raise ValueError(
                f"'{file}', pose {row + 1}, landmark {names[column]}: {str(point)[:100]} must hold "
                "numbers such as 0.5. Correct it, or write null for a missing landmark."
            ) from error
        width = max(width, len(numbers))
    return names, values[..., :width]


def _find_poses(node: Any, kind: str) -> Iterator[tuple[str, Pose]]:
    """Yield the poses at any depth, each with the words above it that tell its set."""
    if isinstance(node, list) and node and all(isinstance(each, (int, float)) for each in node):
        rows = _as_poses(np.array(node))
        node = None if rows is None else rows[0].tolist()
    if isinstance(node, list):
        children = {str(number): child for number, child in enumerate(node)}
    elif isinstance(node, dict):
        children = node
    else:
        return
    points = {key: child for key, child in children.items() if _is_point(child)}
    has_fields = any(isinstance(point, dict) for point in points.values())
    # Bare lists of numbers could be anything, such as boxes or limbs.
    if len(points) >= MIN_LANDMARKS and (has_fields or _is_known_count(len(points))):
        for pose in _split_poses(children) if isinstance(node, list) else [points]:
            yield kind, pose
        return
    for key, child in children.items():
        is_file_name = "." in key
        words = [] if is_file_name else SET_WORDS.findall(key.lower())
        yield from _find_poses(child, " ".join([*kind.split(), *words]))


def _is_point(node: Any) -> bool:
    if isinstance(node, dict):
        keys = {key.lower() for key in node}
        return {"x", "y"} <= keys and keys.isdisjoint(("w", "width"))
    is_short_list = isinstance(node, list) and len(node) in WIDTHS
    return is_short_list and not any(isinstance(each, (list, dict)) for each in node)


def _split_poses(points: Pose) -> Iterator[Pose]:
    """Name the points of a list as they say; a new pose begins where a name recurs."""
    records = [_fold_keys(point) for point in points.values() if isinstance(point, dict)]
    for key in NAME_KEYS:
        names = [str(record[key]) for record in records if key in record]
        if len(names) == len(records) and len(set(names)) > 1:
            break
    else:
        yield points
        return
    pose: Pose = {}
    for name, record in zip(names, records):
        if name in pose:
            yield pose
            pose = {}
        pose[name] = record
    yield pose


def _list_numbers(point: dict[str, Any]) -> list[Any]:
    fields = _fold_keys(point)
    fields["visibility"] = next((fields[key] for key in SCORE_KEYS if key in fields), None)
    return [fields.get(key) for key in FIELDS]


def _fold_keys(point: dict[str, Any]) -> dict[str, Any]:
    return {key.lower(): value for key, value in point.items()}
