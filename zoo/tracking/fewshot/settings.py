"""What a ``fit`` begins with, its recipe and settings, which a later call must not change."""

import contextlib
import json
from collections.abc import Mapping
from pathlib import Path
from typing import Any

import numpy as np
import torch
from torch import Tensor, nn

from components.data.landmark_cache import fingerprint
from components.data.store.reader import STORE_FILE, FrameStore
from registry.build import build
from registry.data.loader import evenly_spaced
from registry.errors import ConfigError, advise_on_missing_weights
from registry.io import checkpoint, provenance
from registry.io.atomic import write_json
from registry.migrations.folders import migrate_fit_settings
from registry.runtime import shell
from registry.runtime.device import select_device
from registry.runtime.precision import (
    EXACT,
    PRECISION_KEY,
    choose_precision,
    describe_precisions,
    requested_precision,
    select_precision,
)
from registry.runtime.progress import write_line
from registry.subjects import has_training_masks
from registry.training.resume_checks import config_difference
from zoo.models.model import Model
from zoo.tracking.fewshot.detection.decision import DETECTOR_FILE, other_labels_error
from zoo.tracking.fewshot.detection.held_out import BOXES_FILE
from zoo.tracking.fewshot.planning.schedule import (
    PLAN_FILE,
    PROPAGATED_FILE,
    PSEUDO_LABELS_FILE,
    TRIALS_DIR,
    Schedule,
)
from zoo.tracking.fewshot.recipe import (
    DEFAULT_RECIPE,
    DETECTOR,
    FEATURES,
    PIXELS,
    STUDENT_RECIPE,
    Recipe,
    load_recipe,
)
from zoo.tracking.fewshot.training.head_training import HEAD_FILE, build_feature_encoder
from zoo.tracking.finders.students.stored_examples import select_sure
from zoo.tracking.training.assembly import ASSEMBLED_KEY
from zoo.tracking.training.labels.label_table import (
    LABELS_FILE,
    digest_labels,
    frame_name,
    is_in_sequence,
    labelled_instances,
)
from zoo.tracking.training.labels.marks import read_empty

SETTINGS_FILE = Path(TRIALS_DIR, "settings.json")
STUDENT_KEY = "is_student"
WITHOUT_DOWNLOAD = (
    "Training from scratch needs no download, but is worse on photographs and on other recordings: "
    f"--config {DEFAULT_RECIPE} --cfg-options model.{FEATURES}=None"
)
# Files in the folder of the trials which show that a part's training is beyond change.
FINISHED = {
    PIXELS: (f"*/{PSEUDO_LABELS_FILE}",),
    FEATURES: (f"first_*/{HEAD_FILE}", f"*/{PSEUDO_LABELS_FILE}"),
    DETECTOR: (DETECTOR_FILE, LABELS_FILE, BOXES_FILE),
}
SELF_TRAINING_VARIABLES = (
    *("num_unlabelled", "self_training_deviation"),
    *("feature_self_training_ratio", "neighbour_transforms"),
    *("min_labels_for_split", "fold_ratio", "max_views"),
    *("refinement_deviation", "refinement_weight"),
    *("finetuning_lr", "finetuning_head_lr", "finetuning_frozen_share"),
)
PROPAGATION_VARIABLES = (
    "propagation_frames",
    "propagation_layers",
    "propagation_input_size",
    "propagation_ratio",
)
MAX_OUTSIDE_SHARE = 0.5  # of a keypoint's labels
NO_MASKS = "the labels are not of a video with masks"


def check_folder(out: Path) -> None:
    """Raise ConfigError if ``fit`` cannot go on in a folder, or would undo a further training."""
    if has_begun(out) and not (out / PLAN_FILE).is_file():
        raise ConfigError(
            f"'{out}' has no {PLAN_FILE}, so its training cannot go on. Its labels and any "
            "finished model stay as they are, and can be used. To train again, give another --out."
        )
    for file in (out / name / "last.pth" for name in ("", "small", "large")):
        with contextlib.suppress(ConfigError):  # one that is missing or damaged is written again
            state = checkpoint.load(file)
            if "optimizer" in state and not state.get(ASSEMBLED_KEY):
                break
    else:
        return
    raise ConfigError(
        f"'{file}' was trained further with keypoint-zoo train, which fit would undo. Give another "
        "--out."
    )


