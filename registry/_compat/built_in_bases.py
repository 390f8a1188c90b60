"""What the built-in bases and parts of a user's class stated in earlier releases."""

from __future__ import annotations

from typing import Any

from registry._compat import tables

PACKAGE = "components."


def is_built_in(cls: type) -> bool:
    """Return whether a class is one of the library's components, or a base of these."""
    return cls.__module__.startswith(PACKAGE)


def built_in_names(cls: type) -> list[str]:
    """Return the registered names of a class and its bases, as far as they are built in."""
    modules = (base.__module__ for base in cls.__mro__ if is_built_in(base))
    return [module.removeprefix(PACKAGE).replace(".", "/") for module in modules]


def inherits_from_library(cls: type, name: str) -> bool:
    """Return whether a user's class has an attribute only from a built-in base."""
    owner = next((base for base in cls.__mro__ if name in vars(base)), cls)
    return is_built_in(owner) and not is_built_in(cls)


def may_predate_base_pipeline(cls: type) -> bool:
    """Return whether a pipeline is a user's, and could have been written for 0.6.0."""
    bases = built_in_names(cls)
    extends_pipeline = any(name.startswith("pipelines/") for name in bases)
    return not is_built_in(cls) and (extends_pipeline or "base_pipeline" not in bases)


def find_later_fills(component: Any) -> set[str]:
    """Return the fields that a part with a user's class in it may give or not, whatever it says.

    These are the fields that its built-in parts and bases have gained. An older class neither
    states them nor passes them on, although it may inherit or copy their ``fills``.
    """
    parts = component.modules() if hasattr(component, "named_modules") else [component]
    classes = {type(part) for part in parts if not type(part).__module__.startswith("torch.")}
    if all(map(is_built_in, classes)):
        return set()
    names = {name for cls in classes for name in built_in_names(cls)}
    return {field for name, field in tables.LATER_FILLS.items() if name in names}


def find_former_reads(loss: Any) -> tuple[str, ...]:
    """Return the ``reads`` that a subclass of a built-in loss once inherited, if they differ."""
    if not inherits_from_library(type(loss), "reads"):
        return ()
    names = built_in_names(type(loss))
    return next((reads for name, reads in tables.FORMER_READS.items() if name in names), ())
