"""Keypoints that a person places on frames; the page is annotate.html."""

from __future__ import annotations

import csv
import io
import re
import threading
from collections.abc import Iterable, Mapping, Sequence
from itertools import pairwise
from pathlib import Path
from typing import Any

import cv2
import numpy as np
import torch
from numpy.typing import NDArray

from components.data.media.resize import fit_affine, to_pixels
from components.data.motion.point_tracking import track_or_hold
from components.data.store.reader import FrameStore
from registry.data.loader import evenly_spaced
from registry.io.atomic import atomic_write
from zoo.models.load import best_device, load

POINTS = "points.csv"  # in the folder of a set
PAGE = Path(__file__).with_name("annotate.html")
SIDE = 512  # pixels of the pictures on the page
LOOKED_AT = 400  # frames from which those to label are chosen
BATCH = 8  # frames that a model sees at once
NEAR = 60  # frames over which points are followed
SCORER = "annotated"

Array = NDArray[Any]


class AnnotationSession:
    """Frames of a prepared set with the points placed on them, kept in a CSV file.

    Args:
        data: the set.
        names: of the keypoints; empty for those of the file, or of the set.
        wanted: number of frames to propose.
        model: as for ``zoo.load``. One of these keypoints: its guesses are shown, and of frames
            that look alike, the one is proposed of which it is least sure. One that has discovered
            landmarks: these are shown, to click on, and the proposed frames differ in them.
        labels: file of keypoints to import, for the frames that have none yet.

    Raises:
        OSError, ValueError: the set or the file cannot be read, or their keypoints differ.
        ZooError, ConfigError: the model does not exist.
    """

    def __init__(
        self,
        data: str | Path,
        names: Sequence[str] = (),
        wanted: int = 10,
        model: str | None = None,
        labels: str | None = None,
    ) -> None:
        self.file, self.lock = Path(data, POINTS), threading.Lock()
        # the detail of a recording can take seconds: one at a time, and only the newest counts
        self.reading, self.newest = threading.Lock(), (0, 0)
        known = FrameStore(data, SIDE)
        if self.file.is_file():
            known = FrameStore(data, SIDE, annotations=str(self.file))
        imported = FrameStore(data, SIDE, annotations=labels) if labels else known
        self.data = known
        self.names = tuple(names) or known.keypoint_names or imported.keypoint_names
        if not self.names:
            raise ValueError("say which points to place: --points nose,left_ear,right_ear,tail")
        if len(set(self.names)) < len(self.names):
            raise ValueError("--points: two of them have the same name.")
        if known.keypoint_names and known.keypoint_names != self.names:
            raise ValueError(
                f"'{data}' already has other points: {', '.join(known.keypoint_names)}. Leave out "
                f"--points, or move {self.file} away."
            )
        if labels and {*imported.keypoint_names} != {*self.names}:
            raise ValueError(
                f"'{labels}' has the points {', '.join(imported.keypoint_names)}, not "
                f"{', '.join(self.names)}. Rename them there."
            )
        self.model, self.discovered = None, False
        if model is not None:
            self.model = load(model, device=best_device())
            self.discovered = self.model.keypoints["semantics"] == "discovered"
            if not self.discovered and tuple(self.model.keypoints["names"]) != self.names:
                raise ValueError(f"{model} finds other points than {', '.join(self.names)}.")
        self.points: dict[tuple[int, int], Array] = {}  # (J, 2) in contract coordinates
        for source in (imported, known):
            for place in locate_frames(source, source.labelled):
                order = [source.keypoint_names.index(name) for name in self.names]
                self.points[place] = source.points(*place)[0][order].astype(np.float64)
        if labels:
            write_label_table(self.file, format_label_table(known, self.names, self.points))
        self.proposed = sorted({*self.points, *self._different(wanted)})

    def _different(self, count: int) -> list[tuple[int, int]]:
        """Return frames (clip, t) that differ from each other: one of each cluster."""
        found = locate_frames(self.data, evenly_spaced(int(self.data.lengths.sum()), LOOKED_AT))
        if len(found) <= count:
            return found
        images = [self.data.image(*at) for at in found]
        if self.discovered:
            looks = list(predict_keypoints(self.model, images)[0])
        else:
            grey = [cv2.cvtColor(image, cv2.COLOR_RGB2GRAY) for image in images]
            looks = [cv2.resize(g, (16, 16), interpolation=cv2.INTER_AREA) for g in grey]
        rows = np.stack(looks).reshape(len(looks), -1).astype(np.float32)
        cv2.setRNGSeed(0)
        stop = (cv2.TERM_CRITERIA_MAX_ITER, 30, 0.0)
        centres = cv2.kmeans(rows, count, None, stop, 3, cv2.KMEANS_PP_CENTERS)[2]
        apart = np.square(rows[:, None] - centres).sum(axis=-1)
        order: Array = apart.min(axis=1)
        if self.model is not None and not self.discovered:
            order = predict_keypoints(self.model, images)[1].mean(axis=1)
        groups = apart.argmin(axis=1)
        members = (np.flatnonzero(groups == group) for group in range(count))
        return [found[own[np.argmin(order[own])]] for own in members if len(own)]

    def answer(self, path: str, sent: Any) -> Any:
        """Answer the page: ``/state``, ``/{image,detail,points}/CLIP/T``; see zoo/cli/web_server.py.

        Points that are sent are placed.
        """
        if path == "/state":
            return self.state
        frame = re.fullmatch(r"/(image|detail|points)/(\d+)/(\d+)", path)
        if not frame:
            raise LookupError(path)
        place = int(frame[2]), int(frame[3])
        if frame[1] == "points":
            if sent is not None:
                return {"frames": self.place(*place, sent)}
            return {**self.placed(*place), "landmarks": self.landmarks(*place)}
        if frame[1] == "detail":
            self.newest = place
            with self.reading:
                if self.newest == place:
                    return _jpeg(FrameStore(self.data.root, SIDE).detailed(*place))
        with self.lock:
            return _jpeg(self.data.image(*place))

    @property
    def state(self) -> dict[str, Any]:
        """What the page asks for at first."""
        with self.lock:  # one database connection for all requests
            names = self.data.names()
        return {
            "names": self.names,
            "clips": [
                {"name": name, "frames": int(length)}
                for name, length in zip(names, self.data.lengths)
            ],
            "proposed": self.proposed,
            "done": sorted(self.points),
        }

    def placed(self, clip: int, t: int) -> dict[str, Any]:
        """Return the points of a frame: those placed, or a guess.

        It is the model's. Without one, points are followed by optical flow from a near frame.
        """
        if (clip, t) in self.points:
            return {"points": _shares(self.points[clip, t]), "guess": False}
        if self.model is not None and not self.discovered:
            return {"points": self._found(clip, t), "guess": True}
        near = [at for own, at in self.points if own == clip and abs(at - t) <= NEAR]
        if not near:
            return {"points": [None] * len(self.names), "guess": False}
        start = min(near, key=lambda at: abs(at - t))
        points, step = self.points[clip, start], 1 if t > start else -1
        with self.lock:
            frames = [self.data.image(clip, at) for at in range(start, t + step, step)]
        grey = [cv2.cvtColor(frame, cv2.COLOR_RGB2GRAY) for frame in frames]
        for before, after in pairwise(grey):
            points = track_or_hold(before, after, points)
        return {"points": _shares(points), "guess": True}

    def landmarks(self, clip: int, t: int) -> list[list[float] | None]:
        """Return what a model that discovered landmarks finds in a frame; else nothing."""
        return self._found(clip, t) if self.discovered else []

    def _found(self, clip: int, t: int) -> list[list[float] | None]:
        with self.lock:
            image = self.data.image(clip, t)
        return _shares(predict_keypoints(self.model, [image])[0][0])

    def place(self, clip: int, t: int, points: Sequence[Any]) -> int:
        """Keep the points of a frame, shares of its sides or None, and write the file.

        Returns:
            The number of frames that have points.

        Raises:
            ValueError: these are not the points of a frame of the set.
        """
        if not (0 <= clip < len(self.data.lengths) and 0 <= t < self.data.lengths[clip]):
            raise ValueError("there is no such frame")
        rows = [(np.nan, np.nan) if p is None else (float(p[0]), float(p[1])) for p in points]
        xy = np.array(rows, np.float64).reshape(-1, 2)
        if len(xy) != len(self.names) or np.isinf(xy).any():
            raise ValueError(f"a frame has {len(self.names)} points")
        with self.lock:
            if np.isfinite(xy).any():
                self.points[clip, t] = 2 * xy - 1
            else:
                self.points.pop((clip, t), None)
            if self.points:
                write_label_table(self.file, format_label_table(self.data, self.names, self.points))
            else:  # a table without rows could not be read again
                self.file.unlink(missing_ok=True)
        return len(self.points)


