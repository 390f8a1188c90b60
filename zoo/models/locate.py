"""Finding, fetching and checking the package that a reference names."""

import os
from dataclasses import dataclass, replace
from pathlib import Path
from typing import Literal

from zoo.catalog import index
from zoo.catalog.entry import Entry
from zoo.catalog.former import RENAMED, describe_former, is_former, was_bundled
from zoo.catalog.model_refs import Access, Reference, parse_reference
from zoo.catalog.overview import no_weights_message
from zoo.errors import (
    IntegrityError,
    NotAPackageError,
    NotCachedError,
    NoWeightsError,
    UnknownEntryError,
    ZooError,
)
from zoo.models import installed
from zoo.package import reader as package_reader
from zoo.package import schema, strict_json
from zoo.package.reader import Package
from zoo.package.schema import BackboneReference, get_references


@dataclass(frozen=True, slots=True)
class LocatedPackage:
    """A package, and how it was found."""

    entry: Entry  # its row of the index, or made from the package itself
    package: Package  # checked
    repo_id: str | None = None  # on the Hub
    commit: str | None = None


def resolve_reference(
    ref: str | os.PathLike[str], revision: str | None = None, namespace: str | None = None
) -> tuple[Reference, Entry | None]:
    """Return what a reference names, and its index row; None for paths and repositories.

    The name of a former entry has no row, and stands for the user's own weights of that name.
    Weights that were installed before a bundled model took their name also keep it.
    """
    reference = parse_reference(ref, revision)
    if reference.kind != "name":
        return reference, None
    if _has_left(reference.value) and (own := _find_own_weights(reference, namespace)):
        return own, None
    if reference.value in RENAMED and (own := _find_own_weights(reference, namespace="")):
        return own, None
    entry = index.find_entry(reference.value)
    if reference.revision is None or entry.repo_id is not None:
        return reference, entry
    if entry.weights != "none" or installed.hub_namespace(namespace) is None:
        raise UnknownEntryError(
            f"'{entry.name}' of {entry.provider} is not on the Hub, so it has no revision "
            f"'{reference.revision}'. Leave out the revision."
        )
    return reference, entry


def _has_left(name: str) -> bool:
    """Return whether a name is that of a former entry, and no index has taken it since."""
    return is_former(name) and not index.is_known(name)


def _find_own_weights(reference: Reference, namespace: str | None) -> Reference | None:
    """Return where a user may keep weights under a name: installed, or in their Hub namespace."""
    name = reference.value
    if reference.revision is None and name in installed.names():
        return Reference("dir", str(installed.package_folder(name)), None)
    if owner := installed.hub_namespace(namespace):
        return Reference("hub", f"{owner}/{name}", reference.revision)
    return None


def resolve_weights(ref: str | os.PathLike[str], access: Access) -> tuple[Reference, Entry | None]:
    """Like :func:`resolve_reference`, but also find a source for an entry without weights.

    Such an entry gets the installed weights if there are any, else a repository in the namespace.
    """
    reference, entry = resolve_reference(ref, access.revision, access.namespace)
    if entry is None or entry.weights != "none":
        return reference, entry
    if reference.revision is None:  # only the Hub has revisions
        [entry] = installed.with_installed([entry])
    if entry.weights == "none" and (namespace := installed.hub_namespace(access.namespace)):
        entry = entry._replace(repo_id=f"{namespace}/{entry.name}")
    return reference, entry


