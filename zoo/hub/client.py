"""Calls to ``huggingface_hub``: limits on responses, and translation of its errors.

The token is passed on to the client and never appears in a message.
"""

import contextlib
import hashlib
import itertools
import sys
import time
from collections.abc import Iterator
from fnmatch import fnmatchcase
from typing import Any

import huggingface_hub as hf
from huggingface_hub import constants
from huggingface_hub import errors as hf_errors
from huggingface_hub.utils.tqdm import are_progress_bars_disabled, disable_progress_bars

from registry.io.hub_retries import (
    http_status,
    requested_wait,
    response_hook,
    root_cause,
    with_reconnects,
    with_retries,
)
from zoo.errors import (
    AccessError,
    HubUnreachableError,
    IntegrityError,
    PublishConflictError,
    PublishRefusedError,
    UnknownEntryError,
    ZooError,
)
from zoo.hub import cache
from zoo.package.reader import FILE_PATTERNS, MAX_FILES

MAX_RESPONSE_BYTES = 16 << 20  # for API responses, as opposed to files
MAX_RESPONSE_S = 60.0  # to read an API response
TIMEOUT_S = 30.0  # seconds that the Hub may take to look up a revision


def is_package_file(path: str) -> bool:
    """Return whether a package may have a file of that name."""
    return any(fnmatchcase(path, pattern) for pattern in FILE_PATTERNS)


def list_tree(repo_id: str, commit: str, token: str | None) -> dict[str, Any]:
    """List the files of a commit: path -> the client's description.

    Raises:
        IntegrityError: there are too many files, or paths that lead out of the folder.
    """

    def list_rows() -> list[Any]:
        listed = hf.list_repo_tree(repo_id, recursive=True, revision=commit, token=token)
        # folders count too, so that an endless listing ends
        return list(itertools.islice(listed, 4 * MAX_FILES + 1))

    with translate_hub_errors(repo_id, commit, token, listing=True):
        rows = with_retries(list_rows)
        files: dict[str, Any] = {row.path: row for row in rows if hasattr(row, "blob_id")}
        for path, row in files.items():
            if not isinstance(path, str) or not isinstance(row.size, int):
                raise invalid_response_error(
                    f"it lists the file {path!r:.60} with the size {row.size!r:.20}"
                )
    if len(files) > MAX_FILES or len(rows) > 4 * MAX_FILES:
        raise IntegrityError(
            f"{repo_id} at {commit[:8]} has too many files: at most {MAX_FILES} are allowed. "
            "Nothing was fetched."
        )
    for path in files:
        if path.startswith("/") or "\\" in path or ".." in path.split("/"):
            raise IntegrityError(
                f"{repo_id} at {commit[:8]} lists {path!r:.100}, which leads out of its folder. "
                "Nothing was fetched; do not use this repository."
            )
    return files


def has_content(file: Any, data: bytes) -> bool:
    """Compare a listed file with a content: by sha256 if large, else by git's hash."""
    if file.size != len(data):
        return False
    if file.lfs is not None:
        return bool(file.lfs.sha256 == hashlib.sha256(data).hexdigest())
    return bool(file.blob_id == hashlib.sha1(b"blob %d\0" % len(data) + data).hexdigest())


@contextlib.contextmanager
def translate_hub_errors(
    repo_id: str,
    revision: str | None,
    token: str | None,
    *,
    max_bytes: int = MAX_RESPONSE_BYTES,
    listing: bool = False,
) -> Iterator[None]:
    """Turn errors of the client into those of ``zoo.errors``, with the cause chained.

    Args:
        repo_id, revision, token: what is requested and with which token, for error messages.
        max_bytes: size limit of one response; with the default, reading also has a time limit.
        listing: responses must be JSON lists; the client would read {} as an empty list.
    """
    try:
        with _limit_responses(max_bytes, listing):
            yield
    except ZooError:
        raise
    except Exception as error:
        translated = _translate_error(error, repo_id, revision, token)
        if translated is None:
            raise
        raise translated from error


@contextlib.contextmanager
def _limit_responses(max_bytes: int, listing: bool) -> Iterator[None]:
    """Abort endless responses, which the client would read into memory or onto the disk."""

    def wrap_response(response: Any) -> None:
        iter_bytes = response.iter_bytes
        start = time.monotonic()

        def iter_limited(*args: Any, **kwargs: Any) -> Iterator[bytes]:
            num_bytes = 0
            for chunk in iter_bytes(*args, **kwargs):
                if listing and not num_bytes and chunk[:1] == b"{" and response.is_success:
                    raise invalid_response_error("an answer is not a list")
                num_bytes += len(chunk)
                if num_bytes > max_bytes:
                    raise invalid_response_error(f"an answer has more than {max_bytes} bytes")
                if max_bytes == MAX_RESPONSE_BYTES and time.monotonic() - start > MAX_RESPONSE_S:
                    raise invalid_response_error(
                        f"an answer takes more than {MAX_RESPONSE_S:g} seconds"
                    )
                yield chunk

        response.iter_bytes = iter_limited

    with response_hook(wrap_response):
        yield


