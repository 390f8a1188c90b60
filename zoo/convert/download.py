"""Downloading a file over HTTP, whole or not at all, and finding a checkpoint by its location.

Datasets have many gigabytes, so a cut download must continue, and only with the same version of
the file. pooch starts again from the first byte, and urllib3's ``Retry`` ends where the body of a
streamed answer begins.
"""

import errno
import re
import shutil
import socket
import tempfile
import time
import zlib
from collections.abc import Iterator
from contextlib import contextmanager
from email.utils import parsedate_to_datetime
from http import HTTPStatus
from http.client import HTTPException
from pathlib import Path, PurePosixPath
from typing import Any
from urllib.error import HTTPError
from urllib.parse import parse_qs, unquote, urlsplit
from urllib.request import Request, urlopen
from zipfile import BadZipFile, ZipFile

from registry.errors import ConfigError, MissingWeightsError
from registry.io import downloads
from registry.io.atomic import translate_disk_errors
from registry.io.downloads import hub_file
from registry.io.folders import sha256
from registry.runtime.progress import progress_bar, write_line
from zoo.errors import DownloadError
from zoo.package.schema import LIBRARY_VERSION

MEGABYTE = 10**6
MAX_BYTES = 8000 * MEGABYTE  # the largest known checkpoint has 900 MB
WEB_PAGE = re.compile(rb"(\xef\xbb\xbf)?\s*<(!doctype|!--|html|head|body|\?xml)", re.IGNORECASE)
ZIP_MAGIC = b"PK\x03\x04"
ZIP_ERRORS = (BadZipFile, EOFError, RuntimeError, ValueError, zlib.error)
RETRY_SECONDS: tuple[float, ...] = (1, 4, 15)  # the pauses between attempts that get no further
PASSING_STATUSES = (408, 429, 500, 502, 503, 504)  # the server is busy, or restarts
MAX_PAUSE_SECONDS = 600  # that a server may ask for; then it is better to run the command later
LOST_NETWORK = (errno.ENETDOWN, errno.ENETUNREACH, errno.EHOSTUNREACH, socket.EAI_AGAIN)
HUB_FILE = re.compile(r"hf:(?P<repo>[\w.-]+/[\w.-]+)/(?P<file>[^@]+)(@(?P<revision>.+))?")
TENSORFLOW_INDEX = re.compile(r"\.index(?=$|[?#@])")
TENSORFLOW_DATA = ".data-00000-of-00001"


class _PassingError(DownloadError):
    """A failure that the next attempt may not have, after the pause that the server asks for."""

    def __init__(self, message: str, pause: float = 0) -> None:
        super().__init__(message)
        self.pause = pause


def is_url(location: str | Path) -> bool:
    """Return whether a location is an address of HTTP or HTTPS."""
    return str(location).lower().startswith(("http://", "https://"))


def public_url(url: str) -> str:
    """Return an address without the parts that may hold a secret, for messages and records."""
    parts = urlsplit(url)
    return f"{parts.scheme}://{parts.netloc.rpartition('@')[2]}{parts.path}"


def download(url: str, folder: Path, *, max_bytes: int | None = None) -> Path:
    """Download a file into a folder, under the name that its address ends with, and return it.

    Args:
        url: if it ends with ``#sha256=DIGEST``, it must give a file with that digest.
        folder: for this address alone. What an earlier call has left there is not fetched again,
            if it is whole or the server can continue it.
        max_bytes: a larger file is refused; by default `MAX_BYTES`.

    Raises:
        DownloadError: the server gives no answer, a web page, or a cut or damaged file. A busy
            server and a cut or stalled connection have then been tried several times.
        OSError: the folder cannot be written.
    """
    parts = urlsplit(url)
    name = re.sub(r"[^\w.-]", "_", unquote(parts.path).rpartition("/")[2]).strip(".")
    file = folder / (name or "checkpoint")
    try:
        if not file.exists():
            write_line(f"downloading {public_url(url)}")
            _fetch_patiently(url, file, max_bytes or MAX_BYTES)
        for expected in parse_qs(parts.fragment).get("sha256", ()):
            if (digest := sha256(file)) != expected.lower():
                raise DownloadError(f"its sha256 is {digest} instead of {expected}. Do not use it.")
        if _is_damaged_zip(file):
            raise DownloadError("the file arrived cut or damaged. Try again.")
    except DownloadError as error:
        file.unlink(missing_ok=True)
        raise DownloadError(f"cannot download {public_url(url)}: {error}") from error
    return file


def _fetch_patiently(url: str, file: Path, max_bytes: int) -> None:
    """Repeat `_fetch` after passing failures. A long download may be cut any number of times."""
    partial = _partial_file(file)
    pauses, most_bytes = iter(RETRY_SECONDS), 0
    while True:
        try:
            return _fetch(url, file, max_bytes)
        except _PassingError as error:
            size = partial.stat().st_size if partial.exists() else 0
            if size > most_bytes:
                pauses, most_bytes = iter(RETRY_SECONDS), size
            pause = next(pauses, None)
            if pause is None or error.pause > MAX_PAUSE_SECONDS:
                raise
            pause = max(pause, error.pause)
            reason = str(error).rpartition(". ")[0]  # without the advice
            write_line(f"{reason}; trying again in {pause:g} s")
            time.sleep(pause)


def _partial_file(file: Path) -> Path:
    return file.with_name(f"{file.name}.partial")


