"""Learn your own keypoints from a few labelled frames.

  keypoint-zoo prepare video clip.mp4 --out data/mouse
  keypoint-zoo annotate data/mouse --points nose,left_ear,right_ear,tail
  keypoint-zoo fit data/mouse --out work_dirs/mouse
  keypoint-zoo predict work_dirs/mouse clip.mp4 --out results

Learns to find the animals in whole frames, unless one fills them. Then
trains the config named_frames and a head on DINOv2-small (88 MB, downloaded
once; without it, from scratch), on the labels and then on the unlabelled
frames. Cross-validation chooses how to combine them, calibrates the scores and
estimates the error. Labels that it contradicts are listed, for `annotate
--model` to open. Images are augmented with any rotation unless the labels
show an upright subject; --cfg-options rotation=180, or 15, overrides this.
The recipe named_ensemble lists the parts. Replace one in a copy of that file
(--config), or with an option such as model.prior=none.
Repeat the command to resume after an interruption, also after moving DATA and
--out.
"""

from __future__ import annotations

import argparse
import math
import os
from collections.abc import Sequence

from zoo.cli.output import CFG_OPTIONS, DEVICE_OPTION, CommandResult, format_table, notice

MAX_LISTED_SUSPECTS = 5


def arguments(parser: argparse.ArgumentParser) -> None:
    """Add the command's arguments."""
    parser.add_argument("data", metavar="DATA", help="dataset made by `keypoint-zoo prepare`")
    parser.add_argument(
        "--labels",
        metavar="FILE",
        help="keypoints of some of its frames, also from DeepLabCut, SLEAP or COCO; default: "
        "DATA/points.csv, or else those in the dataset",
    )
    parser.add_argument(
        "--model",
        metavar="REF",
        help="a model trained without labels: also try a ridge regression on its landmarks",
    )
    parser.add_argument(
        "--init",
        metavar="REF",
        help="continue from a model of `fit`, also if keypoints were added, renamed or removed",
    )
    parser.add_argument(
        "--out",
        metavar="DIR",
        default="work_dirs/named",
        help="output folder (default: %(default)s)",
    )
    parser.add_argument(
        "--config",
        metavar="FILE",
        help="the recipe, which names every part and its training (default: named_ensemble)",
    )
    parser.add_argument("--cfg-options", **CFG_OPTIONS)
    parser.add_argument("--device", **DEVICE_OPTION)


def run(
    data: str,
    labels: str | None,
    model: str | None,
    out: str,
    cfg_options: Sequence[str],
    device: str | None = None,
    init: str | None = None,
    config: str | None = None,
) -> CommandResult:
    """Run the command."""
    notice("importing torch ...", passing=True)
    from components.data.store.suspect_labels import SUSPECTS_FILE
    from registry.data.out_of_distribution import predict_command
    from registry.runtime import shell
    from registry.training.runner import Interrupted
    from zoo._compat.fit_outputs import released_fields
    from zoo.fewshot.fit import fit

    try:
        result = fit(
            data,
            out,
            labels=labels,
            model=model,
            init=init,
            options=cfg_options,
            device=device,
            config=config,
        )
    except Interrupted as stop:
        message = "Stopped. The same command continues."
        document = {"checkpoint": os.path.normpath(stop.checkpoint)}
        return CommandResult(document, [message], 128 + stop.signal)
    rows = [["keypoint", "expected error, pixels"]]
    for name, error in zip(result.keypoint_names.tolist(), result.keypoint_errors_px):
        rows.append(
            [name, "not learned: outside the crops" if math.isnan(error) else f"{error:.1f}"]
        )
    baseline = ""
    if result.best_baseline is not None:
        method, error = result.best_baseline
        baseline = f"; without a network, by {method.replace('_', ' ')}: {error:.1f} %"
    errors = dict(result.method_errors)
    small = []
    if "small" in errors:
        small = [
            "the model uses pretrained features and is slow on a CPU; for long videos there is "
            f"{os.path.join(out, 'small')}, with {errors.pop('small'):.1f} %"
        ]
    methods = ", ".join(f"{method} {error:.1f} %" for method, error in errors.items())
    scope = (
        "this is for new recordings: whole recordings were held out"
        if result.held_out == "recordings"
        else "this is for the labelled recordings, and new ones will be worse; to estimate how "
        "much, label several recordings about equally"
    )
    suspects = [f"  {suspect}" for suspect in result.suspect_labels[:MAX_LISTED_SUSPECTS]]
    if suspects:
        words = [data, *(["--labels", labels] if labels else []), "--model", out]
        suspects = [
            f"labels that the held-out predictions contradict ({len(result.suspect_labels)}, all "
            f"in {os.path.join(out, SUSPECTS_FILE)}):",
            *suspects,
            f"check them: keypoint-zoo annotate {shell.join(words)}",
        ]
    statistics = None if result.has_detector else result.folder / "usual.json"
    low, high = result.confidence_interval
    lines = [
        *format_table(rows),
        "",
        f"{result.expected_error:.1f} % of the crop's side on average (95 % interval {low:.1f} to "
        f"{high:.1f}), from {result.num_labelled_frames} frames; with ten more, about "
        f"{result.error_with_more_labels:.1f} %",
        scope,
        f"measured with part of the labels: {result.cross_validation_error:.1f} %{baseline}",
        *([f"the better of two methods: {methods}"] if model else []),
        *small,
        *suspects,
        f"next: {predict_command(result.folder, statistics)}",
    ]
    added = {key: getattr(result, key) for key in ("held_out", "has_detector", "suspect_labels")}
    return CommandResult({**released_fields(result), **added}, lines)
