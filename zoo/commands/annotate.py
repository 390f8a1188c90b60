"""Place keypoints, correct a result or draw zones, in your browser.

  keypoint-zoo annotate data/mouse --points nose,left_ear,right_ear,tail

The page proposes frames that differ from each other, of recordings without
labels first. Click on each body part, or press X if it is hidden. Every click
is saved to DATA/points.csv, in DeepLabCut's layout and in pixels of the
recording. After the first frame, the page suggests points with the network
DINOv2-small, which is downloaded once (88 MB).

Press E to mark a frame that shows no animal; the marks go to DATA/empty.json.
You can add, rename and remove points in the page. To label several animals in
a frame, prepare the set with `--set autocrop=false`.

With --model, a model from `keypoint-zoo fit` suggests the points. The labels
that `fit` found suspect come first, and then the recordings in which the model
scores too low. A model trained without labels shows its landmarks, to click on.

  keypoint-zoo annotate results/clip_landmarks.csv

Given a result of `keypoint-zoo predict`, the page shows its doubtful frames
first. Drag, hide or add points, or swap two individuals from a frame onwards.
Every change reaches all formats of the result, and outlasts a new `predict`.
At the end, a line tells how to make labels of the corrected frames.

  keypoint-zoo annotate clip.mp4 --regions rig.yaml

Given a recording and --regions, the page lets you draw regions, such as the
arenas under one camera, and zones in them. It saves them to that file, for
`predict --regions`.

No image or label leaves this machine. Press Ctrl-C when you have finished.
"""

import itertools
import os
import zlib
from collections.abc import Callable
from contextlib import closing
from functools import partial
from pathlib import Path
from typing import TYPE_CHECKING, Any

from registry.config.options import format_option
from registry.limits import MAX_PROPOSED_FRAMES, refuse_above
from registry.runtime import shell
from registry.wording import format_count
from zoo.cli.output import CommandResult, UsageError, add_shared, notice, refuse_options
from zoo.cli.parser import Parser

if TYPE_CHECKING:
    from zoo.tracking.results.result_files import ResultFiles

USUAL_PORTS = range(20_000, 30_000)  # below those that systems hand out

Serve = Callable[[Path, Any, Path], None]


def arguments(parser: Parser) -> None:
    """Add the command's arguments."""
    parser.add(
        "DATA",
        "dataset made by `keypoint-zoo prepare`, or a result of `predict`; "
        "with --regions, a recording",
    )
    parser.add(
        "--points A,B,...",
        "names of the body parts, with commas and no spaces between them; not needed if "
        "some are already placed",
        default="",
    )
    parser.add(
        "--labels FILE", "import labels or results of any format; labelled frames are not changed"
    )
    parser.add("--model REF", "show the predictions of this model")
    parser.add(
        "--frames N", "number of frames to propose (default: 10, or up to 50 of a result)", type=int
    )
    parser.add("--video PATH", "the video or folder of a result, if it has been moved")
    parser.add("--regions FILE", "draw regions on a recording, and save them to this file")
    add_shared(parser, "--port", "--no-browser", "--device")


def run(
    data: str,
    points: str,
    labels: str | None,
    model: str | None,
    frames: int | None,
    port: int,
    no_browser: bool,
    device: str | None = None,
    video: str | None = None,
    regions: str | None = None,
) -> CommandResult:
    """Run the command."""
    given = {"points": points, "labels": labels, "model": model, "device": device}
    serve = partial(_serve, port=port, browser=not no_browser)
    if regions is not None:
        refuse_options("--regions only draws regions", **given, frames=frames, video=video)
        return _draw_regions(data, regions, serve)
    if frames is not None and frames < 0:
        raise UsageError(f"--frames must be a number of frames, not {frames}.")
    refuse_above(MAX_PROPOSED_FRAMES, frames or 0, "--frames", "proposed frames")
    if _is_result(Path(data)):
        refuse_options(
            f"'{data}' is a result, and not a set that `keypoint-zoo prepare` made", **given
        )
        return _correct(data, video, frames, serve)
    refuse_options(f"'{data}' is not a result of `keypoint-zoo predict`", video=video)
    from registry.runtime.device import use_device
    from zoo.models.load import best_device
    from zoo.tracking.annotate.serving import PAGE
    from zoo.tracking.annotate.session import AnnotationSession
    from zoo.tracking.annotate.suggestions import load_pretrained_features
    from zoo.tracking.training.labels.label_table import check_prepared
    from zoo.tracking.training.labels.marks import EMPTY_FILE

    check_prepared(data)
    names = [name.strip() for name in points.split(",") if name.strip()]
    with use_device(device):
        load_features = partial(load_pretrained_features, best_device())
        count = 10 if frames is None else frames
        session = AnnotationSession(data, names, count, model, labels, load_features)
    with closing(session):
        notice(f"Label in your browser, at this address. Every click is saved to {session.file}.")
        serve(PAGE, session.handle_request, session.file)
    count = len(session.points)
    lines = [f"{session.file}: {count} {'frame has' if count == 1 else 'frames have'} points"]
    if session.empty:
        marked = format_count(len(session.empty), "frame")
        lines.append(f"{Path(data, EMPTY_FILE)}: {marked} marked as empty")
    lines += [f"{file}: the labels of a removed point" for file in session.backups]
    if session.unfinished:
        lines.append(_describe_unfinished(len(session.unfinished)))
    if count:
        lines.append(f"next: {_fit_command(data, model)}")
    document = {"file": session.file, "frames": count, "points": session.names}
    return CommandResult({**document, "empty": len(session.empty)}, lines)


