"""Find a model's keypoints in images, folders and videos.

  keypoint-zoo predict work_dirs/mouse clip.mp4 --out results

For clip.mp4, it writes clip_landmarks.csv, with a row per frame and positions
in pixels, and clip_landmarks.mp4, an overlay of the points on the video. There,
a point with a score below 0.3 is a ring without limbs. Repeat the command after
an interruption: a video resumes where it stopped.

A model from `keypoint-zoo fit` finds and tracks its animals, lists moments of
doubtful identity, and says which recordings need labels. For several
recordings, DIR/predict_summary.tsv lists them, the worst first.

--format writes further files, several at a time. Their times are the
recording's own; give --fps for inputs that have none.

  tidy       CSV, a row per point and time   dlc      DeepLabCut's CSV
  coco       COCO keypoints                  dlc-h5   DeepLabCut's HDF5
  npz        NumPy                           slp      SLEAP
  nwb        Neurodata Without Borders       sleap-h5 SLEAP's analysis file

For DeepLabCut, SimBA and keypoint-MoSeq, use the folder DIR/dlc or DIR/dlc-h5.
"""

import argparse
import contextlib
import re
from collections.abc import Iterator
from pathlib import Path
from typing import Any

from zoo.cli.output import REF_HELP, CommandResult, add_shared, notice
from zoo.cli.parser import Parser
from zoo.errors import OK, PARTIAL, AmbiguousReferenceError, UnknownEntryError
from zoo.formatting import to_json


def arguments(parser: Parser) -> None:
    """Add the command's arguments."""
    parser.add("REF", f"the model: {REF_HELP}")
    parser.add("INPUT ...", "image, folder, video, or prepared set", dest="inputs")
    parser.add("--out DIR", "folder for the results", required=True)
    add_shared(parser, "--crop", "--finder", "--subject")
    parser.add(
        "--individuals N",
        "the most animals that a frame shows, if you know it",
        type=int,
        dest="num_individuals",
    )
    parser.add(
        "--identities FILE",
        "labels that name the individuals in some frames; the tracks then follow them, and "
        "bear these names",
    )
    parser.add(
        "--regions FILE",
        "track only in these regions, such as arenas, and measure these zones; draw "
        "them with `keypoint-zoo annotate VIDEO --regions FILE`",
    )
    parser.add(
        "--frames START:STOP[:STEP]",
        "predict only these frames, counted from 0 and without STOP, as in 300:900, 300: "
        "or ::5 for every fifth",
        type=_parse_frames,
    )
    parser.add(
        "--flow-interval N",
        "run a slow model on every Nth frame of a video, and between them only where optical "
        "flow cannot carry the points; 1 is every frame; default: the model's own",
        type=int,
    )
    parser.add("--format FORMAT ...", "also write these formats, listed above", dest="formats")
    parser.add("--masks", "also write NAME_masks, with a PNG file for each frame")
    parser.add(
        "--cutout",
        "also write NAME_cutout, the subject on a transparent background; default: webm",
        nargs="?",
        const="webm",
        choices=("webm", "mov", "png"),
    )
    parser.add(
        "--fps RATE",
        "frames per second of inputs without timestamps: folders, TIFF stacks, raw streams",
        type=float,
    )
    parser.add("--smooth N", "median over N frames of a video", type=int, default=0)
    parser.add(
        "--fill-gaps N",
        "interpolate points that are missing for up to N frames, and mark them",
        type=int,
        default=0,
    )
    parser.add("--min-score S", "leave out points with a lower score", type=float, default=0.0)
    parser.add("--no-video", "write no overlay videos", action="store_false", dest="video")
    parser.add("--amp", "compute in bfloat16, on devices that support it natively")
    add_shared(parser, "--batch-size", default=16)
    add_shared(parser, "--launcher", "--device", "--precision")


def _parse_frames(text: str) -> slice:
    if not re.fullmatch(r"[0-9]*:[0-9]*(:[0-9]*)?", text.strip()):
        raise argparse.ArgumentTypeError(
            f"'{text}' is not START:STOP or START:STOP:STEP. Give numbers of frames, as in 300:900"
        )
    return slice(*(int(number) if number else None for number in text.strip().split(":")))


