"""Label unlabelled frames with the model of one stage of a ``fit``, for the next stage."""

from __future__ import annotations

from dataclasses import replace

import numpy as np
import torch

from components.ops.flips import flip_order
from registry.data.feature_cache import use_feature_cache
from registry.runtime.progress import track_progress
from zoo.fewshot.assembly import Assembler, EnsembleConfig
from zoo.fewshot.config_options import mirrored_pairs
from zoo.fewshot.head_training import feature_cache
from zoo.fewshot.label_table import Array, format_label_table, write_label_table
from zoo.fewshot.model_selection import iter_batches
from zoo.fewshot.plan import Plan, Points, Run
from zoo.fewshot.stage_folders import PSEUDO_LABELS_FILE, track_labels

# A keypoint gets no pseudo-label in its least confident frames, unless even there it is confident.
DROPPED_SHARE, CONFIDENT_MASS, MIN_MASS = 0.25, 0.75, 0.2


def has_pseudo_labels(plan: Plan, stage: int) -> bool:
    """Return whether a stage has labelled the frames for the next one, and is thus closed."""
    return all((run.folder(stage) / PSEUDO_LABELS_FILE).is_file() for run in plan.runs)


def write_pseudo_labels(assembler: Assembler, stage: int, teacher: EnsembleConfig) -> None:
    """Write the labels and pseudo-labels for the next stage into each run's folder of this one."""
    store, teacher = assembler.plan.store, replace(teacher, final=False)
    for run in assembler.plan.runs:
        if not (file := run.folder(stage) / PSEUDO_LABELS_FILE).is_file():
            points = {**_pseudo_labels(assembler, run, stage, teacher), **run.labels}
            write_label_table(file, format_label_table(store, store.keypoint_names, points))


def _pseudo_labels(assembler: Assembler, run: Run, stage: int, teacher: EnsembleConfig) -> Points:
    """Return the teacher's confident keypoints, and elsewhere the tracks of the labels."""
    plan = assembler.plan
    points = track_labels(plan.store, run.labels)
    if frames := plan.unlabelled(run, plan.schedule.stages[stage + 1].num_unlabelled):
        # only the final run may use the heads of the others, which know its held-out labels
        heads = [each.folder(stage) for each in (plan.runs if run.fold is None else [run])]
        model = assembler.assemble(run, teacher, run.folder(stage), heads)
        batches, rows = iter_batches(plan.images(frames)), []
        with use_feature_cache(feature_cache(plan)), torch.no_grad():
            for images in track_progress(batches, None, "pseudo-labels", "batches"):
                found = model.decode(model.members(images))
                assert found.score is not None
                rows.append(torch.cat((found.xy, found.score[..., None]), dim=-1))
        xy, mass = np.split(torch.cat(rows).cpu().double().numpy(), [2], axis=-1)
        hidden = _hidden_share(run)
        shares = hidden + DROPPED_SHARE * (1 - hidden)
        thresholds = np.array([np.quantile(mass[:, k], share) for k, share in enumerate(shares)])
        confident = mass >= thresholds.clip(MIN_MASS, CONFIDENT_MASS)[:, None]
        for frame, predicted, keep in zip(frames, xy, confident):
            points[frame] = np.where(keep, predicted, points.get(frame, np.nan))
    left_out = plan.labels.keys() - run.labels.keys()
    return {f: xy for f, xy in points.items() if f not in left_out and np.isfinite(xy).any()}


def _missing_share(run: Run, points: Points) -> Array:
    """Return how often each keypoint (J,) is missing, also in the mirrored images."""
    share = np.isnan(np.stack(list(points.values()))[..., 0]).mean(axis=0)
    mirrored = share[
        flip_order(len(share), mirrored_pairs(run.cfg["data"].get("transforms")) or ())
    ]
    return np.asarray((share + mirrored) / 2)


def _hidden_share(run: Run) -> Array:
    """Return how often each keypoint (J,) is hidden in the labelled frames."""
    checked = np.array((run.cfg["losses"].get("hidden") or {}).get("probabilities") or 1.0)
    share: Array = _missing_share(run, run.labels) * checked
    return share


def hidden_probabilities(run: Run, points: Points) -> list[float]:
    """Return how likely a keypoint without a pseudo-label is hidden, rather than just unclear."""
    ratio = _hidden_share(run) / _missing_share(run, points).clip(1e-6)
    return [round(float(value), 3) for value in ratio.clip(max=1)]
