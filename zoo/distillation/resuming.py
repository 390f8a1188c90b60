"""Let a run of ``distill`` resume after its folder or its data have moved, or after an upgrade."""

from __future__ import annotations

import json
from itertools import product
from pathlib import Path
from typing import Any

from registry._compat.configs import translate_tree
from registry.config.sections import parse_section
from registry.data.digests import digest_training_data
from registry.data.loader import LazyDatasets
from registry.framing import unwrap_node
from registry.io import checkpoint, provenance
from zoo.models.metadata import inference_config
from zoo.moved_projects import PATH_KEYS, SPLITS


def reconcile_with_run(cfg: dict[str, Any], out: Path) -> dict[str, Any]:
    """Remove the differences between a config and the run in ``out`` that do not affect training.

    The checkpoint is given the present paths of its data.

    Returns:
        The config, with the run's spelling of the model. A later release may have added arguments
        to the teacher, whose defaults the config spells out.

    Raises:
        ConfigError: the data at the new paths are not those that the run has learned from.
    """
    if not (file := out / "last.pth").is_file():
        return cfg
    state = checkpoint.load(file)
    saved = json.loads(state["config"])
    old, new = unwrap_node(saved["data"].get("train")), unwrap_node(cfg["data"]["train"])
    has_moved = any(old.get(key) != new.get(key) for key in PATH_KEYS)
    # Without recorded digests, only the old path tells other data from data that have moved.
    is_checked = bool(provenance.read_record(out).get("inputs"))
    if has_moved and "root" in old and (is_checked or not Path(old["root"]).exists()):
        inputs = digest_training_data(LazyDatasets(parse_section(cfg, "data")), out)
        provenance.check_unchanged(out, inputs, "Give another --out.")
        for split, key in product(SPLITS, PATH_KEYS):
            stored: Any = unwrap_node(saved["data"].get(split))
            if stored and key in (present := unwrap_node(cfg["data"].get(split))):
                stored[key] = present[key]
        checkpoint.save({**state, "config": json.dumps(saved)}, file)
    model = translate_tree(saved["model"])
    return {**cfg, "model": model} if _spelled_out(model) == _spelled_out(cfg["model"]) else cfg


def _spelled_out(model: dict[str, Any]) -> Any:
    """Return a model and its teacher, if it has one, with the defaults of all arguments."""
    return json.loads(json.dumps(inference_config([model, model.get("teacher")])))
