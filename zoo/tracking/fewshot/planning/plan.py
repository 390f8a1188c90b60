"""The runs of a ``fit``: one without each fold and one on all labels, or one with a split."""

from collections.abc import Collection, Iterable, Sequence
from dataclasses import dataclass, field, replace
from pathlib import Path
from typing import Any

import numpy as np

from components.data.formats.labels import Labels
from components.data.media.resize import fit_image
from components.data.store.reader import FrameStore
from registry.config.loader import load_config
from registry.data.loader import evenly_spaced
from registry.framing import unwrap_node
from registry.image_size import require_square
from registry.runtime.progress import track_progress
from registry.type_aliases import Array
from zoo.moved_projects import frames_key
from zoo.tracking.fewshot.detection.decision import TrainedDetector
from zoo.tracking.fewshot.evaluation import cross_validation as cv
from zoo.tracking.fewshot.planning.schedule import TRIALS_DIR, Schedule
from zoo.tracking.fewshot.recipe import FEATURES, PIXELS, Recipe
from zoo.tracking.training.labels.label_table import FrameId, single_poses, write_labels
from zoo.tracking.training.labels.marks import read_empty

MAX_HELD_OUT = 50  # crops that a run is tested on; the backbone takes 0.2 s for each
INIT_DIR = "init"  # beside the runs: the weights that they start from
FINAL_RUN = "all"


@dataclass(frozen=True)
class Run:
    """Both networks, trained on some of the labels through all stages.

    Attributes:
        cfg: resolved config of the network on the pixels.
        path: the folder of its second stage.
        labels: what it learns from.
        held_out: what it is tested on; empty for a run on all labels.
        fold: the fold that it must not see at all; None for the run that becomes the model.
    """

    cfg: dict[str, Any]
    path: Path
    labels: Labels
    held_out: Labels
    fold: int | None = None

    def folder(self, stage: int) -> Path:
        """Return the folder of the stage with this index."""
        prefix = ("first_", "", f"stage_{stage + 1}_")[min(stage, 2)]
        return self.path.with_name(prefix + self.path.name)


@dataclass(frozen=True)
class Runs:
    """All runs of a ``fit``, and what they share.

    Attributes:
        store: the dataset, at the image size of the network on the pixels.
        labels: of all its labelled frames.
        runs: the run that becomes the model is the last.
        folds: (F,) the fold of each labelled frame; a validation split is fold 0.
        by_recording: whether whole recordings are held out, rather than stretches of frames.
        recipe: the parts of the model.
        schedule: its stages.
        head_cfg: resolved config of the head on pretrained features; None to do without.
        detector: the detector that the model gets, if any.
        undecided: the keypoints whose empty labels may not be hidden.
    """

    store: FrameStore
    labels: Labels
    runs: list[Run]
    folds: Array
    by_recording: bool
    recipe: Recipe
    schedule: Schedule
    head_cfg: dict[str, Any] | None
    detector: TrainedDetector | None = None
    undecided: Collection[str] = ()
    _images: dict[FrameId, Array] = field(default_factory=dict)

    def __getstate__(self) -> dict[str, Any]:
        return {**self.__dict__, "_images": {}}  # a worker reads files

    @property
    def final(self) -> Run:
        """The run that becomes the model."""
        return self.runs[-1]

    @property
    def tested_runs(self) -> list[Run]:
        """The runs that have held-out frames."""
        return [run for run in self.runs if run.held_out]

    @property
    def finds_subject(self) -> bool:
        """Whether the model takes whole frames."""
        return self.detector is not None or self.recipe.is_student

    @property
    def tests_from_scratch(self) -> bool:
        """Whether the final run starts from another model, but the tested ones do not."""
        first, last = (run.cfg["train"].get("init") for run in (self.runs[0], self.final))
        return bool(last and not first)

    def unlabelled(self, run: Run, count: int) -> list[FrameId]:
        """Return those of ``count`` evenly spaced frames that may get pseudo-labels in a run."""
        sampled = evenly_spaced(int(self.store.lengths.sum()), count)
        return self.select_untested(run, self.store.locate(sampled))

    def select_untested(self, run: Run, frames: Sequence[FrameId]) -> list[FrameId]:
        """Return the unlabelled frames beyond the recordings or stretches that test a run."""
        store = self.store
        starts = np.cumsum(store.lengths) - store.lengths
        sampled = np.array([starts[clip] + t for clip, t in frames], int)
        if self.by_recording:
            fold_of = dict(zip(_recordings(store, self.labels.row_places), self.folds))
            folds = np.array([fold_of.get(name, -1) for name in _recordings(store, frames)])
        else:
            folds = self.folds[np.abs(sampled[:, None] - store.labelled).argmin(axis=1)]
        labelled = {*self.labels.row_places, *read_empty(store)}
        return [f for f, fold in zip(frames, folds) if fold != run.fold and f not in labelled]

    def refine(self, cfg: dict[str, Any], stage: int) -> dict[str, Any]:
        """Return a network's config with sharper losses, if the stage and the labels allow it."""
        if not (stage and self.schedule.split and cfg["losses"].get("annotated")):
            return cfg
        variables = self.recipe.cfg
        annotated = {**cfg["losses"]["annotated"], "deviation": variables["refinement_deviation"]}
        distance = {"type": "losses/local_distance", "weight": variables["refinement_weight"]}
        return {**cfg, "losses": {"distance": distance, **cfg["losses"], "annotated": annotated}}

    def images(self, frames: Sequence[FrameId]) -> list[Array]:
        """Return frames (S, S, 3) uint8 at the size that the model takes."""
        store = self.store
        size = require_square(store.image_size, "fit") * (2 if self.head_cfg else 1)
        if missing := sorted(set(frames) - self._images.keys()):
            needs_detail = self.head_cfg or self.recipe.is_student
            is_stored = not needs_detail or store.about["image_size"] >= size
            resized = FrameStore(store.root, size, cache=False)
            for frame in track_progress(missing, len(missing), "reading frames"):
                self._images[frame] = (
                    resized.image(*frame)
                    if is_stored
                    else fit_image(store.detailed(*frame), size)[0]
                )
        return [self._images[frame] for frame in frames]


