"""Downloading a package, and copying or installing it."""

from __future__ import annotations

import os
from dataclasses import dataclass, field, replace
from pathlib import Path
from typing import Any

from zoo.catalog.model_refs import Access
from zoo.models.installed import installer
from zoo.models.locate import (
    LocatedPackage,
    file_sizes,
    locate,
    locate_backbones,
)
from zoo.package import writer as package_writer
from zoo.package.backbones import backbone_sizes
from zoo.package.reader import adopt_edited_card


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
        dest: copy it there, atomically; an existing package is replaced.
        install: the name of the entry whose weights it becomes on this machine. See
            :func:`zoo.models.installed.installer.install`.
        **access: as for ``zoo.load``.

    Raises:
        ZooError: it is unavailable or damaged, or cannot be installed under that name.
        FileExistsError: ``dest`` holds something else.
    """
    options = Access(**access)
    if install:
        installer.find_installable_entry(install)  # before any download
    located = locate(ref, options)
    sizes, backbones = file_sizes(located.package), backbone_sizes(located.package.config)
    locate_backbones(located.package, options)
    root = located.package.root
    is_copied = install or dest is not None
    digest = (adopt_edited_card(located.package) if is_copied else located.package).digest
    if install:
        fetched = replace(options, force=False)
        root = installer.install(
            located.package, install, _describe_origin(located), access=fetched
        )
    if dest is not None:
        files = {path: root / path for path in located.package.manifest["files"]}
        package_writer.write_package(dest, files, overwrite=True, expected=digest)
        root = Path(dest)
    return PullResult(root, located.commit, digest, sizes, install, backbones)


def _describe_origin(located: LocatedPackage) -> str:
    if located.repo_id is not None and located.commit is not None:
        return f"hf:{located.repo_id}@{located.commit[:8]}"
    return located.entry.origin or f"package {located.package.root.absolute()}"
