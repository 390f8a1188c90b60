"""Learn your own keypoints from a few labelled frames.

  keypoint-zoo prepare video clip.mp4 --out data/mouse
  keypoint-zoo annotate data/mouse --points nose,left_ear,right_ear,tail
  keypoint-zoo fit data/mouse --out work_dirs/mouse
  keypoint-zoo predict work_dirs/mouse clip.mp4 --out results

Trains a model that finds the animals in a frame, and your keypoints on each.
For a video with masks of one subject, that is one fast network, which also
gives the mask. Other data get an ensemble with DINOv2-small. Pretrained
networks are downloaded once (103 MB).
At the end, it says what error to expect, measured on labels that it kept out of
training, lists labels that may be wrong, and says if legs seem exchanged.
In a video, one labelled frame is enough to begin with. With fewer than four,
it states no error, and names the frame that is best labelled next.

--out holds a usable model after the first minutes, and then the best so far.
Ctrl-C keeps it. Repeat the command to resume, also after moving DATA and
--out, or repeat it with more --minutes to train further. It runs a process on
each core or visible GPU, up to four cores; --device cuda:N uses one GPU.

For training, images are rotated in any direction unless the labels and masks
show an upright subject; --cfg-options rotation=180, or 15, overrides this.
The configs named_student and named_ensemble_v2 list the models' parts. Replace
one in a copy of such a file (--config). Options never change the recipe: choose
the ensemble with --config named_ensemble_v2 to give it its own options.
"""

import math
import os
from collections.abc import Sequence
from typing import TYPE_CHECKING, Any

from zoo.cli.output import CommandResult, add_out_folder, add_shared, format_table, notice
from zoo.cli.parser import Parser

if TYPE_CHECKING:
    from zoo.tracking.fewshot.evaluation.report import FitResult

MAX_LISTED_SUSPECTS = 5


def arguments(parser: Parser) -> None:
    """Add the command's arguments."""
    parser.add("DATA", "dataset made by `keypoint-zoo prepare`")
    parser.add(
        "--labels FILE",
        "keypoints of some of its frames, in any format of labels or results; default: "
        "DATA/points.csv, or else those in the dataset",
    )
    parser.add(
        "--init REF",
        "continue from a model of `fit`, also if keypoints were added, renamed or removed",
    )
    add_out_folder(parser, "work_dirs/named")
    parser.add(
        "--minutes N",
        "train for this long in all; default: by the number of labels and the device",
        type=float,
    )
    parser.add("--plan FILE", "repeat the steps in the plan.json of another run")
    parser.add(
        "--config FILE",
        "the recipe, which names every part and its training (default: named_student "
        "or named_ensemble_v2, by the data)",
    )
    add_shared(parser, "--cfg-options", "--device", "--precision")


def run(
    data: str, labels: str | None, out: str, cfg_options: Sequence[str], **arguments: Any
) -> CommandResult:
    """Run the command."""
    notice("importing torch ...", passing=True)
    from registry.runtime.shell import predict_command
    from registry.training.runner import Interrupted
    from zoo.tracking.fewshot.fit import fit

    try:
        result = fit(data, out, labels=labels, options=cfg_options, **arguments)
    except (Interrupted, KeyboardInterrupt) as stop:
        has_model = os.path.isfile(os.path.join(out, "last.pth"))
        kept = f" The best model so far is in {out}." if has_model else ""
        if not isinstance(stop, Interrupted):
            raise KeyboardInterrupt(f"interrupted; the same command continues.{kept}") from None
        document = {"checkpoint": os.path.normpath(stop.checkpoint)}
        message = f"Stopped. The same command continues.{kept}"
        return CommandResult(document, [message], 128 + stop.signal)
    inputs = [data, *(["--labels", labels] if labels else [])]
    lines = [
        *(_describe_errors(result) if result.num_held_out else _describe_untested(result)),
        *_describe_models(result, out),
        *_describe_next_frame(result, inputs),
        *_describe_suspects(result, inputs, out),
        *_advise(result, out),
        f"next: {predict_command(result.folder)}",
    ]
    return CommandResult(result, lines)


def _describe_untested(result: FitResult) -> list[str]:
    from zoo.tracking.training.labels.label_table import MIN_LABELLED_FRAMES

    lines = [
        f"The model's error is unknown: a test needs {MIN_LABELLED_FRAMES} labelled frames, and "
        f"you have {result.num_labelled_frames}. Watch the video of predict before you trust it."
    ]
    if "small" in result.method_errors:
        lines.append(f"{result.folder / 'small'} holds a faster model, without the backbone.")
    return lines


