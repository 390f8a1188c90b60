"""The keypoints, labels and skeleton of a dataset; each change is saved at once."""

import threading
from collections.abc import Iterator, Mapping, Sequence
from contextlib import ExitStack, contextmanager
from itertools import compress
from pathlib import Path
from typing import Any

import numpy as np

from components.data.formats.skeleton_file import (
    SKELETON_FILE,
    Skeleton,
    named_edges,
    read_skeleton,
)
from components.data.store.reader import FrameStore, is_prepared
from registry.io.atomic import write_json
from registry.io.folders import claim_file
from registry.runtime.progress import write_line
from registry.type_aliases import Array
from zoo.tracking.annotate.instances import first_copies, merged_instances, restore_point
from zoo.tracking.annotate.page_points import from_page, merge_edit, only_placed
from zoo.tracking.training.labels.label_table import (
    LABELS_FILE,
    MIN_LABELLED_FRAMES,
    FrameId,
    back_up_point,
    find_backup,
    frame_name,
    from_normalized,
    write_labels,
)
from zoo.tracking.training.labels.marks import (
    EMPTY_FILE,
    UNDECIDED_FILE,
    Undecided,
    find_frames,
    read_empty,
    read_listed_undecided,
    read_undecided,
    write_empty,
    write_undecided,
)

PREVIEW_SIZE_PX = 512


