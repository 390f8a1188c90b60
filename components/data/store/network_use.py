"""Let a search run only as long as it needs no network, so that it needs no room on a GPU."""

from collections.abc import Iterator
from contextlib import contextmanager, suppress
from contextvars import ContextVar

# These call `announce_network`, and load none for a laboratory's recordings.
ANNOUNCING_FINDERS = ("detectors/auto", "detectors/tracked", "detectors/student")

_is_allowed: ContextVar[bool] = ContextVar("networks_are_allowed", default=True)


class _NetworkNeeded(BaseException):
    """Ends a search. It is no Exception, which would be taken for a fault of the recording."""


def announce_network() -> None:
    """Call this before a finder loads a network; it ends a block of `until_network`."""
    if not _is_allowed.get():
        raise _NetworkNeeded


@contextmanager
def until_network() -> Iterator[None]:
    """Run a block, but leave it quietly when a network is announced."""
    with _is_allowed.set(False), suppress(_NetworkNeeded):
        yield
