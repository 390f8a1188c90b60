"""Score a model against its baselines, or predictions on labels.

`evaluate MODEL` scores a model on the test data of its own config. --data takes
those of another config. --protocol scores it as other configs do: by one metric
(imm_bbc:accuracy), by all metrics of a config (imm_bbc), or in every way that
the shipped configs score such data (all).

`evaluate CONFIG MODEL` takes the data and metrics from CONFIG, which must
describe that model.

`evaluate MODEL --table keypointgan:1` puts the scores below that table of a
paper. Without MODEL, it shows the table and the configs of its rows.

`evaluate TABLE --labels FILE` scores a result of predict against labels, with
any number of animals per frame: OKS mAP, recall, precision, error and identity
switches.

`evaluate ANIMATION --clip CLIP` scores a result of animate against the clip
that it should equal: L1, the average keypoint distance (AKD) and the missing
keypoint rate (MKR), each beside the unmoved picture.

`evaluate CONFIG --predictions DIR` scores images that another program
generated. The first call writes that program's inputs to DIR, and the second
scores its outputs there.
"""

from collections.abc import Mapping, Sequence
from typing import Any

from zoo.cli.output import (
    REF_HELP,
    CommandResult,
    UsageError,
    add_shared,
    format_table,
    notice,
    refuse_options,
    terminal_width,
)
from zoo.cli.parser import Parser
from zoo.reports.paper_tables import paper_tables


def arguments(parser: Parser) -> None:
    """Add the command's arguments."""
    parser.add(
        "[REF]",
        f"{REF_HELP}; or a config, before its model; or predicted keypoints, with --labels; "
        "or an animation, with --clip",
    )
    parser.add("[MODEL]", "the model, if REF is a config")
    parser.add("--checkpoint REF", "another way to give MODEL")
    parser.add("--data DATA", "a prepared set with labels; or a config, whose data are used")
    parser.add("--without-labels", "compute label-free scores, which also work on training images")
    parser.add(
        "--protocol CONFIG[:METRIC] ...",
        "score as this config does, or with every applicable protocol (all)",
    )
    parser.add(
        "--landmark-cache DIR", "store each image's landmarks here, for other metrics or to resume"
    )
    parser.add("--predictions DIR", "score the generated images here; REF is a config")
    parser.add("--labels FILE", "score the keypoints in the file REF against these")
    parser.add(
        "--sigmas SIGMA ...",
        "tolerances of OKS: one for all, or one per labelled keypoint; default: COCO's for "
        "its keypoints, else 0.1",
        action="store",
        default=None,
        type=float,
    )
    parser.add("--clip CLIP", "score the animation REF against this")
    parser.add("--picture FILE", "the animated image; default: the first frame of --clip")
    parser.add(
        "--judge MODEL",
        "finds named points for --clip; default: named-person-v2; faces: keypointgan-faces",
    )
    parser.add("--table PAPER:N", "also print this table of a paper")
    add_shared(parser, "--cfg-options")
    parser.add("--json [FILE]", "print one JSON document, or write it to FILE", const=True)
    add_shared(parser, "--launcher", "--device")


def run(
    ref: str | None,
    model: str | None,
    checkpoint: str | None,
    table: str | None,
    cfg_options: Sequence[str],
    **arguments: Any,
) -> CommandResult:
    """Run the command."""
    if model and checkpoint:
        raise UsageError(f"there are two models, '{model}' and '{checkpoint}'. Give one.")
    checkpoint = checkpoint or model
    labels, sigmas, predictions = (arguments[key] for key in ("labels", "sigmas", "predictions"))
    if (labels is not None and (ref is None or table)) or (sigmas and ref is None):
        raise UsageError(
            "--labels takes a file of predicted keypoints, with --sigmas and --json alone: "
            "keypoint-zoo evaluate NAME_landmarks.csv --labels FILE."
        )
    if ref is None:
        if table is None:
            raise UsageError("Give a model, or a table of a paper: --table keypointgan:1.")
        del arguments["launcher"]  # its default would count as given
        reason = "without a model, --table only prints a paper's scores"
        refuse_options(reason, model=checkpoint, cfg_options=cfg_options, **arguments)
        return CommandResult(paper_tables(table, {}), _format_paper_table(table, {}))
    notice("importing torch ...", passing=True)
    from registry.config.options import parse_options
    from zoo.dispatch.evaluate import evaluate

    config, options = ref if checkpoint else None, parse_options(cfg_options)
    scores = evaluate(checkpoint or ref, config=config, options=options, **arguments)
    if not scores and predictions:
        text = (
            f"{predictions} has a folder for each test item. From the images in its 'seen', "
            "generate those in 'drawn'; then repeat this command."
        )
        return CommandResult([], [text])
    if not scores:  # one of several processes
        notice("The first process has the scores.")
        return CommandResult(None, [])
    lines = scores.format(terminal_width()).splitlines()
    if table:
        lines += _format_paper_table(table, {predictions or checkpoint or ref: scores})
    return CommandResult(scores, lines)


def _format_paper_table(name: str, scores: Mapping[str, Any]) -> list[str]:
    lines = []
    for title, rows in paper_tables(name, scores).items():
        lines += ["", title, *format_table(rows)]
    if scores:
        lines.append("The last row belongs there only if its data are those of the table.")
    return lines
