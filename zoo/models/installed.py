"""Weights that a user installed under the name of an entry, and the lab's Hub namespace.

The folder ``weights`` of :func:`home` holds one package per name. Beside each lies
``NAME.DIGEST.json`` with its origin. That file is written first and named after the package's
digest, so an interrupted installation never pairs a package with the origin of another.

Listing needs neither torch nor mmengine; installing and the architecture check import both.
"""

from __future__ import annotations

import hashlib
import json
import os
import sys
from collections.abc import Iterable, Iterator, Mapping
from contextlib import suppress
from pathlib import Path
from typing import TYPE_CHECKING, Any

from zoo.catalog import index
from zoo.catalog.index import Entry
from zoo.errors import (
    AmbiguousReferenceError,
    InstallRefusedError,
    UnknownEntryError,
    WeightsMismatchError,
    ZooError,
)
from zoo.package import schema

if TYPE_CHECKING:
    from zoo.package.reader import Package

UNKNOWN_LICENSE = "unknown"  # the Hub's identifier, for weights that stay on this machine
NOT_INSTALLED = "Nothing was installed."


def home() -> Path:
    """Return ``KEYPOINT_ZOO_HOME``, or ``keypoint-zoo`` in the system's folder for user data."""
    if chosen := os.environ.get("KEYPOINT_ZOO_HOME"):
        return Path(os.path.abspath(os.path.expanduser(chosen)))
    if sys.platform == "win32":
        data = os.environ.get("LOCALAPPDATA") or "~/AppData/Local"
    elif sys.platform == "darwin":
        data = "~/Library/Application Support"
    else:
        data = os.environ.get("XDG_DATA_HOME") or "~/.local/share"
    return Path(os.path.expanduser(data), "keypoint-zoo")


def hub_namespace(namespace: str | None = None) -> str | None:
    """Return the Hub user or organisation that is searched for weights, if there is one.

    Args:
        namespace: None for ``KEYPOINT_ZOO_NAMESPACE``; an empty string for none.

    Raises:
        AmbiguousReferenceError: no user or organisation can have that name.
    """
    source = "KEYPOINT_ZOO_NAMESPACE" if namespace is None else "namespace"
    chosen = os.environ.get(source) if namespace is None else namespace
    if chosen and not schema.is_repo_id(f"{chosen}/name"):
        raise AmbiguousReferenceError(
            f"{source} is {chosen!r:.100}, which is not a Hub namespace. Give the name of a user "
            "or organisation alone, such as 'my-lab'."
        )
    return chosen or None


def package_folder(name: str) -> Path:
    """Return the folder for the installed weights of a name; it need not exist."""
    schema.check_name(name, "installed weights")
    return home() / "weights" / name


def names() -> list[str]:
    """Return the names under which weights are installed, whether or not they are entries."""
    root = home() / "weights"
    if not os.path.isdir(root):
        return []
    from zoo.package.writer import HIDDEN

    found = set()
    for name in os.listdir(root):
        hidden = HIDDEN.fullmatch(name)
        if hidden and hidden[3] == "old":  # set aside by an interrupted replacement; it still loads
            found.add(hidden[1])
        elif not name.startswith(".") and (root / name).is_dir():
            found.add(name)
    return sorted(found)


def with_installed(entries: Iterable[Entry]) -> list[Entry]:
    """Return the entries, with licence, results and origin of installed weights filled in.

    Nothing is checked: damaged weights count as installed, and loading them reports the damage.
    """
    present = set(names())
    return [_installed(e) if e.weights == "none" and e.name in present else e for e in entries]


def _installed(entry: Entry) -> Entry:
    root = package_folder(entry.name)
    entry = entry._replace(weights="installed", folder=root, origin="unknown")
    with suppress(OSError, ZooError):
        entry = described(entry, root)
    with suppress(OSError, ZooError, KeyError, TypeError):
        digest = _digest(root)
        record = schema.read_json(_origin_file(root, digest), entry.name)
        entry = entry._replace(origin=str(record["origin"]), digest=digest)
    return entry


def described(entry: Entry, root: Path) -> Entry:
    """Return an entry with the licence and the measured results of the package in ``root``.

    Raises:
        OSError, ZooError: the card or the results cannot be read.
    """
    card = schema.read_small_file(root / "README.md", entry.name).decode("utf-8", "replace")
    evaluation = schema.read_json(root / "evaluation.json", entry.name)
    schema.check_evaluation(evaluation, entry.name)
    results = tuple(row for row in evaluation["results"] if row["origin"] == "ours")
    return entry._replace(license=schema.get_license(card), results=results)


