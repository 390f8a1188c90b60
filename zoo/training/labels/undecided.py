"""The points of labelled frames that a person has neither placed nor marked as hidden.

The label table has an empty cell for these and for hidden points alike. One that the file of this
module does not list is hidden.
"""

from __future__ import annotations

import json
from collections import defaultdict
from collections.abc import Mapping, Sequence
from pathlib import Path

import numpy as np

from components.data.formats.text import read_text
from components.data.store.reader import FrameStore
from registry.io.atomic import write_json
from zoo.training.labels.empty_frames import find_frames
from zoo.training.labels.label_table import FrameId, frame_name, locate_frames

UNDECIDED_FILE = "unchecked.json"  # in the folder of a dataset, while there are such points

# By frame, the names for each of its animals, in the order of the table. Any further animals have
# no placed point, but a hidden one. A single entry stands for all animals of its frame.
Undecided = dict[FrameId, list[set[str]]]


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
    for frame, animals in (
        read_undecided(data) | read_listed_undecided(data, labels or "")
    ).items():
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
    frames = locate_frames(data, data.labelled)
    return {frame: [names] for frame in frames if (names := listed.get(data.frame_name(*frame)))}
