"""The Hugging Face Hub: revisions, downloads, publications.

A revision is resolved to a commit once, and only that commit is fetched. The client compares only
sizes, so callers of :func:`download_snapshot` must check the package afterwards. Publishing makes one commit,
which fails if the branch has moved since it was read.
"""

from __future__ import annotations

import contextlib
import hashlib
import logging
from collections.abc import Callable, Mapping
from dataclasses import dataclass, field, replace
from fnmatch import fnmatchcase
from functools import partial
from pathlib import Path
from typing import Any

import huggingface_hub as hf
from huggingface_hub import constants

from zoo import errors
from zoo.catalog.index import Entry
from zoo.catalog.references import Access
from zoo.errors import HubUnreachableError, IntegrityError, PublishConflictError, ZooError
from zoo.hub import cache
from zoo.hub.client import (
    MAX_ANSWER,
    has_content,
    http_status,
    invalid_response_error,
    is_package_file,
    list_tree,
    progress_bars,
    translate_hub_errors,
    with_retries,
)
from zoo.package import schema
from zoo.package.reader import PATTERNS, PICKLES, Package, check_publishable, open_package

log = logging.getLogger("keypoint_zoo")

LIBRARY_TAG = "keypoint-zoo"
TIMEOUT = 30.0  # seconds that the Hub may take to answer about a revision
RATE_LIMITED = (429,)  # the only status after which a commit or a tag was certainly not made


def is_offline(offline: bool | None = None) -> bool:
    """Return ``offline``, or if it is None, whether HF_HUB_OFFLINE is set."""
    return bool(constants.HF_HUB_OFFLINE) if offline is None else offline


def resolve_commit(repo_id: str, access: Access) -> str:
    """Ask the Hub for the commit of a revision; a full commit needs no request.

    Raises:
        UnknownEntryError: the repository or revision does not exist.
        AccessError: this account does not have access.
        HubUnreachableError: the Hub does not respond; the text names an older commit in the cache,
            if any.
    """
    revision, token = access.revision, access.token
    cache.check_names(repo_id, revision)
    if revision and cache.is_commit(revision):
        return revision
    try:
        with translate_hub_errors(repo_id, revision, token):
            info = _repo_info(repo_id, revision, token)
    except HubUnreachableError as error:
        raise HubUnreachableError(
            f"Cannot look up '{revision or 'main'}' of {repo_id}: {error} "
            f"{cache.known_commit(repo_id, revision, access.cache_dir)}"
        ) from error.__cause__
    return _checked(repo_id, info.sha)


def _repo_info(repo_id: str, revision: str | None, token: str | None) -> hf.ModelInfo:
    return with_retries(
        lambda: hf.model_info(repo_id, revision=revision, timeout=TIMEOUT, token=token)
    )


def _checked(repo_id: str, commit: Any) -> str:
    if not isinstance(commit, str) or not cache.is_commit(commit):
        raise invalid_response_error(
            f"it returned {commit!r:.60} for {repo_id}, which is not a commit"
        )
    return commit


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
    commit = resolve_commit(repo_id, access)
    snapshot = _download(repo_id, commit, access, weights)
    if commit != access.revision:
        _record_revision(repo_id, commit, access, weights)
    return snapshot, commit


def _download(repo_id: str, commit: str, access: Access, weights: bool) -> Path:
    """Return the snapshot of a commit, after downloading the files that it lacks."""
    snapshot = cache.find_snapshot(repo_id, commit, access.cache_dir)
    if snapshot and not access.force and not cache.missing_files(snapshot, weights)[0]:
        return snapshot
    # raises for files that must not be written
    max_bytes = max(2 * MAX_ANSWER, *remote_files(repo_id, commit, access.token).values())
    download = partial(
        hf.snapshot_download,
        repo_id,
        revision=commit,
        cache_dir=cache.cache_root(access.cache_dir),
        token=access.token,
        allow_patterns=[path for path in PATTERNS if weights or path != cache.WEIGHTS],
        force_download=access.force,
    )
    attempts = 3  # older clients do not recover from a lost connection on their own
    while True:
        try:
            with (
                translate_hub_errors(repo_id, commit, access.token, most=max_bytes),
                progress_bars(access.progress),
            ):
                return Path(str(with_retries(download)))
        except HubUnreachableError as error:
            attempts -= 1
            connection_lost = error.__cause__ is not None and http_status(error.__cause__) is None
            if not attempts or not connection_lost:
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
                _download(repo_id, _checked(repo_id, snapshot.name), access, weights)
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