class LabelProject:
    """The frames of a prepared dataset and the keypoints placed on them, saved in a CSV file.

    Args:
        data: the dataset.
        names: of the keypoints; empty for those of the label file, or of the dataset.
        labels: a keypoint file to read, for the frames that have neither keypoints nor a mark. The
            table of another set brings that set's marks along.

    Attributes:
        file: the CSV file.
        instances: (clip, frame) -> keypoints (N, J, 2) in [-1, 1], NaN where one is missing. Only
            a set of whole frames can have N > 1.
        empty: the frames that are marked as showing no animal; none of them has keypoints.
        undecided: the points that are neither placed nor hidden, of each frame that has any or that
            has an animal with only hidden points; see `marks.Undecided`.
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
        self._known_content, self._is_editing = self._read_files(), False
        saved_labels = str(self.file) if self.file.is_file() else None
        self.data = FrameStore(data, PREVIEW_SIZE_PX, annotations=saved_labels)
        imported = FrameStore(data, PREVIEW_SIZE_PX, annotations=labels) if labels else self.data
        for note in (imported.label_notes or ()) if labels else ():
            write_line(note)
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
        self.instances: dict[FrameId, Array] = {}
        self.empty = set(read_empty(self.data))
        for source in (imported, self.data):
            for frame, xy in merged_instances(source).items():
                if source is not self.data and frame in self.empty:
                    write_line(f"{frame_name(source, frame)} is marked as empty, and stays so.")
                    continue
                self._check_count(frame, len(xy))
                order = [source.keypoint_names.index(name) for name in self.names]
                self.instances[frame] = xy[:, order]
        self._imported_empty = _import_empty(self.data, Path(labels)) if labels else set()
        self.empty -= self.instances.keys()
        # The last frames are those that suggestions learn from: let them be of all recordings.
        frames = list(self.instances)
        shuffled = np.random.default_rng(0).permutation(len(frames))
        self._edit_order = dict.fromkeys(frames[i] for i in shuffled)
        self._skeleton_file = Path(data, SKELETON_FILE)
        self.skeleton = self._find_skeleton(imported)
        self._has_imported_edges = bool(labels and imported.edges)
        self.backups: list[Path] = []
        placed = {j for xy in self.instances.values() for j in np.isfinite(xy).nonzero()[1]}
        new = {name for j, name in enumerate(self.names) if j not in placed}
        if len(frames) < MIN_LABELLED_FRAMES or (self.file.is_file() and not labels):
            new = set()  # so few frames may all hide a point, and the page has saved what is open
        stored = read_undecided(self.data)
        undecided = {first: stored[f] for f, first in first_copies(self.data, stored).items()}
        listed = read_listed_undecided(imported, labels) if labels else {}
        listed = {f: names for f, names in listed.items() if not len(self.data.instances(*f))}
        self.undecided = self._tidy({frame: [new] for frame in frames} | listed | undecided)

    @contextmanager
    def editing(self) -> Iterator[None]:
        """Hold the dataset's labels for one edit, after taking up what others have saved.

        Raises:
            ValueError: someone has left the table in a state that cannot be read.
        """
        with self._store_lock, ExitStack() as stack:
            if not self._is_editing:
                stack.enter_context(claim_file(self.file.with_name(LABELS_FILE), wait=True))
                self.refresh()
                self._is_editing = True
                stack.callback(self._end_edit)
            yield

    def refresh(self) -> None:
        """Read the labels again if another process or program has changed their files."""
        with self._store_lock:
            if (content := self._read_files()) == self._known_content:
                return
            other = LabelProject(self.data.root, () if self.file.is_file() else self.names)
            if other.names != self.names:
                self._check_editable()
            if len(other.data.lengths) > len(self.data.lengths):  # prepare has added clips
                self.data = other.data
            self.names, self.instances, self.empty = other.names, other.instances, other.empty
            self.undecided, self._known_content = other.undecided, content
            self._edit_order |= dict.fromkeys(other.instances)
            is_outdated = any(name not in self.names for edge in self.skeleton for name in edge)
            if self._skeleton_file.is_file() or is_outdated:
                self.skeleton = other.skeleton

    def _end_edit(self) -> None:
        self._is_editing, self._known_content = False, self._read_files()

    def _read_files(self) -> list[bytes | None]:
        files = map(self.file.with_name, (LABELS_FILE, SKELETON_FILE, UNDECIDED_FILE, EMPTY_FILE))
        return [file.read_bytes() if file.is_file() else None for file in files]

    @property
    def points(self) -> dict[FrameId, Array]:
        """`instances`, but (J, 2) for a frame that has only one."""
        return {frame: xy[0] if len(xy) == 1 else xy for frame, xy in self.instances.items()}

    @property
    def has_several_instances(self) -> bool:
        """Whether some frame has more than one labelled instance."""
        return any(len(xy) > 1 for xy in self.instances.values())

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
        imported, undecided = self.instances, self.undecided
        with self.editing():
            imported = {frame: xy for frame, xy in imported.items() if frame not in self.empty}
            self._save(self.names, {**imported, **self.instances})
            self._set_undecided(undecided | self.undecided)
            self._set_empty(self.empty | self._imported_empty)
            if self._has_imported_edges:  # the table has no place for them
                self._set_skeleton(self.skeleton)

    def get_labels(self, frame: FrameId) -> Array:
        """Return the animals (N, J, 2) of a frame, with the three states of `page_points`."""
        placed = self.instances.get(frame, np.empty((0, len(self.names), 2)))
        undecided = self.undecided.get(frame, [])
        xy = np.full((max(len(placed), len(undecided)), len(self.names), 2), np.inf)
        xy[: len(placed)] = np.where(np.isnan(placed), np.inf, placed)
        for points, names in zip(xy, undecided):
            points[[name in names for name in self.names]] = np.nan
        return xy

    @property
    def unfinished(self) -> list[FrameId]:
        """The frames in which some points are decided, and others not."""
        return sorted(frame for frame, animals in self.undecided.items() if any(animals))

    def set_instances(
        self,
        clip: int,
        t: int,
        instances: Sequence[Sequence[Any]],
        base: Sequence[Sequence[Any]] | None = None,
        empty: bool | None = None,
    ) -> int:
        """Replace a frame's instances and save the file; wholly undecided ones are left out.

        Args:
            clip, t: the frame.
            instances: as the page sends them; see `page_points`.
            base: the instances that the edit began with. If given, only what it has changed is
                saved, so that what others have saved in this frame meanwhile is kept.
            empty: whether to mark the frame as showing no animal, or to take that mark off. With
                None, the mark stays until the frame gets a keypoint.

        Returns:
            The number of labelled frames.

        Raises:
            ValueError: the frame does not exist, the number of points is wrong, there are several
                instances in a crop, or a frame that is to be marked would still have keypoints.
        """
        self._check_frame(clip, t)
        with self.editing():
            xy = from_page(instances, len(self.names))
            if base is not None:
                before, saved = from_page(base, len(self.names)), self.get_labels((clip, t))
                xy = merge_edit(before, xy, saved, is_single=not self.has_several_instances)
            xy = xy[~np.isnan(xy).all(axis=(1, 2))]
            xy = xy[np.argsort(~np.isfinite(xy).any(axis=(1, 2)), kind="stable")]
            self._check_count((clip, t), len(xy))
            has_points = np.isfinite(xy).any()
            if empty and has_points:
                raise ValueError("it has points that were placed elsewhere, so it is not empty.")
            if has_points or (clip, t) in self.instances:  # a mark alone needs no table
                self._save(self.names, {**self.instances, (clip, t): only_placed(xy)})
            if empty is not None:
                self._set_empty(self.empty | {(clip, t)} if empty else self.empty - {(clip, t)})
            names = [set(compress(self.names, np.isnan(points[:, 0]))) for points in xy]
            self._set_undecided({**self.undecided, (clip, t): names})
            self._edit_order.pop((clip, t), None)
            self._edit_order[clip, t] = None
        return len(self.instances)

    def add_point(self, name: str) -> str:
        """Add a keypoint, with the labels that it had if it was removed; return what was done.

        Raises:
            ValueError: the name is empty or taken, or a model predicts the keypoints.
        """
        with self.editing():
            self._check_editable()
            name = self._check_new_name(name)
            instances = {
                frame: np.insert(xy, len(self.names), np.nan, axis=1)
                for frame, xy in self.instances.items()
            }
            message = f"Added {name}." + " Place it in the labelled frames too." * bool(instances)
            restored: dict[FrameId, Array] = {}
            if (backup := find_backup(self.data, name)) is not None:
                restored, num_left = self._restore(backup)
                message = f"Added {name}, with its labels from {backup}."
                if num_left:
                    message += f" Left out: {num_left} of animals that were deleted or moved since."
            self._save((*self.names, name), instances | restored)
            self._edit_order |= dict.fromkeys(restored)
            undecided = {frame: [set[str]()] for frame in self.instances} | self.undecided
            self._set_undecided({f: [{name, *each} for each in v] for f, v in undecided.items()})
            return message

    def _restore(self, backup: Path) -> tuple[dict[FrameId, Array], int]:
        """Return the backup's frames with its keypoint appended, and how many labels fit nobody."""
        store = FrameStore(self.data.root, annotations=str(backup))
        nobody, restored, num_left = np.empty((0, len(self.names), 2)), {}, 0
        for frame, saved in merged_instances(store).items():
            num_left += np.isfinite(saved[:, 0, 0]).sum()
            if frame not in self.empty:
                restored[frame] = restore_point(self.instances.get(frame, nobody), saved)
                num_left -= np.isfinite(restored[frame][:, -1, 0]).sum()
        return restored, num_left

    def rename_point(self, name: str, new_name: str) -> str:
        """Rename a keypoint, which keeps its labels and lines; return what was done.

        Raises:
            ValueError: it does not exist, the new name is empty or taken, or a model predicts the
                keypoints.
        """
        with self.editing():
            self._check_editable()
            self._index(name)
            new = {name: self._check_new_name(new_name)}
            skeleton = [(new.get(a, a), new.get(b, b)) for a, b in self.skeleton]
            self._save([new.get(each, each) for each in self.names], self.instances)
            self._set_undecided(
                {
                    frame: [{new.get(each, each) for each in names} for names in animals]
                    for frame, animals in self.undecided.items()
                }
            )
            if skeleton != self.skeleton:
                self._set_skeleton(skeleton)
            return f"Renamed {name} to {new[name]}."

    def remove_point(self, name: str) -> str:
        """Remove a keypoint, after saving its labels to a new file; return what was done.

        Raises:
            ValueError: it does not exist or is the only one, or a model predicts the keypoints.
        """
        with self.editing():
            self._check_editable()
            index, message = self._index(name), f"Removed {name}."
            if len(self.names) == 1:
                raise ValueError(f"{name} is the only point. Rename it, or add another first.")
            labels = {f: xy for f, xy in self.instances.items() if np.isfinite(xy[:, index]).any()}
            if labels:
                self.backups.append(back_up_point(self.data, self.names, index, labels))
                message += f" Its labels are in {self.backups[-1]}; add it again to get them back."
            instances = {f: np.delete(xy, index, axis=1) for f, xy in self.instances.items()}
            undecided = {  # without the animals that had only this point
                frame: list(compress(animals, (np.isfinite(xy).any() for xy in instances[frame])))
                for frame, animals in self.undecided.items()
                if frame in instances
            }
            self._save([each for each in self.names if each != name], instances)
            self._set_undecided(self.undecided | undecided)
            if any(name in edge for edge in self.skeleton):
                self._set_skeleton([edge for edge in self.skeleton if name not in edge])
            return message

    def toggle_edge(self, name: str, other: str) -> str:
        """Add the line between two keypoints, or remove it if it exists; return what was done.

        Raises:
            ValueError: a keypoint does not exist, or both are the same.
        """
        with self.editing():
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

    def _tidy(self, undecided: Undecided) -> Undecided:
        """Return an entry for each animal, without the points that are placed or do not exist."""
        tidied = {}
        for frame, animals in undecided.items():
            placed = self.instances.get(frame, ())
            if len(animals) < len(placed):  # one entry for all, or the table was edited elsewhere
                animals = [set[str]().union(*animals)] * len(placed)
            missing = (compress(self.names, np.isnan(points[:, 0])) for points in placed)
            kept = [names.intersection(each) for names, each in zip(animals, missing)]
            unplaced = (names & {*self.names} for names in animals[len(placed) :])
            kept += [names for names in unplaced if len(names) < len(self.names)]
            if (any(kept) or len(kept) > len(placed)) and frame not in self.empty:
                tidied[frame] = kept
        return tidied

    def _set_undecided(self, undecided: Undecided) -> None:
        self.undecided = self._tidy(undecided)
        write_undecided(self.data, self.undecided)

    def _set_empty(self, frames: set[FrameId]) -> None:
        """Save the marks of those of the frames that have no keypoints."""
        frames = frames - self.instances.keys()
        write_empty(self.data, frames)
        self.empty = frames

    def _set_skeleton(self, skeleton: Skeleton) -> None:
        self.skeleton = skeleton  # first, so that it fits the names even if the disk is full
        write_json(self._skeleton_file, skeleton, indent=None)

    def _check_frame(self, clip: int, t: int) -> None:
        if not (0 <= clip < len(self.data.lengths) and 0 <= t < self.data.lengths[clip]):
            raise ValueError("there is no such frame")

    def _check_count(self, frame: FrameId, count: int) -> None:
        if count > 1 and not self.data.has_whole_frames:
            raise ValueError(
                f"'{self.data.name(frame[0])}/{self.data.frame_name(*frame)}' has {count} animals, "
                f"but '{self.data.root}' holds crops of one. Label several on whole frames: "
                "keypoint-zoo prepare video VIDEO --set autocrop=false"
            )

    def _save(self, names: Sequence[str], instances: Mapping[FrameId, Array]) -> None:
        """Write the table, and adopt its content only if that succeeds."""
        instances = {
            frame: xy[is_placed]
            for frame, xy in instances.items()
            if (is_placed := np.isfinite(xy).any(axis=(1, 2))).any()
        }
        if instances:
            write_labels(self.file, from_normalized(self.data, instances.items(), names))
        else:  # a table without rows could not be read again
            self.file.unlink(missing_ok=True)
        self.names, self.instances = tuple(names), dict(instances)
        self._set_empty(self.empty)


def _import_empty(data: FrameStore, labels: Path) -> set[FrameId]:
    """Return the frames that are marked in the set whose table ``labels`` is, if it is one."""
    file = labels.parent / EMPTY_FILE
    if labels.name != LABELS_FILE or not file.is_file() or not is_prepared(labels.parent):
        return set()
    other = FrameStore(labels.parent, annotations=str(labels))
    marked = {frame_name(other, frame): frame for frame in read_empty(other)}
    frames = {
        frame
        for frame, name in find_frames(data, marked).items()
        # An empty crop says nothing about the rest of its frame.
        if other.has_whole_frames or other.window(*marked[name]) == data.window(*frame)
    }
    if len(frames) < len(marked):
        write_line(
            f"'{file}': {len(marked) - len(frames)} of {len(marked)} marks are left out, as "
            f"'{data.root}' lacks these frames or crops them differently."
        )
    return frames
