"""Old import paths: modules that moved, and functions and classes that were renamed.

An old module is imported as an empty one that looks up each attribute at its present place, so
both paths give the same classes and functions; a function whose parameters were renamed is
wrapped. Type checkers and monkeypatching do not see through an old path.
"""

from __future__ import annotations

import sys
from collections.abc import Mapping
from functools import partial
from importlib import import_module
from importlib.abc import Loader
from importlib.machinery import ModuleSpec, PathFinder, SourceFileLoader
from importlib.util import find_spec
from types import FunctionType, ModuleType
from typing import Any

from registry._compat.moved import MOVED_MODULES, RENAMED
from registry._compat.signatures import with_released_signature


class ImportAliases(Loader):
    """Finder and loader of the modules that the tables name; it leaves all others to Python.

    Args:
        moved: old module -> present module.
        renamed: old module -> old name -> ``name`` in the present module, or ``module:name``.
    """

    def __init__(self, moved: Mapping[str, str], renamed: Mapping[str, Mapping[str, str]]) -> None:
        self.moved, self.renamed = moved, renamed

    def find_spec(self, name: str, path: Any = None, target: Any = None) -> ModuleSpec | None:
        """Return the spec of a module that the tables name, or None for any other."""
        if name not in self.moved and name not in self.renamed:
            return None
        spec = PathFinder.find_spec(name, path)
        if spec is not None and spec.origin is not None:  # a folder of stale bytecode has none
            if type(spec.loader) is SourceFileLoader:
                spec.loader = _KeepsOldNames(name, spec.origin)
            return spec
        return self.make_spec(name) if name in self.moved else None

    def make_spec(self, name: str) -> ModuleSpec:
        """Return the spec of a module that no longer exists."""
        is_package = any(old.startswith(f"{name}.") for old in self.moved)
        return ModuleSpec(name, self, is_package=is_package)

    def exec_module(self, module: ModuleType) -> None:
        """Make an old module forward to the present one, also for ``from module import *``."""
        present = import_module(self.moved[module.__name__])
        public = [name for name in vars(present) if not name.startswith("_")]
        exported = [*getattr(present, "__all__", public), *self.renamed.get(module.__name__, ())]
        vars(module).update(
            __doc__=present.__doc__,
            __all__=exported,
            __getattr__=lambda name: self.lookup(module.__name__, name),
        )

    def lookup(self, module: str, name: str) -> Any:
        """Return what ``module.name`` was in an earlier release.

        Raises:
            AttributeError: no release had it.
        """
        value = self._resolve(module, name)
        if isinstance(value, (FunctionType, type)):
            return with_released_signature(f"{module}.{name}", value)
        return value

    def _resolve(self, module: str, name: str) -> Any:
        present = self.moved.get(module, module)
        if name in self.renamed.get(module, ()):
            other_module, _, new_name = self.renamed[module][name].rpartition(":")
            return getattr(import_module(other_module or present), new_name)
        if f"{module}.{name}" in self.moved:
            return import_module(f"{module}.{name}")
        # A package that was a module is asked for its submodules before they are imported.
        is_submodule = present.startswith(f"{module}.") and _is_submodule(module, name)
        if present != module and not is_submodule and not name.startswith("__"):
            return getattr(import_module(present), name)
        raise AttributeError(f"module '{module}' has no attribute '{name}'")


class _KeepsOldNames(SourceFileLoader):
    """Lets a module that still exists answer to the names that it had in earlier releases."""

    def exec_module(self, module: ModuleType) -> None:
        super().exec_module(module)
        vars(module)["__getattr__"] = partial(ALIASES.lookup, self.name)


def _is_submodule(package: str, name: str) -> bool:
    return find_spec(f"{package}.{name}") is not None


ALIASES = ImportAliases(MOVED_MODULES, RENAMED)
sys.meta_path.insert(0, ALIASES)
