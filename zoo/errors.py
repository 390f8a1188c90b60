"""The errors of the zoo: each message says what went wrong, why, and what to do."""

from typing import Any

MAX_MESSAGE_CHARS = 2000
# exit codes of the command line
OK, FAILED, USAGE, NOT_FOUND, NETWORK, ACCESS, INCOMPATIBLE, PARTIAL = range(8)


def escape_control_characters(text: str) -> str:
    r"""Escape the characters that could change what a terminal shows.

    Example:
        >>> escape_control_characters("\x1b[2J")
        '\\x1b[2J'
    """
    return "".join(c if c.isprintable() else ascii(c)[1:-1] for c in text)


class UsageError(ValueError):
    """The command line is not valid, or the arguments of a call exclude each other."""


class ZooError(Exception):
    """Base class of all errors of the zoo.

    Attributes:
        exit_code: exit status of the command for this error.
    """

    exit_code = FAILED

    def __init_subclass__(cls, code: int | None = None, **kwargs: Any) -> None:
        super().__init_subclass__(**kwargs)
        cls.exit_code = cls.exit_code if code is None else code

    def __str__(self) -> str:
        # KeyError would add quotes; text from a package may be huge or contain terminal codes
        text = str(self.args[0]) if self.args else ""
        escaped = escape_control_characters(text[: MAX_MESSAGE_CHARS + 1])
        return (
            escaped if len(text) <= MAX_MESSAGE_CHARS else f"{escaped} ... ({len(text)} characters)"
        )


class UnknownEntryError(ZooError, KeyError, code=NOT_FOUND):
    """There is no entry, repository, folder or revision of that name."""


class AmbiguousReferenceError(ZooError, ValueError, code=USAGE):
    """A reference that could mean two things, or nothing."""


class NotAPackageError(ZooError, ValueError, code=USAGE):
    """A run was given where a package is needed."""


class NoWeightsError(ZooError, FileNotFoundError, code=NOT_FOUND):
    """The entry is known, but has no weights; the message lists the ways to get them."""

    def __str__(self) -> str:
        lines = str(self.args[0] if self.args else "")[:MAX_MESSAGE_CHARS].split("\n")
        return "\n".join(map(escape_control_characters, lines))


class NotCachedError(ZooError, FileNotFoundError, code=NETWORK):
    """Offline, and the entry is not in the cache."""


class IncompleteEntryError(ZooError, FileNotFoundError):
    """Files of the package are missing."""


class HubUnreachableError(ZooError, ConnectionError, code=NETWORK):
    """The Hub does not respond, or responds with a server error."""


class DownloadError(ZooError, ConnectionError, code=NETWORK):
    """A download failed or is incomplete."""


class IntegrityError(ZooError):
    """Something in the package does not match its manifest or description."""


class MissingArchitectureError(ZooError, code=INCOMPATIBLE):
    """The entry needs a component that is not installed."""


class PluginError(ZooError, code=INCOMPATIBLE):
    """The plugin that provides a component, or an index, cannot be read."""


class WeightsMismatchError(ZooError, code=INCOMPATIBLE):
    """The weights do not fit the architecture."""


class FormatTooNewError(ZooError, code=INCOMPATIBLE):
    """The package was written by a later version of this library."""


class AccessError(ZooError, PermissionError, code=ACCESS):
    """The Hub refuses this account."""


class UnsafeWeightsError(ZooError, code=INCOMPATIBLE):
    """The repository or folder has only pickled weights, which are never loaded."""


class InstallRefusedError(ZooError, ValueError, code=USAGE):
    """Weights cannot be installed under that name, or the name cannot be inferred."""


class PublishConflictError(ZooError):
    """The repository has changed since publishing began."""


class PublishRefusedError(ZooError, ValueError, code=USAGE):
    """The package cannot be published: licence, names, numbers or leftovers."""