def _jpeg(image: Array) -> bytes:
    return cv2.imencode(".jpg", image[..., ::-1], [cv2.IMWRITE_JPEG_QUALITY, 92])[1].tobytes()


def locate_frames(data: FrameStore, frames: Iterable[int]) -> list[tuple[int, int]]:
    """Return clip and t of frames that are numbered through the whole set."""
    ends = np.cumsum(data.lengths)
    clips = np.searchsorted(ends, frames := np.asarray(frames, int), side="right")
    return list(zip(clips.tolist(), (frames - (ends - data.lengths)[clips]).tolist()))


def predict_keypoints(model: Any, images: Sequence[Array]) -> tuple[Array, Array]:
    """Return a model's points in images of any size, (F, J, 2), and how sure it is, (F, J)."""
    xy, sure = [], []
    for start in range(0, len(images), BATCH):
        found = model.predict(model.preprocess(images[start : start + BATCH]).images).landmarks
        xy.append(found.xy)
        sure.append(torch.ones(found.xy.shape[:2]) if found.score is None else found.score)
    return torch.cat(xy).cpu().double().numpy(), torch.cat(sure).cpu().double().numpy()


def format_label_table(
    data: FrameStore, names: Sequence[str], points: Mapping[tuple[int, int], Array]
) -> str:
    """Return points of frames in DeepLabCut's layout, in pixels of the recording.

    Args:
        data: the set.
        names: of the J keypoints.
        points: (clip, t) -> (J, 2) in contract coordinates, NaN where there is none.
    """
    text = io.StringIO()
    table = csv.writer(text, lineterminator="\n")
    table.writerow(["scorer", *[SCORER] * 2 * len(names)])
    table.writerow(["bodyparts", *(name for name in names for _ in "xy")])
    table.writerow(["coords", *"xy" * len(names)])
    for (clip, t), xy in sorted(points.items()):
        pixels = to_pixels(xy, fit_affine((0, 0), crop=data.window(clip, t)))
        cells = ["" if np.isnan(v) else f"{v:.2f}" for v in pixels.ravel()]
        table.writerow([f"{data.name(clip)}/{data.frame_name(clip, t)}", *cells])
    return text.getvalue()


def write_label_table(file: Path, text: str) -> None:
    """Write a table atomically; names of files may not be UTF-8."""
    with atomic_write(file) as temporary:
        temporary.write_text(text, encoding="utf-8", errors="surrogateescape")


def _shares(xy: Array) -> list[list[float] | None]:
    """Return points in shares of the sides; None where there is none."""
    return [None if np.isnan(p).any() else ((p + 1) / 2).tolist() for p in xy]
