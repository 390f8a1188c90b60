"""Learn named keypoints from a few labelled frames, and estimate their error."""

import time
from collections.abc import Mapping, Sequence
from dataclasses import replace
from functools import cache, partial
from pathlib import Path
from typing import Any

from components.data.formats.mirror_symmetry import flip_pairs_from_names
from components.data.store.label_checks import check_crops
from components.data.store.reader import FrameStore
from registry.advice import public_function
from registry.config.options import parse_options
from registry.errors import ConfigError
from registry.io import provenance
from registry.io.folders import claim_folder
from registry.runtime.device import use_device
from registry.runtime.precision import use_precision
from registry.runtime.progress import log_to, write_line
from registry.typecheck import to_plain
from registry.wording import format_count
from zoo.models.load import load
from zoo.models.model import Model
from zoo.tracking.fewshot import settings
from zoo.tracking.fewshot.detection.decision import learn_detector, other_labels_error
from zoo.tracking.fewshot.detection.detector_training import build_detector
from zoo.tracking.fewshot.detection.frames import RecordingError
from zoo.tracking.fewshot.detection.held_out import DetectedCrops, detect_held_out
from zoo.tracking.fewshot.evaluation.conclusion import conclude, conclude_untested
from zoo.tracking.fewshot.evaluation.report import FitResult as FitResult
from zoo.tracking.fewshot.planning.budget import Request, check_request, describe, open_budget
from zoo.tracking.fewshot.planning.config_options import label_options
from zoo.tracking.fewshot.planning.plan import Runs, make_plan
from zoo.tracking.fewshot.planning.propagation import open_propagated
from zoo.tracking.fewshot.planning.schedule import PROPAGATED_FILE, TRIALS_DIR
from zoo.tracking.fewshot.planning.timing import Status
from zoo.tracking.fewshot.recipe import DEFAULT_RECIPE, Recipe, load_recipe
from zoo.tracking.fewshot.settings import choose_recipe, find_obstacle, load_chosen_recipe
from zoo.tracking.fewshot.training import warm_start
from zoo.tracking.fewshot.training.assembly import Assembler
from zoo.tracking.fewshot.training.pseudo_labels import teach_tracks
from zoo.tracking.fewshot.training.stage_loop import train_stages
from zoo.tracking.training.labels.label_table import (
    LABELS_FILE,
    MIN_LABELLED_FRAMES,
    allows_test,
    among,
    matches_label_table,
    open_labelled,
    single_poses,
    write_labels,
)
from zoo.tracking.training.labels.marks import find_undecided_names

LOG_FILE = "fit.log"


@public_function
def fit(
    data: str | Path,
    out: str | Path = "work_dirs/named",
    *,
    labels: str | Path | None = None,
    init: str | Path | None = None,
    options: Sequence[str] | Mapping[str, Any] = (),
    device: str | None = None,
    config: str | Path | None = None,
    minutes: float | None = None,
    plan: str | Path | None = None,
) -> FitResult:
    """Train a keypoint detector on a few labelled frames, and estimate its error.

    For a video with masks of one subject, the model is a *student*: one fast network that also
    finds and masks that subject (the recipe ``named_student``). For photographs, whole frames,
    several animals and masks by motion, it is an ensemble of a U-Net, a head on DINOv2 and a
    detector (``named_ensemble_v2``). "How fit works" in the manual describes both.

    Held-out labels give the expected error, and calibrate the scores. One to three labelled frames
    of a video are first propagated to the frames around them. Nothing is tested then, so the result
    has no errors, and names the frame that is best labelled next. A keypoint that is left empty in
    a labelled frame is learned as hidden, unless ``annotate`` has it as undecided. ``out`` holds a
    usable model as soon as the first network is trained, and then the best so far.

    Everything but the feature cache is written inside ``out``. Repeat the call to resume after an
    interruption, also after moving ``data`` and ``out``. The runs may use several processes, so a
    script must call this function under ``if __name__ == "__main__":``.

    Args:
        data: a dataset from ``keypoint-zoo prepare``; its unlabelled recordings are used too.
        out: folder of the run.
        labels: a keypoint file from ``keypoint-zoo annotate``, DeepLabCut, SLEAP or in COCO
            format. Default: ``points.csv`` in ``data``, or else the labels stored in the dataset.
        init: a model from ``fit`` to continue from, as for ``zoo.load``. Its outputs are kept for
            keypoints of the same name. The tests also start from ``init``, and hold out only labels
            that ``init`` was not trained on.
        options: overrides, as a mapping or as ``KEY=VALUE`` strings. The recipe's variables and
            parts (``model.prior``) are set by their keys, and the config NAME of a part by
            ``origins.NAME.KEY``. Other keys (``train.lr``) mean the network on the pixels, but
            ``train.iterations`` scales all trainings, and ``train.seed`` and ``train.amp`` apply to
            all.
        device: cpu, cuda, cuda:N or mps. Default: cuda if available, else cpu.
        config: name or path of the recipe. Default: chosen by the data, as above. With ``init`` or
            ``plan``, their kind of recipe is kept. An option that only the other recipe has is
            refused.
        minutes: the total time budget of all calls with this ``out``, on this device. A larger
            number continues a finished run. Default: a number of steps that follows from the labels
            and the kind of device.
        plan: the ``plan.json`` of another run, whose steps are repeated.

    Returns:
        The model's folder and its expected errors. Continue with ``result.load()`` or
        ``zoo.predict(result.folder, "clip.mp4")``.

    Raises:
        ConfigError: there are too few labelled frames, an option is unknown or could have no
            effect, ``out`` holds another model or was trained on other data, labels or settings,
            or ``init`` has another network.
    """
    start, out = time.monotonic(), Path(out)
    given = to_plain(options) if isinstance(options, Mapping) else parse_options(options)
    with use_device(device):
        check_request(given, minutes, plan)
        recipe = None if config is None else load_recipe(config, given)
        with claim_folder(out, owner="fit"):
            settings.check_folder(out)
            labels, store = open_labelled(data, labels)
            initial = None if init is None else load(init)
            if recipe is None:
                recipe = load_chosen_recipe(choose_recipe(store, out, initial, plan), given)
            else:
                recipe.check()
            if recipe.is_student and (obstacle := find_obstacle(store)):
                raise ConfigError(
                    f"a student cannot learn '{data}', since {obstacle}. Give --config "
                    f"{DEFAULT_RECIPE}, and no student as --init."
                )
            request = Request(minutes, plan, start)
            with use_precision(settings.settle_precision(out, recipe, store)):
                result = _fit(recipe, data, store, out, labels, init, initial, request)
            provenance.update_record(out, labelled_frames=result.num_labelled_frames)
            return result


