"""Old import paths of ``zoo``, resolved by :mod:`registry._compat.import_paths`.

Importing ``registry`` loads mmengine, which ``import zoo`` must not, so that happens only when an
old name is used.
"""

from __future__ import annotations

import sys
from importlib.machinery import ModuleSpec
from importlib.util import find_spec
from typing import TYPE_CHECKING, Any

from zoo._compat.moved import MOVED_MODULES, RENAMED

if TYPE_CHECKING:
    from registry._compat.import_paths import ImportAliases


def _aliases() -> ImportAliases:
    from registry._compat.import_paths import ImportAliases

    return ImportAliases(MOVED_MODULES, RENAMED)


class _Finder:
    def find_spec(self, name: str, path: Any = None, target: Any = None) -> ModuleSpec | None:
        return _aliases().find_spec(name) if name in MOVED_MODULES else None


sys.meta_path.append(_Finder())


def lookup(module: str, name: str) -> Any:
    """Return what ``module.name`` was in an earlier release.

    Raises:
        AttributeError: no release had it.
    """
    path = f"{module}.{name}"
    listed = name in RENAMED.get(module, ()) or path in MOVED_MODULES
    # Python asks a package for a submodule, or for __all__, before it imports anything.
    if listed or (module in MOVED_MODULES and not name.startswith("__") and not find_spec(path)):
        return _aliases().lookup(module, name)
    raise AttributeError(f"module '{module}' has no attribute '{name}'")


def keep_old_names(module: str) -> None:
    """Let a module that still exists answer to the names that it had in earlier releases."""
    namespace = vars(sys.modules[module])
    namespace["__getattr__"] = lambda name: lookup(module, name)
    if any(old.startswith(f"{module}.") for old in MOVED_MODULES):
        namespace.setdefault("__path__", [])  # it was a package, and only those have submodules
