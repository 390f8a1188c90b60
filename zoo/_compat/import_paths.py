"""Old import paths of ``zoo``, resolved by :mod:`registry._compat.import_paths`.

Importing ``registry`` loads mmengine, which ``import zoo`` must not, so that happens only when an
old name is used.
"""

from __future__ import annotations

import sys
from functools import partial
from importlib.machinery import ModuleSpec, PathFinder, SourceFileLoader
from importlib.util import find_spec
from types import ModuleType
from typing import TYPE_CHECKING, Any

from zoo._compat.moved import MOVED_MODULES, RENAMED

if TYPE_CHECKING:
    from registry._compat.import_paths import ImportAliases


def _aliases() -> ImportAliases:
    from registry._compat.import_paths import ImportAliases

    return ImportAliases(MOVED_MODULES, RENAMED)


class _Finder:
    def find_spec(self, name: str, path: Any = None, target: Any = None) -> ModuleSpec | None:
        if name not in MOVED_MODULES and name not in RENAMED:
            return None
        spec = PathFinder.find_spec(name, path)
        if spec is None or spec.origin is None:
            return _aliases().make_spec(name) if name in MOVED_MODULES else None
        if type(spec.loader) is SourceFileLoader:
            spec.loader = _KeepsOldNames(name, spec.origin)
        return spec


class _KeepsOldNames(SourceFileLoader):
    def exec_module(self, module: ModuleType) -> None:
        super().exec_module(module)
        vars(module)["__getattr__"] = partial(lookup, self.name)
        if any(old.startswith(f"{self.name}.") for old in MOVED_MODULES):
            vars(module).setdefault("__path__", [])  # only a package has submodules


sys.meta_path.insert(0, _Finder())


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
