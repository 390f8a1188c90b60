"""Atomic writes: readers see either the old file or the complete new one.

``os.replace`` alone would leave the temporary file of a terminated command, with no way to tell it
from that of a running one, and most libraries that write hide that the disk is full.
"""

import contextlib
import errno
import json
import os
import re
import signal
import stat
import sys
import threading
import time
from collections.abc import Callable, Iterator
from itertools import islice
from pathlib import Path

from registry.io import locks

# sent by kill, and by a terminal that is closed; Windows has no SIGHUP
TERMINATION_SIGNALS = [
    getattr(signal, name) for name in ("SIGTERM", "SIGHUP") if hasattr(signal, name)
]
TEMPORARY_NAME_PATTERN = re.compile(r"\.(.*)\.[0-9a-f]{8}\.part(\.[^.]*)?")
PROBE_BYTES = bytes(1 << 16)
ADVICE_BY_ERRNO = {
    errno.ENOSPC: "Free some space there, or write elsewhere.",
    getattr(errno, "EDQUOT", errno.ENOSPC): "Free some space there, or write elsewhere.",
    errno.EFBIG: "The file system or `ulimit -f` allows no larger file; write elsewhere.",
    errno.EIO: "The disk, or the connection to it, has a fault; write elsewhere.",
}
MAX_STEM_BYTES = 180  # in the name of a temporary file; file systems allow 255 for all of it


class WriteError(OSError):
    """A file cannot be written: the disk is full or failing, or a quota is exceeded."""


@contextlib.contextmanager
def atomic_write(path: str | os.PathLike[str], *, sync: bool = False) -> Iterator[Path]:
    """Yield a temporary path beside ``path``; it is renamed to ``path`` if the block succeeds.

    A reader sees the old file or the whole new one, never a part of it. The temporary file is
    deleted if the block ends with an error, Ctrl-C, or a SIGTERM or SIGHUP without other handler;
    files left by a killed writer are found by :func:`find_stale_files`. The new file gets the
    permissions of the one that it replaces.

    Args:
        path: the file to write; its folder is created if needed.
        sync: call fsync before renaming; for results that are expensive to recompute.

    Raises:
        WriteError: the disk is full or fails, whatever the block raised because of that.
        OSError: the folder does not permit it, or the block wrote nothing.
    """
    path = Path(path)
    # Random, because PIDs repeat across containers. The suffix stays: libraries infer the format.
    temporary = path.with_name(f".{shorten(path.stem)}.{os.urandom(4).hex()}.part{path.suffix}")
    is_prepared = False
    with _exit_on_signals(), contextlib.ExitStack() as stack:
        try:
            path.parent.mkdir(parents=True, exist_ok=True)
            # On Windows and SMB, a lock on the file itself would keep the block from writing it.
            stack.enter_context(locks.exclusive_lock(_lock_file_for(temporary)))
            if os.path.isfile(path) and not path.stat().st_mode & stat.S_IROTH:
                temporary.touch(0o600)  # others must not read it while it is being written either
                os.utime(temporary, (0, 0))  # by which it is known to be unwritten
                is_prepared = True
            yield temporary
            if not temporary.exists() or (is_prepared and not temporary.stat().st_mtime):
                raise OSError(f"cannot write '{path}': nothing was written.")
            if sync:
                with temporary.open("r+b") as file:
                    os.fsync(file.fileno())
            copy_permissions(path, temporary)
            rename_with_retry(os.replace, temporary, path)
        except Exception as error:
            translated = _translate_error(error, path, temporary)
            if translated is error:
                raise
            raise translated from error
        finally:
            with contextlib.suppress(FileNotFoundError, PermissionError):  # Windows: still open
                temporary.unlink()


def copy_permissions(old: Path, new: Path) -> None:
    """Give a file or folder the mode and the group of the one that it is to replace, if any."""
    if sys.platform == "win32":  # where it inherits those of its folder
        return
    with contextlib.suppress(OSError):  # there is none, or the file system has no permissions
        status = old.stat()
        mode = stat.S_IMODE(status.st_mode)
        try:
            os.chown(new, -1, status.st_gid)
        except OSError:  # another group must not get the rights of that one
            mode &= ~stat.S_IRWXG | mode << 3
        if old.is_dir() == new.is_dir():
            new.chmod(mode | stat.S_IRWXU if new.is_dir() else mode)


def write_text(path: Path, text: str, errors: str = "strict") -> None:
    """Write text as UTF-8, with :func:`atomic_write`."""
    with atomic_write(path) as temporary:
        temporary.write_text(text, encoding="utf-8", errors=errors)


def write_json(path: Path, value: object, indent: int | None = 2) -> None:
    """Write plain data as JSON, with :func:`atomic_write`."""
    write_text(path, json.dumps(value, indent=indent) + "\n")


