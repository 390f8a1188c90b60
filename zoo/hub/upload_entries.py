"""Publishing many entries in one Hub namespace, each as the repository ``OWNER/NAME``."""

from __future__ import annotations

from collections.abc import Iterable
from dataclasses import dataclass
from pathlib import Path
from typing import Any, Literal

from registry.runtime import shell
from zoo.catalog.entry import Entry
from zoo.errors import AccessError, HubUnreachableError, ZooError
from zoo.hub import cache, upload

Status = Literal["published", "would be published", "unchanged", "skipped", "refused"]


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
        result = upload.push(folder, repo_id, replace=False, dry_run=dry_run, **options)
    except (AccessError, HubUnreachableError):
        raise
    except ZooError as error:
        reason = str(error)
        if isinstance(error, upload.RepositoryTakenError):
            flags = ["--public"] if options.get("private") is False else []
            command = shell.join(["keypoint-zoo", "push", str(folder), repo_id, *flags])
            reason += f" To replace them: {command}"
        return EntryPushResult(entry.name, repo_id, "refused", reason)
    status: Status = "would be published" if dry_run else "published"
    status = status if result.changed else "unchanged"
    return EntryPushResult(entry.name, repo_id, status, "", result.commit, result.visibility)
