"""Turn downloaded data or your own videos into a set to train on.

  keypoint-zoo prepare --list [NAME]
  keypoint-zoo prepare video clip.mp4 more/*.mov --out data/mine
  keypoint-zoo prepare kth --raw downloads/kth --out data/kth
  keypoint-zoo prepare flow CONFIG

An interrupted run continues when the same command is given again. See what
is in a set, and what is missing, with `keypoint-zoo check`. `flow` computes
the optical flow from every frame of a config's data.train to its partners.
"""

from __future__ import annotations

import argparse
import contextlib
import os
import textwrap
from collections.abc import Iterator, Mapping, Sequence
from pathlib import Path
from typing import Any

from zoo.cli.output import DEVICE, LAUNCHER, CommandResult, UsageError, format_table, notice

AS_RELEASED = ("bbc_pose", "celeba", "deepfashion", "simple_h36m")  # read without conversion
OF_SETS = ("raw", "size", "fit", "workers", "set", "launcher")
OF_FLOW = ("estimator", "weights", "device", "data", "cfg_options")


def arguments(parser: argparse.ArgumentParser) -> None:
    """Declare what follows the command."""
    parser.add_argument("--list", action="store_true", help="what can be prepared, and its origin")
    parser.add_argument(
        "name", nargs="?", metavar="NAME", choices=[*_names(), "flow"], help="see --list; or flow"
    )
    parser.add_argument("paths", nargs="*", metavar="PATH", help="same as --raw; for flow: CONFIG")
    parser.add_argument("--out", metavar="DIR", help="default: data/NAME")
    sets = parser.add_argument_group("data sets and videos")
    sets.add_argument(
        "--raw", action="extend", nargs="+", metavar="PATH", help="what was downloaded"
    )
    sets.add_argument("--size", type=int, metavar="N", help="side of the images that are kept")
    sets.add_argument("--fit", choices=("stretch", "pad", "crop"), help="default: stretch")
    sets.add_argument("--workers", type=int, metavar="N", help="default: one for each core")
    sets.add_argument(
        "--set",
        action="extend",
        nargs="+",
        metavar="KEY=VALUE",
        help="options of the data set, lists as a,b or a,: `keypoint-zoo components readers/NAME`",
    )
    sets.add_argument("--launcher", **LAUNCHER).default = None
    flow = parser.add_argument_group("flow")
    flow.add_argument(
        "--estimator",
        choices=("dis", "raft_small", "raft_large"),
        help="dense inverse search (default), or RAFT: that of losses/flow_agreement if it has "
        "weights",
    )
    flow.add_argument("--weights", help="for RAFT: torchvision (downloads once), or a file")
    flow.add_argument("--device", **DEVICE | {"help": f"for RAFT: {DEVICE['help']}"})
    flow.add_argument("--data", metavar="FILE", help="use the data of this config")
    flow.add_argument("--cfg-options", action="extend", nargs="+", metavar="KEY=VALUE")


def run(name: str | None, list: bool, paths: Sequence[str], **options: Any) -> CommandResult:
    """Answer the command."""
    if list:
        return _list(name)
    if name is None:
        raise UsageError("no data set is named. See `keypoint-zoo prepare --list`.")
    others = OF_SETS if name == "flow" else OF_FLOW
    if given := [option for option in others if options.pop(option) is not None]:
        raise UsageError(f"prepare {name} takes no --{given[0].replace('_', '-')}.")
    stated = {option: value for option, value in options.items() if value is not None}
    return _flow(paths, **stated) if name == "flow" else _prepare(name, paths, **stated)


@contextlib.contextmanager
def _kept() -> Iterator[None]:
    """Say, if the work is interrupted, that it is not lost."""
    try:
        yield
    except KeyboardInterrupt:
        said = "interrupted; complete clips are kept. Run the same command again to continue."
        raise KeyboardInterrupt(said) from None


def _flow(
    paths: Sequence[str], data: str | None = None, cfg_options: Sequence[str] = (), **options: Any
) -> CommandResult:
    from components.data.motion.precompute_flow import prepare_flow
    from registry.config.loader import load_config, parse_options

    if len(paths) != 1:
        raise UsageError("prepare flow takes one config, such as fomm_vox_flow.")
    cfg = load_config(paths[0], parse_options(cfg_options), data=data)
    with _kept():
        folder, clips = prepare_flow(cfg, **options, say=notice)
    return CommandResult(
        {"folder": folder, "clips": clips},
        [f"{folder}: the optical flow of {clips} clips is complete"],
    )


