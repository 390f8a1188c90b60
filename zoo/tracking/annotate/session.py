"""The server side of page.html, the page on which a person places keypoints on frames."""

import contextlib
import re
import threading
from collections.abc import Callable, Sequence
from pathlib import Path
from typing import Any

import cv2
import numpy as np

from components.data.formats.skeleton_file import named_edges
from components.data.media.images import image_size
from components.data.store.reader import FrameStore
from components.visualization.landmarks import UNSURE_SCORE
from registry.runtime.threads import take_turns
from registry.type_aliases import Array
from zoo.models.load import best_device, load
from zoo.models.model import Model
from zoo.tracking.annotate.frame_selection import select_frames
from zoo.tracking.annotate.instances import (
    detect_instances,
    read_window,
    track_instances,
    uses_detector,
)
from zoo.tracking.annotate.page_points import to_page
from zoo.tracking.annotate.project import PREVIEW_SIZE_PX, LabelProject
from zoo.tracking.annotate.serving import encode_jpeg
from zoo.tracking.annotate.suggestions import FeatureFunction, Suggester, Suggestion
from zoo.tracking.fewshot.evaluation.batch_predict import predict_keypoints
from zoo.tracking.fewshot.evaluation.report import read_next_frame
from zoo.tracking.training.labels.suspect_labels import SuspectLabel, locate_suspects, read_suspects

MAX_TRACKING_FRAMES = 60  # over which placed keypoints are propagated
PREFER_TRACKING_FRAMES = 3  # this near to a labelled frame, feature matching does not replace it
NO_MATCHING_NOTE = (
    "With several animals, points are suggested only shortly before and after a labelled frame. "
    "For suggestions everywhere, run fit, then annotate --model."
)
NO_DETECTOR_NOTE = (
    "This model finds one animal in a crop, so its points are not shown. Run fit on this set for "
    "one that finds several."
)


