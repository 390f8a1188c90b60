"""The memory of this process, and settings of glibc's allocator, which do nothing without it."""

import ctypes
import sys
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


def stop_keeping_memory() -> None:
    """Undo :func:`keep_freed_memory` as far as glibc allows, and release what was kept.

    Its thresholds cannot be read or made adaptive again, so they get the values that they reach by
    themselves in a program with large arrays.
    """
    with suppress(AttributeError, TypeError):
        mallopt = ctypes.CDLL(None).mallopt
        mallopt(-1, 2**26)  # M_TRIM_THRESHOLD
        mallopt(-3, 2**25)  # M_MMAP_THRESHOLD
    release_freed_memory()


def release_freed_memory() -> None:
    """Give the system back the free pages within the heap; no setting changes."""
    with suppress(AttributeError, TypeError):  # other systems have no malloc_trim
        ctypes.CDLL(None).malloc_trim(0)


def peak_memory() -> int:
    """Return the most bytes that this process has had in memory; 0 on Windows."""
    try:
        import resource
    except ImportError:
        return 0
    unit = 1 if sys.platform == "darwin" else 1024
    return unit * resource.getrusage(resource.RUSAGE_SELF).ru_maxrss
