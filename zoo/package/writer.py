"""Writing package folders atomically, and cleaning up after writers that were killed."""

import hashlib
import json
import os
import re
import shutil
import time
import uuid
from collections.abc import Iterator, Mapping, Sequence
from contextlib import contextmanager, suppress
from pathlib import Path
from typing import Any

from zoo.errors import IntegrityError, ZooError
from zoo.package.schema import FORMAT_VERSION
from zoo.package.strict_json import canonical_json, read_json

# A writer's temporary folder. Groups: the destination's name, a process id (optional), the suffix.
TEMPORARY_FOLDER_PATTERN = re.compile(r"\.(.+)\.([0-9a-f]{8})\.(staging|old)")


def write_package(
    dest: str | Path,
    files: Mapping[str, bytes | Path],
    *,
    overwrite: bool = False,
    expected: str | None = None,
) -> str:
    """Write a package so that ``dest`` is always the whole old one, the whole new one, or missing.

    The files are written to a folder beside ``dest``, the manifest last, and then renamed. An old
    package is first set aside and deleted afterwards; readers in between get the old one, and the
    next call cleans up after a killed one. Other writers of ``dest``, on any machine that shares
    the file system, wait.

    Args:
        dest: the folder.
        files: path in the package -> content, or the file to copy; without manifest.json.
        overwrite: replace an existing package; other folders are never replaced.
        expected: the digest that it must have, or None.

    Returns:
        The digest of the package.

    Raises:
        FileExistsError: ``dest`` exists.
        IntegrityError: its digest is not the expected one.
        OSError: the disk is full or not writable; ``dest`` is unchanged.
    """
    # registry is imported inside functions throughout this module, because it loads mmengine
    from registry.io.atomic import translate_disk_errors

    dest = Path(dest).absolute()
    with staging_folder(dest) as staging:
        _require_free(dest, overwrite)
        with translate_disk_errors(dest):
            records = {path: _write(staging / path, files[path]) for path in sorted(files)}
            name = json.loads((staging / "config.json").read_bytes())["name"]
            manifest = {"format_version": FORMAT_VERSION, "name": name, "files": records}
            _write(staging / "manifest.json", canonical_json(manifest))
            _fsync_folder(staging)
        digest = hashlib.sha256(canonical_json(manifest)).hexdigest()
        if expected not in (None, digest):
            raise IntegrityError(f"Files changed while being copied to '{dest}'. Copy them again.")
        replace_folder(staging, dest)
    return digest


def replace_folder(staging: Path, dest: Path) -> None:
    """Put a complete `staging_folder` in the place of ``dest``, which a failure leaves as it is."""
    from registry.io.atomic import copy_permissions, rename_with_retry

    backup = _temporary_path(dest, "old")
    try:
        if dest.exists():
            for path in staging.rglob("*"):
                copy_permissions(dest / path.relative_to(staging), path)
            rename_with_retry(os.rename, dest, backup)
        rename_with_retry(os.rename, staging, dest)
        _fsync_folder(dest.parent)
    finally:
        _restore_or_delete(backup, dest)


@contextmanager
def staging_folder(dest: Path, *, wait: bool = True) -> Iterator[Path]:
    """Claim ``dest`` as ``claim_file`` does, and yield a new folder beside it, deleted afterwards.

    Temporary folders left by killed writers of ``dest`` are removed first.
    """
    from registry.io.atomic import copy_permissions
    from registry.io.folders import claim_file

    with claim_file(dest, wait=wait) as locked:
        _clean_up(dest, locked)
        staging = _temporary_path(dest, "staging")
        staging.mkdir()
        copy_permissions(dest, staging)
        try:
            yield staging
        finally:
            shutil.rmtree(staging, ignore_errors=True)


def check_destination(dest: Path, overwrite: bool) -> None:
    """Check that ``dest`` is free, or a package that may be replaced, and can be written.

    Raises:
        FileExistsError: it is neither; the message says what it holds.
        OSError: its parent folder is not writable.
    """
    with staging_folder(dest):
        _require_free(dest, overwrite)


def _require_free(dest: Path, overwrite: bool) -> None:
    if os.path.lexists(dest) and (not dest.is_dir() or dest.is_symlink()):
        raise FileExistsError(f"'{dest}' exists and is not a folder. Give another path.")
    if not overwrite and dest.is_dir() and any(dest.iterdir()):
        raise FileExistsError(
            f"'{dest}' already exists. Give another folder, or (in Python) overwrite=True."
        )
    if dest.is_dir() and (unlisted := _find_unlisted_file(dest)):
        raise FileExistsError(
            f"'{dest}' contains {unlisted}, so it is not replaced. Give another folder, or remove "
            "the file."
        )


