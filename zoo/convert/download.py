"""Downloading a checkpoint over HTTP, whole or not at all."""

from __future__ import annotations

import hashlib
import re
import zlib
from http.client import HTTPException
from pathlib import Path
from typing import Any
from urllib.error import HTTPError
from urllib.parse import parse_qs, unquote, urlsplit
from urllib.request import Request, urlopen
from zipfile import BadZipFile, ZipFile

from registry.io import downloads
from registry.io.atomic import translate_disk_errors
from registry.runtime.progress import progress_bar, write_line
from zoo.errors import DownloadError
from zoo.package.schema import LIBRARY_VERSION

MEGABYTE = 10**6
MAX_BYTES = 8000 * MEGABYTE  # the largest known download has 900 MB
WEB_PAGE = re.compile(rb"(\xef\xbb\xbf)?\s*<(!doctype|!--|html|head|body|\?xml)", re.IGNORECASE)
ZIP_MAGIC = b"PK\x03\x04"
ZIP_ERRORS = (BadZipFile, EOFError, RuntimeError, ValueError, zlib.error)


def is_url(location: str | Path) -> bool:
    """Return whether a location is an address of HTTP or HTTPS."""
    return str(location).lower().startswith(("http://", "https://"))


def public_url(url: str) -> str:
    """Return an address without the parts that may hold a secret, for messages and records."""
    parts = urlsplit(url)
    return f"{parts.scheme}://{parts.netloc.rpartition('@')[2]}{parts.path}"


def download(url: str, folder: Path) -> Path:
    """Download a file into a folder, under the name that its address ends with, and return it.

    An address that ends with ``#sha256=DIGEST`` must give a file with that digest.

    Raises:
        DownloadError: the server gives no answer, a web page, or a cut or damaged file.
        OSError: the folder cannot be written.
    """
    parts = urlsplit(url)
    name = re.sub(r"[^\w.-]", "_", unquote(parts.path).rpartition("/")[2]).strip(".")
    file = folder / (name or "checkpoint")
    write_line(f"downloading {public_url(url)}")
    try:
        with _open(url) as response:
            digest = _receive(response, file)
        for expected in parse_qs(parts.fragment).get("sha256", ()):
            if digest != expected.lower():
                raise DownloadError(f"its sha256 is {digest} instead of {expected}. Do not use it.")
        if _is_damaged_zip(file):
            raise DownloadError("the file arrived cut or damaged. Try again.")
    except DownloadError as error:
        raise DownloadError(f"cannot download {public_url(url)}: {error}") from error
    return file


def _open(url: str) -> Any:
    try:
        request = Request(url, headers={"User-Agent": f"keypoint-zoo/{LIBRARY_VERSION}"})
        return downloads.call_with_timeout(
            lambda: urlopen(request, timeout=downloads.STALL_SECONDS)
        )
    except HTTPError as error:
        error.close()
        raise DownloadError(
            f"the server answers {error.code} {error.reason}. Check the address in a browser."
        ) from error
    except (OSError, HTTPException, ValueError) as error:
        reason = getattr(error, "reason", error)
        raise DownloadError(f"{reason}. Check the address and your connection.") from error


def _receive(response: Any, file: Path) -> str:
    """Write the body of a response to a file, and return its sha256."""
    total = getattr(response, "length", None)  # None unless the server states it
    megabytes = -(-total // MEGABYTE) if total else None
    digest = hashlib.sha256()
    size = 0
    with file.open("wb") as out, progress_bar(megabytes, file.name, "MB") as progress:
        while chunk := _read_chunk(response):
            if not size and WEB_PAGE.match(chunk):
                raise DownloadError(
                    "the answer is a web page, not a checkpoint. Fetch the file with a browser, "
                    "and give its path to `keypoint-zoo convert`."
                )
            size += len(chunk)
            if max(size, total or 0) > MAX_BYTES:
                raise DownloadError(f"it has over {MAX_BYTES // MEGABYTE} MB. Check the address.")
            with translate_disk_errors(file):
                out.write(chunk)
            digest.update(chunk)
            progress.update()
    if total and size < total:
        raise DownloadError(f"the answer was cut after {size:,} of {total:,} bytes. Try again.")
    if not size:
        raise DownloadError("the answer is empty. Try again.")
    return digest.hexdigest()


def _read_chunk(response: Any) -> bytes:
    try:
        return bytes(response.read(MEGABYTE))
    except (OSError, HTTPException) as error:
        raise DownloadError(f"the answer was cut ({error}). Try again.") from error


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