def locate(
    ref: str | os.PathLike[str], access: Access | None = None, *, weights: bool = True
) -> LocatedPackage:
    """Find the package that a reference names, fetch it if needed, and check it.

    A name has the weights that its row states; else those that the user installed; else those of
    ``NAMESPACE/NAME`` on the Hub, if there is a namespace.

    Args:
        ref: as for ``zoo.load``.
        access: how to fetch it.
        weights: also fetch and check the weights.

    Raises:
        ZooError: it does not exist, is unavailable, or is damaged.
    """
    access = access or Access()
    reference, entry = resolve_weights(ref, access)
    if reference.kind == "run":
        from registry.runtime import shell  # here, as importing registry loads mmengine

        path = Path(reference.value)
        folder = shell.quote(str(path.parent if path.suffix == ".pth" else path))
        raise NotAPackageError(
            f"'{ref}' is a run, not a package. Make a package: keypoint-zoo publish "
            f"{folder} --license L. Only zoo.load, predict, evaluate, "
            "animate and export accept runs."
        )
    if reference.kind == "dir":
        package = package_reader.open_package(reference.value, weights=weights)
        return LocatedPackage(entry_from_package(package, "folder"), package)
    if entry is not None and entry.weights == "installed":
        return LocatedPackage(entry, open_installed(entry, weights))
    if entry is not None and entry.folder is not None:
        package = package_reader.open_package(entry.folder, entry.name, weights=weights)
        if entry.digest not in (None, package.digest):
            raise IntegrityError(
                f"'{entry.name}' in {entry.folder} is not the package that the index lists. "
                f"Reinstall {entry.provider}."
            )
        return LocatedPackage(entry, package)
    if entry is not None and entry.repo_id is None:
        raise NoWeightsError(no_weights_message(entry))
    from zoo.hub.download import download_package

    repo_id = (entry and entry.repo_id) or reference.value
    access = replace(access, revision=reference.revision or (entry.commit if entry else None))
    if entry is not None and entry.weights == "none":
        return _download_from_namespace(entry, repo_id, access, weights)
    try:
        package, commit = download_package(repo_id, access, weights=weights)
    except (UnknownEntryError, NotCachedError) as error:
        if not (isinstance(ref, str) and _has_left(ref)):
            raise
        searched = f"Your Hub namespace was searched: {error}"
        raise type(error)(f"{describe_former(ref)} {searched}") from error
    if entry is None:
        return LocatedPackage(entry_from_package(package, "hub", repo_id), package, repo_id, commit)
    if reference.revision is None and entry.digest not in (None, package.digest):
        raise IntegrityError(
            f"'{entry.name}': {repo_id} at {commit[:8]} has the digest {package.digest[:8]}, but "
            f"the index states {str(entry.digest)[:8]}. Do not use it."
        )
    return LocatedPackage(entry, package, repo_id, commit)


def locate_backbones(package: Package, access: Access) -> dict[BackboneReference, Path]:
    """Fetch and check the backbones that a package refers to, and return their cached files.

    Raises:
        ZooError: see :func:`zoo.hub.download.fetch_backbones`.
    """
    if not get_references(package.config):  # such a package needs no Hub client
        return {}
    from zoo.hub.download import fetch_backbones

    return fetch_backbones(package.config, access)


def open_installed(entry: Entry, weights: bool) -> Package:
    """Open installed weights; with ``weights``, also check that they still fit their entry."""
    root = installed.package_folder(entry.name)
    advice = f"To remove the installed weights: keypoint-zoo pull {entry.name} --uninstall"
    try:
        package = package_reader.open_package(root, entry.name, weights=weights)
    except ZooError as error:
        raise type(error)(f"{error} {advice}") from error
    # the folder may have been copied by hand, or the entry's config changed
    if weights and not was_bundled(entry):
        installed.check_package(package, entry, str(root), advice)
    return package


def _download_from_namespace(
    entry: Entry, repo_id: str, access: Access, weights: bool
) -> LocatedPackage:
    """Fetch the weights of an entry from the user's namespace, and check that they fit it."""
    from zoo.hub.download import download_package

    try:
        package, commit = download_package(repo_id, access, weights=weights)
    except UnknownEntryError as error:
        if access.revision is not None:
            raise
        raise NoWeightsError(no_weights_message(entry, str(error))) from error
    origin = f"hf:{repo_id}@{commit[:8]}"
    if not was_bundled(entry):  # such a package is calibrated, and so differs from its recipe
        installed.check_package(package, entry, origin, f"To use them anyway, load hf:{repo_id}.")
    entry = entry._replace(weights="hub", commit=commit, digest=package.digest, origin=origin)
    return LocatedPackage(
        installed.with_package_metadata(entry, package.root), package, repo_id, commit
    )


def entry_from_package(
    package: Package, weights: Literal["folder", "hub"], repo_id: str | None = None
) -> Entry:
    """Return an entry for a package that is in no index; ``weights`` says where it lies."""
    config = package.config
    return Entry(
        name=config["name"],
        task=config["task"],
        architecture=config["architecture"]["type"],
        dataset=str(config["training"].get("dataset", "")),
        summary="",
        results=tuple(package.evaluation["results"]),
        license=schema.get_license((package.root / "README.md").read_text("utf-8", "replace")),
        weights=weights,
        provider="a folder" if weights == "folder" else "the Hub",
        folder=package.root,
        repo_id=repo_id,
        digest=package.digest,
    )


def file_sizes(package: Package) -> dict[str, int]:
    """Return the size of every file of a package, including the manifest."""
    files = {path: record["size"] for path, record in package.manifest["files"].items()}
    return {**files, "manifest.json": len(strict_json.canonical_json(package.manifest))}