def invalid_response_error(reason: str) -> HubUnreachableError:
    """Return the error for a response that cannot have come from a Hub."""
    return HubUnreachableError(
        f"{constants.ENDPOINT} does not answer like a Hub: {reason}. Check HF_ENDPOINT and the "
        "proxy, or try again later."
    )


def _translate_error(
    error: BaseException, repo_id: str, revision: str | None, token: str | None
) -> ZooError | None:
    """Return the ``ZooError`` for an error of the client, or None for any other error."""
    error = root_cause(error)
    status, endpoint = http_status(error), constants.ENDPOINT
    if isinstance(error, hf_errors.GatedRepoError):
        return AccessError(
            f"{repo_id} is gated, and {_describe_account(token)} does not have access. Request it "
            f"at {endpoint}/{repo_id}, then run `hf auth login`."
        )
    if isinstance(error, hf_errors.RepositoryNotFoundError):
        return UnknownEntryError(
            f"There is no repository {repo_id} on {endpoint}, or it is private and "
            f"{_describe_account(token)} does not have access. Check the name, or run "
            "`hf auth login`."
        )
    if isinstance(error, hf_errors.RevisionNotFoundError):
        return UnknownEntryError(
            f"{repo_id} has no revision '{revision}'. Choose one of its branches and tags: "
            f"{endpoint}/{repo_id}/tree/main."
        )
    if isinstance(error, hf_errors.OfflineModeIsEnabled):
        return HubUnreachableError("HF_HUB_OFFLINE=1 forbids requests to the Hub.")
    reason = _format_reason(getattr(error, "server_message", None), token)
    if status in (401, 403):
        return AccessError(
            f"{endpoint} refuses access to {repo_id} for {_describe_account(token)} "
            f"(status {status}){reason}. To set a token, run `hf auth login`."
        )
    if status == 412:
        return PublishConflictError(f"{repo_id} has changed in the meantime.")
    if status in (400, 413, 422):
        return PublishRefusedError(
            f"{endpoint} refuses this for {repo_id}{reason or ': no reason given'}"
        )
    if status is not None:
        wait = requested_wait(error)
        advice = "" if wait is None else f" It asks to wait {wait} s."
        return HubUnreachableError(f"{endpoint} answered with status {status}{reason}.{advice}")
    is_bad_value = isinstance(error, (ValueError, LookupError, TypeError, AttributeError))
    if is_bad_value and not isinstance(error, hf_errors.HFValidationError):
        # raised by the client while parsing a response
        return invalid_response_error(f"the client cannot read its answer ({type(error).__name__})")
    library = type(error).__module__.partition(".")[0]
    connection_lost = isinstance(error, (ConnectionError, TimeoutError, RuntimeError)) or (
        isinstance(error, OSError) and error.errno is None  # raised by the client, not the OS
    )
    if library == "hf_xet" or type(error) in (ConnectionError, RuntimeError):
        # hf_xet sends its own requests; only the text of its errors has the status
        return HubUnreachableError(
            f"The transfer with {endpoint} failed{_format_reason(error, token)}."
        )
    if connection_lost or library.startswith(("http", "huggingface_hub")):
        return HubUnreachableError(f"{endpoint} does not answer ({type(error).__name__}).")
    return None


def _format_reason(message: object, token: str | None) -> str:
    """Return ``": "`` and a server's message as one short line without the token, or ``""``."""
    text = str(message or "")
    if secret := token or hf.get_token():
        text = text.replace(secret, "***")
    words = "".join(char if char.isprintable() else " " for char in text).split()
    return f": {' '.join(words)[:200].rstrip('.')}" if words else ""


def _describe_account(token: str | None) -> str:
    """Describe the account for an error message; looking up its name may fail too."""
    if not (token or hf.get_token()):
        return "your machine (no token was found)"
    with contextlib.suppress(Exception):
        return f"your account '{hf.whoami(token)['name']}'"
    return "your token"


def progress_bars() -> contextlib.AbstractContextManager[object]:
    """Let the client show its progress bars only on a terminal; its own variable has priority."""
    configurable = constants.HF_HUB_DISABLE_PROGRESS_BARS is None
    hide = configurable and not sys.stderr.isatty() and not are_progress_bars_disabled()
    return disable_progress_bars() if hide else contextlib.nullcontext()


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
