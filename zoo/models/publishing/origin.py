"""What a new package inherits from the package or the run that its model was loaded from."""

from __future__ import annotations

from collections.abc import Mapping
from contextlib import suppress
from dataclasses import replace
from pathlib import Path
from typing import Any

import torch
from torch import Tensor, nn

from registry.errors import ConfigError
from registry.io import checkpoint
from registry.runtime.progress import write_line
from zoo.catalog.model_refs import Access
from zoo.errors import ZooError
from zoo.models.load import read_backbones
from zoo.models.model import Model
from zoo.models.privacy import OWN_MODEL
from zoo.models.publishing.model_card.card import find_credits
from zoo.models.publishing.run_history import History, read_history
from zoo.package.card_edits import get_user_notes
from zoo.package.reader import Package, open_package
from zoo.package.safetensors_io import read_tensors

LASTING_KEYS = ("mask_supervision", "finders")  # they stay true after more training
Weights = Mapping[str, Tensor]


def inherit_history(model: nn.Module, stored: Weights, name: str, repo_id: str | None) -> History:
    """Return the part of a loaded model's history that is still true of it.

    Credits always stay. Rounded weights and overrides lose the scores. Weights that have changed
    otherwise also lose the facts of their training, and name their origin as ``base``.

    Args:
        model: any pipeline; only one from ``zoo.load`` has a history.
        stored: its weights, as the new package will give them.
        name, repo_id: of the new package.
    """
    if not isinstance(model, Model) or model._weights_file is None:
        return History()
    if model.package is None:
        history, original = _read_run(model, model._weights_file, name, repo_id)
    else:
        history, original = _read_package(model, model.package, model._weights_file.parent)
    credits = find_credits(model.entry.name, history.training)
    if credits != find_credits(name, history.training):
        history = replace(history, training=history.training | credits)
    state = model.state_dict()
    keys = stored.keys() & original.keys()
    if not keys or not all(state[key].equal(original[key].to(state[key])) for key in keys):
        return _derive(model, history, credits)
    is_exact = all(torch.equal(stored[key].double(), original[key].double()) for key in keys)
    return history if is_exact and not model.overrides else replace(history, evaluation=[])


def _derive(model: Model, history: History, credits: dict[str, Any]) -> History:
    """Return the history of weights that only started from those of ``history``."""
    name = OWN_MODEL if model.package is None else model.entry.name  # a run's is that of its folder
    base = f"hf:{model.entry.repo_id}" if model.entry.repo_id else name
    lasting = {key: value for key, value in history.training.items() if key in LASTING_KEYS}
    preface = f"These notes describe `{base}`, from which this model started.\n\n"
    notes = preface + history.notes if history.notes else ""
    return History(training={**lasting, **credits, "base": base}, notes=notes)


def _read_run(model: Model, file: Path, name: str, repo_id: str | None) -> tuple[History, Weights]:
    """Return the history and the weights of a checkpoint; nothing if it cannot be read any more."""
    assert model.run_config is not None
    try:
        saved = checkpoint.load(file)
        history = read_history(model, model.run_config, file, saved, name=name, repo_id=repo_id)
    except (OSError, ValueError, ConfigError) as error:
        write_line(f"The package will lack the history of its run: {error}")
        return History(), {}
    return history, checkpoint.model_weights(saved)


def _read_package(model: Model, package: Package, root: Path) -> tuple[History, Weights]:
    """Return the history of a package, and its weights if its files are still the same."""
    history = History(dict(package.config["training"]), list(package.evaluation["results"]))
    with suppress(OSError, ZooError):
        current = open_package(root)
        if current.digest == package.digest:
            card = (current.root / "README.md").read_text("utf-8", "replace")
            assets = [path for path in current.manifest["files"] if path.startswith("assets/")]
            images = {Path(path).name: (current.root / path).read_bytes() for path in assets}
            history = replace(history, images=images, notes=get_user_notes(card))
            backbones = read_backbones(current, Access(offline=True, cache_dir=model.cache_dir))
            return history, {**backbones, **read_tensors(current.weights)}
    return history, {}
