"""``Annotations``, in which a missing point is 0 with a flag, and the functions around them."""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Callable, Iterable, Sequence
from dataclasses import dataclass
from pathlib import Path
from typing import Any

import numpy as np

from components.data.formats import coco, csv_tables, imglab, penn_300w, sleap
from components.data.formats.detect_format import read_labels
from components.data.formats.labels import Labels, make_labels
from components.data.sources.label_matching import RecordingFrames, match_frames
from registry.type_aliases import Array, PathLike


@dataclass(frozen=True, eq=False)
class Annotations:
    """The rows of `Labels`, each with the name and the size of its frame."""

    names: tuple[str, ...]
    edges: tuple[tuple[int, int], ...]
    files: tuple[str, ...]
    xy: Array
    visible: Array
    sizes: Array
    scores: Array | None = None
    individuals: tuple[str, ...] = ()

    @classmethod
    def from_labels(cls, labels: Labels) -> Annotations:
        """Convert from the present type."""
        labels = labels.without_boxes()
        xy, sizes = np.nan_to_num(labels.xy), labels.sizes[labels.frame_ids]
        scores = None if labels.scores is None else np.nan_to_num(labels.scores)
        who = labels.row_individuals
        return cls(labels.names, labels.edges, labels.files, xy, labels.visible, sizes, scores, who)

    def to_labels(self, individuals: Sequence[object] = ()) -> Labels:
        """Convert to the present type, with its own individuals or with these."""
        who = [str(name) or None for name in individuals or self.individuals]
        fields = self.names, self.files, self.xy, self.visible, self.sizes, self.edges
        return make_labels(*fields, who, scores=self.scores)


def make_annotations(
    names: Iterable[str],
    files: Iterable[str],
    xy: Any,
    visible: Any,
    sizes: Any = None,
    edges: Iterable[tuple[int, int]] = (),
    scores: Any = None,
    individuals: Iterable[object] = (),
) -> Annotations:
    """Build `Annotations` from raw numbers: non-finite points become missing."""
    scores = None if scores is None else np.asarray(scores, np.float32)
    return Annotations.from_labels(
        make_labels(names, files, xy, visible, sizes, edges, map(str, individuals), scores=scores)
    )


def _reader(read: Callable[..., Labels]) -> Callable[..., Annotations]:
    def read_annotations(path: PathLike, *arguments: Any, **options: Any) -> Annotations:
        return Annotations.from_labels(read(path, *arguments, **options))

    return read_annotations


read_annotations, read_csv = _reader(read_labels), _reader(csv_tables.read_table)
read_coco, read_imglab = _reader(coco.read_coco), _reader(imglab.read_imglab)
read_pts, read_sleap = _reader(penn_300w.read_pts), _reader(sleap.read_sleap)


def write_coco(path: PathLike, annotations: Annotations, track_ids: Sequence[int] = ()) -> None:
    """Write COCO keypoints."""
    coco.write_coco(path, annotations.to_labels(track_ids or [""] * len(annotations.files)))


def write_csv(path: PathLike, annotations: Annotations, individuals: Sequence[object] = ()) -> None:
    """Write a wide table."""
    csv_tables.write_csv(path, annotations.to_labels(individuals or [""] * len(annotations.files)))


def rows_of(
    labels: Annotations,
    annotations: str,
    paths: Sequence[Path],
    roots: Sequence[Path],
    place: str,
    *,
    everything: bool,
) -> dict[int, int]:
    """Return the row of each labelled frame, by its index in ``paths``."""
    folders, indices = [root if root.is_dir() else root.parent for root in roots], defaultdict(list)
    for index, path in enumerate(paths):
        indices[path.parent].append(index)
    recordings = []
    for folder, each in indices.items():
        name = folder.relative_to(next(root for root in folders if folder.is_relative_to(root)))
        recordings.append(RecordingFrames(folder, name.as_posix(), [paths[k].name for k in each]))
    found = match_frames(
        labels.to_labels(), annotations, recordings, place, is_partial=not everything
    )
    return {
        indices[recordings[k].path][t]: rows[0] for (k, t), rows in found.rows_by_place().items()
    }
