"""Turning the location of a checkpoint into a local file: a path, an address or a Hub file."""

from __future__ import annotations

import re
import shutil
import tempfile
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path, PurePosixPath
from zipfile import ZipFile

from registry.errors import ConfigError
from registry.io.downloads import MissingWeightsError, hub_file
from zoo.convert.download import MAX_BYTES, ZIP_ERRORS, download, is_url, public_url
from zoo.errors import DownloadError

HUB_FILE = re.compile(r"hf:(?P<repo>[\w.-]+/[\w.-]+)/(?P<file>[^@]+)(@(?P<revision>.+))?")
TENSORFLOW_INDEX = re.compile(r"\.index(?=$|[?#@])")
TENSORFLOW_DATA = ".data-00000-of-00001"


def is_remote(location: str | Path) -> bool:
    """Return whether a checkpoint must be downloaded."""
    return is_url(location) or str(location).startswith("hf:")


def describe_location(location: str | Path) -> str:
    """Return a location as messages and the origin of installed weights show it."""
    if is_url(location):
        return public_url(str(location))
    return str(location if is_remote(location) else Path(location).absolute())


@contextmanager
def local_checkpoint(location: str | Path, member: str | None = None) -> Iterator[Path]:
    """Yield the path of a checkpoint; only the Hub's cache keeps a download after the block.

    Args:
        location: a path, a URL or ``hf:OWNER/REPO/FILE[@REVISION]``. The ``.index`` of a TensorFlow
            checkpoint brings its data file along.
        member: the checkpoint's path within an archive, if the location is a ``.zip``.

    Raises:
        DownloadError: it cannot be downloaded.
        ConfigError: the location is malformed, or the archive lacks the checkpoint.
    """
    with tempfile.TemporaryDirectory(prefix="keypoint-zoo-") as temporary:
        folder = Path(temporary)
        file = Path(location)
        if is_remote(location):
            file = _fetch(str(location), folder)
            if file.suffix == ".index":
                address = str(location).partition("#")[0]
                _fetch(TENSORFLOW_INDEX.sub(TENSORFLOW_DATA, address), folder)
        try:
            if member and file.suffix == ".zip" and file.is_file():
                file = _extract(file, member, folder)
            yield file
        except ConfigError as error:
            if file.parent != folder:
                raise
            # the temporary file will be gone when the message is read
            raise ConfigError(str(error).replace(str(file), describe_location(location))) from error


def _fetch(location: str, folder: Path) -> Path:
    if is_url(location):
        return download(location, folder)
    match = HUB_FILE.fullmatch(location)
    if match is None:
        raise ConfigError(f"'{location}' names no file on the Hub. Write hf:OWNER/REPO/FILE.")
    try:
        return hub_file(match["repo"], match["revision"], match["file"])
    except MissingWeightsError as error:
        raise DownloadError(error.args[0]) from error


def _extract(file: Path, member: str, folder: Path) -> Path:
    """Extract the files of one checkpoint, at any depth of an archive; return its path."""
    pattern = re.compile(rf"(.*/)?{re.escape(member)}(\.index|\.data-\d+-of-\d+)?")
    try:
        with ZipFile(file) as archive:
            if any(name.endswith("/data.pkl") for name in archive.namelist()):
                return file  # torch wrote it
            records = [each for each in archive.infolist() if pattern.fullmatch(each.filename)]
            if sum(record.file_size for record in records) > MAX_BYTES:
                raise ValueError("its content is too large")
            for record in records:
                target = folder / PurePosixPath(record.filename).name
                with archive.open(record) as source, target.open("wb") as out:
                    shutil.copyfileobj(source, out)
    except ZIP_ERRORS as error:
        raise ConfigError(f"{file} cannot be unpacked ({error}). Download it again.") from error
    if not records:
        raise ConfigError(f"{file} has no {member}. Unpack it, and convert the checkpoint in it.")
    return folder / PurePosixPath(member).name
