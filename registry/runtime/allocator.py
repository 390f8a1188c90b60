"""Settings of glibc's allocator, which holds the tensors of a CPU. Elsewhere they do nothing."""

from __future__ import annotations

import ctypes
import os
import platform
import sys
from contextlib import suppress

TUNABLES = "glibc.malloc.tcache_count=0:glibc.malloc.mxfast=0"


def keep_freed_memory(large: bool = True) -> None:
    """Have glibc keep what an iteration frees for the next one.

    The system has to clear what it gets back, which takes a tenth to a third of the time.

    Args:
        large: also blocks of over 16 MiB. Their holes would undo much of ``train.checkpointing``.
    """
    with suppress(AttributeError, TypeError):  # other systems have no mallopt
        mallopt = ctypes.CDLL(None).mallopt
        mallopt(-1, 2**31 - 1)  # M_TRIM_THRESHOLD: what may be free at the end of the heap
        for largest in (2**25, 2**30) if large else (2**24,):  # an older glibc refuses 2**30
            mallopt(-3, largest)  # M_MMAP_THRESHOLD


def restart_without_holes() -> None:
    """Replace this process by the same command with ``GLIBC_TUNABLES``, unless they are set.

    To align a tensor, glibc cuts slivers off a larger block and puts them into its caches of small
    blocks. Once the tensor is freed, its place is too small for the next one of that size: such
    holes were 40 % of the memory of a training. The caches can be turned off only at the start.
    """
    begun = "torch" in sys.modules or not sys.executable
    if begun or "GLIBC_TUNABLES" in os.environ or platform.libc_ver()[0] != "glibc":
        return
    environment = {**os.environ, "GLIBC_TUNABLES": TUNABLES}
    with suppress(OSError):
        os.execve(sys.executable, [sys.executable, *sys.orig_argv[1:]], environment)
