"""Publishing packages on the Hugging Face Hub.

Publishing makes one commit, which fails if the branch has moved since it was read.
"""

import contextlib
import hashlib
import json
from collections.abc import Callable, Iterable, Mapping
from dataclasses import dataclass, field
from functools import partial
from pathlib import Path
from typing import Any, Literal

import huggingface_hub as hf
from huggingface_hub import constants
from huggingface_hub import utils as hf_utils

from registry.io.hub_retries import with_reconnects, with_retries
from registry.runtime import shell
from zoo import errors
from zoo.catalog.entry import Entry
from zoo.errors import (
    AccessError,
    HubUnreachableError,
    IntegrityError,
    PublishConflictError,
    ZooError,
)
from zoo.hub import cache, client
from zoo.hub.client import (
    check_commit,
    get_repo_info,
    has_content,
    is_package_file,
    list_tree,
    progress_bars,
    translate_hub_errors,
)
from zoo.package import schema
from zoo.package.card_edits import keep_custom_keys, keep_notes, read_front_matter, with_repo_id
from zoo.package.reader import (
    Package,
    adopt_edited_card,
    check_publishable,
    manifest_with_card,
    open_package,
)
from zoo.package.schema import get_license
from zoo.package.strict_json import canonical_json

RATE_LIMIT_STATUSES = (429,)  # the only status after which a commit or a tag was certainly not made
CARD = "README.md"
MANIFEST = "manifest.json"
Status = Literal["published", "would be published", "unchanged", "skipped", "refused"]


class RepositoryTakenError(PublishConflictError):
    """The repository holds other weights, which must not be replaced."""


@dataclass(frozen=True, slots=True)
class PushResult:
    """What :func:`push` published, or would publish."""

    repo_id: str
    commit: str  # that holds the package; empty after a dry run that would make one
    url: str  # of the commit, the pull request or the repository
    files: dict[str, int]  # file sent -> bytes; unchanged files are not sent again
    visibility: str  # private or public
    changed: bool  # whether a commit was made, or would be
    deleted: tuple[str, ...] = ()  # files of the old package that the new one does not have

    def __repr__(self) -> str:
        return f"PushResult({self.url!r}, visibility={self.visibility!r}, changed={self.changed})"


@dataclass(frozen=True, slots=True)
class _BranchHead:
    """The head of a branch; no commit means that the repository does not exist or is hidden."""

    repo_id: str
    branch: str | None
    token: str | None
    commit: str = ""
    private: bool = True
    new_branch: bool = False
    tree: dict[str, Any] = field(default_factory=dict)  # path -> the client's file info


