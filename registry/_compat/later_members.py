"""Members that the library has added to classes, and that must not hide those of a user."""

from __future__ import annotations

import sys
from contextlib import suppress
from typing import Any

# Its __getitem__ only raises an error.
TORCH_DATASET = ("torch.utils.data.dataset", "Dataset")


class LaterDefault:
    """The default of an optional attribute in a user's class, which may have its own use for it.

    A plain value would hide a submodule or a mixin's member of that name, and ``register_buffer``
    would refuse the name. So any such member goes first, and the part's own methods see no default.

    Args:
        owner: the registered class.
        name, value: of the attribute.
    """

    def __init__(self, owner: type, name: str, value: Any) -> None:
        self._owner = owner
        self._name = name
        self._value = value

    def __get__(self, part: Any, cls: Any = None) -> Any:
        with suppress(AttributeError):
            return getattr(super(self._owner, cls if part is None else part), self._name)
        if part is None:
            return self._value
        with suppress(AttributeError):
            return type(part).__getattr__(part, self._name)
        if sys._getframe(1).f_locals.get("self") is part:
            raise AttributeError(f"'{cls.__name__}' object has no attribute '{self._name}'")
        return self._value


def prefer_mixins(cls: type, ours: type, *names: str) -> None:
    """Give a subclass the members of its later bases, where it would inherit those of ``ours``."""
    for name in names:
        owners = [base for base in cls.__mro__ if _implements(base, name)]
        if len(owners) > 1 and owners[0] is ours:
            setattr(cls, name, vars(owners[1])[name])


def _implements(cls: type, name: str) -> bool:
    if name not in vars(cls) or (cls.__module__, cls.__name__) == TORCH_DATASET:
        return False
    return not getattr(vars(cls)[name], "__isabstractmethod__", False)