def make_plan(
    labelled: FrameStore,
    recipe: Recipe,
    schedule: Schedule,
    out: Path,
    has_backbone: bool,
    detector: TrainedDetector | None = None,
    known: Collection[str] = (),
    is_tested: bool = True,
    undecided: Collection[str] = (),
) -> Runs:
    """Divide the labels, and write those of each tested run into ``out``.

    ``known`` names frames that must not be held out. Without ``is_tested``, none are. An empty
    label of an ``undecided`` keypoint may not be hidden, so none of these is learned as hidden.
    """
    base, head_cfg = recipe.configs[PIXELS], recipe.configs[FEATURES] if has_backbone else None
    is_decided = [float(name not in undecided) for name in labelled.keypoint_names]
    base = _weigh_hidden(base, is_decided)
    if head_cfg and undecided:
        head_cfg = _weigh_hidden(head_cfg, is_decided)
    if detector is not None and not detector.single:
        added = recipe.cfg["neighbour_transforms"]
        base = _insert_transforms(base, "data", "transforms", added)
        head_cfg = head_cfg and _insert_transforms(head_cfg, "model", "augmentation", added)
    dataset = unwrap_node(base["data"]["train"])
    store = FrameStore(labelled.root, dataset["image_size"], annotations=dataset["annotations"])
    points = single_poses(store)
    recordings = _recordings(store, points.row_places)
    is_new = np.array([name not in known for name in points.files])
    if not is_tested:
        folds, by_recording = np.full(len(points), cv.NO_FOLD), False
    elif schedule.split:
        folds, by_recording = cv.choose_split(recordings, is_new)
    else:
        folds, by_recording = cv.choose_folds(recordings, is_new | (not schedule.tests_new_labels))
    testable = replace(points, xy=cv.mask_unlearnable(points.xy, folds))

    folder, runs = (out / TRIALS_DIR).absolute(), []
    for fold in [0] if schedule.split else np.unique(folds[folds != cv.NO_FOLD]).tolist():
        name = FINAL_RUN if schedule.split else f"without_{fold + 1}"
        labels, others = points.select(folds != fold), np.flatnonzero(folds == fold)
        held_out = testable.select(others[evenly_spaced(len(others), MAX_HELD_OUT)])
        files = {split: folder / f"{name}_{split}.csv" for split in ("train", "test")}
        for file, table in zip(files.values(), (labels, held_out)):
            write_labels(file, table)
        files["fit"] = files["train"]
        paths = {f"{frames_key(base, key)}.annotations": str(v) for key, v in files.items()}
        cfg = load_config(base, paths)
        runs.append(Run(cfg, folder / name, labels, held_out, None if schedule.split else fold))
    if not schedule.split:
        cfg = load_config(base, {"data.fit": None, "data.test": None})
        runs.append(Run(cfg, folder / FINAL_RUN, points, points.select([])))
    return Runs(
        store, points, runs, folds, by_recording, recipe, schedule, head_cfg, detector, undecided
    )


def _recordings(store: FrameStore, frames: Iterable[FrameId]) -> list[str]:
    return [store.file(clip) or store.name(clip) for clip, _ in frames]


def _weigh_hidden(cfg: dict[str, Any], probabilities: list[float]) -> dict[str, Any]:
    """Say for each keypoint whether an empty label is hidden, unless the user's config does."""
    if (hidden := cfg["losses"].get("hidden")) and "probabilities" not in hidden:
        return load_config(cfg, {"losses.hidden.probabilities": probabilities})
    return cfg


def _insert_transforms(
    cfg: dict[str, Any], section: str, key: str, added: Sequence[Any]
) -> dict[str, Any]:
    """Insert transforms before the last one of a list, which changes the colours of the result."""
    transforms = cfg[section].get(key) or []
    return load_config(cfg, {f"{section}.{key}": [*transforms[:-1], *added, *transforms[-1:]]})
