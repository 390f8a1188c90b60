"""Turn your own videos, or downloaded data, into a training dataset.

  keypoint-zoo prepare video clip.mp4 more/*.mov --out data/mine
  keypoint-zoo prepare deeplabcut PROJECT
  keypoint-zoo prepare --list [NAME]
  keypoint-zoo prepare kth --raw downloads/kth --out data/kth
  keypoint-zoo prepare flow CONFIG

`video` finds the subject, whether or not the camera moves, and stores a square
crop around it for each frame, with its mask. It downloads DETR and SAM 2 once
(323 MB), except for small subjects before a static camera. These options change
the crops:

  --subject X,Y           the subject is at this pixel of the first frame
  --subject 2             take the second of several subjects; or all
  --finder auto           use no model that has learned from labels
  --masks DIR             take your own masks, a PNG file for each frame
  --set autocrop=false    whole frames, for several animals that touch
  --set crop_scale=3      wider crops: their side, in lengths of the subject
  --set annotations=FILE  also read labels from this file
  --regions FILE          look for animals only in these regions, such as arenas

An interrupted run continues when the same command is given again. See what
a dataset holds, and what is missing, with `keypoint-zoo check-data`. `flow`
precomputes the optical flow of the frame pairs in a config's data.train.
"""

import argparse
import contextlib
import os
import textwrap
from collections.abc import Iterator, Sequence
from pathlib import Path
from typing import TYPE_CHECKING, Any

from zoo.cli.output import (
    SHARED_ARGUMENTS,
    CommandResult,
    UsageError,
    add_shared,
    format_table,
    notice,
    refuse_options,
)
from zoo.cli.parser import Parser
from zoo.errors import FAILED, OK

if TYPE_CHECKING:
    from zoo.tracking.training.prepare import PreparedSet

JSON_KEYS = ("folder", "clips", "frames", "new", "skipped")
VIDEO_FLAGS = ("regions", "finder", "subject", "masks")
DATASET_FLAGS = ("raw", "size", "fit", "workers", "set", "launcher", *VIDEO_FLAGS)
FLOW_FLAGS = ("estimator", "weights", "data", "cfg_options")
SEARCH_MEMORY_ADVICE = (
    "Use fewer --workers, or give SAM 2 a smaller input: "
    "--set \"finder=dict(type='detectors/student',input_size=320)\"."
)


def arguments(parser: Parser) -> None:
    """Add the command's arguments."""
    parser.add("--list", "list the datasets that can be prepared, and their sources")
    parser.add(
        "[NAME]",
        "video for your own recordings; or a dataset or tool from --list, or flow",
        type=_refuse_path,
        choices=[*_dataset_names(), "flow"],
    )
    parser.add("[PATH ...]", "the videos, files or folders to read; for flow: CONFIG", dest="paths")
    parser.add("--out DIR", "output folder; default: data/NAME, unless that holds other recordings")
    text = f"for the networks of video and flow: {SHARED_ARGUMENTS['--device']['help']}"
    add_shared(parser, "--device", help=text)
    datasets = parser.add_argument_group("datasets and videos")
    parser.add("--raw PATH ...", "another way to give PATH", default=None, group=datasets)
    parser.add("--size N", "side of the stored images, in pixels", type=int, group=datasets)
    parser.add(
        "--fit",
        "how images are made square; default: stretch",
        choices=("stretch", "pad", "crop"),
        group=datasets,
    )
    parser.add(
        "--workers N", "worker processes; default: one per usable core", type=int, group=datasets
    )
    parser.add(
        "--set KEY=VALUE ...",
        "options of the reader (see `keypoint-zoo components readers/NAME`); write a list "
        "as a,b or a,",
        default=None,
        group=datasets,
    )
    parser.add(
        "--regions FILE", "for video: the regions that `annotate --regions` draws", group=datasets
    )
    add_shared(datasets, "--finder", "--subject")
    parser.add(
        "--masks DIR", "for video: your own masks, as a PNG file for each frame", group=datasets
    )
    add_shared(datasets, "--launcher", default=None)
    flow = parser.add_argument_group("flow")
    parser.add(
        "--estimator",
        "dense inverse search (default), or RAFT: that of losses/flow_agreement if it has weights",
        choices=("dis", "raft_small", "raft_large"),
        group=flow,
    )
    parser.add("--weights WEIGHTS", "for RAFT: torchvision (downloads once), or a file", group=flow)
    parser.add("--data FILE", "use the data of this config", group=flow)
    add_shared(flow, "--cfg-options", default=None)


