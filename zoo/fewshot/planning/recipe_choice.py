"""Choose between the two shipped recipes of ``fit``, if the user has named none."""

from __future__ import annotations

from collections.abc import Mapping
from pathlib import Path
from typing import Any

import numpy as np

from components.data.store.reader import FrameStore
from components.data.store.training_masks import has_training_masks
from components.data.students.stored_examples import select_sure
from registry.runtime.progress import write_line
from zoo.fewshot import settings
from zoo.fewshot.labels.empty_frames import read_empty
from zoo.fewshot.labels.label_table import is_in_sequence, labelled_instances
from zoo.fewshot.planning.schedule import Schedule
from zoo.fewshot.recipe import DEFAULT_RECIPE, PIXELS, STUDENT_RECIPE, load_recipe
from zoo.inference.student import is_student
from zoo.models.model import Model

# Any other option was written for the ensemble, and keeps its meaning.
STUDENT_OPTIONS = {"rotation", "flip_pairs", "train.iterations", "train.seed"}


def choose_recipe(
    store: FrameStore,
    out: Path,
    options: Mapping[str, Any],
    initial: Model | None,
    plan: str | Path | None,
) -> str:
    """Return the student for a video with masks of one subject, and otherwise the ensemble.

    A folder that has begun, an initial model and a plan each keep their kind.
    """
    if settings.has_begun(out):
        is_chosen = settings.trains_student(out)
    elif initial is not None:
        is_chosen = is_student(initial)
    elif plan is not None:
        is_chosen = Schedule.load(Path(plan)).is_student
    else:
        is_chosen = options.keys() <= STUDENT_OPTIONS and _suits_student(store) and _is_online()
    return STUDENT_RECIPE if is_chosen else DEFAULT_RECIPE


def _suits_student(store: FrameStore) -> bool:
    """Return whether each label is of the one masked subject of a video, and within its crop."""
    labels = labelled_instances(store)
    frames = [(store.file(c), n) for c in range(len(store.lengths)) for n in store.frame_names(c)]
    return (
        store.crop_scale is not None
        and len(set(frames)) == len(frames)
        and all(has_training_masks(store.finding(clip)) for clip, _ in labels)
        and all(len(xy) == 1 and is_in_sequence(store, frame) for frame, xy in labels.items())
        and np.nanmedian(np.abs(np.concatenate(list(labels.values()))), axis=0).max() <= 1
        and len(select_sure(store, list(labels))) == len(labels)
        and not read_empty(store)
    )


def _is_online() -> bool:
    _, error = settings.try_to_build(load_recipe(STUDENT_RECIPE, {}).model[PIXELS])
    if error is not None:
        write_line(f"the recipe {DEFAULT_RECIPE} is used in place of the student: {error}")
    return error is None