def _is_result(path: Path) -> bool:
    """Return whether a path means a result, rather than a prepared set or a recording."""
    from components.data.formats.result_formats import FORMATS
    from components.data.media.own_results import OVERLAY_SUFFIXES, TABLE_SUFFIX
    from components.data.store.database import is_prepared
    from zoo.tracking.training.labels.label_table import LABELS_FILE

    if path.is_dir():
        return not is_prepared(path) and any(path.glob(f"*{TABLE_SUFFIX}"))
    if path.name == LABELS_FILE and is_prepared(path.parent):
        raise UsageError(f"'{path}' holds the labels of a set. Give its folder, '{path.parent}'.")
    tables = "_zones.tsv", "_visits.tsv", "_minutes.tsv"
    ends = *(end for end, _ in FORMATS.values()), *OVERLAY_SUFFIXES, *tables, ".h5"
    return path.name.lower().endswith(ends)


def _serve(page: Path, handler: Any, file: Path, *, port: int, browser: bool) -> None:
    """Show the page that edits a file, until Ctrl-C.

    A file gets the same port each time if that is free. A browser keeps the edits that it could
    not send by port, so they then arrive after a restart.
    """
    from zoo.cli.web_server import create_server, run_server

    usual = USUAL_PORTS[zlib.crc32(os.fsencode(file.resolve())) % len(USUAL_PORTS)]
    try:
        server = create_server(page, handler, port or usual)
    except OSError:
        if port:
            raise
        server = create_server(page, handler, 0)
    run_server(server, browser=browser)


def _describe_unfinished(count: int) -> str:
    return (
        f"{count} of these {'has' if count == 1 else 'have'} points that are neither placed nor "
        "hidden. Run annotate again to finish."
    )


def _fit_command(data: str, model: str | None) -> str:
    """Return the command that trains on a set, continuing from ``model`` if ``fit`` made that."""
    from zoo.tracking.fewshot.fit import LOG_FILE

    # fit refuses a folder whose model has learned from other labels
    out = _find_free_folder(f"work_dirs/{Path(data).resolve().name}")
    init = ["--init", model] if model and Path(model, LOG_FILE).is_file() else []
    return f"keypoint-zoo fit {shell.join([data, *init, '--out', out])}"


def _draw_regions(recording: str, file: str, serve: Serve) -> CommandResult:
    from zoo.tracking.annotate.regions import PAGE, RegionSession

    with closing(RegionSession(recording, file)) as session:
        serve(PAGE, session.handle_request, session.file)
    saved = session.regions
    names = {
        "regions": [region.name for region in saved.regions] if saved else [],
        "zones": [zone.name for zone in saved.zones] if saved else [],
    }
    lines = [f"{file}: the {kind} {', '.join(own)}" for kind, own in names.items() if own]
    words = shell.join([recording, "--regions", file, "--out", "results"])
    lines.append(f"next: keypoint-zoo predict MODEL {words}" if saved else "nothing was saved")
    return CommandResult({"file": session.file, **names}, lines)


def _correct(path: str, video: str | None, frames: int | None, serve: Serve) -> CommandResult:
    from zoo.tracking.annotate.result_session import NUM_DOUBTFUL_FRAMES, ResultSession
    from zoo.tracking.annotate.serving import PAGE

    num_frames = NUM_DOUBTFUL_FRAMES if frames is None else frames
    with closing(ResultSession(path, video, num_frames)) as session:
        results = session.results
        notice(f"Correct it in your browser, at this address. Changes go to {results.table}.")
        serve(PAGE, session.handle_request, results.table)
    count, swaps = len(session.corrected), len(session.swaps)
    saved = f"{format_count(swaps, 'swap')} and {format_count(count, 'corrected frame')}"
    lines = [f"{results.table}: {saved}"]
    if session.unfinished:
        lines.append(_describe_unfinished(len(session.unfinished)))
    if overlay := results.redraw_overlay():
        lines.append(f"{overlay}: drawn again")
    outdated = results.list_unmanaged() if results.has_changed else []
    lines += (f"{file} is outdated: it lacks your corrections" for file in outdated)
    command = _prepare_command(results)
    if command:
        lines += ["to make labels for fit of the corrected frames:", f"  {command}"]
    document = {"file": results.table, "frames": count, "swaps": swaps, "outdated": outdated}
    return CommandResult({**document, "prepare": command}, lines)


def _prepare_command(results: ResultFiles) -> str | None:
    """Return the command that makes a new set with the corrected frames as its only labels."""
    frames = (frame.poses.values() for frame in results.corrections.values())
    counts = [
        sum(any(map(pose.decided.get, results.tracks.names)) for pose in poses) for poses in frames
    ]
    if not any(counts):
        return None
    source = results.tracks.source
    recording = source if isinstance(source, str) else str(Path(source[0]).parent)
    words = [recording, "--out", _find_free_folder(f"data/{results.name}_corrected"), "--set"]
    options = [format_option("annotations", str(results.corrections_file))]
    if results.tracks.xy.shape[1] > 1:  # each may be anywhere, and they may touch
        options.append("autocrop=false")
    return f"keypoint-zoo prepare video {shell.join(words)} {' '.join(options)}"


def _find_free_folder(first: str) -> str:
    folders = itertools.chain([first], (f"{first}_{n}" for n in itertools.count(2)))
    return next(folder for folder in folders if not Path(folder).exists())
