#!/usr/bin/env python
"""Measure speed side by side in one run.

Every variant runs once per round, so drift in the machine's speed affects all
alike. Prints medians and ratios to the first variant of each group; only
numbers of the same run are comparable. Suites: ops (the papers' special
operations), train (steps of the published networks), infer (landmarks,
animation, DINOv2), zoo (time to the first prediction), data (pairs of frames
from sets, files, videos).

`commands` is not part of `all`, and takes minutes. It times whole
commands in fresh processes: prepare and predict on a video beside decoding
alone, predict of one image, animate, steps of keypointgan_puppets, and the
latency of zoo.LivePredictor. With --baseline, another checkout runs in turns
with it, and with --peer another program.

`jobs` is not part of `all` either, and takes about an hour. It times prepare,
train, fit, predict and evaluate with their defaults, as commands and from
Python, on a short clip and on one of ten times its length.

`gpu` is not part of `all` either, and takes a few minutes. It times a training
step of three papers' configs by default, with --amp, and with train.compile as
well; and then predict and animate. It prints each result at once, and also
updates the file of --json.

`serve CONFIG` trains a config step by step on request, so that
another program can be timed alternately with it. It reads the lines info, time
N, flops, peak, quit; and answers each with a line of JSON.
"""

from __future__ import annotations

import argparse
import json
import math
import sys
from collections.abc import Callable, Sequence
from dataclasses import asdict
from functools import partial
from itertools import chain
from pathlib import Path
from typing import TYPE_CHECKING, Any

sys.path.insert(0, str(Path(__file__).resolve().parents[1]))

from zoo.cli.output import (
    CommandResult,
    UsageError,
    add_shared,
    format_table,
    notice,
)
from zoo.cli.parser import Parser
from zoo.errors import OK, USAGE, ZooError
from zoo.formatting import to_json

if TYPE_CHECKING:
    from tools.benchmarks.timing import Setup

# the columns of each table of `benchmark.py commands`: key, heading, factor, format
RATIOS = [("speedup", "speed-up", 1, "{:.2f} x"), ("processor_speedup", "in CPU", 1, "{:.2f} x")]
COLUMNS: dict[str, Sequence[tuple[str, str, float, str]]] = {
    "commands": [
        ("frames_per_second", "frames/s", 1, "{:.0f}"),
        ("frames_per_processor_second", "per CPU s", 1, "{:.0f}"),
        ("seconds", "time", 1, "{:.1f} s"),
        ("processor", "CPU time", 1, "{:.1f} s"),
        ("mib", "memory", 1, "{:.0f} MiB"),
        *RATIOS,
    ],
    "jobs": [
        ("seconds", "time", 1, "{:.1f} s"),
        ("processor", "CPU time", 1, "{:.1f} s"),
        ("mib", "memory", 1, "{:.0f} MiB"),
        *RATIOS,
    ],
    "training": [
        ("seconds_per_step", "step", 1, "{:.3f} s"),
        ("steps", "steps", 1, "{:.0f}"),
        ("seconds", "time", 1 / 60, "{:.1f} min"),
        ("processor", "CPU time", 1 / 60, "{:.1f} min"),
        ("mib", "memory", 1, "{:.0f} MiB"),
        *RATIOS,
    ],
    "latency": [
        ("seconds", "median", 1000, "{:.1f} ms"),
        ("seconds_p99", "99th percentile", 1000, "{:.1f} ms"),
        ("processor", "CPU time", 1000, "{:.1f} ms"),
        ("found", "frames with an animal", 100, "{:.0f} %"),
    ],
}


