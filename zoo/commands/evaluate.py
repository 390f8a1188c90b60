"""Score a model beside its baselines.

REF alone is scored on the test data of its own config; with --data on those of
another config. A config with --checkpoint REF must be of the same model.
--protocol scores it as other configs do: imm_bbc:accuracy, or all of imm_bbc,
or, with "all", in every way that the shipped configs score such data.
--table keypointgan:1 puts the scores below those that the paper prints; without
REF it shows the table and the configs of its rows.
--landmarks DIR keeps what is found in each image: the same command continues
after an interruption, and other scores take no second look.
--frames scores pictures that another program drew: CONFIG --frames DIR makes
DIR with what that program may see, and scores what it put there.
"""

from __future__ import annotations

import argparse
from collections.abc import Mapping, Sequence
from pathlib import Path
from typing import Any

from zoo.cli.output import DEVICE, LAUNCHER, REF, CommandResult, UsageError, notice
from zoo.cli.output import format_table as aligned
from zoo.experiments.paper_tables import paper_tables


def arguments(parser: argparse.ArgumentParser) -> None:
    """Declare what follows the command."""
    parser.add_argument(
        "ref", nargs="?", metavar="REF", help=f"{REF}; or a config, with --checkpoint"
    )
    parser.add_argument("--checkpoint", metavar="REF", help="the model, if REF is a config")
    parser.add_argument(
        "--data", metavar="FILE", help="use the data of this config (a file or a name) instead"
    )
    parser.add_argument(
        "--without-labels",
        action="store_true",
        help="scores that need no annotation, also on training images",
    )
    parser.add_argument(
        "--protocol",
        action="extend",
        nargs="+",
        default=[],
        metavar="CONFIG[:METRIC]",
        help="score as this config does, or in all ways (all)",
    )
    parser.add_argument(
        "--landmarks", metavar="DIR", help="keep landmarks there, and go on with what is there"
    )
    parser.add_argument("--frames", metavar="DIR", help="score the pictures there; REF is a config")
    parser.add_argument("--table", metavar="PAPER:N", help="also print this table of a paper")
    parser.add_argument(
        "--cfg-options", action="extend", nargs="+", default=[], metavar="KEY=VALUE"
    )
    parser.add_argument(
        "--json",
        nargs="?",
        const=True,
        metavar="FILE",
        help="print one JSON document, or write it to FILE (for publish --metrics)",
    )
    parser.add_argument("--launcher", **LAUNCHER)
    parser.add_argument("--device", **DEVICE)


def run(
    ref: str | None,
    checkpoint: str | None,
    data: str | None,
    without_labels: bool,
    protocol: Sequence[str],
    landmarks: str | None,
    frames: str | None,
    table: str | None,
    cfg_options: Sequence[str],
    launcher: str,
    device: str | None = None,
) -> CommandResult:
    """Answer the command."""
    from registry.config.loader import parse_options

    if ref is None:
        if table is None:
            raise UsageError("Give a model, or a table of a paper: --table keypointgan:1.")
        return CommandResult(paper_tables(table, {}), _lines(table, {}))
    notice("importing torch ...", passing=True)
    from registry.evaluation.evaluator import format_results as written
    from registry.runtime.device import use_device
    from zoo.experiments.evaluate import score

    config, model = (ref, checkpoint) if checkpoint else (None, ref)
    options = parse_options(cfg_options)
    if frames:
        if checkpoint or data or without_labels or protocol or landmarks:
            raise UsageError("--frames takes a config, with --cfg-options and --table alone.")
        from zoo.experiments.external_frames import score_frames

        with use_device(device):
            model, rows = frames, score_frames(ref, Path(frames), options)
        if not rows:
            text = f"{frames} has a folder for each test item. From the images in its 'seen', draw "
            return CommandResult([], [f"{text}those in 'drawn'; then repeat this command."])
    elif landmarks and without_labels:
        raise UsageError("--landmarks serves scores of keypoints, not --without-labels.")
    else:
        with use_device(device):
            rows = score(
                model, config, data=data, options=options, without_labels=without_labels,
                protocols=protocol, landmarks=landmarks, launcher=launcher,
            )  # fmt: skip
        if not rows:  # one of several processes
            notice("The first process has the scores.")
            return CommandResult(None, [])
    lines = _lines(table, {model: rows}) if table else []
    return CommandResult(rows, [*written(rows).splitlines(), *lines])


def _lines(name: str, scores: Mapping[str, Any]) -> list[str]:
    lines = []
    for title, rows in paper_tables(name, scores).items():
        lines += ["", title, *aligned(rows)]
    if scores:
        lines.append("The last row belongs there only if its data are those of the table.")
    return lines
