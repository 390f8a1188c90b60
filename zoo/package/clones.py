"""Packages in a clone of their repository, whose folder must stay where it is."""

from __future__ import annotations

from pathlib import Path

from zoo.package.reader import Package, manifest_with_card
from zoo.package.strict_json import canonical_json

GIT_FILES = (".git", ".gitattributes")


def is_clone(root: Path) -> bool:
    """Return whether a package's folder also holds files of git."""
    return any((root / name).exists() for name in GIT_FILES)


def write_card(package: Package, card: bytes) -> None:
    """Replace the card of a package and its row in the manifest, and leave all other files alone.

    The card comes first, so an interrupted call leaves what any edit of the card leaves.

    Raises:
        OSError: the disk is full or not writable.
    """
    from registry.io.atomic import atomic_write  # registry loads mmengine
    from registry.io.folders import claim_file

    manifest = canonical_json(manifest_with_card(package.manifest, card))
    root = package.root.absolute()
    with claim_file(root, wait=True):
        for name, content in (("README.md", card), ("manifest.json", manifest)):
            with atomic_write(root / name, sync=True) as temporary:
                temporary.write_bytes(content)
