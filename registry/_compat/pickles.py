"""Let a dataclass open the pickles of releases in which it had fewer fields."""

from __future__ import annotations

from dataclasses import MISSING, fields
from typing import Any, TypeVar

Class = TypeVar("Class", bound=type[Any])


def opens_old_pickles(cls: Class) -> Class:
    """Give the fields that a pickle lacks their defaults. Put this above ``@dataclass``.

    A class with slots is pickled as a list of values, so new fields must come last.
    """
    cls.__setstate__ = _set_state
    return cls


def _set_state(self: Any, state: dict[str, Any] | list[Any]) -> None:
    values = dict(state if isinstance(state, dict) else zip((f.name for f in fields(self)), state))
    for field in fields(self):
        if field.default_factory is not MISSING:
            values.setdefault(field.name, field.default_factory())
        elif field.default is not MISSING:
            values.setdefault(field.name, field.default)
    for name, value in values.items():
        object.__setattr__(self, name, value)