def arguments(parser: argparse.ArgumentParser) -> None:
    """Add the command's arguments."""
    suites = ("all", "ops", "train", "infer", "zoo", "data", "commands", "jobs", "gpu", "serve")
    parser.add_argument(
        "suite", nargs="?", choices=suites, default="all", help="what to measure (default: all)"
    )
    parser.add_argument("config", nargs="?", metavar="CONFIG", help="for serve: a name or a file")
    parser.add_argument(
        "--rounds",
        type=int,
        metavar="N",
        help="repetitions (default: 7; for commands: 3; for jobs: 1)",
    )
    add_shared(parser, "--device")
    parser.add_argument(
        "--threads", type=int, metavar="N", help="CPU threads; default: torch's choice"
    )
    parser.add_argument(
        "--batch",
        type=int,
        metavar="B",
        help="batch size; default: 4 to train, 8 to infer; for gpu: that of each paper's authors",
    )
    parser.add_argument(
        "--dtype",
        choices=("float32", "bfloat16"),
        help="the lowest precision; default: bfloat16 if the device supports it natively",
    )
    parser.add_argument("--compile", action="store_true", help="also time torch.compile")
    parser.add_argument(
        "--json", nargs="?", const=True, metavar="FILE", help="print JSON, or write it to FILE"
    )
    add_shared(parser, "--cfg-options")
    parser.add_argument(
        "--video",
        metavar="FILE",
        help="for commands: a video or a folder of them; default: a generated clip of 640 x 480",
    )
    parser.add_argument(
        "--model",
        metavar="REF",
        help="for commands: a model from `fit` or one that animates; default: named-rodent-v2",
    )
    parser.add_argument(
        "--individuals", type=int, metavar="N", help="for commands: passed on for that model"
    )
    parser.add_argument(
        "--only-model",
        action="store_true",
        help="for commands: time only that model, the peers and decoding",
    )
    parser.add_argument(
        "--peer",
        action="append",
        metavar="NAME=COMMAND",
        help="for commands: another program, with {video} for the file and with absolute paths",
    )
    parser.add_argument(
        "--baseline", metavar="DIR", help="for commands and jobs: another checkout to compare with"
    )


def run(
    suite: str,
    config: str | None,
    rounds: int | None,
    device: str | None,
    threads: int | None,
    batch: int | None,
    dtype: str | None,
    compile: bool,
    cfg_options: Sequence[str],
    video: str | None = None,
    model: str | None = None,
    baseline: str | None = None,
    individuals: int | None = None,
    only_model: bool = False,
    peer: Sequence[str] | None = None,
    report: Callable[[Any, str], None] = lambda document, line: None,
) -> CommandResult:
    """Run the command; `gpu` calls ``report`` with all results so far, and a line on the last."""
    if any(count is not None and count < 1 for count in (rounds, threads, batch)):
        raise ValueError("--rounds, --threads and --batch must be at least 1.")
    takes_options = suite in ("serve", "gpu")
    if (suite == "serve") is (config is None) or (cfg_options and not takes_options):
        raise UsageError(
            "CONFIG and --cfg-options belong to `benchmark.py serve CONFIG`; gpu takes only the "
            "options."
        )
    if suite == "gpu" and (dtype or compile):
        raise UsageError("`benchmark.py gpu` times every mode. Leave out --dtype and --compile.")
    progress = partial(notice, passing=True)
    if suite in ("commands", "jobs") and (device or batch or dtype or compile):
        raise UsageError(
            f"`benchmark.py {suite}` runs each command with its defaults. Leave out --device, "
            "--batch, --dtype and --compile."
        )
    if suite == "jobs" and not (video or model or individuals or only_model or peer):
        from tools.benchmarks.whole_jobs import measure_jobs

        document = measure_jobs(rounds or 1, threads, baseline, progress)
        return CommandResult(document, _format_tables(document))
    if suite == "commands":
        from tools.benchmarks.whole_commands import measure_commands

        document = measure_commands(
            *(rounds or 3, threads, video, model, baseline, progress),
            num_individuals=individuals,
            peers=peer or (),
            only_model=only_model,
        )
        return CommandResult(document, _format_commands(document))
    if video or model or baseline or individuals or only_model or peer:
        raise UsageError(
            "--video, --model, --individuals, --only-model, --peer and --baseline belong to "
            "`benchmark.py commands`."
        )
    notice("importing torch ...", passing=True)
    from registry.runtime.device import fast_bfloat16, use_device
    from registry.runtime.process_state import use_threads

    if config is not None:
        from registry.config.loader import load_config
        from registry.config.options import parse_options
        from tools.benchmarks.step_server import StepServer, handle_requests

        flags = {"train.batch_size": batch, "train.amp": dtype and dtype == "bfloat16"}
        options = {k: v for k, v in flags.items() if v is not None} | parse_options(cfg_options)
        with use_threads(threads), use_device(device):
            for reply in handle_requests(StepServer(load_config(config, options)), sys.stdin):
                sys.stdout.write(json.dumps(reply) + "\n")
                sys.stdout.flush()
        return CommandResult(None, [])
    if suite == "gpu":
        with use_threads(threads), use_device(device or "cuda") as selected:
            return _measure_gpu(str(selected), rounds or 7, batch, cfg_options, report)
    from tools.benchmarks.timing import Setup

    with use_threads(threads), use_device(device) as selected:
        amp = dtype == "bfloat16" if dtype else fast_bfloat16(selected.type)
        return _measure(suite, rounds or 7, Setup(selected.type, batch, amp, compile))


