"""The server side of annotate.html, the page on which a person places keypoints on frames."""

from __future__ import annotations

import re
import threading
from collections.abc import Sequence
from itertools import pairwise
from pathlib import Path
from typing import Any

import cv2
import numpy as np

from components.data.motion.point_tracking import track_or_hold
from components.data.store.reader import FrameStore
from registry.data.loader import evenly_spaced
from zoo.fewshot.batch_predict import predict_keypoints
from zoo.fewshot.labels import (
    LABELS_FILE,
    Array,
    FrameId,
    format_label_table,
    labelled_points,
    locate_frames,
    write_label_table,
)
from zoo.models.load import best_device, load
from zoo.models.model import Model

PAGE = Path(__file__).with_name("annotate.html")
PREVIEW_SIZE_PX = 512
NUM_CANDIDATE_FRAMES = 400  # from which the frames to label are chosen
MAX_TRACKING_FRAMES = 60  # over which placed keypoints are propagated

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

    Attributes:
        file: the CSV file.
        points: (clip, frame) -> keypoints (J, 2) in [-1, 1], NaN where one is missing.
        proposed: the frames to label, including those already labelled.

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
    ) -> None:
        self.file = Path(data, LABELS_FILE)
        self._store_lock = threading.Lock()  # all requests share one database connection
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
                f"out --points, or move {self.file} away."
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
        if labels:
            self._save()
        self.proposed = sorted({*self.points, *self._select_diverse_frames(num_frames)})

    def _select_diverse_frames(self, count: int) -> list[FrameId]:
        """Cluster a sample of the frames by k-means; return one frame of each cluster."""
        sampled = evenly_spaced(int(self.data.lengths.sum()), NUM_CANDIDATE_FRAMES)
        frames = locate_frames(self.data, sampled)
        if len(frames) <= count:
            return frames
        images = [self.data.image(*frame) for frame in frames]
        if self.discovered:
            descriptors = list(predict_keypoints(self.model, images)[0])
        else:
            grey = [cv2.cvtColor(image, cv2.COLOR_RGB2GRAY) for image in images]
            descriptors = [cv2.resize(g, (16, 16), interpolation=cv2.INTER_AREA) for g in grey]
        features = np.stack(descriptors).reshape(len(frames), -1).astype(np.float32)
        cv2.setRNGSeed(0)
        criteria = (cv2.TERM_CRITERIA_MAX_ITER, 30, 0.0)
        centres = cv2.kmeans(features, count, None, criteria, 3, cv2.KMEANS_PP_CENTERS)[2]
        distances = np.square(features[:, None] - centres).sum(axis=-1)
        rank: Array = distances.min(axis=1)  # the lowest of each cluster is proposed
        if self.model is not None and not self.discovered:
            rank = predict_keypoints(self.model, images)[1].mean(axis=1)
        assignments = distances.argmin(axis=1)
        clusters = (np.flatnonzero(assignments == cluster) for cluster in range(count))
        return [frames[members[np.argmin(rank[members])]] for members in clusters if len(members)]

    def handle_request(self, path: str, body: Any) -> Any:
        """Answer ``/state`` and ``/{image,detail,points}/CLIP/T``; see zoo/cli/web_server.py.

        A body sent to ``/points`` replaces that frame's keypoints.
        """
        if path == "/state":
            return self.state
        match = re.fullmatch(r"/(image|detail|points)/(\d+)/(\d+)", path)
        if not match:
            raise LookupError(path)
        resource, frame = match[1], (int(match[2]), int(match[3]))
        if resource == "points":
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
        """The keypoint names, clips and frames that the page starts with."""
        with self._store_lock:
            clip_names = self.data.names()
        return {
            "names": self.names,
            "clips": [
                {"name": name, "frames": int(length)}
                for name, length in zip(clip_names, self.data.lengths)
            ],
            "proposed": self.proposed,
            "labelled": sorted(self.points),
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
        if len(xy) != len(self.names) or np.isinf(xy).any():
            raise ValueError(f"a frame has {len(self.names)} points")
        with self._store_lock:
            if np.isfinite(xy).any():
                self.points[clip, t] = 2 * xy - 1
            else:
                self.points.pop((clip, t), None)
            self._save()
        return len(self.points)

    def _check_frame(self, clip: int, t: int) -> None:
        if not (0 <= clip < len(self.data.lengths) and 0 <= t < self.data.lengths[clip]):
            raise ValueError("there is no such frame")

    def _predict(self, clip: int, t: int) -> PagePoints:
        with self._store_lock:
            image = self.data.image(clip, t)
        return _to_page_points(predict_keypoints(self.model, [image])[0][0])

    def _save(self) -> None:
        if self.points:
            write_label_table(self.file, format_label_table(self.data, self.names, self.points))
        else:  # a table without rows could not be read again
            self.file.unlink(missing_ok=True)


def _encode_jpeg(image: Array) -> bytes:
    return cv2.imencode(".jpg", image[..., ::-1], [cv2.IMWRITE_JPEG_QUALITY, 92])[1].tobytes()


def _to_page_points(xy: Array) -> PagePoints:
    return [None if np.isnan(point).any() else ((point + 1) / 2).tolist() for point in xy]
