"""The Hub's client, with its errors turned into ours.

The token is passed on to the client and never appears in a message.
"""

from __future__ import annotations

import contextlib
import hashlib
import itertools
import logging
import sys
import time
from collections import Counter
from collections.abc import Callable, Container, Iterator
from fnmatch import fnmatchcase
from typing import Any, TypeVar

import huggingface_hub as hf
from huggingface_hub import constants
from huggingface_hub import errors as client
from huggingface_hub.utils import get_session, parse_ratelimit_headers  # type: ignore[attr-defined]
from huggingface_hub.utils.tqdm import are_progress_bars_disabled as hidden_already
from huggingface_hub.utils.tqdm import disable_progress_bars, enable_progress_bars

from zoo.errors import (
    AccessError,
    HubUnreachableError,
    IntegrityError,
    PublishConflictError,
    PublishRefusedError,
    UnknownEntryError,
    ZooError,
)
from zoo.package.reader import MAX_FILES, PATTERNS

log = logging.getLogger("keypoint_zoo")
T = TypeVar("T")

MAX_ANSWER = 16 << 20  # bytes of an answer other than a file
MAX_SECONDS = 60.0  # that reading such an answer may take
# The statuses that the client retries in its own downloads, and its waits in seconds.
TRANSIENT = (408, 429, 500, 502, 503, 504)
BACKOFF = (1, 2, 4, 8, 8)
MAX_WAIT = 600  # seconds; the Hub's rate limits have windows of five minutes


def is_package_file(path: str) -> bool:
    """Return whether a package may have a file of that name."""
    return any(fnmatchcase(path, pattern) for pattern in PATTERNS)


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


def with_retries(call: Callable[[], T], statuses: Container[int] = TRANSIENT) -> T:
    """Call the client, and repeat the call while the Hub is busy or limits the request rate.

    Which requests the client retries depends on its version. Its attempts count as ours, so the
    two never multiply. A wait that the server asks for replaces the exponential backoff.

    Args:
        call: a call of the client that is safe to repeat after one of ``statuses``.
        statuses: HTTP statuses after which to repeat it.
    """
    failures: Counter[tuple[str, str]] = Counter()

    def count(response: Any) -> None:
        if response.status_code in statuses:
            failures[response.request.method, str(response.request.url)] += 1

    for backoff in BACKOFF:
        try:
            with _response_hook(count):
                return call()
        except Exception as error:
            status, requested = http_status(error), _requested_wait(error)
            exhausted = max(failures.values(), default=0) > len(BACKOFF)
            if status not in statuses or exhausted or (requested or 0) > MAX_WAIT:
                raise
        wait = backoff if requested is None else requested + 1  # the server rounds down
        log.warning(
            "%s answered with status %s. Retrying in %s s.", constants.ENDPOINT, status, wait
        )
        time.sleep(wait)
    return call()


def _requested_wait(error: BaseException) -> int | None:
    """Return the seconds that the server asks to wait, from RateLimit or Retry-After."""
    headers = getattr(getattr(root_cause(error), "response", None), "headers", {})
    limit = parse_ratelimit_headers(headers)
    if limit is not None and limit.remaining == 0:
        return int(limit.reset_in_seconds)
    seconds = headers.get("Retry-After", "")
    return int(seconds) if seconds.isdecimal() else None


@contextlib.contextmanager
def translate_hub_errors(
    repo_id: str,
    revision: str | None,
    token: str | None,
    *,
    most: int = MAX_ANSWER,
    listing: bool = False,
) -> Iterator[None]:
    """Turn errors of the client into ours, with the cause chained.

    Args:
        repo_id, revision, token: what is asked for, and by whom.
        most: bytes that one answer may have; answers that are not files also end after a time.
        listing: answers are lists; the client takes {} for an empty one.
    """
    try:
        with _bounded(most, listing):
            yield
    except ZooError:
        raise
    except Exception as error:
        ours = _translated(error, repo_id, revision, token)
        if ours is None:
            raise
        raise ours from error


@contextlib.contextmanager
def _bounded(most: int, listing: bool) -> Iterator[None]:
    """Stop answers that do not end, which the client would read into memory, or onto the disk."""

    def bound(response: Any) -> None:
        read, begun = response.iter_bytes, time.monotonic()

        def pieces(*args: Any, **kwargs: Any) -> Iterator[bytes]:
            done = 0
            for piece in read(*args, **kwargs):
                if listing and not done and piece[:1] == b"{" and response.is_success:
                    raise invalid_response_error("an answer is not a list")
                done += len(piece)
                if done > most:
                    raise invalid_response_error(f"an answer has more than {most} bytes")
                if most == MAX_ANSWER and time.monotonic() - begun > MAX_SECONDS:
                    raise invalid_response_error(
                        f"an answer takes more than {MAX_SECONDS:g} seconds"
                    )
                yield piece

        response.iter_bytes = pieces

    with _response_hook(bound):
        yield


