"""Where a user's own weights are: the folder of installed packages, and the Hub namespace.

The folder ``weights`` of :func:`home` holds one package per name. Beside each lies
``NAME.DIGEST.json`` with its origin. That file is written first and named after the package's
digest, so an interrupted installation never pairs a package with the origin of another.
"""

from __future__ import annotations

import hashlib
import os
import sys
from collections.abc import Iterable
from contextlib import suppress
from pathlib import Path

from zoo.catalog.entry import Entry
from zoo.errors import AmbiguousReferenceError, ZooError
from zoo.package import schema, strict_json
from zoo.package.writer import TEMPORARY_FOLDER_PATTERN


def home() -> Path:
    """Return ``KEYPOINT_ZOO_HOME``, or ``keypoint-zoo`` in the system's folder for user data."""
    if configured := os.environ.get("KEYPOINT_ZOO_HOME"):
        return Path(os.path.abspath(os.path.expanduser(configured)))
    if sys.platform == "win32":
        data_folder = os.environ.get("LOCALAPPDATA") or "~/AppData/Local"
    elif sys.platform == "darwin":
        data_folder = "~/Library/Application Support"
    else:
        data_folder = os.environ.get("XDG_DATA_HOME") or "~/.local/share"
    return Path(os.path.expanduser(data_folder), "keypoint-zoo")


def hub_namespace(namespace: str | None = None) -> str | None:
    """Return the Hub user or organisation that is searched for weights, if there is one.

    Args:
        namespace: None for ``KEYPOINT_ZOO_NAMESPACE``; an empty string for none.

    Raises:
        AmbiguousReferenceError: no user or organisation can have that name.
    """
    source = "KEYPOINT_ZOO_NAMESPACE" if namespace is None else "namespace"
    name = os.environ.get(source) if namespace is None else namespace
    if name and not schema.is_repo_id(f"{name}/name"):
        raise AmbiguousReferenceError(
            f"{source} is {name!r:.100}, which is not a Hub namespace. Give the name of a user "
            "or organisation alone, such as 'my-lab'."
        )
    return name or None


def package_folder(name: str) -> Path:
    """Return the folder for the installed weights of a name; it need not exist."""
    schema.check_name(name, "installed weights")
    return home() / "weights" / name


def names() -> list[str]:
    """Return the names under which weights are installed, whether or not they are entries."""
    root = home() / "weights"
    folders = [path.name for path in root.iterdir() if path.is_dir()] if os.path.isdir(root) else []
    # One that an interrupted replacement has set aside still loads.
    aside = {m[1] for m in map(TEMPORARY_FOLDER_PATTERN.fullmatch, folders) if m and m[3] == "old"}
    return sorted(aside.union(name for name in folders if not name.startswith(".")))


def with_installed(entries: Iterable[Entry]) -> list[Entry]:
    """Return the entries, with licence, results and origin of installed weights filled in.

    Nothing is checked: damaged weights count as installed, and loading them reports the damage.
    """
    installed_names = set(names())
    return [
        _with_installed_weights(entry)
        if entry.weights == "none" and entry.name in installed_names
        else entry
        for entry in entries
    ]


def _with_installed_weights(entry: Entry) -> Entry:
    root = package_folder(entry.name)
    entry = entry._replace(weights="installed", folder=root, origin="unknown")
    entry = entry._replace(scope="")  # that is of the index's weights
    with suppress(OSError, ZooError):
        entry = with_package_metadata(entry, root)
    with suppress(OSError, ZooError, KeyError, TypeError):
        digest = read_digest(root)
        record = strict_json.read_json(origin_file(root, digest), entry.name)
        entry = entry._replace(origin=str(record["origin"]), digest=digest)
    return entry


def with_package_metadata(entry: Entry, root: Path) -> Entry:
    """Return an entry with the licence and the measured results of the package in ``root``.

    Raises:
        OSError, ZooError: the card or the results cannot be read.
    """
    card = strict_json.read_small_file(root / "README.md", entry.name).decode("utf-8", "replace")
    evaluation = strict_json.read_json(root / "evaluation.json", entry.name)
    schema.check_evaluation(evaluation, entry.name)
    results = tuple(row for row in evaluation["results"] if row["origin"] == "ours")
    return entry._replace(license=schema.get_license(card), results=results)


def read_digest(root: Path) -> str:
    """Return the digest of the package in ``root`` without checking its files."""
    return hashlib.sha256(
        strict_json.read_small_file(root / "manifest.json", root.name)
    ).hexdigest()


def origin_file(root: Path, digest: str) -> Path:
    """Return the file that records where the package with this digest came from."""
    return root.with_name(f"{root.name}.{digest[:16]}.json")
