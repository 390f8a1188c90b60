"""Downloading, converting and installing the checkpoint that an entry's authors offer."""

from __future__ import annotations

import tempfile
from pathlib import Path

from registry.errors import ConfigError
from registry.runtime.progress import write_line
from zoo.catalog.entry import Entry
from zoo.catalog.missing_weights import describe_manual_download, describe_terms
from zoo.convert import convert
from zoo.errors import DownloadError
from zoo.models import installed
from zoo.models.installed.matching import NOTHING_INSTALLED
from zoo.package.reader import open_package
from zoo.package.writer import check_destination


def install_official(entry: Entry) -> Path:
    """Install the weights at the direct address of an entry, and return their folder.

    Raises:
        DownloadError: the address does not give a checkpoint of this model; nothing is installed.
        OSError: the folder of installed weights cannot be written.
    """
    assert entry.converter is not None
    check_destination(installed.package_folder(entry.name), overwrite=True)
    url = entry.checkpoint["url"]
    terms = describe_terms(entry)
    write_line(terms)
    if digest := entry.checkpoint.get("sha256"):
        location = f"{url}#sha256={digest}"
    else:
        location = url
        write_line("No digest of this file is known, so it is checked only for its form.")
    with tempfile.TemporaryDirectory() as temporary:
        folder = Path(temporary, entry.name)
        try:
            convert(
                entry.converter,
                location,
                folder,
                license=installed.UNKNOWN_LICENSE,
                config=entry.name,
                notes=terms,
            )
        except (DownloadError, ConfigError) as error:
            message = f"{error} {NOTHING_INSTALLED}"
            if set(entry.download) - {url}:
                message += f" There is another way. {describe_manual_download(entry)}"
            raise DownloadError(message) from error
        return installed.install(open_package(folder), entry.name, f"checkpoint {url}")
