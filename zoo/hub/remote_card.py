"""The card that a push sends: it names its repository, and keeps what its owner wrote there."""

from __future__ import annotations

import hashlib
import json
from collections.abc import Mapping
from typing import Any

from zoo.hub.client import has_content
from zoo.hub.lookup import read_remote_file
from zoo.package.card_edits import keep_custom_keys, keep_notes, read_front_matter, with_repo_id
from zoo.package.reader import manifest_with_card
from zoo.package.schema import get_license
from zoo.package.strict_json import canonical_json

CARD = "README.md"
MANIFEST = "manifest.json"


def address_card(content: Mapping[str, bytes], repo_id: str) -> dict[str, bytes]:
    """Return the files of a package, with a card whose examples load it from this repository."""
    card = with_repo_id(content[CARD].decode("utf-8", "surrogateescape"), repo_id)
    return _with_card(content, card.encode("utf-8", "surrogateescape"))


def _with_card(content: Mapping[str, bytes], card: bytes) -> dict[str, bytes]:
    if card == content[CARD]:
        return dict(content)
    manifest = manifest_with_card(json.loads(content[MANIFEST]), card)
    return {**content, CARD: card, MANIFEST: canonical_json(manifest)}


def merge_remote_card(
    content: Mapping[str, bytes],
    repo_id: str,
    commit: str,
    tree: Mapping[str, Any],
    token: str | None,
) -> tuple[dict[str, bytes], list[str]]:
    """Return the files to publish, and lines that say what becomes of the Hub's card.

    Args:
        content: the files of the package, by path.
        repo_id, commit: what it is pushed onto.
        tree: the client's file info for each path of that commit.
        token: instead of the stored one.

    Raises:
        PublishRefusedError: the Hub's card cannot be parsed, so its terms might be lost.
    """
    if CARD not in tree or has_content(tree[CARD], content[CARD]):
        return dict(content), []
    remote = read_remote_file(repo_id, commit, CARD, token)
    if MANIFEST in tree and has_content(tree[MANIFEST], content[MANIFEST]):
        return {**content, CARD: remote}, []  # this very package was edited there

    where = f"{CARD} of {repo_id}"
    own_card = content[CARD].decode("utf-8", "replace")
    remote_card = remote.decode("utf-8", "replace")
    card = keep_notes(keep_custom_keys(own_card, remote_card, where), remote_card, where)
    files = dict(content) if card == own_card else _with_card(content, card.encode())

    lines = []
    own_fields = read_front_matter(own_card)
    if kept := [str(k) for k, v in read_front_matter(card).items() if v != own_fields.get(k)]:
        lines.append(f"{where} keeps its {', '.join(kept)}, which you can change on the Hub.")
    if get_license(remote_card) not in (None, get_license(card)):
        lines.append(f"Its licence changes from {get_license(remote_card)} to {get_license(card)}.")
    if MANIFEST in tree and files[CARD] != remote:
        listed = read_remote_file(repo_id, commit, MANIFEST, token)
        if hashlib.sha256(remote).hexdigest().encode() not in listed:
            lines.append(
                f"{where} was edited on the Hub. The package's text replaces it; the edited one "
                f"stays in commit {commit[:8]}."
            )
    return files, lines
