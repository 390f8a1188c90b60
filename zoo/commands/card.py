"""Generate a package's model card, without uploading it."""

from pathlib import Path
from typing import Any

from zoo.cli.output import CommandResult
from zoo.cli.parser import Parser
from zoo.package import schema
from zoo.package.card_edits import get_user_notes, keep_custom_keys
from zoo.package.reader import Package, manifest_with_card, open_package
from zoo.package.strict_json import canonical_json
from zoo.package.writer import find_stale_folders, recover, write_package


def arguments(parser: Parser) -> None:
    """Add the command's arguments."""
    parser.add("DIR", "the package", dest="folder")
    parser.add("--write", "write it into the package, keeping notes and added keys")


def run(folder: str, write: bool) -> CommandResult:
    """Run the command."""
    from zoo.models.publishing.model_card.card import get_repo_id, render_card

    root = Path(folder.removeprefix("dir:"))
    if write and find_stale_folders(root.absolute()):  # else a backup might get the new card
        recover(root.absolute())
    links = False if write else None  # the Hub's cache is not ours to change
    package = open_package(root, weights=write, links=links, edited="README.md")
    old_card = (package.root / "README.md").read_text("utf-8", "replace")
    text = render_card(
        package.config,
        package.evaluation,
        license=schema.get_license(old_card) or "",
        repo_id=get_repo_id(old_card),
        notes=get_user_notes(old_card),
        images=sorted(file for file in package.manifest["files"] if file.startswith("assets/")),
        folder=package.root,
    )
    text = keep_custom_keys(text, old_card)
    is_clone = any((package.root / name).exists() for name in (".git", ".gitattributes"))
    if write and is_clone:  # its folder must stay where it is
        _write_card(package, text.encode())
    elif write:
        files: dict[str, Any] = {path: package.root / path for path in package.manifest["files"]}
        write_package(package.root, {**files, "README.md": text.encode()}, overwrite=True)
    return CommandResult({"card": text}, text.splitlines())


def _write_card(package: Package, card: bytes) -> None:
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
