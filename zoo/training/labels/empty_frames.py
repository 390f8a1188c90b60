"""The frames of a prepared set that a person has marked as showing no animal.

The label table cannot hold them, since a row without points there is a frame without labels.
"""

from __future__ import annotations

import json
from collections.abc import Collection

from components.data.formats.text import decode_text
from components.data.store.reader import FrameStore
from registry.io.atomic import atomic_write
from zoo.training.labels.label_table import FrameId, frame_name

EMPTY_FILE = "empty.json"  # in the folder of a dataset, while there are such frames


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
    with atomic_write(data.root / EMPTY_FILE) as temporary:
        names = [frame_name(data, frame) for frame in sorted(frames)]
        temporary.write_text(json.dumps(names) + "\n", "utf-8")