def push(
    source: str | Path,
    repo_id: str,
    *,
    private: bool | None = None,
    branch: str | None = None,
    tag: str | None = None,
    create_pr: bool = False,
    message: str | None = None,
    replace: bool = True,
    dry_run: bool = False,
    token: str | None = None,
    announce: Callable[[str], None] | None = None,
) -> PushResult:
    """Upload the folder of a package; arguments and errors are those of :func:`zoo.push`."""
    cache.check_names(repo_id, branch)
    cache.check_names(repo_id, tag)
    if create_pr and tag:
        raise errors.PublishRefusedError("a pull request cannot have a tag. Leave out one of them.")
    package = open_package(source)
    check_publishable(package)
    content = _read_files(package)
    card = with_repo_id(content[CARD].decode("utf-8", "surrogateescape"), repo_id)
    content = _with_card(content, card.encode("utf-8", "surrogateescape"))
    repo_url = f"{constants.ENDPOINT}/{repo_id}"
    is_private, new_prefix = private is None or bool(private), "New "
    try:
        head = _get_head(repo_id, branch, token)
    except HubUnreachableError as error:
        if not dry_run:
            raise
        head = _BranchHead(repo_id, branch, token)
        new_prefix = ""
        if announce is not None:
            announce(f"{error} So it is unknown whether {repo_url} exists, and what it contains.")
    _check_target(head, is_private, replace, content)
    content, card_notes = _merge_remote_card(content, head)
    files, deleted = _diff_files(content, head)
    tagged_commit = _get_tagged_commit(repo_id, tag, token) if tag and head.commit else None
    if tagged_commit and (files or deleted or tagged_commit != head.commit):
        raise PublishConflictError(
            f"Tag '{tag}' of {repo_id} already exists, at {tagged_commit[:8]}. Nothing was "
            "published. Choose another tag."
        )
    visibility = "private" if is_private else "public"
    if announce is not None:
        announce(
            f"{'' if head.commit else new_prefix}{visibility} repository {repo_url}, "
            f"{'pull request to ' if create_pr else ''}branch {branch or 'main'}: "
            f"{len(files)} files, {sum(files.values()) / 1e6:.1f} MB"
            + (f"; deletes {', '.join(deleted)}" if deleted else "")
            + (f"; tag {tag}" if tag else "")
        )
        for note in card_notes:
            announce(note)
    if dry_run:
        changed = bool(files or deleted)
        known_commit = "" if changed else head.commit
        return PushResult(repo_id, known_commit, repo_url, files, visibility, changed, deleted)
    if not head.commit:
        with translate_hub_errors(repo_id, None, token):
            with_retries(
                partial(hf.create_repo, repo_id, private=is_private, exist_ok=True, token=token)
            )
        head = _get_head(repo_id, branch, token)
        if not head.commit:
            raise HubUnreachableError(f"{repo_url} was created but is not visible yet. Push again.")
        _check_target(head, is_private, replace, content)  # somebody may just have created it
        files, deleted = _diff_files(content, head)
    commit, url = head.commit, f"{repo_url}/commit/{head.commit}"
    if files or deleted:
        if head.new_branch and branch:
            create = partial(hf.create_branch, repo_id, branch=branch, revision=head.commit)
            with translate_hub_errors(repo_id, branch, token):
                with_retries(partial(create, exist_ok=True, token=token))
        operations: list[Any] = [hf.CommitOperationAdd(path, content[path]) for path in files]
        operations += [hf.CommitOperationDelete(path, is_folder=False) for path in deleted]
        digest = hashlib.sha256(content["manifest.json"]).hexdigest()
        title = message or f"Publish {package.config['name']} ({digest[:8]})"
        commit, url = _create_commit(head, operations, content, title, create_pr)
    if tag and not tagged_commit:
        try:
            with translate_hub_errors(repo_id, commit, token):
                with_retries(
                    partial(hf.create_tag, repo_id, tag=tag, revision=commit, token=token),
                    RATE_LIMIT_STATUSES,
                )
        except ZooError as error:
            raise type(error)(
                f"{repo_id} is published as {commit[:8]}, but without the tag '{tag}': {error} "
                "Push again to set the tag."
            ) from error.__cause__
    return PushResult(repo_id, commit, url, files, visibility, bool(files or deleted), deleted)


def _read_files(package: Package) -> dict[str, bytes]:
    """Read the files again, and make sure that what is sent is what was checked."""
    content = {"manifest.json": canonical_json(package.manifest)}
    for path, record in adopt_edited_card(package).manifest["files"].items():
        with contextlib.suppress(OSError):
            content[path] = (package.root / path).read_bytes()
        if hashlib.sha256(content.get(path, b"")).hexdigest() != record["sha256"]:
            raise IntegrityError(
                f"{package.root} changed while it was being read ({path}). Nothing was sent; try "
                "again."
            )
    return content


def _get_head(repo_id: str, branch: str | None, token: str | None) -> _BranchHead:
    """Look up the head of a branch, or of main if the branch does not exist yet."""
    new_branch = False
    with translate_hub_errors(repo_id, branch, token):
        try:
            info = get_repo_info(repo_id, branch, token)
        except hf.errors.RevisionNotFoundError:
            new_branch = True
            info = get_repo_info(repo_id, None, token)
        except hf.errors.GatedRepoError:
            raise  # a subclass of the next one
        except hf.errors.RepositoryNotFoundError:
            return _BranchHead(repo_id, branch, token)
    commit, private = check_commit(repo_id, info.sha), bool(info.private)
    tree = list_tree(repo_id, commit, token)
    return _BranchHead(repo_id, branch, token, commit, private, new_branch, tree)


def _check_target(
    head: _BranchHead, private: bool, replace: bool, content: Mapping[str, bytes]
) -> None:
    """Refuse another visibility, and without ``replace`` all but a package with these weights."""
    if head.commit and head.private != private:
        visibility, verb = ("private", "leave out") if head.private else ("public", "give")
        raise errors.PublishRefusedError(
            f"{head.repo_id} exists and is {visibility}, which publishing does not change. Nothing "
            f"was sent. Change it at {constants.ENDPOINT}/{head.repo_id}/settings, or {verb} "
            "--public (private=False in Python)."
        )
    weights = head.tree.get(cache.WEIGHTS_FILE)
    is_empty = head.tree.keys() <= {".gitattributes"}  # which the Hub puts in a new repository
    if not (replace or is_empty or (weights and has_content(weights, content[cache.WEIGHTS_FILE]))):
        raise RepositoryTakenError(
            f"{head.repo_id} holds other {'weights' if weights else 'files'}, at "
            f"{head.commit[:8]}; they were not replaced."
        )


