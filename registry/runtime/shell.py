"""Quoting of the commands that are printed for the user to paste."""

from __future__ import annotations

import re
import shlex
import subprocess
import sys
from collections.abc import Iterable, Mapping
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
