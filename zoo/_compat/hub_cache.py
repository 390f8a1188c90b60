"""Functions of ``zoo.cache`` in 0.2.0, which work on a repository's folder in the Hub's cache."""

from __future__ import annotations

import contextlib
import uuid
from pathlib import Path

from huggingface_hub.file_download import repo_folder_name

from zoo.hub import cache
from zoo.hub.cache import cache_root, check_names, find_snapshot, is_commit


def folder_of(repo_id: str, revision: str | None, cache_dir: str | Path | None) -> Path:
    """Return the folder of a repository in the cache.

    Raises:
        UnknownEntryError: a repository or revision cannot have such a name.
    """
    check_names(repo_id, revision)
    return cache_root(cache_dir) / str(repo_folder_name(repo_id=repo_id, repo_type="model"))


def cached_commit(storage: Path, revision: str | None) -> str | None:
    """Return the commit of a revision according to a folder from :func:`folder_of`, if any."""
    if revision and is_commit(revision):
        return revision
    with contextlib.suppress(OSError, ValueError):
        commit = (storage / "refs" / (revision or "main")).read_text(encoding="ascii").strip()
        return commit if is_commit(commit) else None
    repo_id = "/".join(storage.name.split("--", 2)[1:])
    snapshot = find_snapshot(repo_id, revision, storage.parent)  # of an abbreviated commit
    return snapshot.name if snapshot else None


def remember(storage: Path, revision: str, commit: str) -> None:
    """Record the commit of a branch or tag, atomically, where the Hub's client looks for it."""
    ref_file = storage / "refs" / revision
    temporary = storage / f".ref-{uuid.uuid4().hex}"
    with contextlib.suppress(OSError):  # a read-only cache works too
        if not ref_file.is_file() or ref_file.read_bytes() != commit.encode():
            try:
                temporary.write_bytes(commit.encode())
                ref_file.parent.mkdir(parents=True, exist_ok=True)
                temporary.replace(ref_file)
            finally:
                temporary.unlink(missing_ok=True)


def from_cache(
    repo_id: str, revision: str | None, storage: Path, weights: bool
) -> tuple[Path, str]:
    """Return the complete snapshot of a revision, and its commit."""
    return cache.from_cache(repo_id, revision, storage.parent, weights)


def known_commit(storage: Path, revision: str | None) -> str:
    """Return a sentence on which commit is in the cache, and how to use it."""
    repo_id = "/".join(storage.name.split("--", 2)[1:])
    return cache.describe_cached_commit(repo_id, revision, storage.parent)
