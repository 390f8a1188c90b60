"""From a reference to a checked package folder."""

from __future__ import annotations

import dataclasses
import logging
import os
import re
import shutil
from dataclasses import dataclass
from pathlib import Path
from typing import Any

from zoo.catalog import index
from zoo.catalog.index import Entry
from zoo.catalog.references import Access, Reference, parse_reference
from zoo.errors import (
    HubUnreachableError,
    InstallRefusedError,
    IntegrityError,
    NotAPackageError,
    NotCachedError,
    NoWeightsError,
    UnknownEntryError,
    ZooError,
)
from zoo.models import installed
from zoo.package import reader as package_reader
from zoo.package import schema
from zoo.package import writer as package_writer
from zoo.package.reader import Package

log = logging.getLogger("keypoint_zoo")


@dataclass(frozen=True, slots=True)
class LocatedPackage:
    """A package, and how it was found."""

    entry: Entry  # its row of the index, or made from the package itself
    package: Package  # checked
    repo_id: str | None = None  # on the Hub
    commit: str | None = None


def resolve_reference(
    ref: str | Path, revision: str | None = None, namespace: str | None = None
) -> tuple[Reference, Entry | None]:
    """Return what a reference names, and its index row; None for paths and repositories."""
    reference = parse_reference(ref, revision)
    if reference.kind != "name":
        return reference, None
    entry = index.find_entry(reference.value)
    if reference.revision is None or entry.repo_id is not None:
        return reference, entry
    if entry.weights != "none" or installed.hub_namespace(namespace) is None:
        raise UnknownEntryError(
            f"'{entry.name}' of {entry.provider} is not on the Hub, so it has no revision "
            f"'{reference.revision}'. Leave out the revision."
        )
    return reference, entry


def _find_weights(ref: str | Path, access: Access) -> tuple[Reference, Entry | None]:
    """Like :func:`resolve_reference`; a row without weights gets the installed ones, else the namespace's."""
    reference, entry = resolve_reference(ref, access.revision, access.namespace)
    if entry is None or entry.weights != "none":
        return reference, entry
    if reference.revision is None:  # only the Hub has revisions
        [entry] = installed.with_installed([entry])
    if entry.weights == "none" and (namespace := installed.hub_namespace(access.namespace)):
        entry = entry._replace(repo_id=f"{namespace}/{entry.name}")
    return reference, entry