def _prepare(
    name: str,
    paths: Sequence[str],
    raw: Sequence[str] = (),
    out: str | None = None,
    size: int | None = None,
    fit: str = "stretch",
    workers: int | None = None,
    set: Sequence[str] = (),
    launcher: str = "none",
) -> CommandResult:
    from components.data.store.writer import prepare
    from registry.build import build
    from registry.config.loader import parse_options

    found = [*paths, *raw]
    if not found:
        raise UsageError(f"prepare {name} needs --raw: the folder with what you downloaded.")
    if name in AS_RELEASED:
        from components.data.sources.native_datasets import link_native_dataset

        folder = Path(out or f"data/{name}")
        lines = link_native_dataset(name, found[0], folder)
        return CommandResult(
            {"folder": folder, "parts": lines}, [f"{folder}: {text}" for text in lines]
        )
    given = parse_options(set, "--set")
    reader = build(
        {"type": f"readers/{name}", "raw": found[0] if len(found) == 1 else found, **given},
        name,
        "readers",
    )
    folder = Path(out or f"data/{name}")
    origin = {"reader": name, "options": given}
    with _kept():
        done = prepare(
            reader,
            folder,
            origin=origin,
            image_size=size,
            fit=fit,
            workers=(os.cpu_count() or 1) if workers is None else workers,
            launcher=launcher,
        )
    if not done.clips:  # one of several processes
        return CommandResult(None, [])
    document = {"folder": folder, **done._asdict()}
    clips = f"{done.clips} clip{'s' if done.clips != 1 else ''}, {done.new} new"
    lines = [f"{folder}: {done.frames} frames in {clips}"]
    if done.skipped:
        named = [f"  {what}: {why}" for what, why in done.skipped[:5]]
        lines += [f"{len(done.skipped)} left out, such as", *named]
    lines += reader.notes
    if reader.own_recordings and done.new:
        from components.data.store.contact_sheets import write_contact_sheets

        sheets = write_contact_sheets(folder)
        more = f" and {len(sheets) - 1} more" if len(sheets) > 1 else ""
        lines.append(f"look at what is learned from: {sheets[0]}{more}")
        if reader.keypoint_names:
            lines.append(f"next: keypoint-zoo name {folder} --out work_dirs/{folder.name}")
        else:
            lines += [
                f"next: keypoint-zoo train factorized_video --cfg-options data.train.root={folder}",
                "If the camera looks from above, so that the animal may point anywhere, add "
                "rotation=180",
            ]
    return CommandResult(document, lines)


def _list(name: str | None) -> CommandResult:
    """List the data sets, or tell all about one."""
    from components.data.sources.native_datasets import ABOUT
    from registry.roles import READERS

    rows = []
    for one in _names():
        if name in (None, one):
            about = ABOUT.get(one) or READERS.get(f"readers/{one}").about
            rows.append({"name": one, **vars(about), "configs": configs_of(one)})
    if name is None:
        lines = format_table([("NAME", "DATA", "SIZE", "CONFIGS"), *map(_row, rows)])
        return CommandResult({"sets": rows}, [*lines, "", "More: keypoint-zoo prepare --list NAME"])
    [row] = rows
    told = {
        "from": row["origin"],
        "licence": row["licence"],
        "size": row["size"],
        "needs": row["layout"],
        "configs": ", ".join(row["configs"]),
        "then": f"keypoint-zoo prepare {name} --raw FOLDER --out data/{name}",
    }
    lines = [row["title"]]
    for key, text in told.items():
        if text:
            wrapped = textwrap.wrap(text, 68, break_long_words=False, break_on_hyphens=False)
            lines += [f"  {label:9}{line}" for label, line in zip([key, *[""] * 99], wrapped)]
    return CommandResult(row, lines)


def _names() -> list[str]:
    """Return what can be prepared."""
    from registry.roles import READERS

    return sorted([*AS_RELEASED, *(name.partition("/")[2] for name in READERS.names())])


def _row(row: Mapping[str, Any]) -> tuple[str, ...]:
    return row["name"], row["title"], row["size"] or "-", str(len(row["configs"]))


def configs_of(name: str) -> list[str]:
    """Return the shipped configs that read ``data/<name>``."""
    from registry.config.loader import SHIPPED

    files = sorted(SHIPPED.glob("*.py"))
    return [f.stem for f in files if f'"data/{name}"' in f.read_text(encoding="utf-8")]