def _measure_gpu(
    device: str,
    rounds: int,
    batch: int | None,
    cfg_options: Sequence[str],
    report: Callable[[Any, str], None],
) -> CommandResult:
    import torch

    from registry.config.options import parse_options
    from tools.benchmarks import gpu

    options = ({"train.batch_size": batch} if batch else {}) | parse_options(cfg_options)
    name = torch.cuda.get_device_name() if device.startswith("cuda") else device
    document: dict[str, Any] = {"device": name, "torch": torch.__version__, "results": []}
    report(document, f"torch {torch.__version__}, {name}, {rounds} rounds")
    for result in chain(gpu.measure_steps(device, rounds, options), gpu.measure_inference(device)):
        document["results"].append(result)
        report(document, gpu.describe_result(result))
    return CommandResult(document, [])


def _measure(suite: str, rounds: int, setup: Setup) -> CommandResult:
    import torch

    from tools.benchmarks.suites import measure
    from tools.benchmarks.timing import convolution_peak, copy_peak

    device = setup.device
    peak, copy_rate = convolution_peak(device), copy_peak(device)
    lines = [
        f"torch {torch.__version__}, {device}, {torch.get_num_threads()} threads, {rounds} rounds; "
        f"a large convolution: {peak:.0f} GFLOP/s; a copy: {copy_rate:.1f} GB/s"
    ]
    document: dict[str, Any] = {"convolution_gflops": peak, "copy_gb_per_second": copy_rate}
    for group, costs in measure(suite, rounds, setup):
        notice(f"measured: {group}", passing=True)
        reference = next(iter(costs.values()))
        rows = [(group, "time", "", "CPU time", "tensors", "of convolution", "difference")]
        for name, cost in costs.items():
            utilisation = cost.speed(device) / peak
            rows.append(
                (
                    name,
                    f"{1000 * cost.seconds:.1f} ms",
                    f"{reference.seconds / cost.seconds:.2f} x",
                    f"{1000 * cost.processor:.1f} ms",
                    f"{cost.mib:.0f} MiB" if cost.mib else "",
                    f"{100 * utilisation:.0f} %" if utilisation > 0.01 else "",
                    "" if cost.difference is None else f"{cost.difference:.1g}",
                )
            )
        lines += ["", *format_table(rows)]
        document[group] = {name: asdict(cost) for name, cost in costs.items()}
    return CommandResult(document, lines)


def _format_commands(document: dict[str, Any]) -> list[str]:
    video = "video: {name}, {frames} frames of {width} x {height}".format(**document["video"])
    head = f"{video}; rounds: {document['rounds']}"
    return [head, *_format_tables(document), "", *document["notes"]]


def _format_tables(document: dict[str, Any]) -> list[str]:
    lines = []
    for group, columns in COLUMNS.items():
        rows = [[group, *(heading for _, heading, _, _ in columns)]]
        for title, variants in document.get(group, {}).items():
            for name, figures in variants.items():
                row = [title if name == "current" else f"  {name}"]
                for key, _, factor, template in columns:
                    value = factor * figures.get(key, math.nan)
                    row.append("" if math.isnan(value) else template.format(value))
                rows.append(row)
        filled = [column for column in zip(*rows) if any(column[1:])]
        lines += ["", *format_table(list(zip(*filled)))] if filled else []
    return lines


def _report(json_file: str | bool | None, document: Any, line: str) -> None:
    """Show and save an intermediate result, which thus outlasts a job that is killed."""
    notice("", passing=True)  # clear the progress line
    print(line, file=sys.stderr if json_file is True else sys.stdout, flush=True)
    _save(json_file, document)


def _save(json_file: str | bool | None, document: Any) -> None:
    if isinstance(json_file, str):
        from registry.io.atomic import write_json

        write_json(Path(json_file), to_json(document))


def main(argv: Sequence[str] | None = None) -> int:
    """Measure what the arguments ask for, print it, and return the exit status."""
    parser = Parser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    arguments(parser)
    try:
        options = vars(parser.parse_intermixed_args(argv))
        json_file = options.pop("json")
        document, lines, _ = run(**options, report=partial(_report, json_file))
        notice("", passing=True)  # clear the progress line
        if json_file is True:
            lines = [json.dumps(to_json(document), indent=2)]
        print(*lines, sep="\n", end="\n" if lines else "")
        _save(json_file, document)
    except (ZooError, OSError, ValueError) as error:
        notice(f"error: {error}")
        return USAGE
    return OK


if __name__ == "__main__":
    sys.exit(main())
