"""Train a config, evaluate it and visualise the result.

CONFIG is the name of a shipped config, a .py or .yaml file, or a run's
config.json. Shipped configs are named METHOD_DATA: imm_puppets trains IMM on
generated figures, and discovery_pose trains on your video.
`keypoint-zoo list` shows which one to start with. A recipe such as
named_rodent_v2 trains its networks in folders beside the work dir, and joins
them there.

Before you ask for a paper's dataset, try its config with --rehearse. It trains
the model at its full size for 200 steps, on generated people or on your own
clips, scores and packages it, and says how long the real run would take and how
much memory its scoring needs.

The work dir gets the resolved config, checkpoints, scores and pictures, and
log.txt with all details. Press Ctrl-C at any time; --resume continues exactly
where it stopped. For several GPUs:

  torchrun --nproc_per_node=8 -m zoo train CONFIG
"""

from __future__ import annotations

import argparse
from collections.abc import Sequence
from pathlib import Path
from typing import Any

from zoo.cli.output import (
    CFG_OPTIONS,
    DEVICE_OPTION,
    LAUNCHER_OPTION,
    PRECISION_OPTION,
    CommandResult,
    notice,
)


def arguments(parser: argparse.ArgumentParser) -> None:
    """Add the command's arguments."""
    parser.add_argument("config", metavar="CONFIG", help="name of a shipped config, or a file")
    parser.add_argument(
        "--work-dir", metavar="DIR", help="folder of the run; default: work_dirs/CONFIG"
    )
    parser.add_argument(
        "--data", metavar="FILE", help="use the data of this config (a file or a name) instead"
    )
    parser.add_argument(
        "--rehearse",
        nargs="?",
        const="",
        metavar="CLIPS",
        help="make a short run on generated figures, or on this video or folder",
    )
    parser.add_argument(
        "--resume",
        nargs="?",
        const="auto",
        metavar="CHECKPOINT",
        help="continue from last.pth in the work dir, or from this checkpoint",
    )
    parser.add_argument("--amp", action="store_true", help="autocast to bfloat16")
    parser.add_argument("--launcher", **LAUNCHER_OPTION)
    parser.add_argument("--cfg-options", **CFG_OPTIONS)
    parser.add_argument("--device", **DEVICE_OPTION)
    parser.add_argument("--precision", **PRECISION_OPTION)


def run(
    config: str,
    work_dir: str | None,
    data: str | None,
    resume: str | None,
    amp: bool,
    launcher: str,
    cfg_options: Sequence[str],
    device: str | None = None,
    rehearse: str | None = None,
) -> CommandResult:
    """Run the command."""
    from registry.config.loader import load_config
    from registry.config.options import parse_options
    from registry.config.sections import is_recipe
    from registry.errors import ConfigError

    if data and rehearse is not None:
        raise ConfigError("--data and --rehearse both choose the data. Give one.")
    options = parse_options([*cfg_options, *(["train.amp=true"] if amp else [])])
    cfg = load_config(config, options, data=data)
    notice("importing torch ...", passing=True)
    from registry.config.files import config_name
    from registry.runtime.device import use_device
    from registry.runtime.distributed import init_distributed
    from registry.runtime.shell import program_for, resume_command
    from registry.training.runner import Interrupted, train_and_evaluate
    from registry.training.work_dir import default_work_dir
    from zoo.models.installed import install_hint
    from zoo.training.initial_weights import initial_weights
    from zoo.training.installed_start import with_installed_start
    from zoo.training.rehearsal import (
        ITERATIONS,
        conclude_rehearsal,
        drop_impossible_scoring,
        rehearsal_config,
    )

    folder, init_root = Path(work_dir or default_work_dir(config)), None
    real_cfg = cfg
    if rehearse is not None:
        cfg = rehearsal_config(cfg, rehearse or None, options.get("train.iterations", ITERATIONS))
        # Its short first stages stay inside its folder, so that no real run starts from them.
        folder = init_root = folder if work_dir else folder.with_name(f"{folder.name}_rehearsal")
    how: dict[str, Any] = {"resume": resume, "launcher": launcher, "device": device}
    try:
        if is_recipe(cfg) and not cfg["train"]["init"] and "data" not in cfg:
            return _join_parts(cfg, folder, config_name(config))
        if is_recipe(cfg) and "data" in cfg:
            return _run_recipe(cfg, folder, how | {"name": config_name(config)})
        with use_device(device):
            init_distributed(launcher)  # all processes must choose the same config
            if rehearse is None:
                cfg = with_installed_start(cfg, folder, resume)
            else:
                cfg = drop_impossible_scoring(cfg)
        job = train_and_evaluate(
            cfg, folder, **how, init_root=init_root, find_weights=initial_weights, source=config
        )
    except Interrupted as stop:
        flags = [*(["--data", data] if data else []), *(["--amp"] if amp else [])]
        flags += ["--device", device] if device else []
        flags += [] if rehearse is None else ["--rehearse", *filter(None, [rehearse])]
        command = resume_command(
            config, folder, *flags, options=cfg_options, program=program_for(cfg)
        )
        message = f"Stopped; {stop.checkpoint} is complete. Resume with:"
        return CommandResult(
            {"checkpoint": stop.checkpoint}, ["", message, command], 128 + stop.signal
        )
    lines = job.summary.splitlines()
    if lines and rehearse is not None:
        with use_device(device):
            lines += conclude_rehearsal(job, real_cfg, load_config(config)["train"]["iterations"])
    elif lines:  # only the first of several processes has a summary
        lines += install_hint(real_cfg, config, folder)
    return CommandResult({"work_dir": folder, "results": job.rows}, lines)


def _join_parts(cfg: dict[str, Any], folder: Path, name: str) -> CommandResult:
    from zoo.training.recipe_training import join_frozen_parts

    join_frozen_parts(cfg, folder, name)
    line = f"{folder}: its parts need no training, and are joined. Give this folder as the model."
    return CommandResult({"work_dir": folder, "results": []}, [line])


def _run_recipe(cfg: dict[str, Any], folder: Path, how: dict[str, Any]) -> CommandResult:
    from mmengine.dist import get_rank

    from registry.data.out_of_distribution import predict_command
    from registry.evaluation.results_table import summarize_results
    from zoo.training.recipe_training import train_recipe

    rows = train_recipe(cfg, folder, **how)
    lines = [f"{folder}: its parts are joined and calibrated", "", *summarize_results(rows)]
    lines += ["", "next:", f"  {predict_command(folder, None)}"]
    return CommandResult({"work_dir": folder, "results": rows}, [] if get_rank() else lines)