def remote_files(repo_id: str, commit: str, token: str | None = None) -> dict[str, int]:
    """Return file -> bytes for the package at a commit.

    Raises:
        UnsafeWeightsError: there are only pickled weights.
        UnknownEntryError: it is not a package.
        IntegrityError: there are too many files, or paths that lead out of the folder.
    """
    tree = list_tree(repo_id, commit, token)
    pickles = [path for path in tree if any(fnmatchcase(path, kind) for kind in PICKLES)]
    if pickles and cache.WEIGHTS not in tree:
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


def is_cached(repo_id: str, commit: str, cache_dir: str | Path | None = None) -> bool:
    """Return whether all files of a package at a full commit are in the cache."""
    cache.check_names(repo_id, commit)
    snapshot = cache.find_snapshot(repo_id, commit, cache_dir)
    return snapshot is not None and not cache.missing_files(snapshot)[0]


def verify_remote(
    repo_id: str, commit: str, package: Package, token: str | None = None
) -> list[str]:
    """Compare a package with a commit on the Hub, and return a line per difference."""
    where = f"{repo_id} at {commit[:8]}"
    content, tree = _content(package), list_tree(repo_id, commit, token)
    problems = [f"{path}: not in {where}" for path in content if path not in tree]
    for path, file in tree.items():
        if path not in content:
            problems += [f"{path}: only in {where}"] if is_package_file(path) else []
        elif not has_content(file, content[path]):
            problems.append(f"{path}: differs from {where} ({file.size} bytes there)")
    return sorted(problems)


def list_hub(token: str | None = None) -> list[Entry]:
    """Ask the Hub for the repositories with our tag; ``token`` replaces the stored one."""
    entries = []
    with translate_hub_errors("the list of models", None, token, listing=True):
        models = partial(hf.list_models, filter=LIBRARY_TAG, limit=1000, full=True, token=token)
        for info in with_retries(lambda: list(models())):
            tags = [tag.partition(":") for tag in info.tags or ()]
            said = {key: value for key, _, value in reversed(tags) if value}
            if not schema.is_repo_id(info.id) or not isinstance(info.pipeline_tag or "", str):
                raise invalid_response_error(f"it lists {info.id!r:.60}")
            entry = Entry(
                name=f"hf:{info.id}",
                task=info.pipeline_tag or "",
                architecture="",
                dataset=said.get("dataset", ""),
                summary="",
                license=said.get("license"),
                weights="hub",
                how=f"zoo.load('hf:{info.id}')",
                provider="the Hub",
                repo_id=info.id,
                commit=info.sha,
            )
            entries.append(entry)
    return entries


@dataclass(frozen=True, slots=True)
class PushResult:
    """What :func:`push` published, or would publish."""

    repo_id: str
    commit: str  # with the package; empty after a dry run that would make one
    url: str  # of the commit, the pull request or the repository
    files: dict[str, int]  # file sent -> bytes; unchanged files are not sent again
    visibility: str  # private or public
    changed: bool  # whether a commit was made, or would be
    deleted: tuple[str, ...] = ()  # files of the old package that the new one does not have


@dataclass(frozen=True, slots=True)
class _Head:
    """The head of a branch; no commit means that the repository does not exist or is hidden."""

    repo_id: str
    branch: str | None
    token: str | None
    commit: str = ""
    private: bool = True
    new_branch: bool = False
    tree: dict[str, Any] = field(default_factory=dict)  # path -> the client's description


