"""Turning the folder of a training run into a package, with its history and scores."""

from __future__ import annotations

from collections.abc import Mapping
from datetime import datetime, timezone
from pathlib import Path
from typing import Any

import torch
from torch import nn

from registry.config.loader import load_config
from registry.data import out_of_distribution
from registry.errors import ConfigError
from registry.evaluation.evaluator import evaluate
from registry.io import checkpoint, provenance
from registry.io.run_record import read_framing
from registry.io.start_weights import read_start
from registry.runtime import shell
from registry.training.work_dir import load_pipeline
from zoo.catalog import index
from zoo.models.publishing import save as save_module
from zoo.models.publishing.backbones import find_references
from zoo.models.publishing.run_history import Scores, read_history, read_scores
from zoo.package import schema
from zoo.package import writer as package_writer


def package_run(
    work_dir: str | Path,
    dest: str | Path,
    *,
    name: str | None = None,
    checkpoint_name: str = "last.pth",
    dtype: torch.dtype | None = None,
    embed_backbone: bool = False,
    metrics: str | Path | None = None,
    image: str | Path | None = None,
    hardware: str | None = None,
    commit: str | None = None,
    repo_id: str | None = None,
    overwrite: bool = False,
    **save_options: Any,
) -> Path:
    """Write a checkpoint of a finished run as a package, with its scores and history.

    Args:
        work_dir: folder of a finished run: config.json, last.pth, and if present metrics.json,
            scalars.jsonl, log.txt, held_out.gif and panels.
        dest: the package.
        name: the name of the entry; default: that of ``repo_id``, else that of the folder if an
            entry has it, else ``model``.
        checkpoint_name: its weights: "last.pth", or "best.pth", chosen on the validation set.
        dtype: the weights are rounded to it. The rounded model is evaluated again, which needs the
            config's data, unless ``metrics`` has its scores.
        metrics: scores of these weights, as written by keypoint-zoo evaluate --json.
        image: PNG for the card; default: an image from the run if its test data are generated,
            since photographs may not be free to publish.
        hardware, commit: what it was trained on, and the library's commit; default: what the
            run's record names, and the current commit.
        embed_backbone, repo_id, overwrite, **save_options: as for ``zoo.save``.

    Raises:
        ConfigError: the run is not finished, or its scores cannot be read.
        ZooError: the package cannot be published.
        FileExistsError: ``dest`` exists.
    """
    work_dir, dest = Path(work_dir), Path(dest).absolute()
    package_writer.check_destination(dest, overwrite)
    cfg = load_config(work_dir / "config.json")
    last_checkpoint, checkpoint_file = work_dir / "last.pth", work_dir / checkpoint_name
    iteration = int(checkpoint.load(last_checkpoint).get("iteration", 0))
    if iteration < cfg["train"].get("iterations", 0):  # a recipe has none
        raise ConfigError(
            f"{last_checkpoint} is at iteration {iteration} of {cfg['train']['iterations']}. "
            "Finish the run first: keypoint-zoo train "
            + shell.join([str(work_dir / "config.json"), "--work-dir", str(work_dir), "--resume"])
        )
    if not name:  # a folder may be named after a patient
        name = schema.to_entry_name(repo_id or work_dir.resolve().name)
        name = name if repo_id or name in index.all_entries() else "model"
    schema.check_name(name, "name")
    saved = checkpoint.load(checkpoint_file)
    if metrics and not Path(metrics).is_file():
        raise ConfigError(
            f"there are no scores '{metrics}'. Write them: keypoint-zoo evaluate "
            f"{shell.quote(str(work_dir))} --json FILE."
        )
    model = load_pipeline(cfg, checkpoint_file)
    if dtype is not None:  # score the weights as stored
        state, referenced = model.state_dict(), set[str]()
        if not embed_backbone:
            _, referenced = find_references(model, cfg, state, warn=False)
        for key, value in state.items():
            if value.is_floating_point() and key not in referenced:
                value.copy_(value.to(dtype))
    scores = _get_scores(
        model,
        cfg,
        checkpoint_file,
        metrics,
        dtype is not None or checkpoint_file != last_checkpoint,
    )
    history = read_history(
        model,
        cfg,
        checkpoint_file,
        saved,
        name=name,
        repo_id=repo_id,
        scores=scores,
        metrics=metrics,
        image=image,
        hardware=hardware,
        commit=commit,
    )
    return save_module.save(
        model,
        dest,
        name=name,
        cfg=cfg,
        framing=read_framing(cfg, saved, work_dir),
        evaluation=history.evaluation,
        training=history.training,
        ood_detector=out_of_distribution.load_ood_detector(work_dir / "usual.json"),
        dtype=dtype,
        embed_backbone=embed_backbone,
        images=history.images,
        repo_id=repo_id,
        overwrite=overwrite,
        **save_options,
    )


def _get_scores(
    model: nn.Module,
    cfg: Mapping[str, Any],
    checkpoint_file: Path,
    metrics: str | Path | None,
    weights_changed: bool,
) -> Scores:
    """Return the rows of a metrics.json of these weights, and when they were measured.

    With ``weights_changed``, the run's metrics.json is of other weights, so they are evaluated.
    """
    file = Path(metrics) if metrics else checkpoint_file.parent / "metrics.json"
    if weights_changed and metrics is None and cfg.get("evaluate"):
        start = read_start(checkpoint.load(checkpoint_file))
        rows = evaluate(model, cfg, selection=checkpoint_file.stem, start=start)
        return rows, datetime.now(timezone.utc)
    if metrics is None and file.is_file() and provenance.has_stale_scores(checkpoint_file.parent):
        raise ConfigError(
            f"{file} is of other weights than {checkpoint_file}. Run "
            f"keypoint-zoo evaluate {shell.quote(str(checkpoint_file))} --json FILE, then give "
            "--metrics FILE."
        )
    return read_scores(file)
