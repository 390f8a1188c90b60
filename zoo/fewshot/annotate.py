"""The server side of annotate.html, the page on which a person places keypoints on frames."""

from __future__ import annotations

import re
import threading
from collections.abc import Callable, Mapping, Sequence
from itertools import pairwise
from pathlib import Path
from typing import Any

import cv2
import numpy as np

from components.data.motion.point_tracking import track_or_hold
from components.data.store.reader import FrameStore
from zoo.fewshot.batch_predict import predict_keypoints
from zoo.fewshot.frame_selection import select_frames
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
from zoo.fewshot.skeleton import (
    SKELETON_FILE,
    Skeleton,
    named_edges,
    read_skeleton,
    write_skeleton,
)
from zoo.fewshot.suggestions import FeatureFunction, Suggester, Suggestion
from zoo.models.load import best_device, load
from zoo.models.model import Model

PAGE = Path(__file__).with_name("annotate.html")
PREVIEW_SIZE_PX = 512
MAX_TRACKING_FRAMES = 60  # over which placed keypoints are propagated
PREFER_TRACKING_FRAMES = 3  # this near to a labelled frame, feature matching does not replace it

# [x, y] per keypoint, as fractions of the frame's width and height; None where it is missing
PagePoints = list[list[float] | None]


class AnnotationSession:
    """The frames of a prepared dataset and the keypoints placed on them, saved in a CSV file.

    Args:
        data: the dataset.
        names: of the keypoints; empty for those of the label file, or of the dataset.
        num_frames: how many frames to propose for labelling.
        model: as for ``zoo.load``. If it predicts these keypoints, its predictions are shown, and
            among similar frames the least confident one is proposed. If it has discovered
            landmarks, they are shown to click on, and the proposed frames differ in them.
        labels: a keypoint file to import, for the frames that have no keypoints yet.
        load_features: returns the features by which points are suggested without a model, such as
            ``suggestions.load_pretrained_features``; None for no feature matching. It is called
            in the background when the page first asks. Call :meth:`close` at the end.

    Attributes:
        file: the CSV file.
        points: (clip, frame) -> keypoints (J, 2) in [-1, 1], NaN where one is missing.
        proposed: the frames to label, including those already labelled.
        skeleton: pairs of names between which lines are drawn.
        backups: the files to which this session has saved the labels of removed keypoints.

    Raises:
        OSError, ValueError: the dataset or the file cannot be read, or their keypoints differ.
        ZooError, ConfigError: the model does not exist.
    """

    def __init__(
        self,
        data: str | Path,
        names: Sequence[str] = (),
        num_frames: int = 10,
        model: str | None = None,
        labels: str | None = None,
        load_features: Callable[[], FeatureFunction] | None = None,
    ) -> None:
        self.file = Path(data, LABELS_FILE)
        self._store_lock = threading.RLock()  # for the database connection, names and points
        # Decoding a full-resolution frame can take seconds: one at a time, and only the latest.
        self._detail_lock = threading.Lock()
        self._latest_detail = (0, 0)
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
        self.model: Model | None = None
        self.discovered = False  # whether the model's landmarks have no names
        if model is not None:
            self.model = load(model, device=best_device())
            self.discovered = self.model.keypoints["semantics"] == "discovered"
            if not self.discovered and tuple(self.model.keypoints["names"]) != self.names:
                raise ValueError(f"{model} finds other points than {', '.join(self.names)}.")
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
        if labels:
            self._save(self.names, self.points)
            if imported.edges:  # the table has no place for them
                self._set_skeleton(self.skeleton)
        self.backups: list[Path] = []
        # labelled before a keypoint was added
        has_new_point = frames and np.isnan(list(self.points.values())).all(axis=(0, 2)).any()
        self._incomplete = set(frames if has_new_point else ())
        selected = select_frames(self.data, num_frames, self.points, self.model)
        self.proposed = sorted({*self.points, *selected})
        self._suggester = None
        if load_features is not None and self.model is None:
            self._suggester = Suggester(data, load_features)

    def _find_skeleton(self, imported: FrameStore) -> Skeleton:
        """Return the saved lines, or else those of the label file, the dataset or the model."""
        if self._skeleton_file.is_file():
            sources = [read_skeleton(self._skeleton_file)]
        else:
            sources = [
                named_edges(imported.keypoint_names, imported.edges),
                named_edges(self.data.about["names"], self.data.about["edges"]),
            ]
            if self.model is not None and not self.discovered:
                sources.append(named_edges(self.names, self.model.keypoints["edges"]))
        usable = ([edge for edge in edges if {*edge} <= {*self.names}] for edges in sources)
        return next(filter(None, usable), [])

    def close(self) -> None:
        """Stop the work in the background."""
        if self._suggester is not None:
            self._suggester.close()

    def handle_request(self, path: str, body: Any) -> Any:
        """Answer the page; see zoo/cli/web_server.py.

        The paths are ``/state``, ``/{image,detail,points,suggestions}/CLIP/T`` and
        ``/keypoints/{add,rename,remove,connect}``. A body sent to ``/points`` replaces that frame's
        keypoints: their list, or ``points`` with the ``names`` that the sender knows. One sent to
        ``/keypoints`` lists the arguments, and gets the new state with a ``message``.
        """
        if path == "/state":
            return self.state
        if path.startswith("/keypoints/") and body is not None:
            edits: dict[str, Callable[..., str]] = {
                "add": self.add_point,
                "rename": self.rename_point,
                "remove": self.remove_point,
                "connect": self.toggle_edge,
            }
            edit = edits[path.removeprefix("/keypoints/")]
            if not isinstance(body, list) or not all(isinstance(name, str) for name in body):
                raise ValueError("expected a list of names")
            return {"message": edit(*body), **self.state}
        match = re.fullmatch(r"/(image|detail|points|suggestions)/(\d+)/(\d+)", path)
        if not match:
            raise LookupError(path)
        resource, frame = match[1], (int(match[2]), int(match[3]))
        if resource == "suggestions":
            return self.get_suggestions(*frame)
        if resource == "points":
            if isinstance(body, dict):
                with self._store_lock:
                    if body.get("names") != list(self.names):
                        raise ValueError("the points were changed elsewhere. Reload the page.")
                    return {"frames": self.set_points(*frame, body.get("points", ()))}
            if body is not None:
                return {"frames": self.set_points(*frame, body)}
            self._check_frame(*frame)
            with self._store_lock:
                size = self.data.size(*frame).tolist()  # images are served as squares
            landmarks = self._predict(*frame) if self.discovered else []
            return {**self.get_points(*frame), "landmarks": landmarks, "size": size}
        if resource == "detail":
            self._latest_detail = frame
            with self._detail_lock:
                if self._latest_detail == frame:
                    store = FrameStore(self.data.root, PREVIEW_SIZE_PX)  # with its own connection
                    return _encode_jpeg(store.detailed(*frame))
        with self._store_lock:
            return _encode_jpeg(self.data.image(*frame))

    @property
    def state(self) -> dict[str, Any]:
        """The keypoint names, skeleton, clips and frames that the page starts with."""
        with self._store_lock:
            return {
                "names": self.names,
                "edges": [[self.names.index(name) for name in edge] for edge in self.skeleton],
                "clips": [
                    {"name": name, "frames": int(length)}
                    for name, length in zip(self.data.names(), self.data.lengths)
                ],
                "proposed": sorted({*self.proposed, *self._incomplete}),
                "labelled": sorted(self.points),
                "incomplete": sorted(self._incomplete),
                "model": self.model is not None,
                "matching": self._suggester is not None,
            }

    def get_points(self, clip: int, t: int) -> dict[str, Any]:
        """Return a frame's ``points``, and whether they are a ``guess`` rather than labels.

        The guess is the model's prediction or, without a model, tracked by optical flow from the
        nearest labelled frame.
        """
        if (clip, t) in self.points:
            return {"points": _to_page_points(self.points[clip, t]), "guess": False}
        if self.model is not None and not self.discovered:
            return {"points": self._predict(clip, t), "guess": True}
        nearby = [i for c, i in self.points if c == clip and abs(i - t) <= MAX_TRACKING_FRAMES]
        if not nearby:
            return {"points": [None] * len(self.names), "guess": False}
        start = min(nearby, key=lambda i: abs(i - t))
        step = 1 if t > start else -1
        with self._store_lock:
            images = [self.data.image(clip, i) for i in range(start, t + step, step)]
        points = self.points[clip, start]
        grey = [cv2.cvtColor(image, cv2.COLOR_RGB2GRAY) for image in images]
        for previous, current in pairwise(grey):
            points = track_or_hold(previous, current, points)
        return {"points": _to_page_points(points), "guess": True}

    def get_suggestions(self, clip: int, t: int) -> dict[str, Any]:
        """Return at once the ``points`` that feature matching suggests, or None; nothing is saved.

        While ``pending`` is true, asking again gives more. ``note`` is a line for the user.
        """
        self._check_frame(clip, t)
        answer = Suggestion()
        with self._store_lock:
            labels = {
                frame: self.points[frame] for frame in self._edit_order if frame in self.points
            }
            if self._suggester is not None:
                done = labels.keys() - self._incomplete
                upcoming = [f for f in self.proposed if f > (clip, t) and f not in done][:2]
                answer = self._suggester.suggest((clip, t), self.names, labels, upcoming)
        is_tracked = (clip, t) not in labels and any(
            c == clip and abs(i - t) <= PREFER_TRACKING_FRAMES for c, i in labels
        )
        points = None if answer.points is None or is_tracked else _to_page_points(answer.points)
        return {"points": points, "pending": answer.pending, "note": answer.note}

    def set_points(self, clip: int, t: int, points: Sequence[Any]) -> int:
        """Replace a frame's keypoints and save the file.

        Args:
            clip, t: the frame.
            points: [x, y] per keypoint as fractions of width and height, or None.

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
            self._incomplete.discard((clip, t))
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
            if backup is not None:
                return f"Added {name}, with its labels from {backup}."
            self._incomplete |= {*self.points}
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
            self._incomplete = {
                f for f in self._incomplete if f in self.points and np.isnan(self.points[f]).any()
            }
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
        if self.model is not None and not self.discovered:
            raise ValueError("these are the model's points. To change them, leave out --model.")

    def _check_new_name(self, name: str) -> str:
        name = name.strip()  # as the table is read
        if not name or not name.isprintable():
            raise ValueError("type a name for the point, of printable characters on one line.")
        if name in self.names:
            raise ValueError(f"there is already a point {name}. Choose another name.")
        return name

    def _set_skeleton(self, skeleton: Skeleton) -> None:
        self.skeleton = skeleton  # first, so that it fits the names even if the disk is full
        write_skeleton(self._skeleton_file, skeleton)

    def _check_frame(self, clip: int, t: int) -> None:
        if not (0 <= clip < len(self.data.lengths) and 0 <= t < self.data.lengths[clip]):
            raise ValueError("there is no such frame")

    def _predict(self, clip: int, t: int) -> PagePoints:
        with self._store_lock:
            image = self.data.image(clip, t)
        return _to_page_points(predict_keypoints(self.model, [image])[0][0])

    def _save(self, names: Sequence[str], points: Mapping[FrameId, Array]) -> None:
        """Write the table, and adopt its content only if that succeeds."""
        points = {frame: xy for frame, xy in points.items() if np.isfinite(xy).any()}
        if points:
            write_label_table(self.file, format_label_table(self.data, names, points))
        else:  # a table without rows could not be read again
            self.file.unlink(missing_ok=True)
        self.names, self.points = tuple(names), points


def _encode_jpeg(image: Array) -> bytes:
    return cv2.imencode(".jpg", image[..., ::-1], [cv2.IMWRITE_JPEG_QUALITY, 92])[1].tobytes()


def _to_page_points(xy: Array) -> PagePoints:
    return [None if np.isnan(point).any() else ((point + 1) / 2).tolist() for point in xy]
