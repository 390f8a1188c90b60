"""Start a ``fit`` from the weights of an earlier model, whose keypoints may differ."""

import os
from collections.abc import Sequence
from dataclasses import replace
from pathlib import Path
from typing import Any

import torch
from torch import nn

from components.data.formats.deeplabcut import read_deeplabcut
from components.data.store.reader import FrameStore
from registry.build import build
from registry.config.loader import load_config
from registry.errors import ConfigError
from registry.io import checkpoint
from registry.runtime.progress import write_line
from registry.training.networks import save_weights
from zoo.models.model import Model
from zoo.tracking.fewshot.planning.plan import FINAL_RUN, INIT_DIR, Run, Runs
from zoo.tracking.fewshot.planning.schedule import ENCODER_KEY, TRIALS_DIR
from zoo.tracking.fewshot.planning.sizes import (
    adaptation_options,
    apply_sizes,
    large_training_options,
    sizes_of,
)
from zoo.tracking.fewshot.recipe import PIXELS, Recipe
from zoo.tracking.fewshot.training.head_training import HEAD_FILE, build_feature_encoder
from zoo.tracking.training.labels.label_table import LABELS_FILE

LEARNED_FILE = f"{FINAL_RUN}_train.csv"  # the user's labels that a model has learned
HEAD_OUTPUTS = ("out", "linear")  # the layers of a head that have a channel for each keypoint


def initial_options(
    model: Model, ref: str | Path, recipe: Recipe, store: FrameStore
) -> dict[str, Any]:
    """Return the options with which a recipe continues from a model on a labelled set.

    Raises:
        ConfigError: its encoder differs from the recipe's by more than the number of keypoints.
    """
    options = sizes_of(model, ref, recipe)
    cfg = apply_sizes(recipe, options).configs[PIXELS]
    node = {**cfg["model"]["encoder"], "num_landmarks": model.keypoints["count"]}
    expected, found = build(node, "model.encoder", "encoders"), getattr(model, "encoder", None)
    if found is None or _shapes(found) != _shapes(expected):
        raise ConfigError(
            f"--init: '{ref}' has another network than fit trains. Give a model that fit made "
            "with the same --cfg-options, or a bundled named-* model, or leave out --init."
        )
    num_known = len(match_keypoints(store.keypoint_names, model.keypoints["names"]))
    adaptation = adaptation_options(model, ref, recipe, store, num_known)
    return options | (
        adaptation or (large_training_options(recipe) if ENCODER_KEY in options else {})
    )


def start_from(plan: Runs, model: Model, ref: str | Path) -> Runs:
    """Write a model's weights for the runs to start from; return the plan that does.

    Outputs are kept for keypoints of the same name. Fold runs start from scratch only if they must
    be tested on labels that the model has learned.
    """
    names = plan.store.keypoint_names
    rows = match_keypoints(names, model.keypoints["names"])
    write_line(f"starting from {ref}, which has {len(rows)} of the {len(names)} keypoints")
    folder = plan.final.path.with_name(INIT_DIR)
    if not (folder / "last.pth").is_file():
        folder.mkdir(parents=True, exist_ok=True)
        torch.manual_seed(0)
        features = getattr(model, "feature_encoder", None)
        if plan.head_cfg and features is not None:
            head, old_head = build_feature_encoder(plan.head_cfg).heads[0], features.heads[-1]
            if _shapes(old_head, HEAD_OUTPUTS) == _shapes(head, HEAD_OUTPUTS):
                _copy_weights(old_head, head, HEAD_OUTPUTS, rows)
                checkpoint.save({"model": head.state_dict()}, folder / HEAD_FILE)
            else:
                write_line(f"the head of {ref} has another size, so a new one is trained")
        encoder = build(plan.final.cfg["model"]["encoder"], "model.encoder", "encoders")
        output_layer = next(reversed(encoder.state_dict())).rpartition(".")[0]
        _copy_weights(model.encoder, encoder, (output_layer,), rows)
        weights = encoder.state_dict(prefix="encoder.")
        for part in plan.recipe.pixel_parts[1:]:
            weights |= model.get_submodule(part).state_dict(prefix=f"{part}.")
        save_weights(folder, weights)

    def warm(run: Run) -> Run:
        init = dict.fromkeys(plan.recipe.pixel_parts, INIT_DIR)
        return replace(run, cfg=load_config(run.cfg, {"train.init": init}))

    clips = {plan.store.name(clip) for clip, _ in plan.labels.row_places}
    knows_labels = any(name.rpartition("/")[0] in clips for name in learned_frames(ref))
    knows_labels &= not plan.schedule.tests_new_labels
    runs = [run if knows_labels and run.fold is not None else warm(run) for run in plan.runs]
    return replace(plan, runs=runs)


def match_keypoints(names: Sequence[str], old_names: Sequence[str]) -> dict[int, int]:
    """Return the index in ``old_names`` of each name that it has; ``LeftEar`` is ``left_ear``."""

    def plain(name: str) -> str:
        return "".join(filter(str.isalnum, name)).casefold()

    similar = {plain(name): k for k, name in enumerate(old_names)}
    same = {name: k for k, name in enumerate(old_names)}
    found = (same.get(name, similar.get(plain(name))) for name in names)
    return {k: old for k, old in enumerate(found) if old is not None}


def learned_frames(ref: str | Path) -> set[str]:
    """Return the names of the frames whose labels a model has learned, if it is from a ``fit``."""
    path = Path(os.fspath(ref).removeprefix("dir:")).absolute()
    for folder in (path, *path.parents[:2]):
        for name in (LEARNED_FILE, LABELS_FILE):
            if (file := folder / TRIALS_DIR / name).is_file():
                return set(read_deeplabcut(file).frames)
    return set()


def _shapes(module: nn.Module, output_layers: tuple[str, ...] = ()) -> dict[str, torch.Size]:
    """Return the shapes of all weights; those of the output layers lack the keypoints' axis."""
    return {
        key: value.shape[key.rpartition(".")[0] in output_layers :]
        for key, value in module.state_dict().items()
    }


def _copy_weights(
    old: nn.Module, new: nn.Module, output_layers: tuple[str, ...], rows: dict[int, int]
) -> None:
    """Copy all weights; of the output layers only the channels ``rows``, new -> old."""
    source = old.state_dict()
    for key, value in new.state_dict().items():
        if key.rpartition(".")[0] in output_layers:
            value[list(rows)] = source[key][list(rows.values())].to(value)
        else:
            value.copy_(source[key])
