"""The commands that are printed for the user to paste, and their quoting."""

import os
import re
import shlex
import subprocess
import sys
from collections.abc import Iterable, Mapping, Sequence
from pathlib import Path
from typing import Any

PROGRAM = "keypoint-zoo"


def program_for(cfg: Mapping[str, Any]) -> str:
    """Return how commands on a config's run begin; only ``python -m`` finds the user's modules."""
    return "python -m zoo" if cfg.get("plugins") else PROGRAM


def quote(argument: str) -> str:
    """Quote one argument for this system's shell: sh, or cmd and PowerShell on Windows.

    The two Windows shells share no way to escape ``%NAME%`` and ``$NAME``; these stay as they are.
    """
    if sys.platform != "win32":
        return shlex.quote(argument)
    if re.fullmatch(r"[\w+=:./\\-]+", argument):
        return argument
    # cmd knows no single quotes; list2cmdline adds double quotes only if there is a space
    return '"' + subprocess.list2cmdline([f" {argument}"])[2:]


def join(arguments: Iterable[str]) -> str:
    """Return a command line with each argument quoted by :func:`quote`."""
    return " ".join(map(quote, arguments))


def resume_command(
    config: str | Path,
    work_dir: str | Path,
    *flags: str,
    options: Sequence[str] = (),
    program: str = PROGRAM,
) -> str:
    """Return the command that resumes a run, quoted for the shell.

    Args:
        config: as it was given.
        work_dir: of the run.
        flags: other flags of the command that started it, such as ``--amp``.
        options: its ``--cfg-options``.
        program: how the command begins.

    Example:
        >>> resume_command("mice.py", "runs/1", options=["image_size=32"])
        'keypoint-zoo train mice.py --work-dir runs/1 --resume --cfg-options image_size=32'
    """
    command = [*program.split(), "train", str(config), "--work-dir", str(work_dir), *flags]
    command.append("--resume")
    return join([*command, "--cfg-options", *options] if options else command)


def predict_command(ref: str | os.PathLike[str], program: str = PROGRAM) -> str:
    """Return the command that runs a model on a video."""
    return f"{program} predict {quote(os.fspath(ref))} YOUR_VIDEO --out results/"
