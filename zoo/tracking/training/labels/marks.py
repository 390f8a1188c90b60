"""The marks that a person has set beside the table of labels: empty frames, and undecided points.

The table cannot hold either. A row without points there is a frame without labels, not one without
an animal. An empty cell is a hidden point, unless it is listed as neither placed nor hidden.
"""

import json
from collections import defaultdict
from collections.abc import Collection, Mapping, Sequence
from pathlib import Path

import numpy as np

from components.data.formats.text import decode_text, read_text
from components.data.store.reader import FrameStore
from registry.io.atomic import write_json
from zoo.tracking.training.labels.label_table import FrameId, frame_name

EMPTY_FILE = "empty.json"  # in the folder of a dataset, while there are such frames
UNDECIDED_FILE = "unchecked.json"  # in the folder of a dataset, while there are such points

# By frame, the names for each of its animals, in the order of the table. Any further animals have
# no placed point, but a hidden one. A single entry stands for all animals of its frame.
Undecided = dict[FrameId, list[set[str]]]


def read_empty(data: FrameStore) -> list[FrameId]:
    """Return the marked frames in ascending order; one that has labels is not among them.

    Raises:
        ValueError: the file holds something else, or names a frame that the set lacks.
    """
    if not (file := data.root / EMPTY_FILE).is_file():
        return []
    names, cause = None, ""
    try:
        names = json.loads(decode_text(file.read_bytes(), file))
    except (json.JSONDecodeError, RecursionError) as error:
        cause = f" ({error})"
    if not isinstance(names, list) or not all(isinstance(name, str) for name in names):
        raise ValueError(
            f"'{file}' is no list of frames, such as [\"clip/000012\"]{cause}. "
            "Correct or delete it."
        )
    found = find_frames(data, set(names))
    if unknown := sorted({*names} - {*found.values()}):
        raise ValueError(f"'{file}': the set has no frame '{unknown[0]}'. Correct or remove it.")
    return [frame for frame in found if not len(data.instances(*frame))]


def find_frames(data: FrameStore, names: Collection[str]) -> dict[FrameId, str]:
    """Return, in ascending order, the frames whose `frame_name` is one of these, and that name."""
    folders = {name[:i] for name in names for i, letter in enumerate(name) if letter == "/"}
    return {
        (clip, t): name
        for clip, folder in enumerate(data.names())
        if folder in folders
        for t, frame in enumerate(data.frame_names(clip))
        if (name := f"{folder}/{frame}") in names
    }


def write_empty(data: FrameStore, frames: Collection[FrameId]) -> None:
    """Write the names of these frames atomically, or delete the file if there are none."""
    if not frames:
        (data.root / EMPTY_FILE).unlink(missing_ok=True)
        return
    write_json(data.root / EMPTY_FILE, [frame_name(data, f) for f in sorted(frames)], indent=None)


def read_undecided(data: FrameStore) -> Undecided:
    """Return the undecided points of a set.

    Raises:
        ValueError: the file holds something else.
    """
    if not (file := data.root / UNDECIDED_FILE).is_file():
        return {}
    try:
        stored = json.loads(read_text(file))
        frames = find_frames(data, stored.keys())
        return {frame: _to_sets(stored[name]) for frame, name in frames.items()}
    except (AttributeError, TypeError, ValueError) as error:
        raise ValueError(
            f"'{file}' does not list names of points by frame, such as "
            '{"clip/000012": ["tail"]}. Correct or delete it.'
        ) from error


def _to_sets(entry: list[str] | list[list[str]]) -> list[set[str]]:
    if not isinstance(entry, list):
        raise TypeError(entry)
    lists = entry if entry and isinstance(entry[0], list) else [entry]
    return [set(map(str, names)) for names in lists]


def write_undecided(data: FrameStore, undecided: Mapping[FrameId, Sequence[set[str]]]) -> None:
    """Write the names by frame atomically, or delete the file if there are none."""
    file = data.root / UNDECIDED_FILE
    if not undecided:
        file.unlink(missing_ok=True)
        return
    lists = {frame_name(data, f): [*map(sorted, undecided[f])] for f in sorted(undecided)}
    write_json(file, {name: v[0] if len(v) == 1 else v for name, v in lists.items()}, indent=None)


def find_undecided_names(data: FrameStore, labels: str | Path | None = None) -> dict[str, int]:
    """Return the keypoints that are undecided in some labelled frames, and in how many.

    ``labels`` is the file from which the set has its labels, if there is one.
    """
    counts: dict[str, int] = {}
    undecided = read_undecided(data) | read_listed_undecided(data, labels or "")
    for frame, animals in undecided.items():
        xy, listed = data.instances(*frame), set[str]().union(*animals)
        for j, name in enumerate(data.keypoint_names):
            if name in listed and np.isnan(xy[:, j]).any():
                counts[name] = counts.get(name, 0) + 1
    return counts


def read_listed_undecided(data: FrameStore, labels: str | Path) -> Undecided:
    """Return the undecided points of a set's labels, if their file holds a result's corrections."""
    is_json = Path(labels).suffix.lower() == ".json" and Path(labels).is_file()
    if not is_json or '"undecided": [' not in (text := read_text(labels)):
        return {}
    content, by_image = json.loads(text), defaultdict(set)
    for pose in content["annotations"]:
        if pose.get("num_keypoints"):
            by_image[pose["image_id"]].update(pose.get("undecided", ()))
    listed = {
        each["file_name"].rpartition("/")[2]: by_image[each["id"]] for each in content["images"]
    }
    frames = data.locate(data.labelled)
    return {frame: [names] for frame in frames if (names := listed.get(data.frame_name(*frame)))}
