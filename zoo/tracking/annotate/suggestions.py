"""Suggest keypoints by feature matching in a background thread, so that no request waits."""

import textwrap
import threading
from collections.abc import Callable, Mapping, Sequence
from pathlib import Path
from typing import NamedTuple

import numpy as np
import torch
from torch import Tensor

from components.data.formats.mirror_symmetry import flip_pairs_from_names
from components.data.store.reader import FrameStore
from components.encoders.pretrained import Pretrained
from registry.errors import MissingWeightsError, format_error
from registry.runtime.progress import write_line
from registry.type_aliases import Array
from zoo.tracking.annotate.feature_matching import VIEWS, View, match_keypoints
from zoo.tracking.training.labels.label_table import FrameId

IMAGE_SIZE_PX = 224
MAX_REFERENCE_FRAMES = 24  # each takes 5 MB, and a pass of the backbone per view
# Where names show no sides, a mirrored view may teach the wrong one. It is worth that risk only
# until the labelled frames are likely to face both ways themselves.
MAX_FRAMES_MIRRORED_WITHOUT_SIDES = 4
CLOSE_TIMEOUT_S = 5.0
LOADING_NOTE = "Loading DINOv2-small to suggest points; the first time, it is downloaded (88 MB)."

FeatureFunction = Callable[[Array], Tensor]  # uint8 RGB (S, S, 3) -> (C, h, w) on the CPU


def load_pretrained_features(device: torch.device | str = "cpu") -> FeatureFunction:
    """Return the feature function of the frozen DINOv2-small, which is downloaded once.

    Raises:
        MissingWeightsError: it is not cached and cannot be downloaded.
    """
    encoder = Pretrained(input_size=IMAGE_SIZE_PX).to(device)

    def features(image: Array) -> Tensor:
        with torch.no_grad():
            pixels = torch.from_numpy(image).to(device).permute(2, 0, 1)
            maps: Tensor = encoder(pixels[None] / 255).maps
        return maps[0].cpu()

    return features


class Suggestion(NamedTuple):
    """What is known so far about a frame.

    Attributes:
        points: (J, 2) in [-1, 1], NaN where there is none; None if nothing is suggested.
        pending: whether asking again will give more.
        note: one line for the user on what is being waited for, or what has failed.
    """

    points: Array | None = None
    pending: bool = False
    note: str = ""


class _Job(NamedTuple):
    frame: FrameId
    names: tuple[str, ...]
    labels: dict[FrameId, Array]
    upcoming: Sequence[FrameId]

    def asks_the_same(self, other: _Job) -> bool:
        return (
            (self.frame, self.names) == (other.frame, other.names)
            and self.labels.keys() == other.labels.keys()
            and all(np.array_equal(xy, other.labels[f], True) for f, xy in self.labels.items())
        )


class Suggester:
    """Matches the frame that was last asked for against the labelled ones.

    Args:
        root: a prepared dataset.
        load_features: returns the feature function. It is called in the background, and not before
            the first question.
    """

    def __init__(self, root: str | Path, load_features: Callable[[], FeatureFunction]) -> None:
        self._root, self._load_features = root, load_features
        self._thread = threading.Thread(target=self._run, daemon=True)
        self._changed = threading.Condition()
        self._job: _Job | None = None
        self._answer = Suggestion(pending=True, note=LOADING_NOTE)
        self._stopped = False
        self._features: dict[tuple[FrameId, View], Tensor] = {}

    def suggest(
        self,
        frame: FrameId,
        names: Sequence[str],
        labels: Mapping[FrameId, Array],
        upcoming: Sequence[FrameId] = (),
    ) -> Suggestion:
        """Return at once what is known about a frame; ask again while it is pending.

        Args:
            frame: its own labels are not used.
            names: of the J keypoints; they tell left from right.
            labels: frame -> (J, 2) in [-1, 1]. Of many frames, the last ones are used.
            upcoming: frames that are likely to be asked for next.
        """
        others = [item for item in labels.items() if item[0] != frame][-MAX_REFERENCE_FRAMES:]
        job = _Job(frame, tuple(names), dict(others), upcoming)
        with self._changed:
            if not self._stopped and (self._job is None or not job.asks_the_same(self._job)):
                if self._job is None:
                    self._thread.start()
                self._job, self._answer = job, Suggestion(None, True, self._answer.note)
                self._changed.notify()
            return self._answer

    def close(self) -> None:
        """Stop the thread; Python may abort if it exits while a thread is inside torch."""
        with self._changed:
            self._stopped, self._answer = True, Suggestion()
            self._changed.notify()
        if self._thread.is_alive():
            self._thread.join(CLOSE_TIMEOUT_S)  # a download is abandoned

    def _run(self) -> None:
        try:
            self._extract = self._load_features()
            self._store = FrameStore(self._root, IMAGE_SIZE_PX, cache=False)
            done = None
            while True:
                with self._changed:
                    self._answer = self._answer._replace(note="")
                    while self._job is done and not self._stopped:
                        self._changed.wait()
                    if self._stopped or self._job is None:
                        return
                    done = self._job
                self._work_on(done)
        except Exception as error:  # whatever it is, labelling goes on
            if isinstance(error, MissingWeightsError):
                cause = textwrap.shorten(format_error(error.__cause__ or error), 100).rstrip(".")
                reason = (
                    f"DINOv2-small is not cached and cannot be downloaded ({cause}). Connect once, "
                    "and start annotate again."
                )
            else:
                reason = format_error(error)
            note = f"No suggestions by feature matching: {reason}"
            write_line(note)
            with self._changed:
                self._stopped, self._answer = True, Suggestion(note=note)

    def _work_on(self, job: _Job) -> None:
        """Answer a job, then prepare the next ones; return early if it is replaced."""
        wanted = {job.frame, *job.labels, *job.upcoming}
        self._features = {key: maps for key, maps in self._features.items() if key[0] in wanted}
        pairs = flip_pairs_from_names(job.names, job.labels.values())
        mirror = bool(pairs) or len(job.labels) <= MAX_FRAMES_MIRRORED_WITHOUT_SIDES
        views = [view for view in VIEWS if mirror or not view.mirrored]
        keys = [(frame, view) for view in views for frame in reversed(job.labels)]
        if not keys:
            self._publish(job, Suggestion())
        while keys:  # a project with many labels gets first answers from some of their views
            missing = [key for key in keys if key not in self._features]
            if not self._compute(job, [(job.frame, View()), *missing[: len(VIEWS)]]):
                return
            references = [
                (self._features[frame, view], view.points(job.labels[frame], pairs))
                for frame, view in keys
                if (frame, view) in self._features
            ]
            pending = len(references) < len(keys)
            points = match_keypoints(self._features[job.frame, View()], references)
            self._publish(job, Suggestion(points, pending))
            if not pending:
                break
        # while the user labels this frame, which will be the next reference
        self._compute(job, [(job.frame, view) for view in views])
        self._compute(job, [(frame, View()) for frame in job.upcoming])

    def _compute(self, job: _Job, keys: Sequence[tuple[FrameId, View]]) -> bool:
        """Compute the features that are missing; return False if the job is replaced first."""
        for frame, view in keys:
            if self._job is not job or self._stopped:
                return False
            if (frame, view) not in self._features:
                image = view.image(self._store.image(*frame))
                self._features[frame, view] = self._extract(image).half()
        return True

    def _publish(self, job: _Job, answer: Suggestion) -> None:
        with self._changed:
            if self._job is job and not self._stopped:
                self._answer = answer
