"""Decide the schedule of a ``fit``: from the labels and the device, a budget or a stored plan."""

import math
import time
from collections.abc import Callable, Collection, Iterator
from contextlib import contextmanager, suppress
from dataclasses import replace
from pathlib import Path
from typing import Any, NamedTuple

from components.data.store.reader import FrameStore
from components.data.store.view_direction import is_seen_from_above
from registry.config.own_data import ANY_ROTATION_DEG
from registry.errors import ConfigError
from registry.limits import MAX_MINUTES, refuse_above
from registry.runtime.device import select_device
from zoo.tracking.fewshot.evaluation.cross_validation import NUM_FOLDS
from zoo.tracking.fewshot.planning.config_options import (
    MOSTLY_UPRIGHT_ROTATION_DEG,
    is_mostly_upright,
)
from zoo.tracking.fewshot.planning.propagation import choose_rotation, covers_set
from zoo.tracking.fewshot.planning.schedule import (
    MIN_FINETUNING_EPOCHS,
    PLAN_FILE,
    PSEUDO_LABELS_FILE,
    TRIALS_DIR,
    Schedule,
    Stage,
    StageMaker,
)
from zoo.tracking.fewshot.planning.sizes import apply_sizes, choose_sizes
from zoo.tracking.fewshot.planning.timing import Timing
from zoo.tracking.fewshot.recipe import PIXELS, Recipe
from zoo.tracking.fewshot.settings import has_begun
from zoo.tracking.training.labels.label_table import among, frame_name, labelled_instances

PLANNED_SHARE = 0.96  # of the budget; stages rather take longer than predicted
MIN_USED_SHARE = 0.7  # of the budget; with less, another stage is tried
REPORT_SECONDS = 12.0  # for the imports, and for the scores and speeds at the end
MIN_SCALE = 0.05  # of the first stage, however small the budget
MIN_LATER_SCALE = 0.3  # a shorter stage would not make up for the restart of its learning rate
FIRST_SHARE = 0.6  # of the budget, at most, for the first stage if another follows
MIN_NEW_LABELS = 20  # of which half validate a model that knows all others
MAX_GROWTH = 6  # of a stage's time to that before it, so that a long run has models on the way


class Request(NamedTuple):
    """``minutes`` and ``plan`` of a call of ``fit``, and ``time.monotonic()`` at its start."""

    minutes: float | None
    plan: str | Path | None
    start: float