def _fit(
    recipe: Recipe,
    data: str | Path,
    store: FrameStore,
    out: Path,
    labels: str | Path | None,
    init: str | Path | None,
    initial: Model | None,
    request: Request,
) -> FitResult:
    given, is_tested = store, allows_test(store)
    undecided = find_undecided_names(store, labels)
    for name, count in undecided.items():
        write_line(
            f"{name} is neither placed nor hidden in {format_count(count, 'labelled frame')}, so "
            "the model does not learn when it is hidden. Finish them with keypoint-zoo annotate."
        )
    unused = sorted(recipe.options.keys() & settings.PROPAGATION_VARIABLES)
    has_begun = settings.has_begun(out)  # it must then be repeated with the same options
    if unused and is_tested and not recipe.is_student and not has_begun:
        raise ConfigError(
            f"{unused[0]} has no effect with {MIN_LABELLED_FRAMES} or more labels. Leave it out."
        )
    initial_sizes = None
    if init is not None and initial is not None:
        initial_sizes = warm_start.initial_options(initial, init, recipe, store)
    has_backbone = settings.begin(recipe, out, store, initial)
    known = set() if init is None else warm_start.learned_frames(init)
    if not is_tested:
        write_labels(out / TRIALS_DIR / warm_start.LEARNED_FILE, single_poses(given))
        labels, store = open_propagated(given, recipe, out, has_backbone=has_backbone)
    elif not has_begun:  # an interrupted call may have had fewer labels
        for name in (warm_start.LEARNED_FILE, PROPAGATED_FILE):
            (out / TRIALS_DIR / name).unlink(missing_ok=True)
    budget = open_budget(
        out,
        recipe.derive({"num_landmarks": len(store.keypoint_names)}),
        store,
        request,
        has_backbone=has_backbone,
        known=known,
        initial_sizes=initial_sizes,
        is_propagated=not is_tested,
    )
    schedule, recipe, log = budget.schedule, budget.maker.recipe, (out / LOG_FILE).absolute()
    with Status() as status, budget.counting():
        status.show("looking at the frames", budget.seconds_left())
        with log_to(log):
            old = None if initial is None else initial.instance_detector
            steps = schedule if is_tested else replace(schedule, validate_detector=False)
            detector = learn_detector(store, recipe, out / TRIALS_DIR, old, steps)
        whole = store
        if detector is not None and detector.crops is not None:
            data, labels, store = detector.crops, None, FrameStore(detector.crops)
            for finding in check_crops(store):
                write_line(finding)
        saved_labels = out / TRIALS_DIR / LABELS_FILE
        table = single_poses(store)
        if saved_labels.is_file() and not matches_label_table(saved_labels, table):
            raise other_labels_error(out)
        planned = {key: value for key, value in schedule.sizes.items() if key == "rotation"}
        if recipe.is_student:  # it learns no mirrored images, and only sides change places
            names = store.keypoint_names
            planned["flip_pairs"] = store.flip_pairs or flip_pairs_from_names(names, any_case=True)
        recipe = recipe.derive(label_options(data, labels, {**planned, **recipe.options}))
        write_labels(saved_labels, table)

        if schedule.tests_new_labels:
            known = among(table.files, known)
        plan = make_plan(
            store, recipe, schedule, out, has_backbone, detector, known, is_tested, undecided
        )
        if init is not None and initial is not None:
            plan = warm_start.start_from(plan, initial, init)
        if recipe.is_student and is_tested and not schedule.split:
            plan = teach_tracks(plan)
        if not plan.final.folder(0).exists():
            budget.plan_first_stage()
        write_line(describe(budget, log))
        detected = cache(partial(_detect_held_out, plan, whole))
        with log_to(log):
            assembler = Assembler(plan, out)
            validation = train_stages(assembler, budget, detected, status, log)
            status.show("scoring", 0)
            if validation is None:
                return conclude_untested(assembler, given)
            return conclude(assembler, validation, detected(), given)


def _detect_held_out(plan: Runs, whole: FrameStore) -> DetectedCrops:
    """Return the held-out frames as a detector cuts them, if the model has one."""
    if plan.detector is None or not plan.schedule.validate_detector:
        return DetectedCrops()
    frames = [frame for run in plan.tested_runs for frame in run.held_out.row_places]
    detector = build_detector(plan.detector.config, plan.detector.weights)
    size, folder = len(plan.images(frames[:1])[0]), plan.final.path.parent
    try:
        return detect_held_out(whole, plan.store, frames, detector, size, folder)
    except RecordingError as error:
        with log_to(None):
            write_line(f"the errors are those in crops around the labels: {error}")
        return DetectedCrops()
