"""Advisory file locks, which the kernel releases when their holder dies.

A lock also excludes other threads of the same process, other containers, and other machines that
share a file system with locks. Forked processes, such as those that load data, do not keep it.

The locks are filelock's ``lock_descriptor``: ``flock``, or ``LockFileEx`` on Windows. Its class
``FileLock`` is not used, because it owns the file and leaves it behind on Unix.
"""

from __future__ import annotations

import contextlib
import os
import platform
import stat
import sys
import time
from collections.abc import Iterator
from pathlib import Path

from filelock import lock_descriptor

from registry.errors import ConfigError

LOCKS_SUPPORTED = True  # every supported system has locks, though a file system may not
WINDOWS = sys.platform == "win32"  # where an open file can be neither renamed nor deleted
STALE_AGE_S = 3600.0  # without locks, a file of this age in seconds counts as stale
_held: set[int] = set()  # descriptors of this process
_warned = False


def _close_after_fork() -> None:
    """Close inherited locks in a forked child, which could otherwise outlive their holder."""
    for descriptor in _held:
        os.close(descriptor)
    _held.clear()


if hasattr(os, "register_at_fork"):
    os.register_at_fork(after_in_child=_close_after_fork)


@contextlib.contextmanager
def exclusive_lock(file: Path, busy: str = "") -> Iterator[bool]:
    """Hold an exclusive lock on a file; yield False if the file system has no locks.

    Args:
        file: the lock file, which records its holder. It is created with its folders, and removed
            afterwards with those of them that are still empty.
        busy: error message if the lock is taken, with ``{}`` for the holder; '' to wait instead.

    Raises:
        ConfigError: the lock is taken and ``busy`` is given.
        OSError: the file cannot be created.
    """
    folders = [file.parent, *file.parent.parents]
    created = [folder for folder in folders if not folder.exists()]
    descriptor = _acquire(file, busy)
    try:
        if descriptor is None:
            _warn_no_locks(file.parent)
        yield descriptor is not None
    finally:
        if descriptor is not None:
            _remove(descriptor, file)
        with contextlib.suppress(OSError):
            for folder in created:
                folder.rmdir()


def _acquire(file: Path, busy: str) -> int | None:
    """Create and lock a file; return its descriptor, or None if the file system has no locks."""
    failures = 0
    while True:
        try:
            file.parent.mkdir(parents=True, exist_ok=True)
            descriptor = open_lock_file(file, os.O_RDWR | os.O_CREAT)
        except (FileNotFoundError, FileExistsError, PermissionError) as error:
            # Its holder has just removed the folder, or Windows is still deleting the file.
            failures += 1
            if failures > 100 or (isinstance(error, PermissionError) and not WINDOWS):
                raise
            time.sleep(0.005)
            continue
        try:
            acquired = lock(descriptor, wait=not busy)
            if acquired is False:
                raise ConfigError(busy.replace("{}", _read_holder(descriptor)))
            if acquired and is_same_file(descriptor, file):
                now = time.strftime("%Y-%m-%d %H:%M")
                with contextlib.suppress(OSError):  # on a full disk, the holder is not recorded
                    os.ftruncate(descriptor, 0)
                    text = f"process {os.getpid()} on host {platform.node()}, since {now}"
                    os.write(descriptor, text.encode())
                return descriptor
        except BaseException:
            release(descriptor)
            raise
        release(descriptor)
        if acquired is None:
            with contextlib.suppress(OSError):
                file.unlink()
            return None
        # otherwise its holder has removed it meanwhile: try again


def _remove(descriptor: int, file: Path) -> bool:
    """Delete a locked file and release it; return whether it was deleted.

    The next holder's file is never deleted: on Unix the lock is held meanwhile, and Windows refuses
    to delete a file that somebody has opened since.
    """
    with contextlib.ExitStack() as stack, contextlib.suppress(OSError):
        stack.callback(release, descriptor)
        if is_same_file(descriptor, file):
            if WINDOWS:
                stack.close()
            os.unlink(file)
            return True
    return False


def is_lock_file(file: Path) -> bool:
    """Return whether a file has the name and the content of a lock file."""
    if not file.name.startswith(".") or not file.name.endswith(".claim") or not file.is_file():
        return False
    with contextlib.suppress(OSError):
        return file.read_bytes()[:8] in (b"", b"process ")
    return False


def _read_holder(descriptor: int) -> str:
    os.lseek(descriptor, 1, os.SEEK_SET)  # Windows lets nobody else read the locked first byte
    text = "p" + os.read(descriptor, 200).decode("utf-8", "replace")
    return text if text.startswith("process ") and text.isprintable() else "another process"


def _warn_no_locks(folder: Path) -> None:
    global _warned
    if not _warned:
        _warned = True
        from registry.runtime import progress

        progress.write_line(
            f"note: the file system of '{folder}' has no locks, so nothing keeps a second process "
            "from writing there. Start only one at a time."
        )


def open_lock_file(file: Path, flags: int) -> int:
    """Open a file for locking and return its descriptor, which forked children close."""
    descriptor = os.open(file, flags | getattr(os, "O_NOFOLLOW", 0), 0o666)
    _held.add(descriptor)
    return descriptor


def release(descriptor: int) -> None:
    """Close what :func:`open_lock_file` returned, and so unlock it."""
    if descriptor in _held:  # a forked process has closed it already
        _held.discard(descriptor)
        os.close(descriptor)


def lock(descriptor: int, *, wait: bool = False) -> bool | None:
    """Lock a file; return whether that succeeded, or None if the file system has no locks."""
    try:
        return lock_descriptor(descriptor, blocking=wait, poll_interval=0.01)
    except OSError:
        return None


def is_same_file(descriptor: int, file: Path) -> bool:
    """Return whether a path still refers to the file of an open descriptor."""
    with contextlib.suppress(FileNotFoundError):
        return os.path.samestat(os.fstat(descriptor), os.lstat(file))
    return False


def is_stale(file: Path, *, remove: bool = False) -> bool:
    """Return whether a file exists and no live process locks it; ``remove`` deletes it if so.

    Where the file system has no locks, a file counts as stale after an hour without a change.
    """
    try:
        status = os.lstat(file)
        if not stat.S_ISREG(status.st_mode):
            return False
        # ctime too, because a writer may have reset mtime
        expired = time.time() - max(status.st_mtime, status.st_ctime) > STALE_AGE_S
        descriptor = open_lock_file(
            file, os.O_RDWR
        )  # network file systems lock only what can be written
    except OSError:
        return False
    try:
        locked = lock(descriptor)
        stale = expired if locked is None else locked and is_same_file(descriptor, file)
        if stale and remove:
            locked_file, descriptor = descriptor, -1  # released by _remove, and only once
            return _remove(locked_file, file)
        return stale
    except OSError:
        return False
    finally:
        release(descriptor)