class Budget:
    """The schedule of a ``fit``, and the clock by which it is kept.

    Args:
        out: the folder of the ``fit``.
        schedule: it is changed in place, and saved with every change.
        maker: makes further stages.
        start: ``time.monotonic()`` when this call began.
    """

    def __init__(self, out: Path, schedule: Schedule, maker: StageMaker, start: float) -> None:
        self.out, self.schedule, self.maker = out, schedule, maker
        self.timing = Timing(maker, schedule.fold_ratio)
        self._zero = start - schedule.seconds

    @property
    def seconds(self) -> float:
        """The time that all calls have taken so far."""
        return time.monotonic() - self._zero

    def save(self) -> None:
        """Write the plan, with the time so far."""
        self.schedule.seconds = round(self.seconds, 1)
        self.schedule.save(self.out)

    @contextmanager
    def counting(self) -> Iterator[None]:
        """Save the time after the block, also if it is interrupted."""
        try:
            yield
        except BaseException:
            with suppress(OSError):  # the first error says more
                self.save()
            raise
        self.save()

    def seconds_left(self) -> float:
        """Return about how long the stages that are not finished will take."""
        schedule = self.schedule
        first = len(list((self.out / TRIALS_DIR).glob(f"*/{PSEUDO_LABELS_FILE}")))
        if not self.maker.is_propagated:  # only tests leave a history
            first = schedule.history[-1].stage + 1 if schedule.history else 0
        unfinished = range(first, len(schedule.stages))
        planned = schedule.time_correction * sum(map(self._predict, unfinished))
        if schedule.minutes is None or schedule.is_complete:
            return planned
        # stages that an earlier call has planned are finished even if they exceed the budget
        return max(60 * schedule.minutes - self.seconds, planned if len(unfinished) > 1 else 0)

    def note_duration(self, index: int, seconds: float) -> None:
        """Correct later predictions by the time of a stage that ran from its beginning."""
        schedule = self.schedule
        schedule.time_correction = max(round(seconds / self._predict(index), 3), 0.001)
        if schedule.minutes is not None and self.seconds < MIN_USED_SHARE * 60 * schedule.minutes:
            schedule.is_complete = False  # what was meant to be the last stage was much faster

    def add_stage(self) -> bool:
        """Plan and save one more stage if the budget allows it; return whether it does."""
        schedule = self.schedule
        if schedule.is_complete or schedule.minutes is None:
            return False
        left = self._seconds_for_stages(schedule.minutes)
        stage, schedule.is_complete = self._next_stage(left / schedule.time_correction)
        if stage is not None:
            schedule.stages.append(stage)
        self.save()
        return stage is not None

    def plan_first_stage(self) -> None:
        """Fit the first stage into what is left of any budget; it must not have begun."""
        if self.schedule.minutes is None:
            return
        maker, cost = self.maker, self.timing.stage_seconds
        left = self._seconds_for_stages(self.schedule.minutes)
        scale = _largest(lambda s: cost(maker.first(s), None) <= FIRST_SHARE * left, 1)
        first = maker.first(max(scale, MIN_SCALE))
        # the second stage needs a margin, since the first may take longer than predicted
        second = 1.5 * cost(maker.later(MIN_LATER_SCALE), first)
        if scale < 0.5 or cost(first, None) + second > left:
            scale = _largest(lambda s: cost(maker.first(s), None) <= left, 1e6)
        self.schedule.stages = [maker.first(max(scale, MIN_SCALE))]
        self.save()

    def _seconds_for_stages(self, minutes: float) -> float:
        return PLANNED_SHARE * 60 * minutes - REPORT_SECONDS - self.seconds

    def _next_stage(self, left: float) -> tuple[Stage | None, bool]:
        """Return a stage for so many predicted seconds, and whether it takes them all."""
        maker, stages = self.maker, self.schedule.stages

        def cost(stage: Stage) -> float:
            return self.timing.stage_seconds(stage, stages[-1])

        default = maker.later(maker.default_scale())
        share = max(MAX_GROWTH * self.seconds / self.schedule.time_correction, cost(default))
        is_last = left < 2 * share
        if maker.can_finetune and left > cost(default):
            least = cost(maker.finetuning(MIN_FINETUNING_EPOCHS * max(maker.num_labelled, 1000)))
            if len(stages) == 1 and left > cost(default) + least:
                return default, False  # a head that has learned leads the backbone the right way
            if len(stages) > 1 and left > least:
                limit = left if is_last else max(share, least)
                count = _largest(lambda n: cost(maker.finetuning(n)) <= limit, 1e9)
                return maker.finetuning(count), is_last
        if stages[-1].finetune:  # it is too late for a stage of either kind
            return None, True
        scale = _largest(lambda s: cost(maker.later(s)) <= (left if is_last else share), 1e6)
        return (maker.later(scale), is_last) if scale >= MIN_LATER_SCALE else (None, True)

    def _predict(self, index: int) -> float:
        stages = self.schedule.stages
        return self.timing.stage_seconds(stages[index], stages[index - 1] if index else None)


def check_request(options: Collection[str], minutes: float | None, plan: str | Path | None) -> None:
    """Raise ConfigError unless the length of a ``fit`` is given in one valid way at most."""
    if minutes is not None and not 0 < minutes < math.inf:
        raise ConfigError(f"--minutes must be a positive number, not {minutes}.")
    refuse_above(MAX_MINUTES, minutes, "--minutes", "minutes")
    given = [
        *(["--minutes"] if minutes is not None else []),
        *(["--plan"] if plan is not None else []),
        *[key for key in options if key.endswith("train.iterations")][:1],
    ]
    if len(given) > 1:
        raise ConfigError(f"{given[0]} and {given[1]} both set how long fit trains. Give one.")
    if plan is not None:
        Schedule.load(Path(plan))


