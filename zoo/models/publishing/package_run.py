"""Turning the folder of a training run into a package, with its history and scores."""

from datetime import UTC, datetime
from pathlib import Path
from typing import Any

import torch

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
    image: str | Path | None = None,
    hardware: str | None = None,
    repo_id: str | None = None,
    scored_on: tuple[str, str] | None = None,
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
            config's data.
        image: PNG for the card; default: an image from the run if its test data are generated,
            since photographs may not be free to publish.
        hardware: what it was trained on; default: what the run's record names.
        scored_on: the name and the split of the test data; default: those of the entry's data.
        embed_backbone, repo_id, **save_options: as for ``zoo.save``.

    Raises:
        ConfigError: the run is not finished, or its scores cannot be read.
        ZooError: the package cannot be published.
        FileExistsError: ``dest`` exists.
    """
    work_dir, dest = Path(work_dir), Path(dest).absolute()
    package_writer.check_destination(dest, save_options.get("overwrite", False))
    cfg = load_config(work_dir / "config.json")
    last_checkpoint, checkpoint_file = work_dir / "last.pth", work_dir / checkpoint_name
    iteration = int(checkpoint.load(last_checkpoint).get("iteration", 0))
    arguments = [str(work_dir / "config.json"), "--work-dir", str(work_dir), "--resume"]
    resume = f"keypoint-zoo train {shell.join(arguments)}"
    if iteration < cfg["train"].get("iterations", 0):  # a recipe has none
        raise ConfigError(
            f"{last_checkpoint} is at iteration {iteration} of {cfg['train']['iterations']}. "
            f"Finish the run first: {resume}"
        )
    if not name:  # a folder may be named after a patient
        name = schema.to_entry_name(repo_id or work_dir.resolve().name)
        name = name if repo_id or name in index.all_entries() else "model"
    schema.check_name(name, "name")
    saved = checkpoint.load(checkpoint_file)
    model = load_pipeline(cfg, checkpoint_file)
    if dtype is not None:  # score the weights as stored
        state, referenced = model.state_dict(), set[str]()
        if not embed_backbone:
            _, referenced = find_references(model, cfg, state, warn=False)
        for key, value in state.items():
            if value.is_floating_point() and key not in referenced:
                value.copy_(value.to(dtype))
    is_other = dtype is not None or checkpoint_file != last_checkpoint  # than metrics.json is of
    if is_other and cfg.get("evaluate"):
        rows = evaluate(model, cfg, selection=checkpoint_file.stem, start=read_start(saved))
        scores: Scores = rows, datetime.now(UTC)
    elif (work_dir / "metrics.json").is_file() and provenance.has_stale_scores(work_dir):
        raise ConfigError(
            f"{work_dir / 'metrics.json'} is of other weights than {checkpoint_file}. Delete it, "
            f"or score them: {resume}"
        )
    else:
        scores = read_scores(work_dir / "metrics.json")
    history = read_history(
        model,
        cfg,
        checkpoint_file,
        saved,
        name=name,
        repo_id=repo_id,
        scores=scores,
        image=image,
        hardware=hardware,
        scored_on=scored_on,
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
        **save_options,
    )
