"""Third-party components, found by entry point and imported when one of their names is built.

A distribution lists its components in its ``pyproject.toml``, name = class::

    [project.entry-points."keypoint_zoo.components"]
    "encoders/acme/convnext" = "acme_keypoints.convnext:ConvNext"

and decorates the class with ``@ENCODERS.register_module("encoders/acme/convnext")``. Code that is
not installed is named in a config instead: ``plugins = ["my_module"]``.
"""

import importlib
import sys
import warnings
from collections.abc import Iterable, Iterator, Sequence
from contextlib import contextmanager, redirect_stdout
from functools import cache
from importlib.machinery import PathFinder
from importlib.metadata import EntryPoint, entry_points
from importlib.util import find_spec
from pathlib import Path

from registry.errors import ConfigError, format_error
from registry.findings import Finding, warn

ENTRY_POINT_GROUP = "keypoint_zoo.components"


@cache
def _components() -> dict[str, list[EntryPoint]]:
    """Return the entry points of all installed plugins by component name."""
    by_name: dict[str, list[EntryPoint]] = {}
    try:
        entries = list(entry_points(group=ENTRY_POINT_GROUP))
    except Exception as error:  # broken metadata of a distribution; our own names still work
        message = "plugins cannot be listed: {error}"
        warn(Finding("broken_plugin", message, error=format_error(error)), stacklevel=2)
        return by_name
    for entry in entries:
        providers = by_name.setdefault(entry.name, [])
        # one distribution seen twice on sys.path is one plugin
        if all(distribution_name(entry) != distribution_name(other) for other in providers):
            providers.append(entry)
    return by_name


def refresh() -> None:
    """Look for plugins again, as one may have been installed while a notebook's kernel runs."""
    importlib.invalidate_caches()
    _components.cache_clear()


def distribution_name(entry: EntryPoint) -> str:
    """Return ``name version`` of the distribution an entry point belongs to."""
    return " ".join(_distribution_info(entry) or ("an unknown distribution",))


def _distribution_info(entry: EntryPoint) -> tuple[str, str] | None:
    try:
        return (
            (entry.dist.name, str(entry.dist.version)) if entry.dist and entry.dist.name else None
        )
    except Exception:  # its metadata cannot be read
        return None


def entry_point_target(entry: EntryPoint) -> tuple[str, str]:
    """Return the module and the attribute that an entry point names.

    Raises:
        ConfigError: it does not name any.
    """
    match = EntryPoint.pattern.match(entry.value)
    if match is None:
        raise ConfigError(f"its entry point '{entry.value}' must have the form 'module:Class'.")
    return match["module"], match["attr"] or ""


def find_plugin(name: str) -> tuple[str, str] | None:
    """Return distribution and version of the plugin that provides ``name``, if any."""
    entries = _components().get(name, [])
    return _distribution_info(entries[0]) if entries else None


def find_entry_points(name: str) -> list[EntryPoint]:
    """Return the entry points that provide ``name``, without importing; several are an error."""
    return _components().get(name, [])


def ignored_entry_points(roles: Iterable[str]) -> list[str]:
    """Return a warning for every plugin name that does not belong to a role."""
    return [
        f"'{name}' of the plugin {distribution_name(entries[0])} is ignored: plugin names must be "
        "<role>/<prefix>/<name>, such as 'encoders/acme/convnext'."
        for name, entries in _components().items()
        if name.count("/") < 2 or name.split("/")[0] not in roles
    ]


def component_names(role: str) -> list[str]:
    """Return the plugin names of one role without importing any plugin.

    Names without a plugin's prefix (``encoders/convnext``) are reserved for this library and are
    not listed.
    """
    return [name for name in _components() if name.split("/")[0] == role and name.count("/") >= 2]


def load_component(name: str) -> None:
    """Import the plugin that provides ``name``, which registers it.

    Raises:
        ConfigError: its import fails, or two distributions provide the name.
    """
    entries = _components()[name]
    if len(entries) > 1:
        owners = " and ".join(sorted(distribution_name(entry) for entry in entries))
        raise ConfigError(f"'{name}' is provided by {owners}. Uninstall one of them.")
    entry = entries[0]
    source = f"'{name}' comes from the plugin {distribution_name(entry)}, which cannot be imported"
    advice = "Fix or uninstall that plugin; all other names work."
    package = entry.value.partition(":")[0].partition(".")[0].strip()
    if package.isidentifier() and package not in sys.modules and find_spec(package) is None:
        # Python reads the path of an editable installation only when it starts.
        advice = f"If you have just installed it, restart Python or the kernel. {advice}"
    with plugin_context(f"{source} ({entry.value})", advice):
        entry_point_target(entry)
        entry.load()


def find_module_file(module: str) -> Path | None:
    """Return the file of a module, without importing it or its parents; None if not found."""
    name, *submodules = module.split(".")
    spec = find_spec(name)
    for part in submodules:
        if spec is None or spec.submodule_search_locations is None:
            return None
        name = f"{name}.{part}"
        spec = PathFinder.find_spec(name, list(spec.submodule_search_locations))
    return Path(spec.origin) if spec is not None and spec.origin else None


def import_local(modules: Sequence[str], saved_dirs: Iterable[Path] = ()) -> None:
    """Import the modules that a config names in ``plugins``.

    Args:
        modules: their names.
        saved_dirs: folders of saved configs. A run folder is untrusted, so no code in it is
            imported.

    Raises:
        ConfigError: one of them cannot be imported.
    """
    if isinstance(modules, str) or not all(isinstance(module, str) for module in modules):
        raise ConfigError(f"plugins must be a list of module names, not {modules!r}.")
    for module in modules:
        if module in sys.modules:
            continue
        prefix = f"plugins: cannot import '{module}'"
        advice = "Add the folder that contains it to PYTHONPATH, or run `python -m zoo` in it."
        parts = module.split(".")
        with plugin_context(prefix, advice):
            files = [find_module_file(".".join(parts[:end])) for end in range(1, len(parts) + 1)]
        for file in filter(None, files):
            if any(
                folder.resolve() in (*file.parents, *file.resolve().parents)
                for folder in saved_dirs
            ):
                raise ConfigError(
                    f"{prefix}: {file} lies in the folder of a saved config, from which no code is "
                    "imported. If you trust it, move it out of that folder."
                )
        with plugin_context(prefix, advice):
            importlib.import_module(module)


def try_import(module: str, saved_dirs: Iterable[Path] = ()) -> bool:
    """Import an optional module as :func:`import_local` does; warn and return False if it fails."""
    try:
        import_local([module], saved_dirs)
    except ConfigError as error:
        warn(Finding("broken_plugin", "{error}", error=error), stacklevel=2)
        return False
    return True


@contextmanager
def plugin_context(prefix: str, advice: str = "") -> Iterator[None]:
    """Run third-party code, with its stdout sent to stderr and warning filters restored.

    Args:
        prefix: beginning of the error message.
        advice: end of the error message.

    Raises:
        ConfigError: it raised anything but a KeyboardInterrupt, which includes ``exit()``.
    """
    try:
        with warnings.catch_warnings(), redirect_stdout(sys.stderr):
            yield
    except KeyboardInterrupt:
        raise
    except BaseException as error:
        suffix = f". {advice}" if advice else ""
        raise ConfigError(f"{prefix}: {format_error(error)}{suffix}") from error
