"""Write networks that are already trained as one finished run."""

import json
import shutil
from collections.abc import Mapping
from dataclasses import replace
from pathlib import Path
from typing import Any

from torch import nn

from registry.config.sections import is_recipe
from registry.data import out_of_distribution
from registry.framing import FRAMING_KEY
from registry.io import checkpoint
from registry.io.atomic import atomic_write
from registry.io.provenance import RELEASE
from registry.io.run_record import RECORD_KEY, RunRecord, read_run_record
from registry.migrations.configs import RELEASE_KEY

RUN_LOGS = ("log.txt", "scalars.jsonl", "curve.png", "training.png")
ASSEMBLED_KEY = "assembled"  # marks a checkpoint as written here, and not trained since


def assemble_run(
    model: nn.Module, cfg: Mapping[str, Any], pixel_run: Path, folder: Path, name: str | None = None
) -> None:
    """Write a run whose history is that of its network on the pixels; any scores are removed.

    Args:
        model: with the trained weights of all its parts, on the CPU.
        cfg: the resolved config that builds it.
        pixel_run: the folder in which its ``encoder`` was trained.
        folder: of the run.
        name: that of its recipe.
    """
    text, trained = json.dumps(cfg, indent=2), checkpoint.load(pixel_run / "last.pth")
    weights = {f"pipeline.{key}": value for key, value in model.state_dict().items()}
    state = {"iteration": trained["iteration"], "config": text, "model": weights}
    trained.pop(checkpoint.START_KEY, None)  # that of one part is not the start of the whole
    if FRAMING_KEY in trained:
        # A detector places the crops, whatever box the part was given in its training.
        placed = ("crop", "frame_size") if cfg["model"].get("instance_detector") else ()
        state[FRAMING_KEY] = {k: v for k, v in trained[FRAMING_KEY].items() if k not in placed}
    if not is_recipe(cfg):
        state = _adapt_training_state(trained | state, model)
    folder.mkdir(parents=True, exist_ok=True)
    (folder / "metrics.json").unlink(missing_ok=True)
    for log in RUN_LOGS:
        if (pixel_run / log).is_file():
            with atomic_write(folder / log) as temporary:
                shutil.copyfile(pixel_run / log, temporary)
    if usual := out_of_distribution.load_ood_detector(pixel_run / "usual.json"):
        unreliable = {"score"}  # the network's own, not the calibrated one
        if cfg["model"].get("feature_encoder"):  # its images have twice the side
            unreliable |= {"detail", "landmark_spread"}
        quantiles = {k: v for k, v in usual.quantiles.items() if k not in unreliable}
        out_of_distribution.save_ood_detector(replace(usual, quantiles=quantiles), folder)
    write_run(state, folder, replace(read_run_record(trained, pixel_run), config=name))


def write_run(state: dict[str, Any], folder: Path, record: RunRecord) -> None:
    """Write a checkpoint as ``last.pth``, with its ``config.json`` and ``record.json``."""
    record.save(folder)
    with atomic_write(folder / "config.json") as temporary:  # both are replaced at one moment
        cfg = {**json.loads(state["config"]), RELEASE_KEY: RELEASE}
        temporary.write_text(json.dumps(cfg, indent=2) + "\n", encoding="utf-8")
        checkpoint.save({**state, RECORD_KEY: record.to_json()}, folder / "last.pth")


def _adapt_training_state(state: dict[str, Any], model: nn.Module) -> dict[str, Any]:
    """Extend the pixel network's state to the whole model, so that ``train --resume`` takes it."""
    *others, group = state["optimizer"]["param_groups"]
    # The parameters of the network on the pixels come first, and keep their moments.
    num_trained = sum(parameter.requires_grad for parameter in model.parameters())
    last = {**group, "params": [*range(sum(len(each["params"]) for each in others), num_trained)]}
    optimizer = {**state["optimizer"], "param_groups": [*others, last]}
    weights = state["model"]
    names = [f"pipeline.{name}" for name, _ in model.named_buffers()]
    buffers = {name: weights[name] for name in names if name in weights}
    ranks = [{**state["ranks"][0], "buffers": buffers}]
    return {**state, "optimizer": optimizer, "ranks": ranks, "ema": None, ASSEMBLED_KEY: True}
