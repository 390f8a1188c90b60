"""Train several configs for the same time and compare them.

Every CONFIG is trained with every combination of the values of --grid, one run
at a time on each GPU or, without any, on each core. The number of iterations
follows from a short speed test, so the learning-rate schedule runs to its end.
Each config is scored with its own data and metrics, unless you give --data.

The output folder gets compare.html with scores, baselines, label-free scores,
and a panel of each run. Repeat the command after an interruption: finished runs
are kept.
"""

from __future__ import annotations

import argparse
from collections.abc import Mapping, Sequence
from typing import Any

from zoo.cli.output import (
    DEVICE_OPTION,
    LAUNCHER_OPTION,
    PRECISION_OPTION,
    CommandResult,
    notice,
    terminal_width,
)


def arguments(parser: argparse.ArgumentParser) -> None:
    """Add the command's arguments."""
    parser.add_argument("configs", nargs="+", metavar="CONFIG", help="names or files of configs")
    parser.add_argument(
        "--minutes", type=float, default=10.0, help="training time per run (default: 10)"
    )
    parser.add_argument(
        "--grid",
        action="extend",
        nargs="+",
        default=[],
        metavar="KEY=A,B",
        help="values to compare, such as train.lr=1e-3,3e-4; a single value applies to all runs; "
        "put a list in parentheses: (8,4),(16,8)",
    )
    parser.add_argument(
        "--seeds", type=int, default=1, help="runs of each combination (default: 1)"
    )
    parser.add_argument("--data", metavar="FILE", help="use the data of this config for all runs")
    parser.add_argument(
        "--out",
        metavar="DIR",
        default="work_dirs/compare",
        help="output folder (default: %(default)s)",
    )
    parser.add_argument("--launcher", **LAUNCHER_OPTION)
    parser.add_argument("--device", **DEVICE_OPTION)
    parser.add_argument("--precision", **PRECISION_OPTION)


def run(
    configs: Sequence[str],
    minutes: float,
    grid: Sequence[str],
    seeds: int,
    data: str | None,
    out: str,
    launcher: str,
    device: str | None = None,
) -> CommandResult:
    """Run the command."""
    notice("importing torch ...", passing=True)
    from registry.evaluation.results_table import align_columns, format_notes
    from registry.runtime.device import use_device
    from registry.training.runner import Interrupted
    from zoo.reports.result_tables import collect_notes, comparison_tables, describe_best_baselines
    from zoo.training.sweep import compare

    try:
        with use_device(device):
            comparison = compare(
                configs, out, minutes=minutes, sets=grid, seeds=seeds, data=data, launcher=launcher
            )
    except Interrupted as stop:
        lines = ["Stopped. The same command continues."]
        return CommandResult({"checkpoint": stop.checkpoint}, lines, 128 + stop.signal)
    if comparison is None:
        return CommandResult(None, ["The last process to finish has the comparison."])
    lines = []
    for title, rows in comparison_tables(comparison["runs"], comparison["without_labels"]).items():
        if title == "All":
            lines += [*align_columns(rows, terminal_width()), ""]
            lines += describe_best_baselines(comparison["runs"])
            lines += format_notes(collect_notes(comparison["runs"]))
            lines += _describe_units(comparison["runs"])
        elif title in ("Choosing without labels", "Failed"):
            lines += [title, *align_columns(rows, terminal_width()), ""]
    failed = any("failed" in result for result in comparison["runs"])
    return CommandResult(
        comparison, [*lines, f"{out}/compare.html: all scores, baselines and panels"], int(failed)
    )


def _describe_units(runs: Sequence[Mapping[str, Any]]) -> list[str]:
    """Return the scores with their units, by whether lower or higher is better."""
    rows = [row for run in runs for key in ("scores", "label_free") for row in run.get(key, ())]
    lines = []
    for direction, higher in (("lower", False), ("higher", True)):
        names = dict.fromkeys(
            f"{row['protocol']} ({row['unit']})" if row["unit"] else row["protocol"]
            for row in rows
            if row["higher_is_better"] == higher
        )
        if names:
            lines.append(f"{direction} is better: {', '.join(names)}")
    return [*lines, ""] if lines else []
