"""Settings of glibc's allocator, which holds CPU tensors; without glibc they do nothing."""

from __future__ import annotations

import ctypes
from contextlib import suppress


def keep_freed_memory(large: bool = True) -> None:
    """Have glibc keep what an iteration frees for the next one.

    The system zeroes memory that is returned to it, which takes a tenth to a third of a step.

    Args:
        large: also keep blocks of over 16 MiB. Their fragmentation would undo much of
            ``train.checkpointing``.
    """
    with suppress(AttributeError, TypeError):  # other systems have no mallopt
        mallopt = ctypes.CDLL(None).mallopt
        mallopt(-1, 2**31 - 1)  # M_TRIM_THRESHOLD: free bytes allowed at the top of the heap
        for threshold in (2**25, 2**30) if large else (2**24,):  # an older glibc refuses 2**30
            mallopt(-3, threshold)  # M_MMAP_THRESHOLD


def release_freed_memory() -> None:
    """Give the system back the free pages within the heap; no setting changes."""
    with suppress(AttributeError, TypeError):  # other systems have no malloc_trim
        ctypes.CDLL(None).malloc_trim(0)
