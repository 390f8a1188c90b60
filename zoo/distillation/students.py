"""Train the keypoint networks of ``fit`` and ``distill``, and resume them after a move."""

from __future__ import annotations

import filecmp
import json
from collections.abc import Callable
from itertools import product
from pathlib import Path
from typing import Any

from components.data.store.reader import STORE_FILE, is_prepared
from registry.config.sections import parse_section
from registry.data.digests import digest_training_data
from registry.data.loader import LazyDatasets
from registry.framing import unwrap_node
from registry.io import checkpoint, provenance
from registry.training.job import Job
from registry.training.runner import train
from registry.training.work_dir import lock_work_dir
from zoo.moved_projects import PATH_KEYS, SPLITS

Runner = Callable[..., Job]


def train_student(
    cfg: dict[str, Any], folder: Path, run: Runner | None = None, **options: Any
) -> Job:
    """Train a resolved config, or resume that, also after its project has moved.

    ``run`` is the runner's ``train`` unless another function is given, and gets the ``options``.

    Raises:
        ConfigError: the data at new paths are not those that the run has learned from.
    """
    if (folder / "last.pth").is_file():
        _update_data_paths(cfg, folder)
    return (run or train)(cfg, folder, resume="auto", **options)


def _update_data_paths(cfg: dict[str, Any], out: Path) -> None:
    """Give the checkpoint in a folder the present paths of its data."""
    file = out / "last.pth"
    state = checkpoint.load(file)
    saved = json.loads(state["config"])
    old, new = unwrap_node(saved["data"].get("train")), unwrap_node(cfg["data"]["train"])
    has_moved = any(old.get(key) != new.get(key) for key in PATH_KEYS)
    # Without recorded digests, only the old path tells other data from data that have moved.
    is_checked = bool(provenance.read_record(out).get("inputs"))
    if has_moved and "root" in old and (is_checked or _is_gone_or_same(old["root"], new["root"])):
        inputs = digest_training_data(LazyDatasets(parse_section(cfg, "data")), out)
        provenance.check_unchanged(out, inputs, "Give another --out.")
        for split, key in product(SPLITS, PATH_KEYS):
            stored: Any = unwrap_node(saved["data"].get(split))
            if stored and key in (present := unwrap_node(cfg["data"].get(split))):
                stored[key] = present[key]
        with lock_work_dir(out):
            checkpoint.save({**state, "config": json.dumps(saved)}, file)


def _is_gone_or_same(old: str, new: str) -> bool:
    if is_prepared(old) and is_prepared(new):
        return filecmp.cmp(Path(old, STORE_FILE), Path(new, STORE_FILE), shallow=False)
    return not Path(old).exists()
