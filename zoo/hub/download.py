"""Downloading packages from the Hugging Face Hub into the client's cache.

A revision is resolved to a commit once, and only that commit is fetched. The client compares only
sizes, so the package is verified afterwards.
"""

from __future__ import annotations

import logging
from dataclasses import replace
from functools import partial
from pathlib import Path

import huggingface_hub as hf
from huggingface_hub import constants

from registry.io.atomic import atomic_write
from registry.io.hub_retries import with_reconnects
from zoo.catalog.model_refs import Access
from zoo.errors import HubUnreachableError, IntegrityError
from zoo.hub import cache, lookup
from zoo.hub.client import (
    MAX_RESPONSE_BYTES,
    progress_bars,
    translate_hub_errors,
)
from zoo.package.reader import FILE_PATTERNS, Package, open_package

log = logging.getLogger("keypoint_zoo")


def is_offline(offline: bool | None = None) -> bool:
    """Return ``offline``, or if it is None, whether HF_HUB_OFFLINE is set."""
    return bool(constants.HF_HUB_OFFLINE) if offline is None else offline


def _download_commit(repo_id: str, commit: str, access: Access, weights: bool) -> Path:
    """Return the snapshot of a commit, after downloading the files that it lacks."""
    snapshot = cache.find_snapshot(repo_id, commit, access.cache_dir)
    if snapshot and not access.force and not cache.missing_files(snapshot, weights)[0]:
        return snapshot
    # raises if the repository lists files that must not be written
    sizes = lookup.remote_files(repo_id, commit, access.token)
    max_bytes = max(2 * MAX_RESPONSE_BYTES, *sizes.values())
    download = partial(
        hf.snapshot_download,
        repo_id,
        revision=commit,
        cache_dir=cache.cache_root(access.cache_dir),
        token=access.token,
        allow_patterns=[path for path in FILE_PATTERNS if weights or path != cache.WEIGHTS_FILE],
        force_download=access.force,
    )
    try:
        with (
            translate_hub_errors(repo_id, commit, access.token, max_bytes=max_bytes),
            progress_bars(),
        ):
            return Path(str(with_reconnects(download)))
    except HubUnreachableError as error:
        raise HubUnreachableError(
            f"Cannot fetch {repo_id} at {commit[:8]}: {error} Try again later; "
            "complete files are kept."
        ) from error.__cause__


def _record_revision(snapshot: Path, revision: str, repo_id: str) -> None:
    """Note the commit of a branch or tag as the client does, which offline mode needs.

    This comes after the download, so that an interrupted one leaves the previous commit usable.
    """
    file, commit = snapshot.parents[1] / "refs" / revision, snapshot.name
    try:
        if not (file.is_file() and file.read_bytes() == commit.encode()):
            with atomic_write(file) as temporary:
                temporary.write_bytes(commit.encode())
    except OSError:  # the package itself is complete, as in a cache that is read-only
        advice = f"To use it offline, give revision='{commit}'."
        log.warning("Could not record '%s' of %s in the cache. %s", revision, repo_id, advice)


def download_package(repo_id: str, access: Access, *, weights: bool = True) -> tuple[Package, str]:
    """Fetch a package into the Hub client's cache and check it; fetch it once more if damaged.

    Args:
        repo_id: ``owner/name``.
        access: revision, token, cache folder and offline mode.
        weights: also fetch and check the weights.

    Returns:
        The checked package, and its commit.

    Raises:
        UnknownEntryError: the repository or revision does not exist, or is not a package.
        NotCachedError: offline mode is on, and it is not in the cache.
        IntegrityError: it is damaged, and fetching it again is impossible or did not help.
        ZooError: it is unavailable for another reason; see the classes in ``zoo.errors``.
    """
    cache.check_names(repo_id, access.revision)
    if is_offline(access.offline):
        snapshot, commit = cache.from_cache(repo_id, access.revision, access.cache_dir, weights)
    else:
        commit = lookup.resolve_commit(repo_id, access)
        snapshot = _download_commit(repo_id, commit, access, weights)
        if commit != access.revision:
            _record_revision(snapshot, access.revision or "main", repo_id)
    name = f"{repo_id}@{commit[:8]}"
    try:
        return open_package(snapshot, name, weights=weights, links=True), commit
    except IntegrityError as error:
        if access.force or is_offline(access.offline):
            raise
        log.warning("%s Fetching it again.", error)
    snapshot = _download_commit(repo_id, commit, replace(access, force=True), weights)
    return open_package(snapshot, name, weights=weights, links=True), commit
