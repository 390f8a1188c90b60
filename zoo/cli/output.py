"""The output of a command: its result on stdout, progress and notices on stderr."""

import argparse
import contextlib
import shutil
import sys
from collections.abc import Mapping, Sequence
from typing import Any, NamedTuple

from zoo.errors import OK, escape_control_characters
from zoo.errors import UsageError as UsageError
from zoo.formatting import format_number

INTERRUPTED, BROKEN_PIPE = 130, 141  # the statuses that shells report for SIGINT and SIGPIPE


class _JoinValues(argparse.Action):
    """Joins the values of a repeated option with semicolons."""

    def __call__(self, parser: Any, namespace: Any, values: Any, option_string: Any = None) -> None:
        earlier = getattr(namespace, self.dest, None)
        setattr(namespace, self.dest, values if earlier is None else f"{earlier};{values}")


REF_HELP = (
    "the name of a zoo entry, hf:owner/name[@revision], the folder of a run or package, or a "
    "checkpoint (.pth)"
)
# The arguments that several commands take.
SHARED_ARGUMENTS: dict[str, dict[str, Any]] = {
    "ref": {"metavar": "REF", "help": REF_HELP},
    "--finder": {
        "metavar": "NAME",
        "help": "what finds the subject: student, tracked, auto (uses no labels), motion, "
        "features, sam2, or a plugin's; default: student, or for a model the one that it records, "
        "or else auto",
    },
    "--crop": {
        "action": argparse.BooleanOptionalAction,
        "help": "crop to the subjects as `prepare video` does; by default, only for a model that "
        "has learned from such crops and does not find its subjects itself",
    },
    "--subject": {
        "action": _JoinValues,
        "metavar": "X,Y[@FRAME]",
        "help": "a pixel of the video on its subject, or a box LEFT,TOP,WIDTH,HEIGHT around it, by "
        "default in frame 0; or the subject's number, its class such as dog, or all; repeat it for "
        "further frames or subjects",
    },
    "--batch-size": {"type": int, "metavar": "N", "help": "frames per forward pass"},
    "--port": {"type": int, "default": 0, "help": "port of the page; default: a free one"},
    "--no-browser": {"action": "store_true", "help": "only print the address of the page"},
    "--launcher": {
        "choices": ("none", "pytorch", "slurm", "mpi"),
        "default": "none",
        "help": "how the processes of a distributed job were started; torchrun is detected",
    },
    "--device": {
        "metavar": "DEVICE",
        "help": "cpu, cuda, cuda:N or mps; default: cuda if it works, else cpu",
    },
    "--precision": {  # zoo.cli.app applies it
        "choices": ("auto", "float32", "int8", "bfloat16"),
        "metavar": "NAME",
        "help": "of frozen networks; default: the fastest, int8 or bfloat16; float32 is exact, "
        "and also turns off a GPU's TF32",
    },
    "--box": {
        "type": int,
        "nargs": 4,
        "metavar": ("LEFT", "TOP", "WIDTH", "HEIGHT"),
        "help": "work on this part of the image, in pixels; with a model of heads, choose a head",
    },
    "--layer": {
        "choices": ("render", "mask", "foreground", "background"),
        "default": "render",
        "help": "what to write, of a model with layers; default: render",
    },
    "--cfg-options": {
        "action": "extend",
        "nargs": "+",
        "default": [],
        "metavar": "KEY=VALUE",
        "help": "override settings of the config, such as train.iterations=1000",
    },
    "--namespace": {
        "metavar": "OWNER",
        "help": "Hub user or organisation with weights for entries; default: "
        "KEYPOINT_ZOO_NAMESPACE",
    },
    "--install": {"metavar": "NAME", "help": "install it as the weights of this entry"},
    "--public": {
        "action": "store_false",
        "dest": "private",
        "default": None,
        "help": "create a public repository, or publish in one that exists",
    },
    "--tag": {"metavar": "TAG", "help": "tag the commit"},
}


def add_shared(parser: argparse._ActionsContainer, *names: str, **changes: Any) -> None:
    """Add some of `SHARED_ARGUMENTS` to a parser or a group, with these settings changed."""
    for name in names:
        parser.add_argument(name, **SHARED_ARGUMENTS[name] | changes)


def add_out_folder(parser: argparse.ArgumentParser, default: str) -> None:
    """Add ``--out`` to a command that writes a folder."""
    text = "output folder (default: %(default)s)"
    parser.add_argument("--out", metavar="DIR", default=default, help=text)


class CommandResult(NamedTuple):
    """A command's JSON document (None for no JSON output), its text lines and its exit status."""

    document: Any
    lines: Sequence[str]
    code: int = OK


def notice(text: str, *, passing: bool = False) -> None:
    """Write a line to stderr; a transient one only to a terminal, where the next replaces it."""
    stderr = sys.stderr
    if stderr is None:
        return
    with contextlib.suppress(OSError):
        is_terminal = stderr.isatty()
        if is_terminal or not passing:
            stderr.write(
                ("\r\x1b[K" if is_terminal else "")
                + escape_control_characters(text)
                + "\n" * (not passing)
            )
            stderr.flush()


def format_table(rows: Sequence[Sequence[str]], *, indent: int = 0, cut: bool = True) -> list[str]:
    """Return aligned lines, cut to the width of a terminal unless ``cut`` is false."""
    from rich.cells import cell_len, set_cell_size  # a Chinese character takes two columns

    cells = [["".join(c if c.isprintable() else " " for c in cell) for cell in r] for r in rows]
    widths = [max(map(cell_len, column)) for column in zip(*cells)]
    lines = ["  ".join(map(set_cell_size, row, widths)) for row in cells]
    if cut and (columns := terminal_width()):
        lines = [set_cell_size(line, max(columns - indent, 1)) for line in lines]
    return [line.rstrip() for line in lines]


def terminal_width() -> int | None:
    """Return the number of columns if stdout is a terminal, else None."""
    is_terminal = sys.stdout is not None and sys.stdout.isatty()
    return shutil.get_terminal_size().columns if is_terminal else None


def format_size(count: int) -> str:
    """Return a number of bytes in MB or kB."""
    return f"{count / 1e6:.1f} MB" if count >= 1e5 else f"{count / 1e3:.1f} kB"


def format_score(row: Mapping[str, Any]) -> str:
    """Return the value of a result and its unit."""
    return f"{format_number(row['value'])} {row['unit']}".rstrip()


def refuse_options(reason: str, **options: object) -> None:
    """Raise UsageError for those flags that were given, since they would have no effect.

    Args:
        reason: a sentence without its full stop.
        options: by the name of a flag, its value. None, False and empty values count as not given.
    """
    given = [
        f"--{name.replace('_', '-')}"
        for name, value in options.items()
        if value is not False and value not in (None, "", [], ())
    ]
    if given:
        raise UsageError(f"{reason}. Leave out {' and '.join(given)}.")
