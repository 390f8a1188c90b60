"""Labels as a dict from (clip, frame) to keypoints in [-1, 1], as earlier releases held them."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from pathlib import Path

from components.data.store.reader import FrameStore
from registry.io.atomic import atomic_write
from registry.type_aliases import Array
from zoo.fewshot.labels.label_table import FrameId, format_labels, from_normalized, locate_frames


def labelled_points(store: FrameStore) -> dict[FrameId, Array]:
    """Return each labelled frame's keypoints (J, 2), NaN where one is missing."""
    return {frame: store.points(*frame)[0] for frame in locate_frames(store, store.labelled)}


def table_of(data: FrameStore, names: Sequence[str], points: Mapping[FrameId, Array]) -> str:
    """Return keypoints as CSV in DeepLabCut's layout, in pixels of the recording."""
    return format_labels(from_normalized(data, points.items(), names))


def write_table(file: Path, text: str) -> None:
    """Write a text atomically."""
    with atomic_write(file) as temporary:
        temporary.write_text(text, encoding="utf-8", errors="surrogateescape")
