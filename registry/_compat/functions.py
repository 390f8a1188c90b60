"""Functions of release 0.1.0 that have no successor in ``registry``."""

from __future__ import annotations

from typing import Any, Literal, get_args, get_origin

from registry.roles import ROLES
from registry.typecheck import get_constructor_hints


def literals_of(cls: Any) -> dict[str, tuple[Any, ...]]:
    """Return the allowed values of each constructor argument that is annotated ``Literal``."""
    hints = get_constructor_hints(cls)
    return {key: get_args(hint) for key, hint in hints.items() if get_origin(hint) is Literal}


def slot_role(key: str) -> str | None:
    """Return the role that the last word of an argument's name stands for, if any."""
    word = key.rsplit("_", 1)[-1]
    return next((role.name for role in ROLES.values() if word in (role.name, role.singular)), None)
