"""Place keypoints on frames of a prepared dataset, in your browser.

  keypoint-zoo annotate data/mouse --points nose,left_ear,right_ear,tail

The page proposes frames that differ from each other, of recordings without
labels first. Click on each body part, and leave a point empty only if it is
hidden. Every click is saved to DATA/points.csv, in DeepLabCut's layout and in
pixels of the recording. After the first frame, the page suggests points with
the network DINOv2-small, which is downloaded once (88 MB).

Press E to mark a frame that shows no animal; the marks go to DATA/empty.json.
You can add, rename and remove points in the page. To label several animals in
a frame, prepare the set with `--set autocrop=false`.

With --model, a model from `keypoint-zoo fit` suggests the points. The labels
that `fit` found suspect come first, and then the recordings in which the model
scores too low. A model trained without labels shows its landmarks, to click on.

  keypoint-zoo annotate results/clip_landmarks.csv

Given a result of `keypoint-zoo predict` with several individuals, the page
lists the moments of doubtful identity, and swaps two individuals from a frame
onwards. Every swap is saved to all result files of that recording.

  keypoint-zoo annotate clip.mp4 --regions rig.yaml

Given a recording and --regions, the page lets you draw regions, such as the
arenas under one camera. It saves them to that file, for `predict --regions`.

No image or label leaves this machine. Press Ctrl-C when you have finished.
"""

from __future__ import annotations

import argparse
import itertools
from contextlib import closing
from functools import partial
from pathlib import Path

from zoo.cli.output import DEVICE_OPTION, CommandResult, UsageError, notice


def arguments(parser: argparse.ArgumentParser) -> None:
    """Add the command's arguments."""
    parser.add_argument(
        "data",
        metavar="DATA",
        help="dataset made by `keypoint-zoo prepare`, or NAME_landmarks.csv of `predict`; "
        "with --regions, a recording",
    )
    parser.add_argument(
        "--points",
        default="",
        metavar="A,B,...",
        help="names of the body parts, with commas and no spaces between them; not needed if "
        "some are already placed",
    )
    parser.add_argument(
        "--labels",
        metavar="FILE",
        help="import labels or results of any format; labelled frames are not changed",
    )
    parser.add_argument("--model", metavar="REF", help="show the predictions of this model")
    parser.add_argument(
        "--frames",
        type=int,
        default=10,
        metavar="N",
        help="number of frames to propose (default: 10)",
    )
    parser.add_argument(
        "--video", metavar="PATH", help="the video or folder of a result, if it has been moved"
    )
    parser.add_argument(
        "--regions", metavar="FILE", help="draw regions on a recording, and save them to this file"
    )
    parser.add_argument(
        "--port", type=int, default=0, help="port of the page; default: any free port"
    )
    parser.add_argument(
        "--no-browser", action="store_true", help="only print the address of the page"
    )
    parser.add_argument("--device", **DEVICE_OPTION)