@contextlib.contextmanager
def _response_hook(hook: Callable[[Any], None]) -> Iterator[None]:
    """Call ``hook`` with every response of the client's session, before its body is read."""
    session: Any = get_session()
    hooks = session.event_hooks
    session.event_hooks = {**hooks, "response": [*hooks["response"], hook]}
    try:
        yield
    finally:
        others = [other for other in session.event_hooks["response"] if other is not hook]
        session.event_hooks = {**session.event_hooks, "response": others}


def invalid_response_error(reason: str) -> HubUnreachableError:
    """Return the error for an answer that no Hub gives."""
    return HubUnreachableError(
        f"{constants.ENDPOINT} does not answer like a Hub: {reason}. Check HF_ENDPOINT and the "
        "proxy, or try again later."
    )


def root_cause(error: BaseException) -> BaseException:
    """Return the original error, which the client wraps in its own."""
    wrappers = (client.LocalEntryNotFoundError, RuntimeError)
    while isinstance(error, wrappers) and error.__cause__ is not None:
        error = error.__cause__
    return error


def http_status(error: BaseException | None) -> int | None:
    """Return the HTTP status that caused a client error; None if there was no response."""
    response = getattr(error and root_cause(error), "response", None)
    return getattr(response, "status_code", None)


def _translated(
    error: BaseException, repo_id: str, revision: str | None, token: str | None
) -> ZooError | None:
    """Return our error for one of the client's, or None if it is not the client's."""
    error = root_cause(error)
    status, hub = http_status(error), constants.ENDPOINT
    if isinstance(error, client.GatedRepoError):
        return AccessError(
            f"{repo_id} is gated, and {_account(token)} does not have access. Request it at "
            f"{hub}/{repo_id}, then run `hf auth login`."
        )
    if isinstance(error, client.RepositoryNotFoundError):
        return UnknownEntryError(
            f"There is no repository {repo_id} on {hub}, or it is private and {_account(token)} "
            "does not have access. Check the name, or run `hf auth login`."
        )
    if isinstance(error, client.RevisionNotFoundError):
        return UnknownEntryError(
            f"{repo_id} has no revision '{revision}'. Choose one of its branches and tags: "
            f"{hub}/{repo_id}/tree/main."
        )
    if isinstance(error, client.OfflineModeIsEnabled):
        return HubUnreachableError("HF_HUB_OFFLINE=1 forbids requests to the Hub.")
    reason = _reason(getattr(error, "server_message", None), token)
    if status in (401, 403):
        return AccessError(
            f"{hub} refuses access to {repo_id} for {_account(token)} (status {status}){reason}. "
            "To use another token, run `hf auth login`."
        )
    if status == 412:
        return PublishConflictError(f"{repo_id} has changed in the meantime.")
    if status in (400, 413, 422):
        return PublishRefusedError(
            f"{hub} refuses this for {repo_id}{reason or ': no reason given'}"
        )
    if status is not None:
        wait = _requested_wait(error)
        advice = "" if wait is None else f" It asks to wait {wait} s."
        return HubUnreachableError(f"{hub} answered with status {status}{reason}.{advice}")
    if isinstance(error, (ValueError, LookupError, TypeError, AttributeError)) and not isinstance(
        error, client.HFValidationError
    ):
        # of the client, reading an answer
        return invalid_response_error(f"the client cannot read its answer ({type(error).__name__})")
    library = type(error).__module__.partition(".")[0]
    lost = isinstance(error, (ConnectionError, TimeoutError, RuntimeError)) or (
        isinstance(error, OSError) and error.errno is None  # the client's, not the system's
    )
    if library == "hf_xet" or type(error) in (ConnectionError, RuntimeError):
        # hf_xet sends its own requests; only the text of its errors has the status
        return HubUnreachableError(f"The transfer with {hub} failed{_reason(error, token)}.")
    if lost or library.startswith(("http", "huggingface_hub")):
        return HubUnreachableError(f"{hub} does not answer ({type(error).__name__}).")
    return None


def _reason(message: object, token: str | None) -> str:
    """Return ``": "`` and a server's message as one short line without the token, or ``""``."""
    text = str(message or "")
    if secret := token or hf.get_token():
        text = text.replace(secret, "***")
    words = "".join(char if char.isprintable() else " " for char in text).split()
    return f": {' '.join(words)[:200].rstrip('.')}" if words else ""


def _account(token: str | None) -> str:
    """Return a description of the account; asking for its name may fail too."""
    if not (token or hf.get_token()):
        return "your machine (no token was found)"
    with contextlib.suppress(Exception):
        return f"your account '{hf.whoami(token)['name']}'"
    return "your token"


@contextlib.contextmanager
def progress_bars(progress: bool | None) -> Iterator[None]:
    """Show or hide the client's progress bars; its environment variable has priority."""
    shown = sys.stderr.isatty() if progress is None else progress
    change = constants.HF_HUB_DISABLE_PROGRESS_BARS is None
    hidden = change and not shown and not hidden_already()
    if hidden:
        disable_progress_bars()
    try:
        yield
    finally:
        if hidden:
            enable_progress_bars()
