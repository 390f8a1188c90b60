"""Repeat those calls of ``huggingface_hub`` that it does not repeat itself.

The client resumes the download of a file, but gives up at a server error. It does not retry the
requests that describe, create or tag a repository, nor a commit. Its ``retry_on_errors`` for the
size of a file waits minutes for a host that does not answer.
"""

import contextlib
import logging
import time
from collections import Counter
from collections.abc import Callable, Container, Iterator
from typing import Any

from huggingface_hub import constants
from huggingface_hub import errors as hf_errors
from huggingface_hub.utils import get_session, parse_ratelimit_headers  # type: ignore[attr-defined]

log = logging.getLogger("keypoint_zoo")

# The statuses that the client takes for transient, and its waits in seconds.
TRANSIENT_STATUSES = (408, 429, 500, 502, 503, 504)
BACKOFF_S = (1, 2, 4, 8, 8)
RECONNECT_S = (1, 2)  # few, since a machine without a network waits them out too
# By name, since the client's HTTP library is httpx or httpx2. A timeout has taken long enough.
CONNECTION_ERRORS = {"NetworkError", "RemoteProtocolError"}
MAX_WAIT_S = 600  # the Hub's rate limits have windows of five minutes


def with_retries[T](call: Callable[[], T], statuses: Container[int] = TRANSIENT_STATUSES) -> T:
    """Call the client, and repeat the call while the Hub is busy or limits the request rate.

    Which requests the client retries depends on its version. Its attempts are counted too, so the
    two never multiply. A wait that the server asks for replaces the exponential backoff.

    Args:
        call: a call of the client that is safe to repeat after one of ``statuses``.
        statuses: HTTP statuses after which to repeat it.
    """
    failures: Counter[tuple[str, str]] = Counter()

    def count_failure(response: Any) -> None:
        if response.status_code in statuses:
            failures[response.request.method, str(response.request.url)] += 1

    for backoff in BACKOFF_S:
        try:
            with response_hook(count_failure):
                return call()
        except Exception as error:
            status, requested = http_status(error), requested_wait(error)
            exhausted = max(failures.values(), default=0) > len(BACKOFF_S)
            if status not in statuses or exhausted or (requested or 0) > MAX_WAIT_S:
                raise
        wait = backoff if requested is None else requested + 1  # the server rounds down
        log.warning(
            "%s answered with status %s. Retrying in %s s.", constants.ENDPOINT, status, wait
        )
        time.sleep(wait)
    return call()


def with_reconnects[T](call: Callable[[], T]) -> T:
    """Call `with_retries`, and again if the connection fails or drops; for calls that only read."""
    for wait in RECONNECT_S:
        try:
            return with_retries(call)
        except Exception as error:
            if CONNECTION_ERRORS.isdisjoint(cls.__name__ for cls in type(root_cause(error)).mro()):
                raise
        time.sleep(wait)
    return with_retries(call)


def requested_wait(error: BaseException) -> int | None:
    """Return the seconds that the server asks to wait, from RateLimit or Retry-After."""
    headers = getattr(getattr(root_cause(error), "response", None), "headers", {})
    limit = parse_ratelimit_headers(headers)
    if limit is not None and limit.remaining == 0:
        return int(limit.reset_in_seconds)
    seconds = headers.get("Retry-After", "")
    return int(seconds) if seconds.isdecimal() else None


@contextlib.contextmanager
def response_hook(hook: Callable[[Any], None]) -> Iterator[None]:
    """Call ``hook`` with every response of the client's session, before its body is read."""
    session: Any = get_session()
    hooks = session.event_hooks
    session.event_hooks = {**hooks, "response": [*hooks["response"], hook]}
    try:
        yield
    finally:
        others = [other for other in session.event_hooks["response"] if other is not hook]
        session.event_hooks = {**session.event_hooks, "response": others}


def root_cause(error: BaseException) -> BaseException:
    """Return the original error, which the client wraps in its own."""
    wrappers = (hf_errors.LocalEntryNotFoundError, RuntimeError)
    while isinstance(error, wrappers) and error.__cause__ is not None:
        error = error.__cause__
    return error


def http_status(error: BaseException | None) -> int | None:
    """Return the HTTP status that caused a client error; None if there was no response."""
    response = getattr(error and root_cause(error), "response", None)
    return getattr(response, "status_code", None)
