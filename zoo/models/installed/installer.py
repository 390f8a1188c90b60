"""Installing a package under the name of an entry, and removing it again."""

from __future__ import annotations

import json
from contextlib import suppress
from pathlib import Path

from zoo.catalog import index
from zoo.catalog.entry import Entry
from zoo.catalog.model_refs import Access
from zoo.errors import InstallRefusedError, UnknownEntryError, ZooError
from zoo.models.installed.matching import NOTHING_INSTALLED, check_package
from zoo.models.installed.store import home, names, origin_file, package_folder, read_digest
from zoo.package.reader import Package, adopt_edited_card
from zoo.package.writer import staging_folder, write_package

UNKNOWN_LICENSE = "unknown"  # the Hub's identifier, for weights that stay on this machine


def find_installable_entry(name: str) -> Entry:
    """Return the entry of that name if weights may be installed under it.

    Raises:
        UnknownEntryError: there is no such entry.
        InstallRefusedError: it has bundled or published weights.
    """
    entry = index.find_entry(name)
    if entry.weights != "none":
        raise InstallRefusedError(
            f"'{entry.name}' has weights from {entry.provider}, which are never replaced. Load "
            "yours by their path, or publish them and load hf:owner/name."
        )
    return entry


def install(
    package: Package, name: str, origin: str, *, dry_run: bool = False, access: Access | None = None
) -> Path:
    """Install a package under the name of an entry, atomically, in place of earlier weights.

    Args:
        package: opened with its weights.
        name: the name of an entry without bundled or published weights.
        origin: where the weights came from, as ``list`` and ``info`` show it.
        dry_run: only check that it could be installed.
        access: how to fetch the backbones that it refers to.

    Returns:
        The folder of the installed package.

    Raises:
        ZooError: the name takes no weights, or the package does not fit it or does not load.
            Earlier weights are untouched.
    """
    entry = find_installable_entry(name)
    from registry.io.atomic import atomic_write
    from zoo.models.load import load_package

    package = adopt_edited_card(package)
    check_package(package, entry, origin, NOTHING_INSTALLED)
    load_package(package, entry=entry, access=access)
    root = package_folder(entry.name)
    if dry_run:
        return root
    root.parent.mkdir(parents=True, exist_ok=True)
    previous_digest = None
    with suppress(OSError, ZooError):
        previous_digest = read_digest(root)
    with atomic_write(origin_file(root, package.digest), sync=True) as temporary:
        temporary.write_bytes(json.dumps({"origin": origin}).encode())
    files = {path: package.root / path for path in package.manifest["files"]}
    try:
        write_package(root, files, overwrite=True, expected=package.digest)
    except FileExistsError as error:
        raise InstallRefusedError(
            f"{root} is damaged or holds other files, so it is not replaced. Remove it first: "
            f"keypoint-zoo pull {entry.name} --uninstall"
        ) from error
    if previous_digest is not None and previous_digest != package.digest:
        origin_file(root, previous_digest).unlink(missing_ok=True)
    return root


def installed_message(name: str) -> str:
    """Return the line that a command prints after installing weights."""
    return f'installed in {package_folder(name)}; load it with zoo.load("{name}")'


def uninstall(name: str) -> Path:
    """Remove the weights installed under a name, even damaged ones, and return their folder.

    Raises:
        UnknownEntryError: none are installed under it.
    """
    installed_names = names()
    if name not in installed_names:
        raise UnknownEntryError(
            f"No weights are installed under '{name[:99]}' in {home()}. "
            f"Installed: {', '.join(installed_names) or 'none'}."
        )
    root = home() / "weights" / name
    with staging_folder(root) as trash:  # one rename, so that readers never see half a package
        root.rename(trash / name)
        for record in root.parent.glob(f"{name}.{'[0-9a-f]' * 16}.json"):
            record.unlink(missing_ok=True)
    return root
