"""Downloading packages from the Hugging Face Hub into the client's cache.

A revision is resolved to a commit once, and only that commit is fetched. The client compares only
sizes, so callers of :func:`download_snapshot` must verify the package afterwards.
"""

from __future__ import annotations

import contextlib
import logging
from dataclasses import replace
from functools import partial
from pathlib import Path

import huggingface_hub as hf
from huggingface_hub import constants

from registry.io.hub_retries import with_reconnects
from zoo.catalog.model_refs import Access
from zoo.errors import HubUnreachableError, IntegrityError, ZooError
from zoo.hub import cache, lookup
from zoo.hub.client import (
    MAX_RESPONSE_BYTES,
    progress_bars,
    translate_hub_errors,
)
from zoo.hub.lookup import check_commit
from zoo.package.reader import FILE_PATTERNS, Package, open_package

log = logging.getLogger("keypoint_zoo")


def is_offline(offline: bool | None = None) -> bool:
    """Return ``offline``, or if it is None, whether HF_HUB_OFFLINE is set."""
    return bool(constants.HF_HUB_OFFLINE) if offline is None else offline


def download_snapshot(repo_id: str, access: Access, *, weights: bool = True) -> tuple[Path, str]:
    """Return a package's folder in the Hub client's cache; its content is not checked yet.

    Missing files are downloaded: all of them with ``weights``, otherwise all but the weights.

    Returns:
        The folder, and its commit.

    Raises:
        ZooError: it is unavailable; see the classes in ``zoo.errors``.
    """
    cache.check_names(repo_id, access.revision)
    if is_offline(access.offline):
        return cache.from_cache(repo_id, access.revision, access.cache_dir, weights)
    commit = lookup.resolve_commit(repo_id, access)
    snapshot = _download_commit(repo_id, commit, access, weights)
    if commit != access.revision:
        _record_revision(repo_id, commit, access, weights)
    return snapshot, commit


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


def _record_revision(repo_id: str, commit: str, access: Access, weights: bool) -> None:
    """Have the client record the commit of a branch or tag, which offline mode needs.

    The client does so when a file is requested by that name. This comes after the download, so
    that an interrupted download leaves the previous commit usable offline.
    """
    revision = access.revision or "main"
    previous = cache.find_snapshot(repo_id, revision, access.cache_dir)
    if previous is not None and previous.name == commit:
        return
    # The package itself is complete, so a failure here (a read-only cache) is only a warning.
    with contextlib.suppress(ZooError, OSError):
        with translate_hub_errors(repo_id, revision, access.token), progress_bars(False):
            manifest = hf.hf_hub_download(
                repo_id,
                "manifest.json",
                revision=revision,
                cache_dir=cache.cache_root(access.cache_dir),
                token=access.token,
            )
        snapshot = Path(manifest).parent
        if snapshot != previous:  # else the request failed, and the client answered from its cache
            if snapshot.name != commit:  # the branch has just moved; offline mode follows it
                _download_commit(repo_id, check_commit(repo_id, snapshot.name), access, weights)
            if cache.find_snapshot(repo_id, revision, access.cache_dir) == snapshot:
                return
    log.warning(
        "Could not record '%s' of %s in the cache. To use it offline, give revision='%s'.",
        revision,
        repo_id,
        commit,
    )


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
    snapshot, commit = download_snapshot(repo_id, access, weights=weights)
    name = f"{repo_id}@{commit[:8]}"
    try:
        return open_package(snapshot, name, weights=weights, links=True), commit
    except IntegrityError as error:
        if access.force or is_offline(access.offline):
            raise
        log.warning("%s Fetching it again.", error)
    snapshot, _ = download_snapshot(
        repo_id, replace(access, revision=commit, force=True), weights=weights
    )
    return open_package(snapshot, name, weights=weights, links=True), commit
