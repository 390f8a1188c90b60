"""Let a class open the pickles of releases in which it had fewer attributes."""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import MISSING, fields
from typing import Any, TypeVar

Class = TypeVar("Class", bound=type[Any])


def opens_old_pickles(cls: Class) -> Class:
    """Give the fields that a pickle lacks their defaults. Put this above ``@dataclass``.

    A class with slots is pickled as a list of values, so new fields must come last.
    """
    cls.__setstate__ = _set_state
    return cls


def _set_state(self: Any, state: dict[str, Any] | list[Any] | tuple[None, dict[str, Any]]) -> None:
    if isinstance(state, tuple):  # of a class with slots that is not frozen
        state = state[1]
    values = dict(state if isinstance(state, dict) else zip((f.name for f in fields(self)), state))
    for field in fields(self):
        if field.default_factory is not MISSING:
            values.setdefault(field.name, field.default_factory())
        elif field.default is not MISSING:
            values.setdefault(field.name, field.default)
    for name, value in values.items():
        object.__setattr__(self, name, value)


def fills_old_pickles(**defaults: Any) -> Callable[[Class], Class]:
    """Return a class decorator that sets the attributes that a pickle lacks.

    Prefer a default in the class. This is for a submodule, parameter or buffer, which such a
    default would hide, and for a value that is mutable or depends on other attributes.

    Args:
        defaults: by attribute, its value, or a function of the unpickled object that returns it.
    """

    def decorate(cls: Class) -> Class:
        own = vars(cls).get("__setstate__")

        def set_state(self: Any, state: dict[str, Any]) -> None:
            if own is not None:
                own(self, state)
            else:
                restore = getattr(super(cls, self), "__setstate__", vars(self).update)
                restore(state)
            for name, default in defaults.items():
                if not hasattr(self, name):
                    setattr(self, name, default(self) if callable(default) else default)

        cls.__setstate__ = set_state
        cls._filled_in_pickles = frozenset(defaults)
        return cls

    return decorate
