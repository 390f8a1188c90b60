"""Marks for tests that need what only some operating systems have."""

import os
import sys
import tempfile
from pathlib import Path

import pytest


def _can_symlink() -> bool:
    with tempfile.TemporaryDirectory() as folder:
        link = Path(folder, "link")
        try:
            link.symlink_to("target")
        except OSError:
            return False
        return link.is_symlink()


posix_only = pytest.mark.skipif(
    os.name != "posix", reason="needs POSIX: fork, signals, resource limits, terminals or sh"
)
linux_only = pytest.mark.skipif(sys.platform != "linux", reason="needs Linux: /proc or /dev/full")
needs_symlinks = pytest.mark.skipif(
    not _can_symlink(), reason="needs symbolic links; on Windows, turn on Developer Mode"
)