def _digest(root: Path) -> str:
    return hashlib.sha256(schema.read_small_file(root / "manifest.json", root.name)).hexdigest()


def _origin_file(root: Path, digest: str) -> Path:
    return root.with_name(f"{root.name}.{digest[:16]}.json")


def installable(name: str) -> Entry:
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


def install(package: Package, name: str, origin: str, *, dry_run: bool = False) -> Path:
    """Install a package under the name of an entry, atomically, in place of earlier weights.

    Args:
        package: opened with its weights.
        name: of an entry without bundled or published weights.
        origin: where the weights came from, as ``list`` and ``info`` show it.
        dry_run: only check that it could be installed.

    Returns:
        The folder of the installed package.

    Raises:
        ZooError: the name takes no weights, or the package does not fit it or does not load.
            Earlier weights are untouched.
    """
    entry = installable(name)
    from registry.io.atomic import atomic_write
    from zoo.models.load import load_package
    from zoo.package.writer import write_package

    check_package(package, entry, origin, NOT_INSTALLED)
    load_package(package)
    root = package_folder(entry.name)
    if dry_run:
        return root
    root.parent.mkdir(parents=True, exist_ok=True)
    previous = None
    with suppress(OSError, ZooError):
        previous = _digest(root)
    with atomic_write(_origin_file(root, package.digest), sync=True) as temporary:
        temporary.write_bytes(json.dumps({"origin": origin}).encode())
    files = {path: package.root / path for path in package.manifest["files"]}
    try:
        write_package(root, files, overwrite=True, expected=package.digest)
    except FileExistsError as error:
        raise InstallRefusedError(
            f"{root} is damaged or holds other files, so it is not replaced. Remove it first: "
            f"keypoint-zoo pull {entry.name} --uninstall"
        ) from error
    if previous is not None and previous != package.digest:
        _origin_file(root, previous).unlink(missing_ok=True)
    return root


def confirmation(name: str) -> str:
    """Return the line that a command prints after installing weights."""
    return f'installed in {package_folder(name)}; load it with zoo.load("{name}")'


def uninstall(name: str, *, dry_run: bool = False) -> Path:
    """Remove the weights installed under a name, even damaged ones, and return their folder.

    Raises:
        UnknownEntryError: none are installed under it.
    """
    present = names()
    if name not in present:
        raise UnknownEntryError(
            f"No weights are installed under '{name[:99]}' in {home()}. "
            f"Installed: {', '.join(present) or 'none'}."
        )
    root = home() / "weights" / name
    if dry_run:
        return root
    from zoo.package.writer import staging_folder

    with staging_folder(root) as trash:  # one rename, so that readers never see half a package
        root.rename(trash / name)
        for record in root.parent.glob(f"{name}.{'[0-9a-f]' * 16}.json"):
            record.unlink(missing_ok=True)
    return root


def check_package(package: Package, entry: Entry, origin: str, advice: str) -> None:
    """Check that a package has the architecture and the image size of an entry's config.

    Every argument of the model counts, also those that leave the shapes of tensors unchanged. Of
    an entry without a config, only the pipeline and the task are known and compared.

    Args:
        package: its weights are not needed.
        entry: the row of the index.
        origin, advice: for the message: where the weights came from, and what to do.

    Raises:
        WeightsMismatchError: it does not; the text names the first differences.
    """
    architecture = package.config["architecture"]
    model = {**architecture["args"], "type": architecture["type"]}
    if entry.config is None or architecture["type"] != entry.architecture:
        differences = _differences(
            {"model": {"type": architecture["type"]}, "task": package.config["task"]},
            {"model": {"type": entry.architecture}, "task": entry.task},
        )
    else:
        found = _architecture(model, package.config["preprocess"]["image_size"])
        differences = _differences(found, _config_architecture(_entry_config(entry)))
    _require_fit(differences, entry, origin, advice)


def check_config(cfg: Mapping[str, Any], entry: Entry, origin: str) -> None:
    """Check a run's resolved config as :func:`check_package` would check its package."""
    if entry.config is not None:
        expected = _config_architecture(_entry_config(entry))
        differences = _differences(_config_architecture(cfg), expected)
        _require_fit(differences, entry, origin, NOT_INSTALLED)