def locate(
    ref: str | Path, access: Access | None = None, *, weights: bool = True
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
    reference, entry = _find_weights(ref, access)
    if reference.kind == "run":
        raise NotAPackageError(
            f"'{ref}' is a run, not a package. Make a package: keypoint-zoo publish "
            f"{_run_folder(reference.value)} --license L. Only zoo.load, predict, evaluate, "
            "animate and export accept runs."
        )
    if reference.kind == "dir":
        found = package_reader.open_package(reference.value, weights=weights)
        return LocatedPackage(_described(found, "folder"), found)
    if entry is not None and entry.weights == "installed":
        return LocatedPackage(entry, _open_installed(entry, weights))
    if entry is not None and entry.folder is not None:
        found = package_reader.open_package(entry.folder, entry.name, weights=weights)
        if entry.digest not in (None, found.digest):
            raise IntegrityError(
                f"'{entry.name}' in {entry.folder} is not the package that the index lists. "
                f"Reinstall {entry.provider}."
            )
        return LocatedPackage(entry, found)
    if entry is not None and entry.repo_id is None:
        raise NoWeightsError(index.no_weights_message(entry))
    from zoo.hub import repository

    repo_id, access = _on_hub(reference, entry, access)
    if entry is not None and entry.weights == "none":
        return _from_namespace(entry, repo_id, access, weights)
    found, commit = repository.download_package(repo_id, access, weights=weights)
    if entry is None:
        return LocatedPackage(_described(found, "hub", repo_id), found, repo_id, commit)
    if reference.revision is None and entry.digest not in (None, found.digest):
        raise IntegrityError(
            f"'{entry.name}': {repo_id} at {commit[:8]} has the digest {found.digest[:8]}, but the "
            f"index states {str(entry.digest)[:8]}. Do not use it."
        )
    return LocatedPackage(entry, found, repo_id, commit)


def _run_folder(path: str) -> Path:
    return Path(path).parent if path.endswith(".pth") else Path(path)


def _on_hub(reference: Reference, entry: Entry | None, access: Access) -> tuple[str, Access]:
    """Return the repository, and the access with the revision to use."""
    pinned = entry.commit if entry is not None else None
    repo_id = entry.repo_id if entry is not None else None
    revision = reference.revision or pinned
    return repo_id or reference.value, dataclasses.replace(access, revision=revision)


def _open_installed(entry: Entry, weights: bool) -> Package:
    """Open installed weights; with ``weights``, also check that they still fit their entry."""
    root = installed.package_folder(entry.name)
    advice = f"To remove the installed weights: keypoint-zoo pull {entry.name} --uninstall"
    try:
        found = package_reader.open_package(root, entry.name, weights=weights)
    except ZooError as error:
        raise type(error)(f"{error} {advice}") from error
    if weights:  # the folder may have been copied by hand, or the entry's config changed
        installed.check_package(found, entry, str(root), advice)
    return found


def _from_namespace(entry: Entry, repo_id: str, access: Access, weights: bool) -> LocatedPackage:
    """Fetch the weights of an entry from the user's namespace, and check that they fit it."""
    from zoo.hub import repository

    try:
        found, commit = repository.download_package(repo_id, access, weights=weights)
    except UnknownEntryError as error:
        if access.revision is not None:
            raise
        raise NoWeightsError(index.no_weights_message(entry, str(error))) from error
    origin = f"hf:{repo_id}@{commit[:8]}"
    installed.check_package(found, entry, origin, f"To use them anyway, load hf:{repo_id}.")
    entry = entry._replace(weights="hub", commit=commit, digest=found.digest, origin=origin)
    return LocatedPackage(installed.described(entry, found.root), found, repo_id, commit)


def _described(found: Package, weights: Any, repo_id: str | None = None) -> Entry:
    """Return an entry made from a package alone."""
    config = found.config
    return Entry(
        name=config["name"],
        task=config["task"],
        architecture=config["architecture"]["type"],
        dataset=str(config["training"].get("dataset", "")),
        summary="",
        results=tuple(found.evaluation["results"]),
        license=schema.get_license((found.root / "README.md").read_text("utf-8", "replace")),
        weights=weights,
        provider="a folder" if weights == "folder" else "the Hub",
        folder=found.root,
        repo_id=repo_id,
        digest=found.digest,
    )


@dataclass(frozen=True, slots=True)
class ModelInfo:
    """What is known about an entry without loading it."""

    entry: Entry  # its row of the index
    # config.json; None if no weights are published
    config: dict[str, Any] | None = dataclasses.field(default=None, repr=False)
    files: dict[str, int] = dataclasses.field(default_factory=dict)  # file -> bytes
    parameters: int | None = None
    flops: int | None = None  # of one prediction; a multiply-add counts as two
    digest: str | None = None
    path: Path | None = None
    commit: str | None = None
    missing: tuple[str, ...] = ()  # components that it needs and that are not installed


def info(ref: str | Path, **access: Any) -> ModelInfo:
    """Describe an entry; reads only its small files, never the weights.

    Args:
        ref: as for ``zoo.load``.
        **access: as for ``zoo.load``.

    Raises:
        ZooError: the entry does not exist, or its description is unavailable.
    """
    how = Access(**access)
    reference, entry = _find_weights(ref, how)
    if entry is not None and entry.weights == "none" and entry.repo_id is None:
        return ModelInfo(entry)
    try:
        found = locate(ref, how, weights=False)
    except (NoWeightsError, NotCachedError, HubUnreachableError) as error:
        if entry is None or entry.weights != "none" or reference.revision is not None:
            raise
        # the row itself can be described without the namespace
        log.warning("No weights from hf:%s: %s", entry.repo_id, _namespace_problem(error))
        return ModelInfo(entry._replace(repo_id=None))
    package, config = found.package, found.package.config
    stated = config["weights"]["model.safetensors"]
    counts = file_sizes(package), stated["parameters"], stated["flops"]
    where = package.digest, package.root, found.commit
    return ModelInfo(found.entry, config, *counts, *where, missing_components(config))


def _namespace_problem(error: ZooError) -> str:
    return str(error.__cause__ if isinstance(error, NoWeightsError) else error)


def missing_components(config: dict[str, Any]) -> tuple[str, ...]:
    """Return the plugin components that a package needs and that are not installed."""
    from registry.plugins import find_plugin

    names = (origin["component"] for origin in config["plugins"])
    return tuple(name for name in names if find_plugin(name) is None)


def file_sizes(found: Package) -> dict[str, int]:
    """Return the size of every file of a package, including the manifest."""
    files = {path: stated["size"] for path, stated in found.manifest["files"].items()}
    return {**files, "manifest.json": len(schema.canonical_json(found.manifest))}


@dataclass(frozen=True, slots=True)
class PullResult:
    """What :func:`pull` fetched, or would fetch."""

    path: Path | None  # the package's folder; None after a dry run
    commit: str | None  # on the Hub
    digest: str | None  # of the package; None after a dry run
    files: dict[str, int]  # file -> bytes
    installed: str | None = None  # the name under which it was installed


def pull(
    ref: str | Path,
    *,
    dest: str | Path | None = None,
    dry_run: bool = False,
    install: str | bool = False,
    **access: Any,
) -> PullResult:
    """Fetch an entry completely and check it; optionally copy or install it.

    Args:
        ref: as for ``zoo.load``.
        dest: copy it there, atomically; an existing package is replaced.
        dry_run: only return what would be fetched.
        install: the name of the entry whose weights it becomes on this machine; True for the name
            of its repository or package. See :func:`zoo.models.installed.install`.
        **access: as for ``zoo.load``.

    Raises:
        ZooError: it is unavailable or damaged, or cannot be installed under that name.
        FileExistsError: ``dest`` holds something else.
    """
    how = Access(**access)
    if install and isinstance(install, str):
        installed.installable(install)  # before any download
    reference, entry = _find_weights(ref, how) if dry_run else (None, None)
    if reference and (reference.kind == "hub" or (entry is not None and entry.repo_id)):
        from zoo.hub import repository

        repo_id, how = _on_hub(reference, entry, how)
        commit = repository.resolve_commit(repo_id, how)
        return PullResult(None, commit, None, repository.remote_files(repo_id, commit, how.token))
    found = locate(ref, how)
    if dry_run:
        return PullResult(None, found.commit, None, file_sizes(found.package))
    root, name = found.package.root, None
    if install:
        name = index.find_entry(install if isinstance(install, str) else _entry_name(found)).name
        root = installed.install(found.package, name, _origin(found))
    if dest is not None:
        files = {path: root / path for path in found.package.manifest["files"]}
        package_writer.write_package(dest, files, overwrite=True, expected=found.package.digest)
        root = Path(dest)
    return PullResult(root, found.commit, found.package.digest, file_sizes(found.package), name)


def _entry_name(found: LocatedPackage) -> str:
    """Return the entry that a package is meant for: that of its repository's name, or its own."""
    for name in ((found.repo_id or "").rpartition("/")[2], found.entry.name):
        if index.is_known(name):
            return name
    raise InstallRefusedError(
        f"The package is called '{found.entry.name}', which is not an entry. Give one: --install "
        "NAME."
    )


def _origin(found: LocatedPackage) -> str:
    if found.repo_id is not None and found.commit is not None:
        return f"hf:{found.repo_id}@{found.commit[:8]}"
    return found.entry.origin or f"package {found.package.root.absolute()}"


def doctor(
    below: str | Path | None = None, *, fix: bool = False, cache_dir: str | Path | None = None
) -> list[str]:
    """Find what is broken or left over, and return one line per finding.

    Bundled entries, those of plugins and installed weights are checked byte by byte. In the Hub's
    cache, leftovers of interrupted downloads of keypoint-zoo packages are found; below a folder,
    what killed commands left: temporary files, packages half written, claims. With ``fix`` they are
    removed, but never what a command that still runs is writing, on whatever machine.

    Args:
        below: a folder of runs, packages or results.
        fix: remove leftovers; never anything that loads.
        cache_dir: instead of the Hub client's cache.

    Raises:
        NotADirectoryError: ``below`` is not a folder.
    """
    findings = [f"plugin: {problem}" for problem in index.plugin_problems()]
    unfinished: list[Path] = []
    for entry in index.all_entries().values():
        if entry.folder is not None:
            try:
                package_reader.open_package(entry.folder, entry.name)
            except ZooError as error:
                findings.append(f"{entry.name}: {error}")
            unfinished.append(entry.folder)
    findings += _installed_problems()
    unfinished += package_writer.find_unfinished(installed.home() / "weights")
    if below is not None:
        if not Path(below).is_dir():
            raise NotADirectoryError(f"'{below}' is not a folder. Give one to look through.")
        unfinished += package_writer.find_unfinished(Path(below))
    for dest in unfinished:
        findings += [f"left over: {path}" for path in package_writer.find_stale_folders(dest)]
        if fix and package_writer.find_stale_folders(dest):
            package_writer.recover(dest)
    if below is not None:
        from registry.io.atomic import find_stale_files

        findings += [f"left over: {path}" for path in find_stale_files(below, remove=fix)]
        for path in _mmengine(Path(below)):
            findings.append(f"left over: {path}")
            if fix:
                shutil.rmtree(path, ignore_errors=True)
    from zoo.hub.cache import cached_problems

    for file, said in cached_problems(cache_dir):
        findings.append(f"{said}: {file}")
        if fix and said.startswith("left over"):
            os.unlink(file)
    return findings


def _installed_problems() -> list[str]:
    """Return a line for each installed package that is damaged, does not fit, or is never used."""
    problems, entries = [], index.all_entries()
    for name in installed.names():
        entry = entries.get(name)
        if entry is None or entry.weights != "none":
            reason = "there is no such entry" if entry is None else "the entry has its own"
            problems.append(
                f"{name}: the installed weights are not used, as {reason}. To remove them: "
                f"keypoint-zoo pull {name} --uninstall"
            )
            continue
        try:
            _open_installed(entry, weights=True)
        except ZooError as error:
            problems.append(f"{name}: {error}")
    return problems


def _mmengine(top: Path) -> list[Path]:
    """Return the empty folders that trainings with former versions left when they were killed.

    mmengine, whose own users have folders of these names, writes a log into them; ours is empty.
    """
    found = []
    for at, names, _ in os.walk(top):
        for name in filter(re.compile(r"\d{8}_\d{6}").fullmatch, sorted(names)):
            path = Path(at, name)
            files = {file for file in path.rglob("*") if not file.is_dir()}
            log = path / f"{name}.log"
            if files <= {log, path / "vis_data" / "config.py"} and log in files:
                found += [] if log.stat().st_size else [path]
    return found