def begin(recipe: Recipe, out: Path, store: FrameStore, initial: nn.Module | None) -> bool:
    """Record the settings of a ``fit``, or compare them with those that its folder began with.

    Args:
        recipe, out, store: those of the ``fit``.
        initial: the model of ``--init``, if any.

    Returns:
        Whether the head on pretrained features is trained. It is not if the recipe lacks it, or if
        the folder began without it.

    Raises:
        ConfigError: an input or a part that is already trained would differ, or a backbone
            cannot be loaded.
    """
    has_init = initial is not None
    inputs = {
        "DATA": provenance.digest_files([store.root / STORE_FILE]),
        "the model of --init": None if initial is None else fingerprint(initial.state_dict(), ""),
    }
    file, backbone = out / SETTINGS_FILE, (recipe.model.get(FEATURES) or {}).get("backbone")
    settings = {"backbone": backbone, "init": has_init, **_describe(recipe)}
    settings["labels"] = digest_labels(store)
    settings[STUDENT_KEY] = recipe.is_student
    settings[PRECISION_KEY] = requested_precision()
    stored = _read(out) or None
    settings["release"] = provenance.RELEASE
    finished = _finished_parts(out)
    if stored is not None and has_begun(out):
        if stored["init"] != has_init:
            raise ConfigError(
                f"'{out}' began {'with' if stored['init'] else 'without'} --init. Repeat that "
                "command, or give another --out."
            )
        if trains_student(out) != settings[STUDENT_KEY]:
            raise ConfigError(f"'{out}' began with another --config. Give another --out.")
        advice = "Give another --out"
        if (out / "last.pth").is_file():
            advice += f"; to continue from its model, add --init {shell.quote(str(out))}"
        provenance.check_unchanged(out, inputs, f"{advice}.")
        if stored.get("labels") is None:  # the table in the folder is compared instead
            settings["labels"] = None
        elif stored["labels"] != settings["labels"]:
            raise other_labels_error(out)
        changed = _find_difference(stored, settings, finished, recipe)
        if not changed and any((out / TRIALS_DIR).glob(f"*{PROPAGATED_FILE}")):
            old, new = stored["variables"], settings["variables"]
            changed = next((key for key in PROPAGATION_VARIABLES if old[key] != new[key]), None)
        if changed:
            raise ConfigError(
                f"'{out}' was trained with a different {changed}. Repeat the command that began "
                "it, or give another --out."
            )
    if stored is not None and FEATURES in finished:
        has_backbone = stored["backbone"] is not None
    else:
        has_backbone = backbone is not None
        if has_backbone:
            _build_head(recipe)
    if recipe.is_student and not has_begun(out):
        build_pretrained(recipe.model[PIXELS])
    if backbone is not None and not has_backbone:
        settings["backbone"] = None
        write_line(f"'{out}' began without a backbone. To train with one, give another --out.")
    provenance.write_record(out, "fit", inputs)
    write_json(file, settings)
    return has_backbone


def settle_precision(out: Path, recipe: Recipe, store: FrameStore) -> str:
    """Return the precision of the frozen backbone, which all runs in a folder share."""
    device = select_device()
    begun = _read(out).get(PRECISION_KEY, EXACT) if has_begun(out) else None
    has_backbone = (recipe.model.get(FEATURES) or {}).get("backbone") is not None
    if begun is not None or not has_backbone:
        return select_precision(device, begun)
    encoder = _build_head(recipe)

    def sample(count: int) -> list[Tensor]:
        lengths = enumerate(store.lengths.tolist())
        places = [(clip, t) for clip, length in lengths for t in evenly_spaced(length, count)]
        images = (store.image(*places[index]) for index in evenly_spaced(len(places), count))
        return [torch.from_numpy(image).movedim(-1, 0) / 255 for image in images]

    plan = choose_precision(encoder, device, sample=sample, is_training=True)
    for line in describe_precisions(plan.networks):
        write_line(line)
    return plan.precision


def trains_student(out: Path) -> bool:
    """Return whether a folder was begun with the recipe of a student."""
    return bool(_read(out).get(STUDENT_KEY))


def build_pretrained(node: Mapping[str, Any], advice: str = WITHOUT_DOWNLOAD) -> Any:
    """Return an encoder with its pretrained weights.

    Raises:
        MissingWeightsError: they are unavailable; its message ends with ``advice``.
    """
    with advise_on_missing_weights(advice), torch.random.fork_rng(devices=[]):
        torch.manual_seed(0)
        return build(node, "model.encoder", "encoders")


def _read(out: Path) -> dict[str, Any]:
    file = out / SETTINGS_FILE
    return migrate_fit_settings(json.loads(file.read_bytes())) if file.is_file() else {}


def has_begun(out: Path) -> bool:
    """Return whether a ``fit`` has trained anything in a folder."""
    return bool(_finished_parts(out)) or any((out / TRIALS_DIR).glob("**/last.pth"))


def _finished_parts(out: Path) -> set[str]:
    return {
        part
        for part, patterns in FINISHED.items()
        if any(any((out / TRIALS_DIR).glob(pattern)) for pattern in patterns)
    }


def _describe(recipe: Recipe) -> dict[str, Any]:
    """Return the configs and variables that decide the weights, apart from the data."""
    # A stage that is finished keeps its length, and says so.
    options = {key: value for key, value in recipe.options.items() if key != "train.iterations"}
    return {
        "configs": load_recipe(recipe.file, options).configs,
        "variables": {
            key: recipe.cfg[key] for key in SELF_TRAINING_VARIABLES + PROPAGATION_VARIABLES
        },
        "detector": recipe.model.get(DETECTOR),
    }


def _find_difference(
    stored: dict[str, Any], settings: dict[str, Any], finished: set[str], recipe: Recipe
) -> str | None:
    """Name the first setting of a finished part that has changed; a folder may not record all."""
    stored = {**settings, **stored}
    stays_without = stored["backbone"] is None and FEATURES not in recipe.required
    if FEATURES in finished and stored["backbone"] != settings["backbone"] and not stays_without:
        return f"model.{FEATURES}.backbone"
    if DETECTOR in finished and stored["detector"] != settings["detector"]:
        return f"model.{DETECTOR}"
    for part in sorted(finished & stored["configs"].keys() & settings["configs"].keys()):
        old, new = stored["configs"][part], settings["configs"][part]
        if key := config_difference(old, new, whole_run=True):
            return key if part == PIXELS else f"{key} in the config of model.{part}"
    if PIXELS in finished:
        old = stored["variables"]
        return next((k for k, v in settings["variables"].items() if old.get(k, v) != v), None)
    return None


def _build_head(recipe: Recipe) -> Any:
    with advise_on_missing_weights(WITHOUT_DOWNLOAD):
        return build_feature_encoder(recipe.configs[FEATURES])


def choose_recipe(
    store: FrameStore,
    out: Path,
    initial: Model | None,
    plan: str | Path | None,
) -> str:
    """Return the student for a video with masks of one subject, and otherwise the ensemble.

    A folder that has begun, an initial model and a plan each keep their kind.
    """
    if has_begun(out):
        is_chosen = trains_student(out)
    elif initial is not None:
        is_chosen = initial.follows_mask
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