def open_budget(
    out: Path,
    recipe: Recipe,
    store: FrameStore,
    request: Request,
    *,
    has_backbone: bool,
    known: Collection[str],
    initial_sizes: dict[str, Any] | None,
    is_propagated: bool = False,
) -> Budget:
    """Return the budget of a ``fit``, with the schedule that its folder began with, if any.

    Args:
        out, store, request: those of the ``fit``.
        recipe: with the number of keypoints.
        has_backbone: whether a head is trained.
        known: frames that the initial model has learned; they cannot validate it.
        initial_sizes: those of the model of ``--init``, which are kept.
        is_propagated: whether the labels of ``store`` are propagated ones.

    Raises:
        ConfigError: ``plan`` is not the one that the folder began with, or needs more labels.
    """
    counts = {frame_name(store, frame): len(xy) for frame, xy in labelled_instances(store).items()}
    count, num_known = sum(counts.values()), sum(counts[name] for name in among(counts, known))
    minutes, plan, start = request
    split = count >= recipe.cfg["min_labels_for_split"] and not is_propagated
    split &= not num_known or count - num_known >= MIN_NEW_LABELS
    maker = StageMaker(
        recipe, count, has_backbone, split, int(store.lengths.sum()) - len(store.labelled)
    )
    given = None if plan is None else _restarted(Schedule.load(Path(plan)))
    if given is not None and given.is_student != recipe.is_student:
        raise ConfigError(f"'{plan}' has the steps of another recipe. Leave out --plan.")
    if is_propagated:
        maker = replace(maker, is_propagated=True, covers_set=covers_set(store))
        if given is not None and given.split:
            raise ConfigError(f"'{plan}' needs labels for a validation split. Leave out --plan.")
    if has_begun(out):
        schedule = Schedule.load(out / PLAN_FILE)
        if given is not None and given != _restarted(schedule):
            raise ConfigError(f"'{out}' began with another plan than '{plan}'. Give another --out.")
    else:
        schedule = given or _new_schedule(maker, store, initial_sizes, minutes)
        schedule.tests_new_labels = count - num_known >= NUM_FOLDS
    maker = replace(maker, recipe=apply_sizes(recipe, schedule.sizes), split=schedule.split)
    if minutes is None and given is None and schedule.config_iterations != maker.iterations(PIXELS):
        schedule = replace(schedule, stages=maker.default_stages(), history=[], is_complete=True)
        schedule.config_iterations = maker.iterations(PIXELS)
    if minutes is not None and minutes != schedule.minutes:
        is_less = schedule.minutes is not None and minutes < schedule.minutes
        schedule.minutes, schedule.is_complete = minutes, schedule.is_complete and is_less
    budget = Budget(out, schedule, maker, start)
    budget.save()
    return budget


def describe(budget: Budget, log: Path) -> str:
    """Return a line that says what a ``fit`` is about to do."""
    schedule, maker = budget.schedule, budget.maker
    validation = "a validation split" if schedule.split else "cross-validation"
    kind = "labelled"
    if maker.is_propagated:
        kind, validation = "labelled and propagated", "no test"
    size = maker.recipe.configs[PIXELS]["data"]["train"]["image_size"]
    minutes = round(budget.seconds_left() / 60)
    left = f"about {minutes} minutes" if minutes > 1 else "a minute or so"
    what = "a student, which also gives masks, " if schedule.is_student else ""
    return (
        f"training {what}on {maker.num_labelled} {kind} poses takes {left} from here "
        f"({size} pixels, {validation}, {select_device()}); details go to {log}"
    )


def _new_schedule(
    maker: StageMaker, store: FrameStore, initial: dict[str, Any] | None, minutes: float | None
) -> Schedule:
    recipe, detector_scale = maker.recipe, maker.first_scale
    scale: float = maker.default_scale()
    if minutes is not None:
        timing, first = Timing(maker, recipe.cfg["fold_ratio"]), maker.first(1)
        left = 60 * minutes - timing.stage_seconds(first, None)
        scale = _largest(lambda s: timing.stage_seconds(maker.later(s), first) <= left, 1e6)
        usual = timing.detector_seconds(maker.detector_iterations(1))
        detector_scale = min(max(0.3 * 60 * minutes / max(usual, 1e-9), MIN_SCALE), 1)
    sizes = choose_sizes(maker, store, scale) if initial is None else initial
    if is_seen_from_above(store):  # which a few labels need not show
        sizes = {"rotation": ANY_ROTATION_DEG, **sizes}
    elif maker.is_propagated and "rotation" not in {*sizes, *recipe.options}:
        sizes = {"rotation": choose_rotation(store), **sizes}
    elif is_mostly_upright(store):
        sizes = {"rotation": MOSTLY_UPRIGHT_ROTATION_DEG, **sizes}
    maker = replace(maker, recipe=apply_sizes(recipe, sizes))
    return Schedule(
        stages=maker.default_stages()[: None if minutes is None else 1],
        split=maker.split,
        fold_ratio=recipe.cfg["fold_ratio"],
        detector_iterations=maker.detector_iterations(detector_scale),
        sizes=sizes,
        is_student=recipe.is_student,
        config_iterations=maker.iterations(PIXELS),
    )


def _restarted(schedule: Schedule) -> Schedule:
    """Return the steps of a schedule, without what belongs to one run of it."""
    progress: dict[str, Any] = {"seconds": 0.0, "time_correction": 1.0, "history": []}
    return replace(schedule, minutes=None, is_complete=True, tests_new_labels=False, **progress)


def _largest(fits: Callable[[float], bool], high: float) -> float:
    """Return the largest number up to ``high`` that fits, by bisection; about 0 if none does."""
    if fits(high):
        return high
    low = 1e-3
    for _ in range(30):
        middle = math.sqrt(low * high)
        low, high = (middle, high) if fits(middle) else (low, middle)
    return low
