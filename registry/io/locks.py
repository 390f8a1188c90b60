"""Lock files, which their holder releases even when it is killed.

A lock is always taken on a file of its own, which only its holder writes. So it does not matter
whether locks are advisory or, as on Windows and SMB shares, mandatory. It also excludes other
threads of the same process, other containers, and other machines that share the file system. Forked
processes, such as those that load data, do not keep it.

The locks are filelock's ``lock_descriptor``: ``flock``, or ``LockFileEx`` on Windows. Its class
``FileLock`` is not used, because it leaves its file behind on Unix, and fails on NFS without a lock
service. On such a file system, each process appends a line to the lock file, and the first one that
is still alive holds it. That can only be told on the same machine.
"""

import contextlib
import os
import platform
import re
import stat
import sys
import time
from collections.abc import Iterator
from itertools import takewhile
from pathlib import Path

from filelock import lock_descriptor

from registry.errors import ConfigError
from registry.findings import Finding

WINDOWS = sys.platform == "win32"  # where an open file can be neither renamed nor deleted
STALE_AGE_S = 3600.0  # without locks, a file of this age in seconds counts as stale
# A line of a lock file. After the tab are the start time of the process, and its descriptor.
HOLDER_PATTERN = re.compile(r"^(process (\d{1,9}) on host (.*), since .*)\t(\d*) (\d+)$", re.M)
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
    created = list(takewhile(lambda folder: not folder.exists(), file.parents))
    descriptor, has_locks = _acquire(file, busy)
    try:
        if busy and not has_locks:
            _warn_no_locks(file.parent)
        yield has_locks
    finally:
        _remove(descriptor, file)
        with contextlib.suppress(OSError):
            for folder in created:
                folder.rmdir()


def _acquire(file: Path, busy: str) -> tuple[int, bool]:
    """Create and lock a file; return its descriptor, and whether the file system has locks."""
    failures = 0
    while True:
        try:
            file.parent.mkdir(parents=True, exist_ok=True)
            descriptor = open_lock_file(file, os.O_RDWR | os.O_CREAT | os.O_APPEND)
        except (FileNotFoundError, FileExistsError, PermissionError) as error:
            # Its holder has just removed the folder, or Windows or SMB is still deleting the file.
            failures += 1
            is_final = isinstance(error, PermissionError) and not (WINDOWS or os.path.lexists(file))
            if failures > 100 or is_final:
                raise
            time.sleep(0.005)
            continue
        try:
            acquired = lock(descriptor, wait=not busy)
            if acquired is False:
                time.sleep(0.05)  # `is_stale` holds a lock for a moment
                acquired = lock(descriptor)
            if acquired is False:
                names = (h[1] for h in _read_holders(descriptor) if h[1].isprintable())
                raise ConfigError(busy.replace("{}", next(names, "another process")))
            if acquired is None:
                _queue(descriptor, file, busy)
            if is_same_file(descriptor, file):  # otherwise its holder has removed it meanwhile
                if acquired:
                    with contextlib.suppress(OSError):
                        os.ftruncate(descriptor, 0)
                    _append_holder(descriptor)
                return descriptor, bool(acquired)
        except BaseException:
            release(descriptor)
            raise
        release(descriptor)


def _queue(descriptor: int, file: Path, busy: str) -> None:
    """Without locks: return once no living process is before this one in a file, or it is gone."""
    is_queued = False
    while is_same_file(descriptor, file):
        if (holder := _find_living_holder(descriptor)) is None:
            if is_queued:
                return
            _append_holder(descriptor)  # then look again, since another may have been faster
            is_queued = True
        elif busy:
            raise ConfigError(busy.replace("{}", holder))
        else:
            time.sleep(0.01)


def _append_holder(descriptor: int) -> None:
    pid, now = os.getpid(), time.strftime("%Y-%m-%d %H:%M")
    holder = f"process {pid} on host {platform.node()}, since {now}"
    with contextlib.suppress(OSError):  # on a full disk, the holder is not recorded
        os.write(descriptor, f"{holder}\t{_start_time(pid)} {descriptor}\n".encode())


def _read_holders(descriptor: int) -> list[re.Match[str]]:
    with contextlib.suppress(OSError):  # SMB lets nobody else read a locked file
        os.lseek(descriptor, 1, os.SEEK_SET)  # and Windows nobody its first byte
        text = "p" + os.read(descriptor, 1 << 16).decode("utf-8", "replace")
        return list(HOLDER_PATTERN.finditer(text))
    return []


def _find_living_holder(descriptor: int) -> str | None:
    """Describe the first process of this machine in a lock file that lives; None if that is us."""
    for holder in _read_holders(descriptor):
        text, pid, host, start, its_descriptor = holder.groups()
        if host != platform.node() or _start_time(int(pid)) != start:
            continue
        if (int(pid), int(its_descriptor)) == (os.getpid(), descriptor):
            break
        if int(pid) != os.getpid() or int(its_descriptor) in _held:
            return text
    return None


def _start_time(pid: int) -> str | None:
    """Return what tells a process from later ones of its number, or ''; None if it has ended."""
    if sys.platform == "linux":
        with contextlib.suppress(OSError):
            fields = Path(f"/proc/{pid}/stat").read_bytes().rpartition(b")")[2].split()
            return None if fields[0] == b"Z" else fields[19].decode()
    if pid == os.getpid():
        return ""
    if sys.platform == "win32":  # where os.kill would end the process
        return None
    try:
        os.kill(pid, 0)
    except OSError as error:
        return "" if isinstance(error, PermissionError) else None
    return ""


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


def _warn_no_locks(folder: Path) -> None:
    global _warned
    if not _warned:
        _warned = True
        from registry.runtime import progress

        message = (
            "the file system of '{folder}' has no locks, so nothing keeps a second process from "
            "writing there if it runs on another machine. Use one machine at a time."
        )
        progress.write_line(Finding("no_file_locks", message, "note", folder=folder))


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

    Where the file system has no locks, a file that names no process of this machine counts as
    stale after an hour without a change.
    """
    try:
        status = os.lstat(file)
        if not stat.S_ISREG(status.st_mode):
            return False
        # ctime too, because a writer may have reset mtime
        expired = time.time() - max(status.st_mtime, status.st_ctime) > STALE_AGE_S
        # network file systems lock only what can be written
        descriptor = open_lock_file(file, os.O_RDWR)
    except OSError:
        return False
    try:
        locked = lock(descriptor)
        if locked is not None:
            stale = locked and is_same_file(descriptor, file)
        elif {holder[3] for holder in _read_holders(descriptor)} == {platform.node()}:
            stale = _find_living_holder(descriptor) is None
        else:
            stale = expired
        if stale and remove:
            locked_file, descriptor = descriptor, -1  # released by _remove, and only once
            return _remove(locked_file, file)
        return stale
    except OSError:
        return False
    finally:
        release(descriptor)