def _refuse_path(name: str) -> str:
    """Return NAME, unless a file or folder was given in its place."""
    if name not in (*_dataset_names(), "flow") and (Path(name).suffix or os.path.exists(name)):
        from registry.runtime import shell

        raise argparse.ArgumentTypeError(
            f"say first what '{name}' is, as in `keypoint-zoo prepare video {shell.quote(name)}`"
        )
    return name


def run(name: str | None, list: bool, paths: Sequence[str], **options: Any) -> CommandResult:
    """Run the command."""
    if list:
        refuse_options(
            "--list only describes datasets", **options | {"raw": paths or options["raw"]}
        )
        return _list_datasets(name)
    if name is None:
        raise UsageError("no dataset is named. See `keypoint-zoo prepare --list`.")
    inapplicable = DATASET_FLAGS if name == "flow" else FLOW_FLAGS
    if given := [option for option in inapplicable if options.pop(option) is not None]:
        raise UsageError(f"prepare {name} takes no --{given[0].replace('_', '-')}.")
    provided = {option: value for option, value in options.items() if value is not None}
    if name == "flow":
        return _prepare_flow(paths, **provided)
    if name != "video" and "device" in provided:
        raise UsageError(f"prepare {name} takes no --device.")
    return _prepare_dataset(name, paths, **provided)


@contextlib.contextmanager
def _explain_resuming() -> Iterator[None]:
    """Add to a KeyboardInterrupt that the command can be resumed."""
    try:
        yield
    except KeyboardInterrupt:
        message = "interrupted; complete clips are kept. Run the same command again to continue."
        raise KeyboardInterrupt(message) from None


@contextlib.contextmanager
def _explain_memory() -> Iterator[None]:
    """Replace the advice on a lack of memory, which is about training, by that on a search."""
    from registry.errors import MEMORY_ADVICE, RunError, as_run_error

    try:
        yield
    except Exception as error:
        text = str(as_run_error(error))
        if MEMORY_ADVICE not in text:
            raise
        raise RunError(text.replace(MEMORY_ADVICE, SEARCH_MEMORY_ADVICE)) from error


def _prepare_flow(
    paths: Sequence[str], data: str | None = None, cfg_options: Sequence[str] = (), **options: Any
) -> CommandResult:
    from components.data.motion.precompute_flow import prepare_flow
    from registry.config.loader import load_config
    from registry.config.options import parse_options
    from registry.wording import format_count

    if len(paths) != 1:
        raise UsageError("prepare flow takes one config, such as fomm_vox_flow.")
    cfg = load_config(paths[0], parse_options(cfg_options), data=data)
    with _explain_resuming():
        folder, clips = prepare_flow(cfg, **options, say=notice)
    return CommandResult(
        {"folder": folder, "clips": clips},
        [f"{folder}: the optical flow of {format_count(clips, 'clip')} is complete"],
    )


