"""The keypoints, labels and skeleton of a dataset; each change is saved at once."""

from __future__ import annotations

import threading
from collections.abc import Iterable, Mapping, Sequence
from pathlib import Path
from typing import Any

import numpy as np

from components.data.store.reader import FrameStore
from zoo.fewshot.annotate.skeleton import (
    SKELETON_FILE,
    Skeleton,
    named_edges,
    read_skeleton,
    write_skeleton,
)
from zoo.fewshot.annotate.unchecked import read_unchecked, write_unchecked
from zoo.fewshot.labels import (
    LABELS_FILE,
    Array,
    FrameId,
    back_up_point,
    find_backup,
    format_label_table,
    labelled_points,
    write_label_table,
)

PREVIEW_SIZE_PX = 512


class LabelProject:
    """The frames of a prepared dataset and the keypoints placed on them, saved in a CSV file.

    Args:
        data: the dataset.
        names: of the keypoints; empty for those of the label file, or of the dataset.
        labels: a keypoint file to read, for the frames that have no keypoints yet.

    Attributes:
        file: the CSV file.
        points: (clip, frame) -> keypoints (J, 2) in [-1, 1], NaN where one is missing.
        unchecked: labelled frame -> keypoints that were added later, and have been neither placed
            in it nor marked as not visible.
        skeleton: pairs of names between which lines are drawn.
        backups: the files to which this session has saved the labels of removed keypoints.

    Raises:
        OSError, ValueError: the dataset or the file cannot be read, or their keypoints differ.
    """

    def __init__(
        self, data: str | Path, names: Sequence[str] = (), labels: str | None = None
    ) -> None:
        self.file = Path(data, LABELS_FILE)
        self._store_lock = threading.RLock()  # for the database connection, names and points
        saved_labels = str(self.file) if self.file.is_file() else None
        self.data = FrameStore(data, PREVIEW_SIZE_PX, annotations=saved_labels)
        imported = FrameStore(data, PREVIEW_SIZE_PX, annotations=labels) if labels else self.data
        self.names = tuple(names) or self.data.keypoint_names or imported.keypoint_names
        if not self.names:
            raise ValueError("say which points to place: --points nose,left_ear,right_ear,tail")
        if len(set(self.names)) < len(self.names):
            raise ValueError("--points: two of them have the same name.")
        if self.data.keypoint_names and self.data.keypoint_names != self.names:
            raise ValueError(
                f"'{data}' already has other points: {', '.join(self.data.keypoint_names)}. Leave "
                f"out --points and change them in the page, or move {self.file} away."
            )
        if labels and {*imported.keypoint_names} != {*self.names}:
            raise ValueError(
                f"'{labels}' has the points {', '.join(imported.keypoint_names)}, not "
                f"{', '.join(self.names)}. Rename them there."
            )
        self.points: dict[FrameId, Array] = {}
        for source in (imported, self.data):
            for frame, xy in labelled_points(source).items():
                order = [source.keypoint_names.index(name) for name in self.names]
                self.points[frame] = xy[order].astype(np.float64)
        # The last frames are those that suggestions learn from: let them be of all recordings.
        frames = list(self.points)
        shuffled = np.random.default_rng(0).permutation(len(frames))
        self._edit_order = dict.fromkeys(frames[i] for i in shuffled)
        self._skeleton_file = Path(data, SKELETON_FILE)
        self.skeleton = self._find_skeleton(imported)
        self._has_imported_edges = bool(labels and imported.edges)
        self.backups: list[Path] = []
        placed = {j for xy in self.points.values() for j in np.flatnonzero(np.isfinite(xy[:, 0]))}
        new = {name for j, name in enumerate(self.names) if j not in placed}
        stored = read_unchecked(self.data, frames)
        self.unchecked = self._still_missing({f: stored[f] | new for f in frames})

    def _find_skeleton(self, imported: FrameStore) -> Skeleton:
        """Return the saved lines, or else those of the label file or the dataset."""
        if self._skeleton_file.is_file():
            sources = [read_skeleton(self._skeleton_file)]
        else:
            sources = [
                named_edges(imported.keypoint_names, imported.edges),
                named_edges(self.data.about["names"], self.data.about["edges"]),
            ]
        usable = ([edge for edge in edges if {*edge} <= {*self.names}] for edges in sources)
        return next(filter(None, usable), [])

    def save_imported(self) -> None:
        """Save what was read from ``labels``; opening a project writes nothing."""
        self._save(self.names, self.points)
        if self._has_imported_edges:  # the table has no place for them
            self._set_skeleton(self.skeleton)

    def set_points(
        self, clip: int, t: int, points: Sequence[Any], unchecked: Iterable[str] = ()
    ) -> int:
        """Replace a frame's keypoints and save the file.

        Args:
            clip, t: the frame.
            points: [x, y] per keypoint as fractions of width and height, or None.
            unchecked: names of missing keypoints that are yet to be looked for. The other missing
                ones are hidden.

        Returns:
            The number of labelled frames.

        Raises:
            ValueError: the frame does not exist, or the number of points is wrong.
        """
        self._check_frame(clip, t)
        rows = [(np.nan, np.nan) if p is None else (float(p[0]), float(p[1])) for p in points]
        xy = np.array(rows, np.float64).reshape(-1, 2)
        with self._store_lock:
            if len(xy) != len(self.names) or np.isinf(xy).any():
                raise ValueError(f"a frame has {len(self.names)} points")
            self._save(self.names, {**self.points, (clip, t): 2 * xy - 1})
            self._set_unchecked({**self.unchecked, (clip, t): set(unchecked)})
            self._edit_order.pop((clip, t), None)
            self._edit_order[clip, t] = None
        return len(self.points)

    def add_point(self, name: str) -> str:
        """Add a keypoint, with the labels that it had if it was removed; return what was done.

        Raises:
            ValueError: the name is empty or taken, or a model predicts the keypoints.
        """
        with self._store_lock:
            self._check_editable()
            name, missing = self._check_new_name(name), np.full((len(self.names) + 1, 2), np.nan)
            backup, restored = find_backup(self.data, name), {}
            if backup is not None:
                restored = labelled_points(FrameStore(self.data.root, annotations=str(backup)))
            points = {
                frame: np.concatenate(
                    (self.points.get(frame, missing[1:]), restored.get(frame, missing[:1]))
                )
                for frame in {*self.points, *restored}
            }
            self._save((*self.names, name), points)
            self._edit_order |= dict.fromkeys(restored)
            self._set_unchecked({f: {name, *self.unchecked.get(f, ())} for f in self.points})
            if backup is not None:
                return f"Added {name}, with its labels from {backup}."
            return f"Added {name}." + " Place it in the labelled frames too." * bool(self.points)

    def rename_point(self, name: str, new_name: str) -> str:
        """Rename a keypoint, which keeps its labels and lines; return what was done.

        Raises:
            ValueError: it does not exist, the new name is empty or taken, or a model predicts the
                keypoints.
        """
        with self._store_lock:
            self._check_editable()
            self._index(name)
            new = {name: self._check_new_name(new_name)}
            skeleton = [(new.get(a, a), new.get(b, b)) for a, b in self.skeleton]
            self._save([new.get(each, each) for each in self.names], self.points)
            self._set_unchecked(
                {f: {new.get(each, each) for each in names} for f, names in self.unchecked.items()}
            )
            if skeleton != self.skeleton:
                self._set_skeleton(skeleton)
            return f"Renamed {name} to {new[name]}."

    def remove_point(self, name: str) -> str:
        """Remove a keypoint, after saving its labels to a new file; return what was done.

        Raises:
            ValueError: it does not exist or is the only one, or a model predicts the keypoints.
        """
        with self._store_lock:
            self._check_editable()
            index, message = self._index(name), f"Removed {name}."
            if len(self.names) == 1:
                raise ValueError(f"{name} is the only point. Rename it, or add another first.")
            labels = {
                f: xy[[index]] for f, xy in self.points.items() if np.isfinite(xy[index]).all()
            }
            if labels:
                self.backups.append(back_up_point(self.data, name, labels))
                message += f" Its labels are in {self.backups[-1]}; add it again to get them back."
            points = {frame: np.delete(xy, index, axis=0) for frame, xy in self.points.items()}
            self._save([each for each in self.names if each != name], points)
            self._set_unchecked(self.unchecked)
            if any(name in edge for edge in self.skeleton):
                self._set_skeleton([edge for edge in self.skeleton if name not in edge])
            return message

    def toggle_edge(self, name: str, other: str) -> str:
        """Add the line between two keypoints, or remove it if it exists; return what was done.

        Raises:
            ValueError: a keypoint does not exist, or both are the same.
        """
        with self._store_lock:
            if self._index(name) == self._index(other):
                raise ValueError("a line needs two different points.")
            others = [edge for edge in self.skeleton if {*edge} != {name, other}]
            exists = len(others) < len(self.skeleton)
            self._set_skeleton(others if exists else [*others, (name, other)])
            return f"{'Removed' if exists else 'Added'} the line from {name} to {other}."

    def _index(self, name: str) -> int:
        if name not in self.names:
            raise ValueError(f"there is no point {name}. Reload the page.")
        return self.names.index(name)

    def _check_editable(self) -> None:
        """Raise a ValueError if the keypoints must stay as they are; here they never must."""

    def _check_new_name(self, name: str) -> str:
        name = name.strip()  # as the table is read
        if not name or not name.isprintable():
            raise ValueError("type a name for the point, of printable characters on one line.")
        if name in self.names:
            raise ValueError(f"there is already a point {name}. Choose another name.")
        return name

    def _still_missing(self, names: Mapping[FrameId, set[str]]) -> dict[FrameId, set[str]]:
        """Return, by labelled frame, those of the names that have no label there."""
        missing = {
            frame: {n for n, x in zip(self.names, xy[:, 0]) if np.isnan(x)} & names[frame]
            for frame, xy in self.points.items()
            if frame in names
        }
        return {frame: each for frame, each in missing.items() if each}

    def _set_unchecked(self, names: Mapping[FrameId, set[str]]) -> None:
        self.unchecked = self._still_missing(names)
        write_unchecked(self.data, self.unchecked)

    def _set_skeleton(self, skeleton: Skeleton) -> None:
        self.skeleton = skeleton  # first, so that it fits the names even if the disk is full
        write_skeleton(self._skeleton_file, skeleton)

    def _check_frame(self, clip: int, t: int) -> None:
        if not (0 <= clip < len(self.data.lengths) and 0 <= t < self.data.lengths[clip]):
            raise ValueError("there is no such frame")

    def _save(self, names: Sequence[str], points: Mapping[FrameId, Array]) -> None:
        """Write the table, and adopt its content only if that succeeds."""
        points = {frame: xy for frame, xy in points.items() if np.isfinite(xy).any()}
        if points:
            write_label_table(self.file, format_label_table(self.data, names, points))
        else:  # a table without rows could not be read again
            self.file.unlink(missing_ok=True)
        self.names, self.points = tuple(names), points