def push(
    source: str | Path,
    repo_id: str,
    *,
    private: bool | None = None,
    branch: str | None = None,
    tag: str | None = None,
    create_pr: bool = False,
    parent: str | None = None,
    message: str | None = None,
    dry_run: bool = False,
    token: str | None = None,
    announce: Callable[[str], None] | None = None,
) -> PushResult:
    """Publish a package as one commit; what others publish in the meantime is not overwritten.

    Publishing the same package again changes nothing, so after an interruption just repeat it.
    Files of the repository that do not belong to a package are left alone.

    Args:
        source: folder of the package.
        repo_id: ``owner/name``; created if missing.
        private: visibility of a new repository, private by default; an existing repository must
            have the visibility given here, if any.
        branch: instead of main; created from main if missing.
        tag: tag for the commit; must not exist yet.
        create_pr: open a pull request instead.
        parent: the commit that you started from, if not the current head.
        message: first line of the commit message.
        dry_run: only return what would be sent; the whole package, if the Hub cannot be reached.
        token: instead of the stored one.
        announce: called with one line, visibility and address, before anything is sent; and with
            another line if the Hub cannot be reached.

    Raises:
        PublishRefusedError: the package cannot be published, or the Hub refuses it.
        PublishConflictError: the repository has changed in the meantime, or the tag exists.
        AccessError, HubUnreachableError: the Hub refuses the account, or does not respond.
    """
    cache.check_names(repo_id, branch)
    cache.check_names(repo_id, tag)
    if create_pr and tag:
        raise errors.PublishRefusedError("a pull request cannot have a tag. Leave out one of them.")
    package = open_package(source)
    check_publishable(package)
    content = _content(package)
    address, new = f"{constants.ENDPOINT}/{repo_id}", "New "
    try:
        head = _head(repo_id, branch, token)
    except HubUnreachableError as error:
        if not dry_run:
            raise
        head, parent, new = _Head(repo_id, branch, token), None, ""
        if announce is not None:
            announce(f"{error} So it is unknown whether {address} exists, and what it contains.")
    _check_visibility(head, private)
    if parent is not None and not head.commit:
        raise PublishConflictError(f"{repo_id} does not exist, so it has no commit {parent[:8]}.")
    if parent is not None and not (len(parent) >= 7 and head.commit.startswith(parent)):
        raise _conflict(repo_id, parent, head.commit)
    files, deleted = _difference(content, head)
    tagged = _tagged(repo_id, tag, token) if tag and head.commit else None
    if tagged and (files or deleted or tagged != head.commit):
        raise PublishConflictError(
            f"Tag '{tag}' of {repo_id} already exists, at {tagged[:8]}. Nothing was published. "
            "Choose another tag."
        )
    hidden = head.private if head.commit else private is not False
    visibility = "private" if hidden else "public"
    if announce is not None:
        announce(
            f"{'' if head.commit else new}{visibility} repository {address}, "
            f"{'pull request to ' if create_pr else ''}branch {branch or 'main'}: "
            f"{len(files)} files, {sum(files.values()) / 1e6:.1f} MB"
            + (f"; deletes {', '.join(deleted)}" if deleted else "")
            + (f"; tag {tag}" if tag else "")
        )
    if dry_run:
        changed = bool(files or deleted)
        known = "" if changed else head.commit
        return PushResult(repo_id, known, address, files, visibility, changed, deleted)
    if not head.commit:
        with translate_hub_errors(repo_id, None, token):
            with_retries(
                partial(hf.create_repo, repo_id, private=hidden, exist_ok=True, token=token)
            )
        head = _head(repo_id, branch, token)
        if not head.commit:
            raise HubUnreachableError(f"{address} was created but is not visible yet. Push again.")
        _check_visibility(head, hidden)  # somebody else may just have created it
        files, deleted = _difference(content, head)
    commit, url = head.commit, f"{address}/commit/{head.commit}"
    if files or deleted:
        if head.new_branch and branch:
            create = partial(hf.create_branch, repo_id, branch=branch, revision=head.commit)
            with translate_hub_errors(repo_id, branch, token):
                with_retries(partial(create, exist_ok=True, token=token))
        operations: list[Any] = [hf.CommitOperationAdd(path, content[path]) for path in files]
        operations += [hf.CommitOperationDelete(path, is_folder=False) for path in deleted]
        title = message or f"Publish {package.config['name']} ({package.digest[:8]})"
        commit, url = _commit(head, operations, content, title, create_pr)
    if tag and not tagged:
        try:
            with translate_hub_errors(repo_id, commit, token):
                with_retries(
                    partial(hf.create_tag, repo_id, tag=tag, revision=commit, token=token),
                    RATE_LIMITED,
                )
        except ZooError as error:
            raise type(error)(
                f"{repo_id} is published as {commit[:8]}, but without the tag '{tag}': {error} "
                "Push again to set the tag."
            ) from error.__cause__
    return PushResult(repo_id, commit, url, files, visibility, bool(files or deleted), deleted)