def run(
    data: str,
    points: str,
    labels: str | None,
    model: str | None,
    frames: int,
    port: int,
    no_browser: bool,
    device: str | None = None,
    video: str | None = None,
    regions: str | None = None,
) -> CommandResult:
    """Run the command."""
    if regions is not None:
        if points or labels or model or video:
            raise UsageError(
                "--regions only draws regions. Leave out --points, --labels, --model and --video."
            )
        return _draw_regions(data, regions, port, no_browser)
    if Path(data).suffix.lower() == ".csv" and not Path(data).is_dir():
        if points or labels or model:
            raise UsageError(
                f"--points, --labels and --model are for a dataset, and '{data}' is a table. Leave "
                "them out, or give the folder that `keypoint-zoo prepare` made."
            )
        return _proofread(data, video, port, no_browser)
    if video is not None:
        raise UsageError("--video is for a result of predict, NAME_landmarks.csv. Leave it out.")
    from registry.limits import MAX_PROPOSED_FRAMES, refuse_above
    from registry.runtime.device import use_device
    from registry.wording import format_count
    from zoo.annotate.session import PAGE, AnnotationSession
    from zoo.annotate.suggestions import load_pretrained_features
    from zoo.cli.web_server import create_server, run_server
    from zoo.fewshot.labels.empty_frames import EMPTY_FILE
    from zoo.fewshot.labels.label_table import check_prepared
    from zoo.models.load import best_device

    refuse_above(MAX_PROPOSED_FRAMES, frames, "--frames", "proposed frames")
    check_prepared(data)
    names = [name.strip() for name in points.split(",") if name.strip()]
    with use_device(device):
        load_features = partial(load_pretrained_features, best_device())
        session = AnnotationSession(data, names, frames, model, labels, load_features)
    with closing(session):
        server = create_server(PAGE, session.handle_request, port)
        notice(f"Label in your browser, at this address. Every click is saved to {session.file}.")
        run_server(server, browser=not no_browser)
    count = len(session.points)
    lines = [
        f"{session.file}: {count} {'frame has' if count == 1 else 'frames have'} points",
        *(f"{file}: the labels of a removed point" for file in session.backups),
    ]
    if session.empty:
        lines.insert(
            1,
            f"{Path(data, EMPTY_FILE)}: {format_count(len(session.empty), 'frame')} "
            "marked as empty",
        )
    if session.unchecked:
        lacking = ", ".join(sorted(set().union(*session.unchecked.values())))
        lines.append(
            f"{len(session.unchecked)} labelled frames lack {lacking}, which fit would learn as "
            "hidden there. Run annotate again to place it."
        )
    if count:
        lines.append(f"next: {_fit_command(data, model)}")
    document = {"file": session.file, "frames": count, "points": session.names}
    return CommandResult({**document, "empty": len(session.empty)}, lines)


def _fit_command(data: str, model: str | None) -> str:
    """Return the command that trains on a set, continuing from ``model`` if ``fit`` made that."""
    from registry.runtime import shell
    from zoo.fewshot.fit import LOG_FILE

    # fit refuses a folder whose model has learned from other labels
    first = f"work_dirs/{Path(data).resolve().name}"
    folders = itertools.chain([first], (f"{first}_{n}" for n in itertools.count(2)))
    out = next(folder for folder in folders if not Path(folder).exists())
    init = ["--init", model] if model and Path(model, LOG_FILE).is_file() else []
    return f"keypoint-zoo fit {shell.join([data, *init, '--out', out])}"


def _draw_regions(recording: str, file: str, port: int, no_browser: bool) -> CommandResult:
    from registry.runtime import shell
    from zoo.annotate.regions import PAGE, RegionSession
    from zoo.cli.web_server import create_server, run_server

    with closing(RegionSession(recording, file)) as session:
        run_server(create_server(PAGE, session.handle_request, port), browser=not no_browser)
    names = [region.name for region in session.regions.regions] if session.regions else []
    lines = [f"{file}: {', '.join(names)}" if names else "no region was saved"]
    if names:
        words = shell.join([recording, "--regions", file, "--out", "results"])
        lines.append(f"next: keypoint-zoo predict MODEL {words}")
    return CommandResult({"file": session.file, "regions": names}, lines)


def _proofread(table: str, video: str | None, port: int, no_browser: bool) -> CommandResult:
    from zoo.annotate.proofreading import PAGE, ProofreadingSession
    from zoo.cli.web_server import create_server, run_server

    with closing(ProofreadingSession(table, video)) as session:
        run_server(create_server(PAGE, session.handle_request, port), browser=not no_browser)
    results, count = session.results, len(session.swaps)
    lines = [f"{results.table}: {count} {'swap' if count == 1 else 'swaps'} saved"]
    if overlay := results.redraw_overlay():
        lines.append(f"{overlay}: drawn again")
    outdated = results.list_unmanaged() if count else []
    lines += (f"{path} is outdated: it has the identities before the swaps" for path in outdated)
    return CommandResult({"file": results.table, "swaps": count, "outdated": outdated}, lines)
