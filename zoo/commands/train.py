"""Train a config, evaluate it and visualise the result.

CONFIG is the name of a shipped config, a .py or .yaml file, or a run's
config.json. Shipped configs are named METHOD_DATA: imm_puppets trains IMM on
generated figures, and discovery_student trains on your video.
`keypoint-zoo list` shows which one to start with. A recipe such as
named_rodent_v2 trains its networks in folders beside the work dir, and joins
them there.

CONFIG may also be a bundled or published model, such as keypointgan-faces. It
then goes on learning from the pictures of --data, without labels.

Before you ask for a paper's dataset, try its config with --rehearse. It trains
the model at its full size for 200 steps, on generated people or on your own
clips, scores and packages it, and says how long the real run would take and how
much memory its scoring needs.

The work dir gets the resolved config, checkpoints, scores and pictures, and
log.txt with all details. Press Ctrl-C at any time; --resume continues exactly
where it stopped. For several GPUs:

  torchrun --nproc_per_node=8 -m zoo train CONFIG
"""

from collections.abc import Sequence
from typing import Any

from zoo.cli.output import CommandResult, add_shared, notice
from zoo.cli.parser import Parser


def arguments(parser: Parser) -> None:
    """Add the command's arguments."""
    parser.add("CONFIG", "name of a shipped config, a file, or a model to tune")
    parser.add("--work-dir DIR", "folder of the run; default: work_dirs/CONFIG")
    parser.add(
        "--data DATA",
        "a prepared set, video or folder to learn from; or a config, whose data are used",
    )
    parser.add("--poses FILE", "the unpaired poses that KeypointGAN learns from")
    parser.add(
        "--rehearse [CLIPS]",
        "make a short run on generated figures, or on this video or folder",
        const="",
    )
    parser.add(
        "--resume [CHECKPOINT]",
        "continue from last.pth in the work dir, or from this checkpoint",
        const="auto",
    )
    parser.add(
        "--download",
        "accept the terms of Simplified Human3.6M, and fetch it if the config lacks it",
    )
    parser.add("--amp", "autocast to bfloat16")
    add_shared(parser, "--launcher", "--cfg-options", "--device", "--precision")


def run(
    config: str,
    work_dir: str | None,
    data: str | None,
    poses: str | None,
    amp: bool,
    cfg_options: Sequence[str],
    rehearse: str | None,
    **arguments: Any,
) -> CommandResult:
    """Run the command."""
    from registry.config.options import parse_options
    from zoo.training.tuning import load_training_config

    options = parse_options([*cfg_options, *(["train.amp=true"] if amp else [])])
    cfg = load_training_config(config, options, data, poses)  # mistakes need not wait for torch
    notice("importing torch ...", passing=True)
    from registry.runtime.shell import program_for, resume_command
    from registry.training.runner import Interrupted
    from zoo.dispatch.train import check_data_choice, train
    from zoo.training.train import choose_work_dir

    clips = True if rehearse == "" else rehearse
    check_data_choice(data, clips)
    folder = choose_work_dir(cfg, work_dir, bool(clips))
    try:
        result = train(cfg, work_dir=folder, rehearse=clips, verbose=False, **arguments)
    except KeyboardInterrupt as interrupt:
        if not isinstance(stop := interrupt.__cause__, Interrupted):
            raise
        flags = [*(["--data", data] if data else []), *(["--amp"] if amp else [])]
        flags += ["--poses", poses] if poses else []
        flags += ["--device", arguments["device"]] if arguments["device"] else []
        flags += [] if rehearse is None else ["--rehearse", *filter(None, [rehearse])]
        command = resume_command(
            config, folder, *flags, options=cfg_options, program=program_for(cfg)
        )
        message = f"Stopped; {stop.checkpoint} is complete. Resume with:"
        return CommandResult(
            {"checkpoint": stop.checkpoint}, ["", message, command], 128 + stop.signal
        )
    lines = [*result.summary.splitlines(), *result.next_commands, *result.rehearsal]
    return CommandResult({"work_dir": folder, "results": result.scores}, lines)