def shorten(name: str) -> str:
    """Cut a name, so that a file name with a prefix and a suffix can be made of it."""
    while len(os.fsencode(name)) > MAX_STEM_BYTES:
        name = name[:-1]
    return name


def rename_with_retry(rename: Callable[[Path, Path], None], source: Path, target: Path) -> None:
    """Call ``os.replace`` or ``os.rename``; on Windows, wait up to two seconds for files in use.

    Virus scanners and readers hold files open for a moment, and Windows then refuses to move them.

    Raises:
        OSError: the rename fails; PermissionError if a file stays in use.
    """
    if not locks.WINDOWS:
        return rename(source, target)
    for _ in range(40):
        with contextlib.suppress(PermissionError):
            return rename(source, target)
        time.sleep(0.05)
    visible = source if target.name.startswith(".") else target
    raise PermissionError(
        f"cannot replace '{visible}': it is open in another program, read-only, or a folder. "
        "Close it, or write elsewhere."
    )


def _lock_file_for(temporary: Path) -> Path:
    """Return the lock file that shows that a temporary file's writer is alive."""
    return temporary.with_name(f"{temporary.name}.claim")


@contextlib.contextmanager
def translate_disk_errors(path: str | os.PathLike[str]) -> Iterator[None]:
    """Raise WriteError for a full or failing disk, around code that appends to ``path``."""
    try:
        yield
    except OSError as error:
        raise _translate_error(error, Path(path)) from error


def _translate_error(error: Exception, path: Path, temporary: Path | None = None) -> Exception:
    """Return a WriteError if the disk caused ``error``; otherwise ``error`` itself."""
    if isinstance(error, WriteError):
        return error
    # a nested atomic_write: name the final file
    if nested := TEMPORARY_NAME_PATTERN.fullmatch(path.name):
        path = path.with_name(nested[1] + (nested[2] or ""))
    code, hidden = None, [str(temporary), str(_lock_file_for(temporary))] if temporary else []
    if isinstance(error, OSError) and error.filename in (None, str(path), *hidden):
        code = error.errno
    elif match := re.search(r"\(os error (\d+)\)", str(error)):  # from a Rust library
        code = int(match[1])
    if code not in ADVICE_BY_ERRNO:
        code = _probe_disk(temporary) if temporary else None  # most libraries hide errno
    if code is None:
        if isinstance(error, OSError) and error.filename in hidden:
            error.filename = str(path)
        return error
    write_error = WriteError(f"cannot write '{path}': {os.strerror(code)}. {ADVICE_BY_ERRNO[code]}")
    write_error.errno = code
    return write_error


def _probe_disk(file: Path) -> int | None:
    """Try to append to a file; return the errno if the disk is full or failing."""
    try:
        with file.open("ab") as out:
            out.write(PROBE_BYTES)
            out.flush()
            os.fsync(out.fileno())
    except OSError as error:
        return error.errno if error.errno in ADVICE_BY_ERRNO else None
    return None


def find_stale_files(
    folder: str | os.PathLike[str], *, remove: bool = False, recursive: bool = True
) -> list[Path]:
    """Return the temporary files and lock files below a folder whose writers have died.

    Args:
        folder: links in it are not followed.
        remove: also delete them.
        recursive: also search its subfolders.
    """
    stale = []
    for parent, _, names in islice(os.walk(folder), None if recursive else 1):
        files = (Path(parent, name) for name in sorted(names) if name.startswith("."))
        candidates = (
            file
            for file in files
            if TEMPORARY_NAME_PATTERN.fullmatch(file.name) or locks.is_lock_file(file)
        )
        for file in candidates:
            lock_file = _lock_file_for(file)
            if not os.path.exists(lock_file):  # it is a lock file, or has lost its own
                if locks.is_stale(file, remove=remove):
                    stale.append(file)
            elif locks.is_stale(lock_file):
                stale.append(file)
                if remove:
                    with contextlib.suppress(OSError):  # gone, or another user's
                        file.unlink()
    return stale


@contextlib.contextmanager
def _exit_on_signals() -> Iterator[None]:
    """Turn signals that would kill the process into ``SystemExit``, so that it cleans up."""
    is_main_thread = threading.current_thread() is threading.main_thread()
    unhandled = [
        signum
        for signum in TERMINATION_SIGNALS
        if is_main_thread and signal.getsignal(signum) is signal.SIG_DFL
    ]
    for signum in unhandled:
        # the exit status that shells report for a signal
        signal.signal(signum, lambda number, _: sys.exit(128 + number))
    try:
        yield
    finally:
        for signum in unhandled:
            signal.signal(signum, signal.SIG_DFL)
