"""The entries of all indices (built-in, plugins, registered), read without network or torch.

For the format of an index see :mod:`zoo.catalog.index_file`. A distribution adds its index by an
entry point in its ``pyproject.toml``::

    [project.entry-points."keypoint_zoo.entries"]
    acme = "acme_keypoints:index"

which means the file ``index.json`` in its top-level package ``acme_keypoints``. The package is
found but never imported. The config ``configs/acme_net_bbc.py`` beside the index trains
``acme-net-bbc``, and builds it if there are no weights; ``acme-net-bbc-20`` uses the same config
with its ``options``.
"""

from __future__ import annotations

import os
import re
import sys
from collections.abc import Iterable
from contextlib import suppress
from functools import cache
from importlib.util import find_spec
from pathlib import Path
from typing import TYPE_CHECKING

from zoo.catalog.entry import BUILTIN_PROVIDER, Method
from zoo.catalog.entry import Entry as Entry
from zoo.catalog.former import RENAMED, describe_former, is_former
from zoo.catalog.index_file import ZOO_DIR, Index, describe_error, read_index, warn_at_caller
from zoo.errors import PluginError, UnknownEntryError, ZooError
from zoo.package import strict_json

if TYPE_CHECKING:
    from importlib.metadata import EntryPoint

ENTRY_POINT_GROUP = "keypoint_zoo.entries"

_registered: dict[Path, Index] = {}


def all_entries() -> dict[str, Entry]:
    """Return all entries by name: built-in ones, then those of plugins, then registered ones."""
    entries: dict[str, Entry] = {}
    for index in _all_indices():
        entries |= {name: row for name, row in index.entries.items() if name not in entries}
    return entries


def all_methods() -> dict[str, Method]:
    """Return all methods by name, in the order of the indices and of their files."""
    methods: dict[str, Method] = {}
    for index in _all_indices():
        methods |= {name: each for name, each in index.methods.items() if name not in methods}
    return methods


def find_entry(name: str) -> Entry:
    """Return the entry of that name.

    Raises:
        UnknownEntryError: it does not exist; similar names are suggested.
    """
    entries = all_entries()
    if name in entries:
        return entries[name]
    if is_former(name):
        raise UnknownEntryError(describe_former(name))
    import difflib

    normalized = name[:99].lower().replace("_", "-")
    suggestions = difflib.get_close_matches(normalized, entries, 1 if normalized in entries else 5)
    hint = f" Did you mean: {', '.join(suggestions)}?" if suggestions else ""
    if normalized in all_methods():
        hint = f" It is a method: `keypoint-zoo list --method {normalized}` shows its entries."
    plugin_errors = "".join(f" {problem}" for problem in _plugin_indices()[1])
    known = {index.provider for index in _plugin_indices()[0]}
    if not plugin_errors and (new := {*map(_distribution_name, _entry_points())} - known):
        hint += f" The plugin {min(new)} is new; restart Python or the kernel to find its entries."
    raise UnknownEntryError(
        f"There is no zoo entry '{name[:99]}'.{hint} See `keypoint-zoo list`. For a Hub "
        f"repository write hf:owner/name, for a folder dir:path.{plugin_errors}"
    )


def find_entry_of_model(name: str, architecture: str, *configs: str) -> Entry | None:
    """Return the entry whose data and paper a model has: that of its name, or else of its config.

    Args:
        name: the model's own.
        architecture: its pipeline. Only with the same one does it get a bundled model's credits.
        configs: what its config may be called, with or without a suffix, the likeliest first.
    """
    entries = all_entries()
    names = [name.replace("_", "-")]
    for stem in (config.removesuffix(".py").replace("-", "_") for config in configs):
        names.append(stem.replace("_", "-"))
        names += [key for key, each in entries.items() if each.config and each.config.stem == stem]
    for key in filter(entries.__contains__, names):
        if entries[key].folder is None or entries[key].architecture == architecture:
            return entries[key]
        if key in RENAMED:
            return entries[RENAMED[key]]
    return None


