"""Which labelled frames have not been checked for a keypoint that was added later.

The label table cannot tell these from frames in which the keypoint is hidden.
"""

from __future__ import annotations

import json
from collections.abc import Iterable, Mapping

from components.data.store.reader import FrameStore
from registry.io.atomic import write_json
from zoo.fewshot.labels.label_table import FrameId, frame_name

UNCHECKED_FILE = "unchecked.json"  # in the folder of a dataset, while there are such frames


def read_unchecked(data: FrameStore, labelled: Iterable[FrameId]) -> dict[FrameId, set[str]]:
    """Return, for each labelled frame, the names of the keypoints that it is yet to be checked for.

    Raises:
        ValueError: the file holds something else.
    """
    file = data.root / UNCHECKED_FILE
    try:
        stored = json.loads(file.read_text("utf-8")) if file.is_file() else {}
        return {frame: set(stored.get(frame_name(data, frame), ())) for frame in labelled}
    except (AttributeError, TypeError, ValueError) as error:
        raise ValueError(
            f"'{file}' does not list names of points by frame, such as "
            '{"clip/000012": ["tail"]}. Correct or delete it.'
        ) from error


def write_unchecked(data: FrameStore, unchecked: Mapping[FrameId, set[str]]) -> None:
    """Write the names by frame atomically, or delete the file if there are none."""
    file = data.root / UNCHECKED_FILE
    if not unchecked:
        file.unlink(missing_ok=True)
        return
    stored = {frame_name(data, frame): sorted(unchecked[frame]) for frame in sorted(unchecked)}
    write_json(file, stored, indent=None)
