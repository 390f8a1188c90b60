"""What earlier releases called commands, flags and entries. A rename is one line here.

Every table maps an old name to the current one, and is keyed by current names.
"""

from __future__ import annotations

from typing import Any

COMMANDS: dict[str, str] = {"check": "check-data", "name": "fit"}

# By command; "prepare video" is for one subcommand, "prepare" for all of them.
FLAGS: dict[str, dict[str, str]] = {
    "compare": {"--set": "--grid"},
    "evaluate": {"--frames": "--predictions", "--landmarks": "--landmark-cache"},
    "predict": {"--sure": "--min-score"},
    "publish": {"--picture": "--image"},
}

# Fields of the result of zoo.fit. The old names are also the keys of `keypoint-zoo fit --json`.
FIT_RESULT_FIELDS = {
    "folder": "folder",
    "methods": "method_errors",
    "names": "keypoint_names",
    "frames": "num_labelled_frames",
    "error": "keypoint_errors_px",
    "share": "expected_error",
    "measured": "cross_validation_error",
    "interval": "confidence_interval",
    "with_more": "error_with_more_labels",
    "simple": "best_baseline",
}

# Entries -> the entry that replaces one, and further options of its config.
ENTRIES: dict[str, tuple[str, dict[str, Any]]] = {
    "factorized-puppets-binary": ("factorized-puppets", {}),
}

# Built-in entries since 0.8.0. An index of a user or a plugin that has such a name keeps it.
_ON_PHOTOS = ("autolink", "dve", "factorized", "imm", "lorenz", "sanchez", "thewlis", "zhang")
LATER_ENTRIES = {
    "discovery-pose",
    "discovery-student",
    "distilled-student",
    "factorized-clip",
    "factorized-gestures",
    "factorized-mafl",
    "factorized-people",
    "factorized-people-clips",
    "keypointgan-gestures",
    "named-ensemble-v2",
    "people-joints",
    "named-student",
    "named-student-frames",
    "subject-student",
    *(f"{name}-photos" for name in _ON_PHOTOS),
}

# Commands whose REF may be a config, with its weights given by --checkpoint.
CHECKPOINT_COMMANDS = ("animate", "predict")
