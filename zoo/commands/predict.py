"""Find landmarks in images, folders and videos.

Results are NAME_landmarks.csv, with a row per frame and pixels of the original,
and drawings. Repeat the command after an interruption: what was found in a
video is kept. Formats of other programs, several at a time:

  tidy       CSV with a row per point        dlc      DeepLabCut's CSV
  coco       COCO keypoints                  dlc-h5   DeepLabCut's HDF5
  npz        NumPy                           slp      SLEAP
  nwb        Neurodata Without Borders       sleap-h5 SLEAP's analysis file
"""

from __future__ import annotations

import argparse
from typing import Any

from zoo.cli.output import DEVICE, LAUNCHER, REF, CommandResult, notice
from zoo.errors import OK, PARTIAL


def arguments(parser: argparse.ArgumentParser) -> None:
    """Declare what follows the command."""
    parser.add_argument("ref", metavar="REF", help=REF)
    parser.add_argument(
        "inputs", nargs="+", metavar="INPUT", help="image, folder, video, or prepared set"
    )
    parser.add_argument("--out", required=True, metavar="DIR", help="folder for the results")
    parser.add_argument(
        "--crop",
        action="store_true",
        help="first cut out what moves in each recording, for a model that learned from such crops",
    )
    parser.add_argument(
        "--format", action="extend", nargs="+", default=[], dest="formats", metavar="FORMAT"
    )
    parser.add_argument(
        "--smooth", type=int, default=0, metavar="N", help="median over N frames of a video"
    )
    parser.add_argument(
        "--min-score",
        type=float,
        default=0.0,
        dest="sure",
        metavar="S",
        help="leave out points with a lower score",
    )
    parser.add_argument(
        "--no-video", action="store_false", dest="video", help="do not draw on videos"
    )
    parser.add_argument(
        "--amp", action="store_true", help="compute in bfloat16, on devices that are faster in it"
    )
    parser.add_argument("--batch-size", type=int, default=16, metavar="N")
    parser.add_argument("--launcher", **LAUNCHER)
    parser.add_argument("--device", **DEVICE)


def run(device: str | None = None, **options: Any) -> CommandResult:
    """Answer the command."""
    notice("importing torch ...", passing=True)
    from registry.runtime.device import use_device
    from zoo.inference.predict import predict

    done = []
    with use_device(device):
        for one in predict(**options):
            text = f"{one.table}: {one.frames} frames, {one.landmarks} landmarks"
            if one.absent:
                text += f"; {one.absent} frames are empty, since nobody was seen there"
            if one.smoothed is not None:
                text += f"; smoothing moved them by {one.smoothed:.2g} pixels"
            notice(text)
            done.append(one)
    partial = any(one.frames < one.stated for one in done)
    return CommandResult(done, (), PARTIAL if partial else OK)
