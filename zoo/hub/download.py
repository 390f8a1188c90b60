"""Downloading packages and their backbones from the Hugging Face Hub into the client's cache.

A revision is resolved to a commit once, and only that commit is fetched. The client compares only
sizes, so the package is verified afterwards.
"""

import logging
from collections.abc import Mapping
from dataclasses import replace
from fnmatch import fnmatchcase
from functools import partial
from pathlib import Path
from typing import Any

import huggingface_hub as hf
from huggingface_hub import constants

from registry.io import folders
from registry.io.atomic import write_text
from registry.io.hub_models import download_command
from registry.io.hub_retries import with_reconnects, with_retries
from zoo import errors
from zoo.catalog.model_refs import Access
from zoo.errors import HubUnreachableError, IntegrityError, NotCachedError, ZooError
from zoo.hub import cache, client
from zoo.hub.client import (
    MAX_RESPONSE_BYTES,
    check_commit,
    get_repo_info,
    is_package_file,
    list_tree,
    progress_bars,
    translate_hub_errors,
)
from zoo.package.reader import FILE_PATTERNS, PICKLE_PATTERNS, Package, open_package
from zoo.package.schema import BackboneReference, get_references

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
    sizes = remote_files(repo_id, commit, access.token)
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
            write_text(file, commit)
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
        commit = resolve_commit(repo_id, access)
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


def resolve_commit(repo_id: str, access: Access) -> str:
    """Ask the Hub for the commit of a revision; a full commit needs no request.

    Raises:
        UnknownEntryError: the repository or revision does not exist.
        AccessError: this account does not have access.
        HubUnreachableError: the Hub does not respond; the message names an older cached commit,
            if any.
    """
    revision, token = access.revision, access.token
    if revision and cache.is_commit(revision):
        return revision
    try:
        with translate_hub_errors(repo_id, revision, token):
            info = get_repo_info(repo_id, revision, token)
    except HubUnreachableError as error:
        raise HubUnreachableError(
            f"Cannot look up '{revision or 'main'}' of {repo_id}: {error} "
            f"{cache.describe_cached_commit(repo_id, revision, access.cache_dir)}"
        ) from error.__cause__
    return check_commit(repo_id, info.sha)


def remote_files(repo_id: str, commit: str, token: str | None = None) -> dict[str, int]:
    """Return file -> bytes for the package at a commit.

    Raises:
        UnsafeWeightsError: there are only pickled weights.
        UnknownEntryError: it is not a package.
        IntegrityError: there are too many files, or paths that lead out of the folder.
    """
    tree = list_tree(repo_id, commit, token)
    pickles = [
        path for path in tree if any(fnmatchcase(path, pattern) for pattern in PICKLE_PATTERNS)
    ]
    if pickles and cache.WEIGHTS_FILE not in tree:
        raise errors.UnsafeWeightsError(
            f"{repo_id} has only pickled weights ({', '.join(pickles[:3])}), which are never "
            "loaded. Their owner can convert them offline: keypoint-zoo convert SOURCE FILE "
            "--license L --out DIR."
        )
    if "manifest.json" not in tree:
        raise errors.UnknownEntryError(
            f"{repo_id} at {commit[:8]} is not a package of keypoint-zoo: it has no manifest.json."
        )
    return {path: file.size for path, file in tree.items() if is_package_file(path)}


def fetch_backbones(config: Mapping[str, Any], access: Access) -> dict[BackboneReference, Path]:
    """Return the checked file of each backbone that a package refers to.

    A download is announced with its size. A cached file needs no request; if it is damaged, it is
    fetched once more.

    Args:
        config: the package's checked config.json.
        access: token, cache folder, offline mode ...; its revision is the package's, and ignored.

    Raises:
        NotCachedError: offline mode is on, and a file is not in the cache.
        IntegrityError: a file has another size or sha256 than the package states.
        ZooError: it is unavailable for another reason; see the classes in ``zoo.errors``.
    """
    return {ref: _fetch_backbone(ref, config["name"], access) for ref in get_references(config)}


def _fetch_backbone(reference: BackboneReference, name: str, access: Access) -> Path:
    needs = f"'{name}' needs the backbone {reference.source} ({reference.size / 1e6:.1f} MB)"
    root, offline = cache.cache_root(access.cache_dir), is_offline(access.offline)
    cached = cache.find_file(reference.repo_id, reference.revision, reference.filename, root)
    if cached is not None and (offline or not access.force):
        if (problem := _find_problem(cached, reference)) is None:
            return cached
        if offline:
            raise IntegrityError(
                f"{needs}, but {cached} is damaged or another file: {problem}. Load the model "
                "once with a connection, which fetches the file again."
            )
        log.warning("%s is damaged or another file: %s.", cached, problem)
    command = download_command(reference.repo_id, reference.revision, reference.filename)
    advice = f"On a connected machine run `{command}` and copy the Hub cache here"
    if offline:
        reason = "HF_HUB_OFFLINE=1" if constants.HF_HUB_OFFLINE else "offline=True"
        raise NotCachedError(
            f"{needs}, which is not in the cache {root}, and offline mode is on ({reason}). "
            f"{advice}, or load the model there and zoo.save it with embed_backbone=True."
        )
    try:
        file = _download_backbone(reference, access, needs, force=cached is not None)
    except IntegrityError:
        raise
    except ZooError as error:
        message = f"{needs}, which cannot be downloaded: {error} {advice}."
        raise type(error)(message) from error.__cause__
    if problem := _find_problem(file, reference):
        raise IntegrityError(
            f"{needs}, but the downloaded file is damaged or another one: {problem}. If this "
            "happens again, do not use the package, and tell its publisher."
        )
    return file


def _download_backbone(
    reference: BackboneReference, access: Access, needs: str, force: bool
) -> Path:
    repo_id, commit, token = reference.repo_id, reference.revision, access.token
    url = hf.hf_hub_url(repo_id, reference.filename, revision=commit)
    # asked first: the download retries an unreachable host for minutes, and the announced size
    # comes from the package
    with translate_hub_errors(repo_id, commit, token):
        ask = partial(hf.get_hf_file_metadata, url, token=token, timeout=client.TIMEOUT_S)
        size = with_reconnects(ask).size
    if size != reference.size:
        raise IntegrityError(
            f"{needs}, but that file has {size} bytes instead of {reference.size}. Nothing was "
            "fetched; do not use the package, and tell its publisher."
        )
    log.warning("%s; downloading it once.", needs)
    download = partial(
        hf.hf_hub_download,
        repo_id,
        reference.filename,
        revision=commit,
        cache_dir=cache.cache_root(access.cache_dir),
        token=token,
        force_download=force,
    )
    with (
        translate_hub_errors(repo_id, commit, token, max_bytes=max(2 * MAX_RESPONSE_BYTES, size)),
        progress_bars(),
    ):
        return Path(str(with_retries(download)))


def _find_problem(file: Path, reference: BackboneReference) -> str | None:
    """Return how a file differs from the referenced one; None if it does not."""
    if (size := file.stat().st_size) != reference.size:
        return f"it has {size} bytes instead of {reference.size}"
    if (sha256 := folders.sha256(file)) != reference.sha256:
        return f"its sha256 is {sha256[:8]}... instead of {reference.sha256[:8]}..."
    return None
