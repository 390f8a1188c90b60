"""Packages in the Hub client's cache, found through the client's public functions.

Nothing here writes to the cache or uses the network. A snapshot is the folder that the client
returns for one commit, and is named after it. Where its links lead is up to the client.
"""

import contextlib
import re
from datetime import datetime
from pathlib import Path

import huggingface_hub as hf
from huggingface_hub import constants

from zoo.errors import IncompleteEntryError, NotCachedError, UnknownEntryError, ZooError
from zoo.package.reader import REQUIRED_FILES
from zoo.package.schema import is_repo_id
from zoo.package.strict_json import read_json

WEIGHTS_FILE = "model.safetensors"


def cache_root(cache_dir: str | Path | None = None) -> Path:
    """Return the cache folder: ``cache_dir``, or by default that of the client."""
    return Path(cache_dir or constants.HF_HUB_CACHE).expanduser().resolve()


def check_names(repo_id: str, revision: str | None) -> None:
    """Check the names of a repository and a revision, which become paths in the cache.

    Raises:
        UnknownEntryError: a repository or revision cannot have such a name.
    """
    if not is_repo_id(repo_id):
        raise UnknownEntryError(
            f"{repo_id!r:.100} is not the name of a Hub repository. Write hf:owner/name, or "
            "dir:path for a folder."
        )
    if revision is not None and (
        not re.fullmatch(r"[^\s/\\~^:?*\[\x00-\x1f][^\s\\~^:?*\[\x00-\x1f]*", revision)
        or ".." in revision
    ):
        raise UnknownEntryError(
            f"{repo_id}: {revision!r:.100} is not a valid revision. Give a branch, tag or commit."
        )


def is_commit(revision: str) -> bool:
    """Return whether a revision is a full commit, which never changes."""
    return re.fullmatch(r"[0-9a-f]{40}", revision) is not None


def missing_files(snapshot: Path, weights: bool = True) -> tuple[list[str], int]:
    """Return which files of a snapshot are missing, and how many it should have."""
    names = [*REQUIRED_FILES]
    if (snapshot / "manifest.json").is_file():
        try:
            names = list(read_json(snapshot / "manifest.json", "")["files"])
        except OSError, ZooError, KeyError, TypeError:
            return [], 0  # damaged; the check of the package will report it
    names = [path for path in ["manifest.json", *names] if weights or path != WEIGHTS_FILE]
    return [path for path in names if not (snapshot / path).is_file()], len(names)


def find_file(
    repo_id: str, revision: str | None, filename: str, cache_dir: str | Path | None
) -> Path | None:
    """Return a cached file of a revision, in the snapshot of its commit; None if there is none."""
    with contextlib.suppress(OSError, ValueError):  # a damaged cache counts as empty
        file = hf.try_to_load_from_cache(repo_id, filename, cache_root(cache_dir), revision)
        if isinstance(file, str) and is_commit(Path(file).parent.name):
            return Path(file)
    return None


def find_snapshot(repo_id: str, revision: str | None, cache_dir: str | Path | None) -> Path | None:
    """Return the cached snapshot of a revision, which may be incomplete; None if there is none."""
    for filename in ("manifest.json", *REQUIRED_FILES):
        if file := find_file(repo_id, revision, filename, cache_dir):
            return file.parent
    return None


def from_cache(
    repo_id: str, revision: str | None, cache_dir: str | Path | None, weights: bool
) -> tuple[Path, str]:
    """Return the complete snapshot of a revision, and its commit.

    Raises:
        NotCachedError: it is not in the cache.
        IncompleteEntryError: only part of it is.
    """
    snapshot = find_snapshot(repo_id, revision, cache_dir)
    at_revision = f" at {revision[:8] if is_commit(revision) else revision}" if revision else ""
    pull_command = f"keypoint-zoo pull hf:{repo_id}{'@' if revision else ''}{revision or ''}"
    if snapshot is None:
        reason = "HF_HUB_OFFLINE=1" if constants.HF_HUB_OFFLINE else "offline=True"
        raise NotCachedError(
            f"'{repo_id}'{at_revision} is not in the cache {cache_root(cache_dir)}, and offline "
            f"mode is on ({reason}). On a connected machine run `{pull_command} --dest DIR`, copy "
            f"DIR here, then load 'dir:DIR'."
        )
    commit = snapshot.name
    missing, count = missing_files(snapshot, weights)
    if missing:
        raise IncompleteEntryError(
            f"'{repo_id}' at {commit[:8]}: {len(missing)} of {count} files are missing "
            f"({', '.join(missing[:3])}{', ...' if len(missing) > 3 else ''}) in {snapshot}; a "
            f"download was probably interrupted. On a connected machine run `{pull_command}`."
        )
    return snapshot, commit


def describe_cached_commit(repo_id: str, revision: str | None, cache_dir: str | Path | None) -> str:
    """Return a sentence for error messages: which commit is cached, and how to use it."""
    snapshot = find_snapshot(repo_id, revision, cache_dir)
    if snapshot is None or missing_files(snapshot)[0]:
        return "It is not in the cache; try again later."
    commit, downloaded = snapshot.name, datetime.fromtimestamp(snapshot.stat().st_mtime)
    return (
        f"Commit {commit[:8]} from {downloaded:%Y-%m-%d} is cached; to use it, give "
        f"revision='{commit}' or offline=True."
    )