def _content(package: Package) -> dict[str, bytes]:
    """Read the files again, and make sure that what is sent is what was checked."""
    content = {"manifest.json": schema.canonical_json(package.manifest)}
    for path, stated in package.manifest["files"].items():
        with contextlib.suppress(OSError):
            content[path] = (package.root / path).read_bytes()
        if hashlib.sha256(content.get(path, b"")).hexdigest() != stated["sha256"]:
            raise IntegrityError(
                f"{package.root} changed while it was being read ({path}). Nothing was sent; try "
                "again."
            )
    return content


def _head(repo_id: str, branch: str | None, token: str | None) -> _Head:
    new_branch = False
    with translate_hub_errors(repo_id, branch, token):
        try:
            info = _repo_info(repo_id, branch, token)
        except hf.errors.RevisionNotFoundError:
            new_branch = True
            info = _repo_info(repo_id, None, token)
        except hf.errors.GatedRepoError:
            raise  # a subclass of the next one
        except hf.errors.RepositoryNotFoundError:
            return _Head(repo_id, branch, token)
    commit, private = _checked(repo_id, info.sha), bool(info.private)
    tree = list_tree(repo_id, commit, token)
    return _Head(repo_id, branch, token, commit, private, new_branch, tree)


def _check_visibility(head: _Head, private: bool | None) -> None:
    if head.commit and private not in (None, head.private):
        raise errors.PublishRefusedError(
            f"{head.repo_id} exists and is {'private' if head.private else 'public'}, which "
            f"publishing does not change. Change it at {constants.ENDPOINT}/{head.repo_id}/"
            "settings, or leave out the visibility."
        )


def _tagged(repo_id: str, tag: str, token: str | None) -> str | None:
    with (
        translate_hub_errors(repo_id, tag, token),
        contextlib.suppress(hf.errors.RevisionNotFoundError),
    ):
        info = _repo_info(repo_id, tag, token)
        return _checked(repo_id, info.sha)
    return None


def _difference(
    content: Mapping[str, bytes], head: _Head
) -> tuple[dict[str, int], tuple[str, ...]]:
    """Return the files to send -> bytes, and those to delete."""
    tree = head.tree
    new = [
        path for path in content if path not in tree or not has_content(tree[path], content[path])
    ]
    deleted = (path for path in tree if is_package_file(path) and path not in content)
    return {path: len(content[path]) for path in new}, tuple(sorted(deleted))


def _commit(
    head: _Head, operations: list[Any], content: Mapping[str, bytes], title: str, create_pr: bool
) -> tuple[str, str]:
    """Make the commit; if the response is lost, check whether it was made before failing."""
    repo_id, branch, token = head.repo_id, head.branch, head.token
    try:
        with translate_hub_errors(repo_id, branch, token), progress_bars(None):
            create = partial(
                hf.create_commit,
                repo_id,
                operations,
                commit_message=title,
                revision=branch,
                create_pr=create_pr,
                parent_commit=head.commit,
                token=token,
            )
            info: Any = with_retries(create, RATE_LIMITED)
        return str(info.oid), str(info.pr_url or info.commit_url)
    except (HubUnreachableError, PublishConflictError) as error:
        lost, cause = error, error.__cause__
    now = _Head(repo_id, branch, token)
    with contextlib.suppress(ZooError):
        now = _head(repo_id, branch, token)
    if not now.commit or create_pr:
        raise HubUnreachableError(
            f"{lost} It is unknown whether the commit was made. Push again: if it was, that "
            f"changes nothing{' (but look for the pull request first)' if create_pr else ''}."
        ) from cause
    if now.commit != head.commit and _difference(content, now) == ({}, ()):
        return now.commit, f"{constants.ENDPOINT}/{repo_id}/commit/{now.commit}"
    if now.commit != head.commit:
        raise _conflict(repo_id, head.commit, now.commit) from cause
    raise HubUnreachableError(
        f"{lost} Nothing was published: {branch or 'main'} is still at {head.commit[:8]}. Push "
        "again."
    ) from cause


def _conflict(repo_id: str, was: str, now: str) -> PublishConflictError:
    return PublishConflictError(
        f"{repo_id} has changed since you started (was {was[:8]}, is {now[:8]}). Nothing was "
        "published. Pull, compare and push again, or open a pull request."
    )