def _get_tagged_commit(repo_id: str, tag: str, token: str | None) -> str | None:
    """Return the commit that a tag points to, or None if there is no such tag."""
    with (
        translate_hub_errors(repo_id, tag, token),
        contextlib.suppress(hf.errors.RevisionNotFoundError),
    ):
        info = get_repo_info(repo_id, tag, token)
        return check_commit(repo_id, info.sha)
    return None


def _diff_files(
    content: Mapping[str, bytes], head: _BranchHead
) -> tuple[dict[str, int], tuple[str, ...]]:
    """Return the files to upload, with their sizes in bytes, and the files to delete."""
    tree = head.tree
    changed = [
        path for path in content if path not in tree or not has_content(tree[path], content[path])
    ]
    deleted = (path for path in tree if is_package_file(path) and path not in content)
    return {path: len(content[path]) for path in changed}, tuple(sorted(deleted))


def _create_commit(
    head: _BranchHead,
    operations: list[Any],
    content: Mapping[str, bytes],
    title: str,
    create_pr: bool,
) -> tuple[str, str]:
    """Make the commit; if the response is lost, check whether it was made before failing."""
    repo_id, branch, token = head.repo_id, head.branch, head.token
    try:
        with translate_hub_errors(repo_id, branch, token), progress_bars():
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
            info: Any = with_retries(create, RATE_LIMIT_STATUSES)
        return str(info.oid), str(info.pr_url or info.commit_url)
    except (HubUnreachableError, PublishConflictError) as error:
        failure, cause = error, error.__cause__
    current = _BranchHead(repo_id, branch, token)
    with contextlib.suppress(ZooError):
        current = _get_head(repo_id, branch, token)
    if not current.commit or create_pr:
        raise HubUnreachableError(
            f"{failure} It is unknown whether the commit was made. Push again: if it was, that "
            f"changes nothing{' (but look for the pull request first)' if create_pr else ''}."
        ) from cause
    if current.commit != head.commit and _diff_files(content, current) == ({}, ()):
        return current.commit, f"{constants.ENDPOINT}/{repo_id}/commit/{current.commit}"
    if current.commit != head.commit:
        raise PublishConflictError(
            f"{repo_id} has changed since you started (was {head.commit[:8]}, is "
            f"{current.commit[:8]}). Nothing was published. Pull, compare and push again, or open "
            "a pull request."
        ) from cause
    raise HubUnreachableError(
        f"{failure} Nothing was published: {branch or 'main'} is still at {head.commit[:8]}. Push "
        "again."
    ) from cause


def _with_card(content: Mapping[str, bytes], card: bytes) -> dict[str, bytes]:
    if card == content[CARD]:
        return dict(content)
    manifest = manifest_with_card(json.loads(content[MANIFEST]), card)
    return {**content, CARD: card, MANIFEST: canonical_json(manifest)}


def _merge_remote_card(
    content: Mapping[str, bytes], head: _BranchHead
) -> tuple[dict[str, bytes], list[str]]:
    """Return the files to publish, and lines that say what becomes of the Hub's card.

    Raises:
        PublishRefusedError: the Hub's card cannot be parsed, so its terms might be lost.
    """
    repo_id, commit, tree, token = head.repo_id, head.commit, head.tree, head.token
    if CARD not in tree or has_content(tree[CARD], content[CARD]):
        return dict(content), []
    remote = read_remote_file(repo_id, commit, CARD, token)
    if MANIFEST in tree and has_content(tree[MANIFEST], content[MANIFEST]):
        return {**content, CARD: remote}, []  # this very package was edited there

    where = f"{CARD} of {repo_id}"
    own_card = content[CARD].decode("utf-8", "replace")
    remote_card = remote.decode("utf-8", "replace")
    card = keep_notes(keep_custom_keys(own_card, remote_card, where), remote_card, where)
    files = dict(content) if card == own_card else _with_card(content, card.encode())

    lines = []
    own_fields = read_front_matter(own_card)
    if kept := [str(k) for k, v in read_front_matter(card).items() if v != own_fields.get(k)]:
        lines.append(f"{where} keeps its {', '.join(kept)}, which you can change on the Hub.")
    if get_license(remote_card) not in (None, get_license(card)):
        lines.append(f"Its licence changes from {get_license(remote_card)} to {get_license(card)}.")
    if MANIFEST in tree and files[CARD] != remote:
        listed = read_remote_file(repo_id, commit, MANIFEST, token)
        if hashlib.sha256(remote).hexdigest().encode() not in listed:
            lines.append(
                f"{where} was edited on the Hub. The package's text replaces it; the edited one "
                f"stays in commit {commit[:8]}."
            )
    return files, lines