def _fetch(url: str, file: Path, max_bytes: int) -> None:
    """Fetch the rest of a file, or all of it if the server has another version or no ranges."""
    partial = _partial_file(file)
    version_file = file.with_name(f"{file.name}.version")
    start = partial.stat().st_size if partial.exists() and version_file.exists() else 0
    response = _open(url, start)
    is_rest = response.headers.get("Content-Range", "").startswith(f"bytes {start}-")
    if response.status != HTTPStatus.PARTIAL_CONTENT:
        start = 0
    elif not (start and is_rest and _get_version(response) == version_file.read_bytes()):
        response.close()
        response, start = _open(url), 0
    with response:
        if not start:
            partial.unlink(missing_ok=True)
            with translate_disk_errors(version_file):
                version_file.write_bytes(_get_version(response))
        _receive(response, partial, start, max_bytes)
    partial.replace(file)
    version_file.unlink()


def _get_total(response: Any) -> int | None:
    """Return the size of the whole file if the server states it, before the body is read."""
    stated = response.headers.get("Content-Range", "").rpartition("/")[2]
    return int(stated) if stated.isdecimal() else getattr(response, "length", None)


def _get_version(response: Any) -> bytes:
    stamp = response.headers.get("ETag") or response.headers.get("Last-Modified")
    return f"{_get_total(response)} {stamp}".encode()


def _open(url: str, start: int = 0) -> Any:
    headers = {"User-Agent": f"keypoint-zoo/{LIBRARY_VERSION}"}
    if start:
        headers["Range"] = f"bytes={start}-"
    try:
        request = Request(url, headers=headers)
        return downloads.call_with_timeout(
            lambda: urlopen(request, timeout=downloads.STALL_SECONDS)
        )
    except HTTPError as error:
        error.close()
        if start and error.code == HTTPStatus.REQUESTED_RANGE_NOT_SATISFIABLE:
            return _open(url)
        answer = f"the server answers {error.code} {error.reason}"
        if error.code in PASSING_STATUSES:
            pause = _parse_retry_after(error.headers.get("Retry-After", ""))
            answer += f" and asks to wait {pause} s" if pause else ""
            raise _PassingError(f"{answer}. Try again later.", pause) from error
        raise DownloadError(f"{answer}. Check the address in a browser.") from error
    except (OSError, HTTPException, ValueError) as error:
        reason = getattr(error, "reason", error)
        # Waiting mends no wrong name or certificate, nor a network that has never been there.
        is_lost = start and getattr(reason, "errno", None) in LOST_NETWORK
        is_passing = is_lost or isinstance(reason, (ConnectionError, TimeoutError))
        kind = _PassingError if is_passing else DownloadError
        raise kind(f"{reason}. Check the address and your connection.") from error


def _parse_retry_after(header: str) -> int:
    """Return the seconds that a header Retry-After asks for, as a number or a date; else 0."""
    if header.isdecimal():
        return int(header)
    try:
        return max(round(parsedate_to_datetime(header).timestamp() - time.time()), 0)
    except ValueError, OverflowError:
        return 0


def _receive(response: Any, file: Path, size: int, max_bytes: int) -> None:
    """Append the body of a response to a file that has ``size`` bytes."""
    total = _get_total(response)
    megabytes = -(-total // MEGABYTE) if total else None
    with (
        translate_disk_errors(file),
        file.open("ab") as out,
        progress_bar(megabytes, file.stem, "MB", start=size // MEGABYTE) as progress,
    ):
        while chunk := _read_chunk(response):
            if not size and WEB_PAGE.match(chunk):
                raise DownloadError("the answer is a web page. Fetch the file with a browser.")
            size += len(chunk)
            if max(size, total or 0) > max_bytes:
                raise DownloadError(f"it has over {max_bytes // MEGABYTE} MB. Check the address.")
            out.write(chunk)
            progress.update()
    if total and size < total:
        raise _PassingError(f"the answer was cut after {size:,} of {total:,} bytes. Try again.")
    if not size:
        raise _PassingError("the answer is empty. Try again.")


def _read_chunk(response: Any) -> bytes:
    try:
        return bytes(response.read(MEGABYTE))
    except (OSError, HTTPException) as error:
        raise _PassingError(f"the answer was cut ({error}). Try again.") from error


def _is_damaged_zip(file: Path) -> bool:
    """Return whether a zip file fails its own checksums, which ``torch.load`` does not read."""
    with file.open("rb") as stream:
        if stream.read(len(ZIP_MAGIC)) != ZIP_MAGIC:
            return False
    try:
        with ZipFile(file) as archive:
            size = sum(record.file_size for record in archive.infolist())
            return size > MAX_BYTES or archive.testzip() is not None
    except (*ZIP_ERRORS, OSError):
        return True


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
            file = _fetch_location(str(location), folder)
            if file.suffix == ".index":
                address = str(location).partition("#")[0]
                _fetch_location(TENSORFLOW_INDEX.sub(TENSORFLOW_DATA, address), folder)
        try:
            if member and file.suffix == ".zip" and file.is_file():
                file = _extract(file, member, folder)
            yield file
        except ConfigError as error:
            if file.parent != folder:
                raise
            # the temporary file will be gone when the message is read
            raise ConfigError(str(error).replace(str(file), describe_location(location))) from error


def _fetch_location(location: str, folder: Path) -> Path:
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
