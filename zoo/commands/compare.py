"""Train several configs for the same time and compare them.

Every CONFIG is trained with every combination of the values of --set, one run
at a time on each GPU or, without any, on each core. The number of iterations
follows from a short measurement, so the schedule of the learning rate comes to
its end. The folder gets compare.html with scores, baselines, scores that need
no annotation, and a panel of each run. Repeat the command after an
interruption: finished runs are kept.
"""

from __future__ import annotations

import argparse
from collections.abc import Sequence

from zoo.cli.output import DEVICE, LAUNCHER, CommandResult, format_table, notice


def arguments(parser: argparse.ArgumentParser) -> None:
    """Declare what follows the command."""
    parser.add_argument("configs", nargs="+", metavar="CONFIG", help="names or files of configs")
    parser.add_argument("--minutes", type=float, default=10.0, help="of training per run (10)")
    parser.add_argument(
        "--set",
        action="extend",
        nargs="+",
        default=[],
        metavar="KEY=A,B",
        help="values to compare; a list stands in brackets: (8,4),(16,8)",
    )
    parser.add_argument("--seeds", type=int, default=1, help="runs of each combination (1)")
    parser.add_argument("--data", metavar="FILE", help="use the data of this config for all")
    parser.add_argument("--out", metavar="DIR", default="work_dirs/compare", help="(%(default)s)")
    parser.add_argument("--launcher", **LAUNCHER)
    parser.add_argument("--device", **DEVICE)


def run(
    configs: Sequence[str],
    minutes: float,
    set: Sequence[str],
    seeds: int,
    data: str | None,
    out: str,
    launcher: str,
    device: str | None = None,
) -> CommandResult:
    """Answer the command."""
    notice("importing torch ...", passing=True)
    from registry.runtime.device import use_device
    from registry.training.runner import Interrupted
    from zoo.experiments.result_tables import comparison_tables
    from zoo.experiments.sweep import compare

    try:
        with use_device(device):
            found = compare(
                configs, out, minutes=minutes, sets=set, seeds=seeds, data=data, launcher=launcher
            )
    except Interrupted as stop:
        lines = ["Stopped. The same command continues."]
        return CommandResult({"checkpoint": stop.checkpoint}, lines, 128 + stop.signal)
    if found is None:
        return CommandResult(None, ["The last process to finish has the comparison."])
    lines = []
    for title, rows in comparison_tables(found["runs"], found["without_labels"]).items():
        if title in ("All", "Choosing without labels", "Failed"):
            lines += [title, *format_table(rows), ""]
    failed = any("failed" in result for result in found["runs"])
    return CommandResult(
        found, [*lines, f"{out}/compare.html: all scores, baselines and panels"], int(failed)
    )