class AnnotationSession(LabelProject):
    """A project that is open in the page: proposes frames, guesses points and answers requests.

    Args:
        data: the dataset.
        names: of the keypoints; empty for those of the label file, or of the dataset.
        num_frames: how many frames to propose for labelling.
        model: as for ``zoo.load``. If it predicts these keypoints, its predictions are shown, and
            among similar frames the least confident one is proposed, in the recordings that need
            labels first. If it has discovered landmarks, they are shown to click on, and the
            proposed frames differ in them. In whole frames, one with an ``instance_detector``
            places all animals, and frames are proposed in which it loses one or two touch.
        labels: a keypoint file to import, for the frames that have neither keypoints nor a mark.
        load_features: returns the features by which points are suggested without a model, such as
            ``suggestions.load_pretrained_features``; None for no feature matching. It is called
            in the background when the page first asks. Call :meth:`close` at the end.

    Attributes:
        proposed: the frames to label, including those already labelled or marked as empty.
        suspects: by frame, the labels that the ``fit`` of the model contradicts; they come first.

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
        super().__init__(data, names, labels)
        # Decoding a full-resolution frame can take seconds: one at a time, and only the latest.
        self._detail_lock = threading.Lock()
        self._latest_detail = (0, 0)
        self.model: Model | None = None
        self.discovered = False  # whether the model's landmarks have no names
        if model is not None:
            self.model = load(model, device=best_device())
            self.discovered = self.model.keypoints["semantics"] == "discovered"
            if not self.discovered and tuple(self.model.keypoints["names"]) != self.names:
                raise ValueError(f"{model} finds other points than {', '.join(self.names)}.")
            if not self.discovered and not self.skeleton and not self._skeleton_file.is_file():
                self.skeleton = named_edges(self.names, self.model.keypoints["edges"])
        if labels:
            self.save_imported()
        done = {*self.instances, *self.empty}
        num_animals = min((len(self.instances.get(frame, ())) for frame in done), default=0)
        selected = select_frames(self.data, num_frames, done, self.model, num_animals)
        self.proposed = sorted({*done, *selected})
        listed = [] if model is None else _read_suspects(model)
        self.suspects = locate_suspects(self.data, self.names, self.instances, listed)
        self._first = list(self.suspects)
        if model is not None:
            named = read_next_frame(Path(str(model).removeprefix("dir:")), self.data)
            if named is not None and named not in done:
                self._first.append(named)
        self._suggester = None
        if load_features is not None and self.model is None:
            self._suggester = Suggester(data, load_features)

    def close(self) -> None:
        """Stop the work in the background."""
        if self._suggester is not None:
            self._suggester.close()

    def handle_request(self, path: str, body: Any) -> Any:
        """Answer the page; see zoo/cli/web_server.py.

        The paths are ``/state``, ``/{image,detail,points,suggestions}/CLIP/T`` and
        ``/keypoints/{add,rename,remove,connect}``. A body sent to ``/points`` has the ``names``
        that the sender knows, and the arguments of `set_instances`; it gets the frame as it is
        saved. One sent to ``/keypoints`` lists the arguments, and gets the new state with a
        ``message``.
        """
        if path == "/state" or path.startswith("/points/"):
            self.refresh()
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
            if body is not None:
                with self.editing():
                    if body["names"] != list(self.names):
                        raise ValueError("the points were changed elsewhere. Reload the page.")
                    arguments = body["instances"], body.get("base"), body.get("empty")
                    count = self.set_instances(*frame, *arguments)
                    saved = to_page(self.get_labels(frame))
                    return {"frames": count, "instances": saved, "empty": frame in self.empty}
            self._check_frame(*frame)
            with self._store_lock:
                size = self.data.size(*frame).tolist()  # previews are served as squares
                recorded = _recorded_part(self.data, *frame)
            landmarks = to_page(self._predict(*frame)[0])[0] if self.discovered else []
            details = {"landmarks": landmarks, "size": size}
            details |= {"recorded": recorded, "empty": frame in self.empty}
            details["note"] = NO_DETECTOR_NOTE if self._model_needs_crops else ""
            if causes := [suspect.cause for suspect in self.suspects.get(frame, ())]:
                details["note"] = f"Check this frame: {'; '.join(causes)}."
            return {**self.get_points(*frame), **details}
        self._check_frame(*frame)
        if resource == "detail":
            self._latest_detail = frame
            with self._detail_lock:
                if self._latest_detail == frame:
                    store = FrameStore(self.data.root, PREVIEW_SIZE_PX)  # with its own connection
                    if not store.has_whole_frames:
                        return encode_jpeg(store.detailed(*frame))
                    if (image := read_window(store, frame)) is not None:
                        return encode_jpeg(image)
        with self._store_lock:
            return encode_jpeg(self.data.image(*frame))

    @property
    def state(self) -> dict[str, Any]:
        """The keypoint names, skeleton, clips and frames that the page starts with."""
        with self._store_lock:
            return {
                "file": str(self.file.absolute()),
                "names": self.names,
                "edges": [[self.names.index(name) for name in edge] for edge in self.skeleton],
                "clips": [
                    {"name": name, "frames": int(length)}
                    for name, length in zip(self.data.names(), self.data.lengths)
                ],
                "proposed": [
                    *self._first,
                    *sorted({*self.proposed, *self.undecided} - {*self._first}),
                ],
                "suspects": list(self.suspects),
                "labelled": sorted({*self.instances, *self.undecided}),
                "empty": sorted(self.empty),
                "unfinished": self.unfinished,
                "whole_frames": self.data.has_whole_frames,
                "model": self.model is not None,
                "matching": self._suggester is not None,
            }

    def get_points(self, clip: int, t: int) -> dict[str, Any]:
        """Return a frame's labels as ``instances``, or else a guess as ``suggested``.

        The guess is the model's prediction or, without a model, tracked by optical flow from the
        nearest labelled frame; a frame that is marked as empty gets none. A model's guess also says
        which points of each instance are ``unsure``.
        """
        if len(labels := self.get_labels((clip, t))):
            return {"instances": to_page(labels), "suggested": [], "unsure": []}
        xy, scores = self._guess(clip, t)
        unsure = [] if scores is None else (scores < UNSURE_SCORE).tolist()
        return {"instances": [], "suggested": to_page(xy), "unsure": unsure}

    def _guess(self, clip: int, t: int) -> tuple[Array, Array | None]:
        """Return guessed keypoints (N, J, 2) in [-1, 1], and a model's scores; N may be 0."""
        nobody, marked = np.empty((0, len(self.names), 2)), [i for c, i in self.empty if c == clip]
        if t in marked:
            return nobody, None
        if self.model is not None and not self.discovered and not self._model_needs_crops:
            if uses_detector(self.model, self.data):
                store = FrameStore(self.data.root, PREVIEW_SIZE_PX)  # with its own connection
                with take_turns(self.model):
                    return detect_instances(self.model, store, (clip, t))
            return self._predict(clip, t)
        labels = self.instances
        nearby = [i for c, i in labels if c == clip and abs(i - t) <= MAX_TRACKING_FRAMES]
        # An animal cannot be followed through a frame that does not show it.
        nearby = [i for i in nearby if not any(min(i, t) < m < max(i, t) for m in marked)]
        if not nearby:
            return nobody, None
        start = min(nearby, key=lambda i: abs(i - t))
        step = 1 if t > start else -1
        with self._store_lock:
            images = [self.data.image(clip, i) for i in range(start, t + step, step)]
        grey = [cv2.cvtColor(image, cv2.COLOR_RGB2GRAY) for image in images]
        xy = track_instances(grey, labels[clip, start], drop_lost=self.has_several_instances)
        return xy, None

    @property
    def _model_needs_crops(self) -> bool:
        """Whether the model would spread one pose over the several animals of a frame."""
        has_names = self.model is not None and not self.discovered
        return has_names and self.has_several_instances and not uses_detector(self.model, self.data)

    def get_suggestions(self, clip: int, t: int) -> dict[str, Any]:
        """Return at once the ``points`` that feature matching suggests, or None; nothing is saved.

        While ``pending`` is true, asking again gives more. ``note`` is a line for the user.
        """
        self._check_frame(clip, t)
        answer = Suggestion()
        with self._store_lock:
            if (clip, t) in self.empty:
                return {"points": None, "pending": False, "note": ""}
            if self.has_several_instances:  # each point would be matched on any of the animals
                return {"points": None, "pending": False, "note": NO_MATCHING_NOTE}
            labels = {f: self.instances[f][0] for f in self._edit_order if f in self.instances}
            if self._suggester is not None:
                done = (labels.keys() - set(self.unfinished)) | self.empty
                upcoming = [f for f in self.proposed if f > (clip, t) and f not in done][:2]
                answer = self._suggester.suggest((clip, t), self.names, labels, upcoming)
        is_tracked = (clip, t) not in labels and any(
            c == clip and abs(i - t) <= PREFER_TRACKING_FRAMES for c, i in labels
        )
        points = None if answer.points is None or is_tracked else to_page(answer.points[None])[0]
        return {"points": points, "pending": answer.pending, "note": answer.note}

    def _check_editable(self) -> None:
        if self.model is not None and not self.discovered:
            raise ValueError("these are the model's points. To change them, leave out --model.")

    def _predict(self, clip: int, t: int) -> tuple[Array, Array]:
        """Return the model's points (1, J, 2) and their scores (1, J)."""
        with self._store_lock:
            image = self.data.image(clip, t)
        assert self.model is not None
        with take_turns(self.model):  # each request has a thread of its own
            return predict_keypoints(self.model, [image])


def _recorded_part(data: FrameStore, clip: int, t: int) -> list[list[float]]:
    """Return two corners of what a frame's window shows of its recording, as fractions of it."""
    window, size = np.array(data.window(clip, t)), data.recording_size(clip)
    if size is None:  # as for images of several sizes, which each have to tell their own
        with contextlib.suppress(OSError):
            if (image := data.source_image(clip, t)) is not None:
                size = image_size(image)
    # if the image is gone, only the left and top edges are known
    corners = np.array([(0, 0), size or (np.inf, np.inf)])
    fractions: list[list[float]] = ((corners - window[:2]) / window[2:]).clip(0, 1).tolist()
    return fractions


def _read_suspects(model: str) -> list[SuspectLabel]:
    """Return what ``fit`` has listed, if ``model`` is its folder or a model in it."""
    path = Path(str(model).removeprefix("dir:"))
    is_inside = path.name in ("small", "large", "ridge") or path.suffix == ".pth"
    return read_suspects(path) or (read_suspects(path.parent) if is_inside else [])
