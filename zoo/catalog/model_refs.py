"""References to models: a zoo name, a Hub repository, a package, a run or a checkpoint."""

import os
from dataclasses import dataclass
from pathlib import Path
from typing import Literal, NamedTuple

from zoo.catalog.index import is_known
from zoo.errors import AmbiguousReferenceError
from zoo.package.reader import is_run
from zoo.package.schema import is_repo_id

REFERENCE_FORMS = (
    "the name of a zoo entry, hf:owner/name for a Hub repository, or the path of a package, of a "
    "run's folder or of its checkpoint (.pth)"
)
CHECKPOINTS = ("last.pth", "best.pth")  # of a run's folder; the first one found is used


@dataclass(frozen=True, slots=True, kw_only=True)
class Access:
    """How a package is fetched: the keyword arguments of every function that takes a reference."""

    revision: str | None = None  # branch, tag or commit, if not in the reference
    offline: bool | None = None  # never ask the Hub; None follows HF_HUB_OFFLINE
    cache_dir: str | Path | None = None  # instead of the Hub client's cache
    token: str | None = None  # for the Hub; None for the stored one
    force: bool = False  # fetch again even if cached
    # Hub user or organisation with weights for entries that have none; None follows
    # KEYPOINT_ZOO_NAMESPACE, "" searches none
    namespace: str | None = None


class Reference(NamedTuple):
    """What a reference names."""

    kind: Literal["name", "hub", "dir", "run"]  # entry of the index, Hub, package folder, or run
    value: str  # the name, owner/name or path; for a run, its folder or a checkpoint
    revision: str | None  # None for an entry's pinned one, or the main branch


def parse_reference(ref: str | os.PathLike[str], revision: str | None = None) -> Reference:
    """Parse a reference without using the network.

    A bare name is that of a zoo entry if it exists, otherwise a path.

    Args:
        ref: ``name[@revision]``, ``hf:owner/name[@revision]``, ``dir:path``, or the path of a
            package, of the folder of a run, or of a checkpoint (.pth).
        revision: branch, tag or commit, instead of the one after ``@``.

    Raises:
        AmbiguousReferenceError: it could mean two things, or nothing.

    Example:
        >>> parse_reference("hf:lab/factorized-bbc@v1")
        Reference(kind='hub', value='lab/factorized-bbc', revision='v1')
    """
    if isinstance(ref, os.PathLike):
        return _local_reference(os.fspath(ref), revision)
    if not isinstance(ref, str):
        shown = "a loaded model" if hasattr(ref, "state_dict") else repr(ref)
        raise AmbiguousReferenceError(f"{shown} is not a reference. Write {REFERENCE_FORMS}.")
    if ref.startswith("dir:"):
        return _local_reference(os.path.expanduser(ref.removeprefix("dir:")), revision)
    value, separator, inline_revision = ref.partition("@")
    path = os.path.expanduser(ref)
    # repositories are never ambiguous; zoo names have priority over paths
    may_be_path = not ref.startswith("hf:") and not is_known(value)
    if may_be_path and (is_run(path) or os.path.isfile(os.path.join(path, "manifest.json"))):
        return _local_reference(path, revision)
    if separator and not inline_revision:
        raise AmbiguousReferenceError(f"'{ref}' has no revision after the @. Add one, or drop it.")
    if inline_revision and revision is not None and inline_revision != revision:
        raise AmbiguousReferenceError(
            f"'{ref}' names the revision '{inline_revision}', but revision= is '{revision}'. Give "
            "only one."
        )
    revision = inline_revision or revision
    if value.startswith("hf:"):
        repo_id = value.removeprefix("hf:").removeprefix("//")
        if not is_repo_id(repo_id):
            raise AmbiguousReferenceError(
                f"'{ref}' is not a valid Hub reference. Write hf:owner/name or "
                "hf:owner/name@revision (letters, digits, '.', '_', '-'), or dir:path for a folder."
            )
        return Reference("hub", repo_id, revision)
    _check_entry_name(value, ref)
    return Reference("name", value, revision)


def _local_reference(path: str, revision: str | None) -> Reference:
    if not path:
        raise AmbiguousReferenceError(
            "'dir:' has no path. Write dir:path, or dir:. for the current folder."
        )
    if revision is not None:
        raise AmbiguousReferenceError(
            f"the folder '{path}' cannot have the revision '{revision}'. Leave out the revision, "
            "or write hf:owner/name for a Hub repository."
        )
    return Reference("run" if is_run(path) else "dir", path, None)


def _check_entry_name(value: str, ref: str) -> None:
    """Check that a bare word can only be meant as the name of a zoo entry."""
    if not value or value != value.strip() or ":" in value:
        raise AmbiguousReferenceError(f"'{ref}' is not a reference. Write {REFERENCE_FORMS}.")
    if value.endswith((".py", ".json")):
        raise AmbiguousReferenceError(
            f"'{ref}' is a config and has no weights. Give the folder of its run, or a checkpoint "
            "(.pth)."
        )
    if os.path.isdir(value) and not is_known(value):
        raise AmbiguousReferenceError(
            f"the folder '{value}' holds neither a package (manifest.json) nor a run (config.json "
            f"and {' or '.join(CHECKPOINTS)}), and there is no zoo entry of that name. Give "
            f"{REFERENCE_FORMS}."
        )
    if is_repo_id(value):
        raise AmbiguousReferenceError(
            f"there is no '{value}'. For a Hub repository write 'hf:{ref}'; otherwise give "
            f"{REFERENCE_FORMS}."
        )
    if "/" in value or "\\" in value:
        raise AmbiguousReferenceError(f"there is no '{value}'. Give {REFERENCE_FORMS}.")
