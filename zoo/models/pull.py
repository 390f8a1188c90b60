"""Downloading a package, and copying or installing it."""

from __future__ import annotations

import os
from dataclasses import dataclass, field, replace
from pathlib import Path
from typing import Any

from zoo.catalog import index
from zoo.catalog.model_refs import Access
from zoo.errors import InstallRefusedError
from zoo.models.installed import installer
from zoo.models.locate import (
    LocatedPackage,
    file_sizes,
    locate,
    locate_backbones,
    resolve_hub_source,
    resolve_weights,
)
from zoo.package import writer as package_writer
from zoo.package.backbones import backbone_sizes
from zoo.package.reader import adopt_edited_card


@dataclass(frozen=True, slots=True)
class PullResult:
    """What :func:`pull` fetched, or would fetch."""

    path: Path | None  # the package's folder; None after a dry run
    commit: str | None  # on the Hub
    digest: str | None  # of the package; None after a dry run
    files: dict[str, int]  # file -> bytes
    installed: str | None = None  # the name under which it was installed
    # file on the Hub -> bytes, of the backbones that it refers to; they stay in the Hub cache
    backbones: dict[str, int] = field(default_factory=dict)


def pull(
    ref: str | os.PathLike[str],
    *,
    dest: str | Path | None = None,
    dry_run: bool = False,
    install: str | bool = False,
    **access: Any,
) -> PullResult:
    """Fetch an entry completely and check it; optionally copy or install it.

    Backbones that it refers to are fetched into the Hub cache, so that it then loads offline.
    Only the command ``keypoint-zoo pull`` also downloads checkpoints from their authors.

    Args:
        ref: as for ``zoo.load``.
        dest: copy it there, atomically; an existing package is replaced.
        dry_run: only return what would be fetched.
        install: the name of the entry whose weights it becomes on this machine; True for the name
            of its repository or package. See :func:`zoo.models.installed.installer.install`.
        **access: as for ``zoo.load``.

    Raises:
        ZooError: it is unavailable or damaged, or cannot be installed under that name.
        FileExistsError: ``dest`` holds something else.
    """
    options = Access(**access)
    if install and isinstance(install, str):
        installer.find_installable_entry(install)  # before any download
    reference, entry = resolve_weights(ref, options) if dry_run else (None, None)
    if reference and (reference.kind == "hub" or (entry is not None and entry.repo_id)):
        from zoo.hub import lookup

        repo_id, options = resolve_hub_source(reference, entry, options)
        commit = lookup.resolve_commit(repo_id, options)
        sizes = lookup.remote_files(repo_id, commit, options.token)
        backbones = lookup.remote_backbones(repo_id, commit, options.token)
        return PullResult(None, commit, None, sizes, backbones=backbones)
    located = locate(ref, options)
    sizes, backbones = file_sizes(located.package), backbone_sizes(located.package.config)
    if dry_run:
        return PullResult(None, located.commit, None, sizes, backbones=backbones)
    locate_backbones(located.package, options)
    root, name = located.package.root, None
    is_copied = install or dest is not None
    digest = (adopt_edited_card(located.package) if is_copied else located.package).digest
    if install:
        name = index.find_entry(
            install if isinstance(install, str) else _infer_entry_name(located)
        ).name
        fetched = replace(options, force=False)
        root = installer.install(located.package, name, _describe_origin(located), access=fetched)
    if dest is not None:
        files = {path: root / path for path in located.package.manifest["files"]}
        package_writer.write_package(dest, files, overwrite=True, expected=digest)
        root = Path(dest)
    return PullResult(root, located.commit, digest, sizes, name, backbones)


def _infer_entry_name(located: LocatedPackage) -> str:
    """Return the entry that a package is meant for: that of its repository's name, or its own."""
    for name in ((located.repo_id or "").rpartition("/")[2], located.entry.name):
        if index.is_known(name):
            return name
    raise InstallRefusedError(
        f"The package is called '{located.entry.name}', which is not an entry. Give one: --install "
        "NAME, or install=NAME in Python."
    )


def _describe_origin(located: LocatedPackage) -> str:
    if located.repo_id is not None and located.commit is not None:
        return f"hf:{located.repo_id}@{located.commit[:8]}"
    return located.entry.origin or f"package {located.package.root.absolute()}"
