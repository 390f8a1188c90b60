"""Choose between the two shipped recipes of ``fit``, if the user has named none."""

from __future__ import annotations

from collections.abc import Mapping
from pathlib import Path
from typing import Any

import numpy as np

from components.data.store.reader import FrameStore
from components.data.store.student_examples import select_sure
from components.data.store.training_masks import has_training_masks
from registry.errors import ConfigError
from registry.runtime.progress import write_line
from zoo.fewshot import settings
from zoo.fewshot.planning.schedule import Schedule
from zoo.fewshot.recipe import DEFAULT_RECIPE, STUDENT_RECIPE, Recipe, load_recipe
from zoo.inference.student import is_student
from zoo.models.model import Model
from zoo.training.labels.empty_frames import read_empty
from zoo.training.labels.label_table import frame_name, is_in_sequence, labelled_instances

MAX_OUTSIDE_SHARE = 0.5  # of a keypoint's labels
NO_MASKS = "the labels are not of a video with masks"


def choose_recipe(
    store: FrameStore,
    out: Path,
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
        is_chosen = (obstacle := find_obstacle(store)) is None
        if obstacle not in (None, NO_MASKS):
            write_line(f"{DEFAULT_RECIPE} is trained in place of a student: {obstacle}")
    return STUDENT_RECIPE if is_chosen else DEFAULT_RECIPE


def load_chosen_recipe(name: str, options: Mapping[str, Any]) -> Recipe:
    """Return a checked recipe that `choose_recipe` has named.

    Raises:
        ConfigError: an option is wrong. For one of the ensemble, it says how to choose that.
    """
    try:
        (recipe := load_recipe(name, options)).check()
    except ConfigError as error:
        try:
            load_recipe(DEFAULT_RECIPE, options).check()
        except ConfigError:
            raise error from None
        raise ConfigError(
            f"{error}\nfit trains the recipe {name} here. These options are those of the ensemble, "
            f"which --config {DEFAULT_RECIPE} chooses."
        ) from error
    return recipe


def find_obstacle(store: FrameStore) -> str | None:
    """Return why a student cannot learn all labels of a set; None if it can."""
    labels = labelled_instances(store)
    has_masks = all(has_training_masks(store.finding(clip)) for clip, _ in labels)
    if not (store.crop_scale and has_masks and all(is_in_sequence(store, f) for f in labels)):
        return NO_MASKS
    frames = [(store.file(c), n) for c in range(len(store.lengths)) for n in store.frame_names(c)]
    if len(set(frames)) < len(frames) or any(len(xy) > 1 for xy in labels.values()):
        return "a frame has several subjects"
    if lacking := sorted(labels.keys() - select_sure(store, list(labels), labels)):
        return f"the labelled frame {frame_name(store, lacking[0])} has no mask"
    is_outside = np.abs(np.concatenate(list(labels.values()))).max(axis=-1) > 1
    if (outside := is_outside.mean(axis=0) > MAX_OUTSIDE_SHARE).any():
        return f"the keypoint {store.keypoint_names[outside.argmax()]} lies outside the crops"
    return "some frames are marked as empty" if read_empty(store) else None