def _require_fit(differences: list[str], entry: Entry, origin: str, advice: str) -> None:
    if differences:
        more = f"; and {len(differences) - 2} more" if len(differences) > 2 else ""
        raise WeightsMismatchError(
            f"The weights from {origin} do not fit '{entry.name}': "
            f"{'; '.join(differences[:2])}{more}. {advice}"
        )


def _entry_config(entry: Entry) -> dict[str, Any]:
    from registry.config.loader import load_config

    assert entry.config is not None
    return load_config(entry.config, entry.options)


def _config_architecture(cfg: Mapping[str, Any]) -> dict[str, Any]:
    from registry.config.input_size import get_image_size

    return _architecture(cfg["model"], get_image_size(cfg))


def _architecture(model: Mapping[str, Any], image_size: int | None) -> dict[str, Any]:
    """Return what must be equal, with defaults written out and without training-only parts."""
    from registry.errors import ConfigError
    from zoo.models.metadata import inference_config

    with suppress(ConfigError):  # a component that is not installed shows up as a difference
        model = inference_config(model)
    return {"model": json.loads(json.dumps(model)), "image_size": image_size}


def _differences(found: Mapping[str, Any], expected: Mapping[str, Any]) -> list[str]:
    def compare(actual: Any, wanted: Any, key: str) -> Iterator[str]:
        if isinstance(actual, Mapping) and isinstance(wanted, Mapping):
            same_type = actual.get("type") == wanted.get("type")
            for name in {**wanted, **actual} if same_type else ["type"]:
                yield from compare(actual.get(name), wanted.get(name), f"{key}.{name}")
        elif actual != wanted:
            yield f"{key[1:]} is {actual!r:.60} instead of {wanted!r:.60}"

    return list(compare(found, expected, ""))


def entry_of_run(cfg: Mapping[str, Any], work_dir: Path) -> Entry:
    """Return the entry that a run's config belongs to: the closest with its model and data set.

    The variants of the config that the run's folder is named after are tried first.

    Raises:
        InstallRefusedError: there is none, or several are equally close.
    """
    found = _closest(cfg, _variants(work_dir.resolve().name))
    found = found or _closest(cfg, index.all_entries().values())
    if len(found) != 1:
        problem = "has the model and data set of no entry"
        if found:
            problem = f"fits {', '.join(entry.name for entry in found)} equally well"
        raise InstallRefusedError(f"The run {work_dir} {problem}. Give one: --install NAME.")
    return found[0]


def _variants(config_name: str) -> list[Entry]:
    """Return the entries that use the config of that name, with or without options."""
    stem = config_name.replace("-", "_")
    return [
        e for e in index.all_entries().values() if e.config is not None and e.config.stem == stem
    ]


def _closest(cfg: Mapping[str, Any], candidates: Iterable[Entry]) -> list[Entry]:
    """Return the entries with a config's model and data set that differ least from it otherwise."""
    from registry.errors import ConfigError

    distances = []
    for entry in candidates:
        if entry.config is None or entry.architecture != cfg["model"]["type"]:
            continue
        with suppress(ConfigError):  # a plugin's broken config does not affect other entries
            other = _entry_config(entry)
            same_data = _dataset_type(cfg) == _dataset_type(other)
            if same_data and _config_architecture(cfg) == _config_architecture(other):
                distances.append((len(_differences(cfg, other)), entry))
    least = min((distance for distance, _ in distances), default=0)
    return [entry for distance, entry in distances if distance == least]


def _dataset_type(cfg: Mapping[str, Any]) -> Any:
    dataset = cfg["data"].get("train") or cfg["data"].get("prior") or {}
    return dataset.get("frame_dataset", dataset).get("type")


def install_hint(cfg: Mapping[str, Any], config: str, work_dir: Path) -> list[str]:
    """Return the lines that say how to install a finished run; none if no entry would take it.

    Only the entries of the config that ``config`` or ``work_dir`` is named after are tried, since
    reading every config takes seconds.

    Args:
        cfg: the resolved config of the run.
        config: as typed: the name of a shipped config, a ``.py`` file or a run's config.json.
        work_dir: the folder of the run.
    """
    from registry.runtime import shell

    found = _closest(cfg, _variants(Path(config).stem) or _variants(work_dir.resolve().name))
    if not found or found[0].weights != "none":
        return []
    name = found[0].name
    words = ["keypoint-zoo", "publish", str(work_dir), "--install", name]
    command = shell.join(words)
    replaces = ", in place of the installed ones" if name in names() else ""
    return [f'To load these weights with zoo.load("{name}") on this machine{replaces}:', command]
