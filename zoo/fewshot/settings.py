"""What a ``fit`` began with, which a later call in the same folder must not change."""

from __future__ import annotations

import json
from pathlib import Path
from typing import Any

from registry.errors import ConfigError
from registry.io.atomic import atomic_write
from registry.io.downloads import MissingWeightsError
from registry.runtime.progress import write_line
from registry.training.resume_checks import config_difference
from zoo.fewshot.detection.stage import DETECTOR_FILE
from zoo.fewshot.head_training import HEAD_FILE, build_feature_encoder
from zoo.fewshot.labels import LABELS_FILE
from zoo.fewshot.recipe import DETECTOR, FEATURES, PIXELS, Recipe, load_recipe
from zoo.fewshot.self_training import PSEUDO_LABELS_FILE, TRIALS_DIR

SETTINGS_FILE = Path(TRIALS_DIR, "settings.json")
# Files in the folder of the trials which show that a part's training is beyond change.
FINISHED = {
    PIXELS: (f"*/{PSEUDO_LABELS_FILE}",),
    FEATURES: (f"first_*/{HEAD_FILE}", f"*/{PSEUDO_LABELS_FILE}"),
    DETECTOR: (DETECTOR_FILE, LABELS_FILE),
}
SELF_TRAINING_VARIABLES = (
    *("num_unlabelled", "self_training_deviation"),
    *("feature_self_training_ratio", "neighbour_transforms"),
)


def begin(recipe: Recipe, out: Path, has_init: bool) -> bool:
    """Record the settings of a ``fit``, or compare them with those that its folder began with.

    Returns:
        Whether the head on pretrained features is trained. It is not if the recipe lacks it, or if
        the default backbone could not be loaded when the folder began.

    Raises:
        ConfigError: a part that is already trained would differ, or a backbone that the user has
            asked for cannot be loaded.
    """
    file, backbone = out / SETTINGS_FILE, (recipe.model.get(FEATURES) or {}).get("backbone")
    settings = {"backbone": backbone, "init": has_init, **_describe(recipe)}
    stored = json.loads(file.read_text(encoding="utf-8")) if file.is_file() else None
    finished = {
        part
        for part, patterns in FINISHED.items()
        if any(any((out / TRIALS_DIR).glob(pattern)) for pattern in patterns)
    }
    if stored is not None and finished:
        if stored["init"] != has_init:
            raise ConfigError(
                f"'{out}' began {'with' if stored['init'] else 'without'} --init. Repeat that "
                "command, or give another --out."
            )
        if changed := _find_difference(stored, settings, finished, recipe):
            raise ConfigError(
                f"'{out}' was trained with a different {changed}. Repeat the command that began "
                "it, or give another --out."
            )
    if stored is not None and FEATURES in finished:
        has_backbone = stored["backbone"] is not None
    else:
        has_backbone = backbone is not None and _can_load_backbone(recipe)
    if backbone is not None and not has_backbone:
        settings["backbone"] = None
        write_line(
            "training from scratch, which is worse on photographs and on other recordings. Once "
            "DINOv2 can be downloaded, fit into another --out."
        )
    with atomic_write(file) as temporary:
        temporary.write_text(json.dumps(settings, indent=2) + "\n", encoding="utf-8")
    return has_backbone


def _describe(recipe: Recipe) -> dict[str, Any]:
    """Return the configs and variables that decide the weights, apart from the data."""
    # A stage that is finished keeps its length, and says so.
    options = {key: value for key, value in recipe.options.items() if key != "train.iterations"}
    return {
        "configs": load_recipe(recipe.file, options).configs,
        "variables": {key: recipe.cfg[key] for key in SELF_TRAINING_VARIABLES},
        "detector": recipe.model.get(DETECTOR),
    }


def _find_difference(
    stored: dict[str, Any], settings: dict[str, Any], finished: set[str], recipe: Recipe
) -> str | None:
    """Name the first setting of a finished part that has changed; a folder may not record all."""
    stored = {**settings, **stored}
    was_offline = stored["backbone"] is None and FEATURES not in recipe.required
    if FEATURES in finished and stored["backbone"] != settings["backbone"] and not was_offline:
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


def _can_load_backbone(recipe: Recipe) -> bool:
    try:
        build_feature_encoder(recipe.configs[FEATURES])
    except ConfigError as error:
        if FEATURES in recipe.required or not isinstance(error.__cause__, MissingWeightsError):
            raise
        write_line(f"no pretrained features: {error.__cause__}")
        return False
    return True
