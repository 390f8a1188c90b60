"""Learn named keypoints from a few labelled frames, and estimate their error."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import replace
from pathlib import Path
from typing import Any

import numpy as np

from components.data.store.label_checks import check_crops
from components.data.store.reader import FrameStore
from registry.config.options import parse_options
from registry.io import provenance
from registry.runtime.device import use_device
from registry.runtime.progress import write_line
from registry.training.work_dir import lock_work_dir
from zoo._compat import released_fit
from zoo.fewshot import settings, warm_start
from zoo.fewshot.assembly import Assembler
from zoo.fewshot.config_options import default_options, mirroring_options
from zoo.fewshot.detection.stage import learn_detector, other_labels_error
from zoo.fewshot.labels import (
    LABELS_FILE,
    format_label_table,
    labelled_points,
    matches_label_table,
    open_labelled,
    write_label_table,
)
from zoo.fewshot.linear_probe import LinearProbe, load_landmark_model
from zoo.fewshot.model_selection import calibrate, choose_models
from zoo.fewshot.plan import make_plan
from zoo.fewshot.recipe import PIXELS, Recipe, load_recipe
from zoo.fewshot.report import FitResult as FitResult
from zoo.fewshot.report import method_folder, remove_other_models, summarize
from zoo.fewshot.self_training import TRIALS_DIR
from zoo.fewshot.stages import train_stages
from zoo.models.load import load


def fit(
    data: str | Path,
    out: str | Path = "work_dirs/named",
    *,
    labels: str | Path | None = None,
    model: str | Path | None = None,
    init: str | Path | None = None,
    options: Sequence[str] | Mapping[str, Any] = (),
    device: str | None = None,
    config: str | Path | None = None,
) -> FitResult:
    """Train a keypoint detector on a few labelled frames, and estimate its error.

    What follows describes the recipe ``named_ensemble``, of which every part can be replaced.

    Two networks learn from the labels: ``named_frames`` on the pixels, and a head on the frozen
    features of DINOv2-small. Both then also learn from what they find together, under a pose prior,
    in unlabelled frames. This is repeated without each of up to three folds, which are whole
    recordings if several have labels, and else stretches of frames. The held-out frames decide how
    the networks are combined, and calibrate the scores. The pixel network alone is the result if it
    is as good, or in videos nearly so. If DINOv2 cannot be loaded, a line says so and only the
    pixel network is trained.

    Unless the subject fills its frames, a detector first learns where the instances are in whole
    frames, for which the recordings must be in place. Label all instances of a frame.

    Images are augmented with any rotation, unless eight or more labelled frames show an upright
    subject, and are mirrored if the names or the poses allow it. A keypoint that is left empty in a
    labelled frame is learned as hidden.

    The expected error is the cross-validation error, less what the held-out labels usually gain
    (11 % for a third). It leaves out a keypoint in a fold that holds most of its labels, and scores
    at most 50 evenly spaced crops of a fold.

    Everything but the feature cache is written inside ``out``. Repeat the call to resume after an
    interruption, also after moving ``data`` and ``out``. The runs may use several processes, so a
    script must call this function under ``if __name__ == "__main__":``.

    Args:
        data: a dataset from ``keypoint-zoo prepare``; its unlabelled recordings are used too.
        out: folder of the run.
        labels: a keypoint file from ``keypoint-zoo annotate``, DeepLabCut, SLEAP or in COCO
            format. Default: ``points.csv`` in ``data``, or else the labels stored in the dataset.
        model: a model trained without labels, as for ``zoo.load``. A ridge regression on its
            landmarks is tested on the same folds and saved in ``out/ridge``; the result describes
            the better method.
        init: a model from ``fit`` to continue from, as for ``zoo.load``. Its outputs are kept for
            keypoints of the same name.
        options: overrides, as a mapping or as ``KEY=VALUE`` strings. The recipe's variables and
            parts (``model.prior``) are set by their keys, and the config NAME of a part by
            ``origins.NAME.KEY``. Other keys (``train.lr``) mean the network on the pixels, but
            ``train.iterations`` scales all trainings, and ``train.seed`` and ``train.amp`` apply to
            all.
        device: cpu, cuda, cuda:N or mps. Default: cuda if available, else cpu.
        config: name or path of the recipe. Default: ``named_ensemble``.

    Returns:
        The model's folder and its expected errors. Continue with ``result.load()`` or
        ``zoo.predict(result.folder, "clip.mp4")``.

    Raises:
        ConfigError: there are too few labelled frames, an option is unknown or could have no
            effect, ``out`` holds another model or was trained on other data, labels or settings,
            or ``init`` has another network.
    """
    out = Path(out)
    given = options if isinstance(options, Mapping) else parse_options(options)
    with use_device(device):
        if released_fit.has_begun(out):
            is_newer = init is not None or config is not None
            return released_fit.resume(
                data, out, labels, model, given, has_newer_arguments=is_newer
            )
        recipe = load_recipe(config, given)
        with lock_work_dir(out, "--out"):
            return _fit(recipe, data, out, labels, model, init)


def _fit(
    recipe: Recipe,
    data: str | Path,
    out: Path,
    labels: str | Path | None,
    model: str | Path | None,
    init: str | Path | None,
) -> FitResult:
    settings.check_folder(out)
    labels, store = open_labelled(data, labels)
    recipe.check()
    initial = None
    if init is not None:
        initial = load(init)
        warm_start.check_compatible(initial, init, recipe.configs[PIXELS])
    if model is not None:
        load_landmark_model(model)  # a wrong one is refused before anything is trained
    has_backbone = settings.begin(recipe, out, store, initial)

    old_detector = getattr(initial, "instance_detector", None)
    detector = learn_detector(store, recipe, out / TRIALS_DIR, old_detector, model is not None)
    if detector is not None and detector.crops is not None:
        data, labels, store = detector.crops, None, FrameStore(detector.crops)
        for finding in check_crops(store):
            write_line(str(finding))
    points, saved_labels = labelled_points(store), out / TRIALS_DIR / LABELS_FILE
    table = format_label_table(store, store.keypoint_names, points)
    if saved_labels.is_file() and not matches_label_table(saved_labels, table):
        raise other_labels_error(out)
    derived = default_options(data, labels, recipe.options)
    if not any("flip_pairs" in key or key == "data.transforms" for key in recipe.options):
        derived |= mirroring_options(derived, np.stack(list(points.values())))
    recipe = recipe.derive(derived)
    probe = None if model is None else LinearProbe(model, recipe.configs[PIXELS]["data"]["train"])
    write_label_table(saved_labels, table)

    plan = make_plan(store, recipe, out, has_backbone, detector)
    if init is not None and initial is not None:
        plan = warm_start.start_from(plan, initial, init)
    assembler = Assembler(plan)
    train_stages(assembler)
    predictions = {}
    for method, candidate in choose_models(assembler).items():
        assembler.save(calibrate(plan, candidate), method_folder(out, method))
        predictions[method] = candidate.held_out
    fold_runs = [run.second_stage for run in plan.fold_runs]
    result = summarize(store, predictions, fold_runs, plan.folds, plan.by_recording, probe, out)
    remove_other_models(out, result.method_errors)
    provenance.record_scores(out)
    return replace(result, has_detector=detector is not None and result.folder == out)
