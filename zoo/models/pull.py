"""Downloading and copying a package, and installing or removing it under the name of an entry."""

import json
import os
from contextlib import suppress
from dataclasses import dataclass, field, replace
from pathlib import Path
from typing import Any

from zoo.catalog import index
from zoo.catalog.entry import Entry
from zoo.catalog.model_refs import Access
from zoo.errors import InstallRefusedError, UnknownEntryError, ZooError
from zoo.models.installed import (
    NOTHING_INSTALLED,
    check_package,
    home,
    names,
    origin_file,
    package_folder,
    read_digest,
)
from zoo.models.locate import file_sizes, locate, locate_backbones
from zoo.package import writer as package_writer
from zoo.package.reader import Package, adopt_edited_card
from zoo.package.schema import backbone_sizes
from zoo.package.writer import staging_folder, write_package

UNKNOWN_LICENSE = "unknown"  # the Hub's identifier, for weights that stay on this machine


@dataclass(frozen=True, slots=True)
class PullResult:
    """What :func:`pull` has fetched."""

    path: Path  # the package's folder
    commit: str | None  # on the Hub
    digest: str  # of the package
    files: dict[str, int]  # file -> bytes
    installed: str | None = None  # the name under which it was installed
    # file on the Hub -> bytes, of the backbones that it refers to; they stay in the Hub cache
    backbones: dict[str, int] = field(default_factory=dict)


def pull(
    ref: str | os.PathLike[str],
    *,
    dest: str | Path | None = None,
    install: str | None = None,
    **access: Any,
) -> PullResult:
    """Fetch an entry completely and check it; optionally copy or install it.

    Backbones that it refers to are fetched into the Hub cache, so that it then loads offline.
    Only the command ``keypoint-zoo pull`` also downloads checkpoints from their authors.

    Args:
        ref: as for ``zoo.load``.
        dest: a folder to copy the package to, atomically; an existing package is replaced.
        install: the name of an entry; the package is installed as that entry's weights on this
            machine. See :func:`install_package`.
        **access: as for ``zoo.load``.

    Raises:
        ZooError: it is unavailable or damaged, or cannot be installed under that name.
        FileExistsError: ``dest`` holds something else.
    """
    options = Access(**access)
    if install:
        find_installable_entry(install)  # before any download
    located = locate(ref, options)
    sizes, backbones = file_sizes(located.package), backbone_sizes(located.package.config)
    locate_backbones(located.package, options)
    root = located.package.root
    is_copied = install or dest is not None
    digest = (adopt_edited_card(located.package) if is_copied else located.package).digest
    if install:
        fetched = replace(options, force=False)
        origin = located.entry.origin or f"package {root.absolute()}"
        if located.repo_id is not None and located.commit is not None:
            origin = f"hf:{located.repo_id}@{located.commit[:8]}"
        root = install_package(located.package, install, origin, access=fetched)
    if dest is not None:
        files = {path: root / path for path in located.package.manifest["files"]}
        package_writer.write_package(dest, files, overwrite=True, expected=digest)
        root = Path(dest)
    return PullResult(root, located.commit, digest, sizes, install, backbones)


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


def install_package(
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


def uninstall_package(name: str) -> Path:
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
