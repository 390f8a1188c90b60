"""What 0.8.0 concluded from the code of a user's class, and what its programs thus rely on."""

from __future__ import annotations

import dis
import inspect
from collections.abc import Iterator
from itertools import pairwise
from types import CodeType
from typing import Any

LIBRARIES = ("registry.", "components.", "torch.")


def has_counted_by_itself(counter: Any) -> bool:
    """Return whether 0.8.0 left the counting of a restored ``StepCounter`` to its class."""
    counting = {
        name
        for name, code in _iter_methods(type(counter))
        if name != "__init__" and _adds_to_count(code)
    }
    # A forward may count only with some setting, so it must have been seen to do so.
    return bool(counter.done) if counting == {"forward"} else bool(counting)


def uses_own_method(cls: type, method: str) -> bool:
    """Return whether another method of a user's class names ``self.METHOD``."""
    others = (code for name, code in _iter_methods(cls) if name != method)
    return any(_names_member(code, method) for code in others)


def _iter_methods(cls: type) -> Iterator[tuple[str, CodeType]]:
    for base in cls.__mro__:
        if base.__module__.startswith(LIBRARIES):
            continue
        for name, member in vars(base).items():
            function = inspect.unwrap(member) if inspect.isfunction(member) else None
            if inspect.isfunction(function):
                yield name, function.__code__


def _adds_to_count(code: CodeType) -> bool:
    return any(
        step.argval == "done" and (step.opname == "STORE_ATTR" or following.argval == "add_")
        for step, following in pairwise(dis.get_instructions(code))
    )


def _names_member(code: CodeType, name: str) -> bool:
    for before, operand in pairwise(step.argval for step in dis.get_instructions(code)):
        # Python 3.13 loads two variables with one instruction.
        owner = before[-1] if isinstance(before, tuple) and before else before
        if (owner, operand) == ("self", name):
            return True
    inner = (each for each in code.co_consts if isinstance(each, CodeType))
    return any(_names_member(each, name) for each in inner)