def _temporary_path(dest: Path, suffix: str) -> Path:
    """Return a new hidden path next to ``dest``."""
    return dest.with_name(f".{dest.name}.{uuid.uuid4().hex[:8]}.{suffix}")


def _restore_or_delete(path: Path, dest: Path) -> None:
    """Move a backup back to ``dest`` if that is missing; otherwise delete the temporary folder."""
    if path.name.endswith(".old") and not dest.exists():
        with suppress(OSError):
            os.rename(path, dest)
        return
    trash = _temporary_path(dest, "staging")
    with suppress(OSError):  # it does not exist, or the system refuses
        os.rename(path, trash)  # readers must never see a half-deleted backup
        shutil.rmtree(trash, ignore_errors=True)


def folder_state(dest: Path) -> tuple[Any, ...]:
    """Return a value that changes when a writer replaces ``dest``.

    The inode alone is not enough: a new folder may reuse that of a deleted one.
    """
    with suppress(FileNotFoundError):
        stat = os.lstat(dest)
        return stat.st_ino, stat.st_ctime_ns, stat.st_mtime_ns, *temporary_folders(dest, "old")
    return None, *temporary_folders(dest, "old")


def _find_unlisted_file(dest: Path) -> str | None:
    """Return a file that is not part of the package; replacing the folder would delete it."""
    listed: set[str] = set()
    with suppress(OSError, ZooError, KeyError, TypeError):
        manifest = read_json(dest / "manifest.json", dest.name)
        if manifest["format_version"] and "config.json" in manifest["files"]:  # not another tool's
            listed = {*manifest["files"], "manifest.json"}
    paths = (path.relative_to(dest).as_posix() for path in dest.rglob("*") if not path.is_dir())
    return next((path for path in sorted(paths) if path not in listed), None)


def _write(file: Path, content: bytes | Path) -> dict[str, Any]:
    """Write and sync one file with the permissions of the umask; return its manifest row."""
    file.parent.mkdir(exist_ok=True)
    data = content.read_bytes() if isinstance(content, Path) else content
    with open(file, "wb") as out:
        out.write(data)
        out.flush()
        os.fsync(out.fileno())
    return {"size": len(data), "sha256": hashlib.sha256(data).hexdigest()}


def _fsync_folder(folder: Path) -> None:
    if os.name == "posix":
        handle = os.open(folder, os.O_RDONLY)
        try:
            os.fsync(handle)
        finally:
            os.close(handle)


def temporary_folders(dest: Path, suffixes: str = "staging|old") -> Sequence[Path]:
    """Return the temporary folders of ``dest``, not those of a sibling ``dest.suffix``."""
    siblings = sorted(dest.parent.iterdir()) if dest.parent.is_dir() else []
    matches = ((path, TEMPORARY_FOLDER_PATTERN.fullmatch(path.name)) for path in siblings)
    return [path for path, m in matches if m and m[1] == dest.name and re.fullmatch(suffixes, m[3])]


def find_unfinished(root: Path) -> Sequence[Path]:
    """Return the destinations below ``root``, existing or not, that have temporary folders."""
    destinations = set()
    for parent, folders, _ in os.walk(root):
        for folder in folders:
            if match := TEMPORARY_FOLDER_PATTERN.fullmatch(folder):
                destinations.add(Path(parent) / match[1])
    return sorted(destinations)


def find_stale_folders(dest: Path) -> Sequence[Path]:
    """Return the temporary folders of killed writers; none while a writer holds the lock."""
    from registry.io.folders import lock_file_of
    from registry.io.locks import is_stale

    lock_file = lock_file_of(dest)
    if lock_file.exists() and not is_stale(lock_file):
        return []
    return temporary_folders(dest)


def recover(dest: Path) -> Sequence[Path]:
    """Restore or delete the temporary folders of killed writers, and return them."""
    from registry.io.folders import claim_file

    with claim_file(dest, wait=True) as locked:
        return _clean_up(dest, locked)


def _clean_up(dest: Path, locked: bool) -> Sequence[Path]:
    from registry.io.locks import STALE_AGE_S

    folders = temporary_folders(dest)
    if not locked:  # without file locks, a recent folder may belong to a running writer
        folders = [path for path in folders if time.time() - path.stat().st_mtime > STALE_AGE_S]
    for path in folders:
        _restore_or_delete(path, dest)
    return folders
