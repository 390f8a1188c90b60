"""Train several configs for the same time and compare them.

Without a CONFIG, it compares the factorized model, KeypointGAN and FOMM with
optical flow on the clips of --data. With --labels, all runs get the same test
frames and the same score. Otherwise each config is scored as its file says.

Every CONFIG is trained with every combination of the values of --grid, one run
at a time on each GPU or, without any, on up to four cores. The number of
iterations follows from a short speed test, so the learning-rate schedule runs
to its end. It is the same for all seeds and switches, and train.iterations sets
it instead of --minutes. To give a KEY to one config only, write CONFIG:KEY.

The output folder gets compare.html with scores, baselines, paired differences
and a panel of each run. Repeat the command after an interruption: finished runs
are kept.

`compare --table factorized:2 --seeds 3` trains the rows of a paper's table at
their full length, and prints their scores beside the published ones. It first
names all data that are missing, and estimates the hours on this device. A KEY
then applies to each row that has it. With --rehearse, each row takes 200 steps
on generated figures, in the folder rehearsal/ of the output folder.
"""

from collections.abc import Sequence
from typing import Any

from zoo.cli.output import CommandResult, add_shared, notice, terminal_width
from zoo.cli.parser import Parser


def arguments(parser: Parser) -> None:
    """Add the command's arguments."""
    parser.add(
        "[CONFIG ...]",
        "names or files of configs (default: the three papers' methods)",
        dest="configs",
    )
    parser.add("--table PAPER:N", "train the rows of this table of a paper, instead of CONFIG")
    parser.add("--rehearse", "try --table with short runs on generated figures")
    parser.add("--data DATA", "a prepared set, video, folder or config with the data of all runs")
    parser.add(
        "--labels FILE",
        "keypoints in some frames of DATA; the last 30 %% of the labelled clips are kept "
        "out of the training, and all runs are scored on them",
    )
    parser.add(
        "--groups FILE",
        "a CSV file with the columns clip and individual, so that no individual is both learned "
        "from and scored (default: guessed from the names of the clips)",
    )
    parser.add(
        "--poses FILE",
        "the unpaired poses that KeypointGAN learns from (default: the labels of the "
        "training clips)",
    )
    parser.add(
        "--ablate [PART ...]",
        "also train each config without each of these parts (default: all that it has): "
        "background, mask, skeleton, appearance, flow",
        default=False,
    )
    parser.add(
        "--switch KEY=VALUE ...",
        "also train each config with each of these changes alone, for the same steps",
        dest="switches",
    )
    parser.add("--minutes MINUTES", "training time per run (default: 10)", type=float)
    parser.add(
        "--grid KEY=A,B ...",
        "values to compare, such as train.lr=1e-3,3e-4; a single value applies to all runs; "
        "put a list in parentheses: (8,4),(16,8)",
    )
    parser.add("--seeds SEEDS", "runs of each combination (default: 1)", type=int, default=1)
    add_shared(parser, "--cfg-options")
    parser.add("--out DIR", "output folder (default: work_dirs/compare, or work_dirs/PAPER_N)")
    add_shared(parser, "--launcher", "--device", "--precision")


def run(
    configs: Sequence[str],
    ablate: bool | Sequence[str],
    cfg_options: Sequence[str],
    **arguments: Any,
) -> CommandResult:
    """Run the command."""
    notice("importing torch ...", passing=True)
    from registry.config.options import parse_options
    from registry.training.runner import Interrupted
    from zoo.training.compare import compare

    try:
        result = compare(
            configs or None,
            ablate=True if ablate == [] else ablate,
            options=parse_options(cfg_options),
            parallel=True,
            **arguments,
        )
    except KeyboardInterrupt as interrupt:
        if not isinstance(stop := interrupt.__cause__, Interrupted):
            raise
        lines = ["Stopped. The same command continues."]
        return CommandResult({"checkpoint": stop.checkpoint}, lines, 128 + stop.signal)
    if result is None:
        return CommandResult(None, ["The last process to finish has the comparison."])
    failed = any("failed" in each for each in result.runs)
    lines = result.format(terminal_width()).splitlines()
    return CommandResult(result.to_dict(), lines, int(failed))