def read_remote_file(repo_id: str, commit: str, path: str, token: str | None = None) -> bytes:
    """Return a small file of a commit, without writing to the cache."""
    utils: Any = hf_utils  # Any: it does not declare its exports
    url = hf.hf_hub_url(repo_id, path, revision=commit)
    headers = utils.build_hf_headers(token=token)

    def read() -> bytes:
        response = utils.get_session().get(
            url, headers=headers, timeout=client.TIMEOUT_S, follow_redirects=True
        )
        utils.hf_raise_for_status(response)
        return bytes(response.content)

    with translate_hub_errors(repo_id, commit, token):
        return with_reconnects(read)


def complete_repo_id(name: str, token: str | None) -> str:
    """Return ``owner/name``, also for ``hf:owner/name`` and for a name in the user's account."""
    name = name.removeprefix("hf:")
    if not schema.is_repo_id(f"owner/{name}"):
        return name
    with translate_hub_errors(name, None, token):
        return f"{hf.whoami(token)['name']}/{name}"


@dataclass(frozen=True, slots=True)
class EntryPushResult:
    """What :func:`push_entries` did, or would do, with one entry."""

    name: str
    repo_id: str
    status: Status
    reason: str = ""  # why it was skipped or refused
    commit: str = ""  # that holds the package, if one does
    visibility: str = ""  # private or public; empty if it was skipped or refused


def push_entries(
    entries: Iterable[Entry], owner: str, *, dry_run: bool = False, **options: Any
) -> list[EntryPushResult]:
    """Publish the entries whose weights are in a local folder, one commit each.

    The Hub is the only record of progress: a package that is already there is not sent again, so
    an interrupted call can be repeated. Weights of unknown licence are skipped. An entry that is
    damaged, or whose repository holds other weights, is refused and does not stop the others.

    Args:
        entries: rows of an index; those without a folder are left out.
        owner: the Hub user or organisation.
        dry_run: only find out what would be published.
        **options: ``private``, ``tag``, ``message``, ``token`` and ``announce`` of ``zoo.push``.

    Raises:
        UnknownEntryError: the owner or the tag cannot have such a name.
        AccessError, HubUnreachableError: the Hub refuses the account, or does not respond.
    """
    cache.check_names(f"{owner}/NAME", options.get("tag"))
    folders = [(entry, entry.folder) for entry in entries if entry.folder is not None]
    results: list[EntryPushResult] = []
    for entry, folder in folders:
        try:
            results.append(_push_entry(entry, folder, f"{owner}/{entry.name}", dry_run, options))
        except (AccessError, HubUnreachableError) as error:  # the rest would fail too
            raise type(error)(
                f"Stopped at {entry.name}, entry {len(results) + 1} of {len(folders)}: {error} "
                "Repeat the command to continue; what is published is not sent again."
            ) from error.__cause__
    return results


def _push_entry(
    entry: Entry, folder: Path, repo_id: str, dry_run: bool, options: dict[str, Any]
) -> EntryPushResult:
    if entry.license == "unknown":  # the mark of weights that were installed without a licence
        return EntryPushResult(entry.name, repo_id, "skipped", "its licence is unknown")
    try:
        result = push(folder, repo_id, replace=False, dry_run=dry_run, **options)
    except AccessError, HubUnreachableError:
        raise
    except ZooError as error:
        reason = str(error)
        if isinstance(error, RepositoryTakenError):
            flags = ["--public"] if options.get("private") is False else []
            command = shell.join(["keypoint-zoo", "push", str(folder), repo_id, *flags])
            reason += f" To replace them: {command}"
        return EntryPushResult(entry.name, repo_id, "refused", reason)
    status: Status = "would be published" if dry_run else "published"
    status = status if result.changed else "unchanged"
    return EntryPushResult(entry.name, repo_id, status, "", result.commit, result.visibility)