def run(device: str | None = None, **options: Any) -> CommandResult:
    """Run the command."""
    notice("importing torch ...", passing=True)
    from registry.findings import collect_findings
    from registry.runtime import shell
    from registry.runtime.device import use_device
    from registry.runtime.precision import EXACT, describe_precisions
    from registry.wording import format_count, list_some
    from zoo.tracking.inference.predict_files import predict_to_files

    results, left_out = [], dict[str, Exception]()
    documents = []
    with use_device(device), _explain_wrong_model(options["ref"]), collect_findings() as findings:
        for result in predict_to_files(**options, on_error=left_out.__setitem__):
            summary = f"{result.table}: {format_count(result.frames, 'frame')}"
            summary += f", {format_count(result.landmarks, 'landmark')}"
            if result.individuals > 1:
                summary += f", {result.individuals} individuals"
            if result.doubtful:
                doubt = "of doubt" if result.individuals == 1 else "of doubtful identity"
                summary += f"; {format_count(result.doubtful, 'moment')} {doubt}"
            if result.absent:
                summary += f"; no subject was detected in {format_count(result.absent, 'frame')}"
            if result.smoothed is not None:
                summary += f"; smoothing moved them by {result.smoothed:.2g} pixels"
            if result.filled:
                summary += f"; {result.filled} points are interpolated"
            notice(summary)
            if result.files:
                notice(f"in other formats: {', '.join(map(str, result.files))}")
            if result.zones:
                notice(f"time, entries and distance by zone: {result.zones}")
            results.append(result)
            documents.append(to_json(result) | {"findings": [each.to_dict() for each in findings]})
            findings.clear()
    # A result in float32 is exact, so only --json tells its reasons.
    for networks in dict.fromkeys(each.networks for each in results if each.precision != EXACT):
        notice(*describe_precisions(networks))
    if overlays := [path for result in results for path in result.drawn]:
        notice(f"look at the points: {list_some(overlays, 1)}")
    if results:
        most_doubtful = max(results, key=lambda result: result.doubtful).table
        notice(f"to correct them: keypoint-zoo annotate {shell.quote(str(most_doubtful))}")
    if results and results[-1].summary:
        notice(f"all recordings, the worst first: {results[-1].summary}")
    if left_out:
        notice(f"without results, for the reasons above: {', '.join(left_out)}")
    has_damaged_input = left_out or any(result.frames < result.stated for result in results)
    return CommandResult(documents, (), PARTIAL if has_damaged_input else OK)


@contextlib.contextmanager
def _explain_wrong_model(ref: str) -> Iterator[None]:
    """Replace the list of all ways to name a model, if it is plain what was given instead."""
    try:
        yield
    except (AmbiguousReferenceError, UnknownEntryError) as error:
        if (message := _describe_wrong_model(ref)) is None:
            raise
        raise type(error)(message) from None


def _describe_wrong_model(ref: str) -> str | None:
    from components.data.media.files import IMAGE_SUFFIXES, VIDEO_SUFFIXES
    from components.data.store.database import is_prepared
    from zoo.tracking.fewshot.fit import LOG_FILE

    path = Path(ref)
    if path.suffix.lower() in (*IMAGE_SUFFIXES, *VIDEO_SUFFIXES):
        return f"'{ref}' is not a model. Give the model first, and then the videos or images."
    if is_prepared(path):
        return f"'{ref}' is a prepared set, not a model. Give the folder that fit or train wrote."
    if (path / LOG_FILE).is_file() and not (path / "last.pth").is_file():
        return f"'{ref}' has no model yet. Wait for fit, or repeat its command if it has stopped."
    if not path.exists() and (runs := sorted(path.parent.glob("*/last.pth"))) and path.parent.name:
        names = ", ".join(run.parent.name for run in runs)
        return f"there is no '{ref}'. The models in '{path.parent}' are: {names}."
    return None