def _describe_next_frame(result: FitResult, data: Sequence[str]) -> list[str]:
    from registry.runtime import shell

    lines, reason = [], "the model is unsure"
    if result.exchanged_keypoints:
        pairs = "; ".join(" and ".join(pair) for pair in result.exchanged_keypoints)
        lines = ["", f"Partner limbs seem to be exchanged after they cross. It shows in {pairs}."]
        reason = "they seem to be on the wrong limbs"
    if result.next_frame is None:
        return lines
    return [
        *lines,
        f"Label the frame {result.next_frame} next, in which {reason}. To open it:",
        f"  keypoint-zoo annotate {shell.join([*data, '--model', str(result.folder)])}",
    ]


def _describe_errors(result: FitResult) -> list[str]:
    rows = [["keypoint", "expected error, pixels"]]
    for name, error in zip(result.keypoint_names.tolist(), result.keypoint_errors_px):
        rows.append(
            [name, "not learned: outside the crops" if math.isnan(error) else f"{error:.1f}"]
        )
    low, high = result.confidence_interval
    lines = [
        *format_table(rows),
        "",
        f"On average, expect an error of {result.expected_error:.1f} % of the crop's width "
        f"(95 % interval: {low:.1f} to {high:.1f} %).",
        "This holds for new recordings, since whole recordings were held out for the test. Expect "
        "less in those that you have labelled."
        if result.held_out == "recordings"
        else "This holds for the recordings that you have labelled. In others it can be twice as "
        "large. To test on new ones, label several, each prepared from its own video or folder.",
        f"Tests that learned from part of your {result.num_labelled_frames} labelled frames had "
        f"{result.cross_validation_error:.1f} % on the rest.",
    ]
    if result.tests_from_scratch:
        lines.append(
            "These tests began from scratch, since the model of --init has learned nearly all the "
            "labels. The true error may be much lower."
        )
    if result.best_baseline is not None:
        method, error = result.best_baseline
        lines.append(f"For comparison, the best simple method ({method}) has {error:.1f} %.")
        if error < result.cross_validation_error:
            lines.append("The model is worse than that, so do not use it yet. Train it for longer.")
    if result.num_missed:
        lines += [
            f"In a test with half of the labels, {result.num_missed} of {result.num_held_out} "
            "animals were not found.",
            "If predict misses animals too, train for longer or label more frames.",
        ]
    return lines


def _describe_models(result: FitResult, out: str) -> list[str]:
    if len(result.crops_per_second) < 2:
        return []
    rows = [["model", "expected error, %", "speed here, crops per second"]]
    for method, speed in result.crops_per_second.items():
        folder = out if method == "heatmaps" else os.path.join(out, method)
        error = result.method_errors[method]
        rows.append([folder, f"{error:.2f}", f"{speed:.{1 if speed < 10 else 0}f}"])
    return ["", *format_table(rows)]


def _describe_suspects(result: FitResult, data: Sequence[str], out: str) -> list[str]:
    from registry.runtime import shell
    from zoo.tracking.training.labels.suspect_labels import SUSPECTS_FILE

    if not result.suspect_labels:
        return []
    return [
        "",
        f"Labels that may be wrong ({len(result.suspect_labels)}, listed in "
        f"{os.path.join(out, SUSPECTS_FILE)}):",
        *(f"  {suspect}" for suspect in result.suspect_labels[:MAX_LISTED_SUSPECTS]),
        f"Check them with: keypoint-zoo annotate {shell.join([*data, '--model', out])}",
    ]


def _advise(result: FitResult, out: str) -> list[str]:
    from zoo.tracking.fewshot.evaluation.conclusion import CURVE_FILE

    if not result.learning_curve:
        return []
    advice = "More labels should help more than longer training."
    if result.limited_by == "minutes":
        minutes = math.ceil(3 * result.learning_curve[-1].minutes)
        advice = f"Longer training should help: repeat the command with --minutes {minutes}."
    return [
        "",
        advice,
        f"With twice the labels, expect about {result.error_with_twice_the_labels:.1f} %. "
        f"{os.path.join(out, CURVE_FILE)} shows how the error fell.",
    ]
