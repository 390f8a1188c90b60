"""Fetching the backbones that a package refers to into the Hub client's cache."""

from __future__ import annotations

import logging
from collections.abc import Mapping
from functools import partial
from pathlib import Path
from typing import Any

import huggingface_hub as hf
from huggingface_hub import constants

from registry.io import folders
from registry.io.hub_models import download_command
from registry.io.hub_retries import with_reconnects, with_retries
from zoo.catalog.model_refs import Access
from zoo.errors import IntegrityError, NotCachedError, ZooError
from zoo.hub import cache, lookup
from zoo.hub.client import MAX_RESPONSE_BYTES, progress_bars, translate_hub_errors
from zoo.hub.download import is_offline
from zoo.package.backbones import BackboneReference, get_references

log = logging.getLogger("keypoint_zoo")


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
    return {ref: _fetch(ref, config["name"], access) for ref in get_references(config)}


def _fetch(reference: BackboneReference, name: str, access: Access) -> Path:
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
        file = _download(reference, access, needs, force=cached is not None)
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


def _download(reference: BackboneReference, access: Access, needs: str, force: bool) -> Path:
    repo_id, commit, token = reference.repo_id, reference.revision, access.token
    url = hf.hf_hub_url(repo_id, reference.filename, revision=commit)
    # asked first: the download retries an unreachable host for minutes, and the announced size
    # comes from the package
    with translate_hub_errors(repo_id, commit, token):
        size = with_reconnects(
            partial(hf.get_hf_file_metadata, url, token=token, timeout=lookup.TIMEOUT_S)
        ).size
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
