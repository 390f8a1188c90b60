"""Label the unlabelled frames of a ``fit``: by tracking, or with the model of the last stage."""

from dataclasses import replace
from functools import cache
from itertools import product
from pathlib import Path
from typing import Any

import numpy as np

from components.data.formats.labels import Labels
from components.data.motion.point_tracking import track_forward_backward
from components.data.pseudo_labels import select_labels
from components.data.store.reader import FrameStore
from components.ops.flips import flip_order
from registry.config.loader import load_config
from registry.type_aliases import Array
from zoo.moved_projects import frames_key
from zoo.tracking.fewshot.planning.config_options import mirrored_pairs
from zoo.tracking.fewshot.planning.plan import Run, Runs
from zoo.tracking.fewshot.planning.propagation import Keyframes
from zoo.tracking.fewshot.planning.schedule import PROPAGATED_FILE, PSEUDO_LABELS_FILE
from zoo.tracking.fewshot.training.assembly import Assembler, EnsembleConfig
from zoo.tracking.training.labels.label_table import (
    FrameId,
    add_poses,
    from_normalized,
    normalize,
    single_poses,
    write_labels,
)

# A keypoint gets no pseudo-label in its least confident frames, unless even there it is confident.
DROPPED_SHARE, CONFIDENT_MASS, MIN_MASS = 0.25, 0.75, 0.2
TRACKING_RADIUS_FRAMES = 3  # longer tracks are no more accurate than the model


def teach_tracks(plan: Runs) -> Runs:
    """Return the plan of a student in which each run also learns the tracks of its own labels.

    From a few frames alone, it often fails to learn which of two legs is which.
    """
    get_keyframes, runs = cache(lambda: Keyframes(plan.store, plan.recipe, False)), []
    for run in plan.runs:
        file = run.path.with_name(f"{run.path.name}_{PROPAGATED_FILE}")
        if not (run.folder(0) / "last.pth").is_file():
            found = get_keyframes().follow(run.labels)
            poses = {frame: found[frame] for frame in plan.select_untested(run, list(found))}
            write_labels(file, add_poses(plan.store, run.labels, poses))
        runs.append(replace(run, cfg=load_config(run.cfg, read_taught(plan, run, file)[1])))
    return replace(plan, runs=runs)


def read_taught(plan: Runs, run: Run, file: Path) -> tuple[Labels, dict[str, Any]]:
    """Return a run's labels and pseudo-labels, and the options with which it learns that file."""
    labels = single_poses(FrameStore(plan.store.root, annotations=str(file)))
    options: dict[str, Any] = {f"{frames_key(run.cfg)}.annotations": str(file.absolute())}
    if run.cfg["losses"].get("hidden"):
        options["losses.hidden.probabilities"] = hidden_probabilities(run, labels)
    return labels, options


def has_pseudo_labels(plan: Runs, stage: int) -> bool:
    """Return whether a stage has labelled the frames for the next one, and is thus closed."""
    return all((run.folder(stage) / PSEUDO_LABELS_FILE).is_file() for run in plan.runs)


def write_pseudo_labels(assembler: Assembler, stage: int, teacher: EnsembleConfig) -> None:
    """Write the labels and pseudo-labels for the next stage into each run's folder of this one."""
    teacher = replace(teacher, final=False)
    for run in assembler.plan.runs:
        if not (file := run.folder(stage) / PSEUDO_LABELS_FILE).is_file():
            write_labels(file, _pseudo_labels(assembler, run, stage, teacher))


def track_labels(store: FrameStore, labels: Labels) -> Labels:
    """Track labelled keypoints into the neighbouring frames; NaN where a track is lost."""
    tracks: dict[FrameId, Array] = {}
    for ((clip, t), xy), step in product(zip(labels.row_places, normalize(store, labels)), (1, -1)):
        stop = t + step * (TRACKING_RADIUS_FRAMES + 1)
        indices = [i for i in range(t, stop, step) if 0 <= i < store.lengths[clip]]
        images = (store.image(clip, i) for i in indices)
        for i, tracked in zip(indices[1:], track_forward_backward(images, xy)):
            tracks[clip, i] = tracked
    return from_normalized(store, tracks.items(), labels.names)


def _pseudo_labels(assembler: Assembler, run: Run, stage: int, teacher: EnsembleConfig) -> Labels:
    """Return the run's labels, the teacher's confident keypoints, and elsewhere their tracks."""
    plan, store = assembler.plan, assembler.plan.store
    tracked = track_labels(store, run.labels)
    points = dict(zip(tracked.row_places, normalize(store, tracked)))
    if frames := plan.unlabelled(run, plan.schedule.stages[stage + 1].num_unlabelled):
        found = assembler.predict(run, teacher, stage, plan.images(frames))
        hidden = _hidden_share(run)
        shares = hidden + DROPPED_SHARE * (1 - hidden)
        least = np.array([np.quantile(found[:, k, 2], share) for k, share in enumerate(shares)])
        selected = select_labels(found[None], min_score=least.clip(MIN_MASS, CONFIDENT_MASS))
        for frame, xy in zip(frames, selected):
            points[frame] = np.where(np.isnan(xy), points.get(frame, np.nan), xy)
    labelled = set(plan.labels.row_places)  # the held-out ones must get no label at all
    poses = {f: xy for f, xy in points.items() if f not in labelled and np.isfinite(xy).any()}
    return add_poses(store, run.labels, poses)


def _missing_share(run: Run, labels: Labels) -> Array:
    """Return how often each keypoint (J,) is missing, also in the mirrored images."""
    share = np.isnan(labels.xy[..., 0]).mean(axis=0)
    pairs = mirrored_pairs(run.cfg["data"].get("transforms")) or ()
    return np.asarray((share + share[flip_order(len(share), pairs)]) / 2)


def _hidden_share(run: Run) -> Array:
    """Return how often each keypoint (J,) is hidden in the labelled frames."""
    checked = np.array((run.cfg["losses"].get("hidden") or {}).get("probabilities") or 1.0)
    share: Array = _missing_share(run, run.labels) * checked
    return share


def hidden_probabilities(run: Run, labels: Labels) -> list[float]:
    """Return how likely a keypoint without a pseudo-label is hidden, rather than just unclear."""
    ratio = _hidden_share(run) / _missing_share(run, labels).clip(1e-6)
    return [round(float(value), 3) for value in ratio.clip(max=1)]