def is_known(name: str) -> bool:
    """Return whether ``name`` is that of an entry."""
    return name in all_entries()


def plugin_problems() -> list[str]:
    """Return the problems of installed plugins' indices."""
    _, broken, shadowed = _plugin_indices()
    return broken + shadowed


def register_index(source: str | Path) -> None:
    """Add the entries of an index file for this process; a second call reads the file again.

    Raises:
        PluginError: it cannot be read, or one of its names is taken; nothing is added.
    """
    file = Path(os.path.abspath(source))
    try:
        index = read_index(file, str(file), _builtin_index())
    except (OSError, RuntimeError, ZooError) as error:
        raise PluginError(f"the index {file} cannot be read: {describe_error(error)}") from error
    for other in _all_indices():
        for name in index.entries if other.provider != index.provider else ():
            if name in other.entries:
                raise PluginError(f"{file}: '{name}' is already an entry of {other.provider}.")
    _registered[file] = index


def _all_indices() -> list[Index]:
    return [_builtin_index(), *_plugin_indices()[0], *_registered.values()]


@cache
def _builtin_index() -> Index:
    return read_index(ZOO_DIR / "index.json", BUILTIN_PROVIDER)


@cache
def _plugin_indices() -> tuple[list[Index], list[str], list[str]]:
    """Return the indices of installed distributions, broken indices, and shadowed names.

    Warns about each problem once.
    """
    indices: list[Index] = []
    broken: list[str] = []
    shadowed: list[str] = []
    try:
        entry_points = sorted({(_distribution_name(each), each.value) for each in _entry_points()})
    except Exception as error:  # broken metadata of a distribution; built-in entries still work
        entry_points = []
        broken.append(f"Plugins cannot be listed: {type(error).__name__}: {error}.")
    for provider, value in entry_points:
        try:
            index = read_index(_index_file(value), provider, _builtin_index())
        except Exception as error:  # one broken plugin must not affect the others
            broken.append(
                f"The index of {provider} cannot be read, so its entries are missing: "
                f"{describe_error(error)}"
            )
            continue
        for other in (_builtin_index(), *indices):
            taken = (name for name in index.entries if name in other.entries)
            if duplicates := ", ".join(sorted(taken)):
                conflict = f"{other.provider} and {provider} both have {duplicates}"
                shadowed.append(f"{conflict}; that of {other.provider} is used.")
        indices.append(index)
    for problem in (*broken, *shadowed):
        warn_at_caller("invalid_index", f"keypoint-zoo: {problem}")
    return indices, broken, shadowed


def _entry_points() -> Iterable[EntryPoint]:
    """Return the entry points that announce an index.

    Importing ``importlib.metadata`` takes longer than the rest of a listing, so it is only done if
    some ``entry_points.txt`` on ``sys.path`` names the group.
    """
    for folder in sys.path:
        for file in Path(folder).glob("*-info/entry_points.txt"):
            with suppress(OSError, ZooError):
                if ENTRY_POINT_GROUP.encode() in strict_json.read_small_file(file, ""):
                    from importlib.metadata import entry_points

                    return entry_points(group=ENTRY_POINT_GROUP)
    return ()


def _distribution_name(entry_point: EntryPoint) -> str:
    return (
        f"{entry_point.dist.name} {entry_point.dist.version}"
        if entry_point.dist
        else "an unknown distribution"
    )


def _index_file(value: str) -> Path:
    """Return the file of ``package:index`` without importing the package."""
    match = re.fullmatch(r"(\w+):(\w+)", value)
    if match is None:
        raise PluginError(f"its entry point '{value}' must have the form 'package:index'.")
    spec = find_spec(match[1])
    folders = list(spec.submodule_search_locations or ()) if spec else []
    if not folders:
        raise PluginError(f"there is no package '{match[1]}'.")
    return Path(folders[0], f"{match[2]}.json")
