"""Learn your own keypoints from a few labelled frames.

  keypoint-zoo prepare video clip.mp4 --out data/mouse
  keypoint-zoo annotate data/mouse --points nose,left_ear,right_ear,tail
  keypoint-zoo name data/mouse --out work_dirs/mouse
  keypoint-zoo predict work_dirs/mouse clip.mp4 --crop --out results

It trains named_frames four times: without each third of the labelled frames,
to tell how far its points will be from where you would put them, and on all of
them. As it learns, pictures are turned in any direction, unless the labelled
frames show that up is always up; --cfg-options rotation=180, or 15, decides it.
Repeat the command after an interruption: finished trainings are kept.
"""

from __future__ import annotations

import argparse
from collections.abc import Sequence

from zoo.cli.output import DEVICE, CommandResult, format_table, notice


def arguments(parser: argparse.ArgumentParser) -> None:
    """Declare what follows the command."""
    parser.add_argument("data", metavar="DATA", help="set made by `keypoint-zoo prepare`")
    parser.add_argument(
        "--labels",
        metavar="FILE",
        help="keypoints of some of its frames, also from DeepLabCut, SLEAP or COCO; default: "
        "DATA/points.csv, or else those in the set",
    )
    parser.add_argument(
        "--model",
        metavar="REF",
        help="a model trained without labels: also try a ridge regression on its landmarks",
    )
    parser.add_argument("--out", metavar="DIR", default="work_dirs/named", help="(%(default)s)")
    parser.add_argument(
        "--cfg-options", action="extend", nargs="+", default=[], metavar="KEY=VALUE"
    )
    parser.add_argument("--device", **DEVICE)


def run(
    data: str,
    labels: str | None,
    model: str | None,
    out: str,
    cfg_options: Sequence[str],
    device: str | None = None,
) -> CommandResult:
    """Answer the command."""
    notice("importing torch ...", passing=True)
    from registry.data.out_of_distribution import predict_command
    from registry.runtime.device import use_device
    from registry.training.runner import Interrupted
    from zoo.fewshot.fit import fit

    try:
        with use_device(device):
            found = fit(data, out, labels=labels, model=model, options=cfg_options)
    except Interrupted as stop:
        said = "Stopped. The same command continues."
        return CommandResult({"checkpoint": stop.checkpoint}, [said], 128 + stop.signal)
    rows = [["keypoint", "expected error, pixels"]]
    rows += [[name, f"{error:.1f}"] for name, error in zip(found.names, found.error)]
    simple = ""
    if found.simple is not None:
        method, error = found.simple
        simple = f"; without a network, by {method.replace('_', ' ')}: {error:.1f} %"
    both = ", ".join(f"{method} {error:.1f} %" for method, error in found.methods.items())
    low, high = found.interval
    lines = [
        *format_table(rows),
        "",
        f"{found.share:.1f} % of the crop's side on average (95 % interval {low:.1f} to "
        f"{high:.1f}), from {found.frames} frames; with ten more, about {found.with_more:.1f} %",
        f"measured with two thirds of the labels: {found.measured:.1f} %{simple}",
        *([f"the better of two methods: {both}"] if model else []),
        f"next: {predict_command(found.folder, found.folder / 'usual.json')}",
    ]
    return CommandResult(found, lines)