def _prepare_dataset(
    name: str,
    paths: Sequence[str],
    raw: Sequence[str] = (),
    set: Sequence[str] = (),
    subject: str | None = None,
    **arguments: Any,
) -> CommandResult:
    from registry.config.options import parse_options
    from registry.runtime.workers import count_granted_cores
    from registry.subject_selection import SEPARATOR, parse_selection
    from registry.subjects import PROMPT_FORMS
    from zoo.catalog.config_search import NATIVE_DATASETS
    from zoo.tracking.training.prepare import LabelError, prepare

    inputs = [*paths, *raw]
    if not inputs:
        raise UsageError(f"prepare {name} needs --raw: the folder with what you downloaded.")
    for value in subject.split(SEPARATOR) if subject else ():  # before the reader opens any file
        parse_selection(value.rpartition(":")[2])
    for path in inputs if subject else ():  # the rest of `--subject 10 20` looks like a file
        if path.strip(",").isdecimal() and not os.path.exists(path):
            raise UsageError(f"'{subject} {path}' is no point and no box. Give {PROMPT_FORMS}.")
    if name not in NATIVE_DATASETS:
        arguments.setdefault("workers", count_granted_cores())
    arguments["options"] = parse_options(set, "--set")
    status = OK
    try:
        with _explain_resuming(), _explain_memory():
            prepared = prepare(inputs, reader=name, subject=subject, verbose=False, **arguments)
    except LabelError as error:
        prepared = error.prepared
        status = FAILED
    if name in NATIVE_DATASETS:
        lines = [f"{prepared}: {text}" for text in prepared.summary]
        return CommandResult({"folder": prepared.folder, "parts": prepared.summary}, lines)
    if not prepared.clips:  # one of several processes
        return CommandResult(None, [])
    document = {key: getattr(prepared, key) for key in JSON_KEYS}
    document["label_findings"] = [
        {"message": finding, "is_error": finding.severity == "error"}
        for finding in prepared.label_findings
    ]
    return CommandResult(document, [*prepared.summary, *_suggest_commands(prepared)], status)


def _suggest_commands(prepared: PreparedSet) -> list[str]:
    from components.data.store.reader import FrameStore
    from registry.config.options import format_option
    from registry.runtime import shell

    if not prepared.sheets:  # a public dataset, or wrong labels
        return []
    if prepared.keypoint_names:
        words = [str(prepared), "--out", f"work_dirs/{prepared.folder.name}"]
        return [f"next: keypoint-zoo fit {shell.join(words)}"]
    option = format_option("data.train.root", str(prepared))
    store = FrameStore(prepared.folder)
    has_masks = any(store.subject_png(clip, 0) is not None for clip in range(len(store.lengths)))
    follows_subject = has_masks and not store.finding(0).get("photographs")
    config = "discovery_student" if follows_subject else "discovery_pose"
    hint = "" if follows_subject else " (append rotation=180 for a top view)"
    return [
        "next, to track body parts that you name, label them in a few frames:",
        f"  keypoint-zoo annotate {shell.quote(str(prepared))} --points nose,tail_base",
        f"or, to discover landmarks without labels{hint}:",
        f"  keypoint-zoo train {config} --cfg-options {option}",
    ]


def _list_datasets(name: str | None) -> CommandResult:
    """List the datasets, or describe one."""
    from components.data.sources.native_datasets import ABOUT
    from registry.roles import READERS
    from zoo.catalog.config_search import find_configs_with

    rows = []
    for dataset in _dataset_names():
        if name in (None, dataset):
            about = ABOUT.get(dataset) or READERS.get(f"readers/{dataset}").about
            configs = find_configs_with(f"data/{dataset}")
            rows.append({"name": dataset, **vars(about), "configs": configs})
    if name is None:
        cells = [(r["name"], r["title"], r["size"] or "-", str(len(r["configs"]))) for r in rows]
        lines = format_table([("NAME", "DATA", "SIZE", "CONFIGS"), *cells])
        return CommandResult({"sets": rows}, [*lines, "", "More: keypoint-zoo prepare --list NAME"])
    [row] = rows
    facts = {
        "from": row["origin"],
        "licence": row["licence"],
        "size": row["size"],
        "needs": row["layout"],
        "configs": ", ".join(row["configs"]),
        "then": f"keypoint-zoo prepare {name} --raw FOLDER --out data/{name}",
    }
    lines = [row["title"]]
    for key, text in facts.items():
        if text:
            wrapped = textwrap.wrap(text, 68, break_long_words=False, break_on_hyphens=False)
            lines += [f"  {label:9}{line}" for label, line in zip([key, *[""] * 99], wrapped)]
    return CommandResult(row, lines)


def _dataset_names() -> list[str]:
    """Return the names of the datasets that can be prepared."""
    from registry.roles import READERS
    from zoo.catalog.config_search import NATIVE_DATASETS

    return sorted([*NATIVE_DATASETS, *(name.partition("/")[2] for name in READERS.names())])
