"""Notice that the files in which some tracks were found have other content by now."""

import contextlib
import hashlib
import os
from collections.abc import Sequence

from registry.io.provenance import digest_files

UNKNOWN_CONTENT = "replaced"  # in place of a digest; no files have it


def take_fingerprint(source: str | Sequence[str], content: str | None = None) -> str:
    """Return a digest of the paths of a video or of images, and one of their content.

    Args:
        source: as in ``zoo.Tracks``. If a file cannot be read, the fingerprint is "".
        content: stands for the files' present content.
    """
    files = _list_files(source)
    if content is None and files and all(map(os.path.isfile, files)):
        with contextlib.suppress(OSError):
            content = digest_files(files)
    return "" if content is None else f"{_digest_paths(files)} {content}"


def content_of(fingerprint: str) -> str:
    """Return the part of a fingerprint that does not depend on the paths; "" if it is unknown."""
    return fingerprint.partition(" ")[2]


def check_unchanged(source: str | Sequence[str], fingerprint: str, advice: str) -> None:
    """Raise ValueError if these are the paths of a fingerprint, but their content is another."""
    files = _list_files(source)
    if not fingerprint.startswith(_digest_paths(files)):  # the user has named other files
        return
    if take_fingerprint(source) not in ("", fingerprint):
        more = " or one of the images after it" * (len(files) > 1)
        raise ValueError(
            f"'{files[0]}'{more} has changed since these points were found, or since its set was "
            f"prepared. Predict the recording itself again. {advice}"
        )


def _list_files(source: str | Sequence[str]) -> list[str]:
    return [source] if isinstance(source, str) else list(source)


def _digest_paths(files: Sequence[str]) -> str:
    return hashlib.sha256(ascii(list(map(str, files))).encode()).hexdigest()
