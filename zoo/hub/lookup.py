"""Looking up repositories on the Hugging Face Hub: their revisions, their files, and the list."""

from __future__ import annotations

from fnmatch import fnmatchcase
from typing import Any

import huggingface_hub as hf
from huggingface_hub import utils as hf_utils

from registry.io.hub_retries import with_reconnects
from zoo import errors
from zoo.catalog.model_refs import Access
from zoo.errors import HubUnreachableError
from zoo.hub import cache
from zoo.hub.client import (
    invalid_response_error,
    is_package_file,
    list_tree,
    translate_hub_errors,
)
from zoo.package import schema
from zoo.package.reader import PICKLE_PATTERNS

TIMEOUT_S = 30.0  # seconds that the Hub may take to look up a revision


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


def get_repo_info(repo_id: str, revision: str | None, token: str | None) -> hf.ModelInfo:
    """Return the Hub's description of a revision, with retries; errors are the client's."""
    return with_reconnects(
        lambda: hf.model_info(repo_id, revision=revision, timeout=TIMEOUT_S, token=token)
    )


def check_commit(repo_id: str, commit: Any) -> str:
    """Return a commit that the Hub sent, after checking that it is a full hash."""
    if not isinstance(commit, str) or not cache.is_commit(commit):
        raise invalid_response_error(
            f"it returned {commit!r:.60} for {repo_id}, which is not a commit"
        )
    return commit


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


def read_remote_file(repo_id: str, commit: str, path: str, token: str | None = None) -> bytes:
    """Return a small file of a commit, without writing to the cache."""
    utils: Any = hf_utils  # Any: it does not declare its exports
    url = hf.hf_hub_url(repo_id, path, revision=commit)
    headers = utils.build_hf_headers(token=token)

    def read() -> bytes:
        response = utils.get_session().get(
            url, headers=headers, timeout=TIMEOUT_S, follow_redirects=True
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
