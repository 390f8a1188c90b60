"""The folders of the stages of a ``fit``, and pseudo-labels from tracking."""

from __future__ import annotations

import filecmp
import json
from collections.abc import Mapping
from itertools import product
from pathlib import Path
from typing import Any

from components.data.store.reader import STORE_FILE, is_prepared
from registry.io import checkpoint
from registry.training.runner import train
from registry.training.work_dir import lock_work_dir
from zoo.moved_projects import PATH_KEYS, SPLITS

TRIALS_DIR = "trials"  # in a run's folder: every training but the final one
PSEUDO_LABELS_FILE = "learned.csv"  # in a stage's folder; written when it has finished
PROPAGATED_FILE = "propagated.csv"  # in `TRIALS_DIR`, if the labels are too few for a test


def train_stage_folder(cfg: dict[str, Any], folder: Path, trial_step: bool = True) -> None:
    """Train the resolved config of a stage, or resume that, also if its project has moved."""
    update_checkpoint_paths(folder, cfg)
    train(cfg, folder, resume="auto", trial_step=trial_step)


def update_checkpoint_paths(run_dir: Path, cfg: Mapping[str, Any]) -> None:
    """Write the current data paths into the checkpoint of a moved run, so that it can resume.

    The checkpoint is left as it is, and so refuses to resume, if its dataset still exists and
    differs from the current one. ``fit`` has already compared the labels.
    """
    file = run_dir / "last.pth"
    if not file.is_file():
        return
    with lock_work_dir(run_dir):
        state = checkpoint.load(file)
        saved = json.loads(state["config"])
        old, new = saved["data"].get("train") or {}, cfg["data"]["train"]
        if "root" not in old or all(old.get(key) == new.get(key) for key in PATH_KEYS):
            return
        old_file, new_file = Path(old["root"], STORE_FILE), Path(new["root"], STORE_FILE)
        if is_prepared(old["root"]) and not filecmp.cmp(old_file, new_file, shallow=False):
            return
        for split, key in product(SPLITS, PATH_KEYS):
            if saved["data"].get(split) and cfg["data"].get(split):
                saved["data"][split][key] = cfg["data"][split].get(key)
        checkpoint.save({**state, "config": json.dumps(saved)}, file)
