"""Recognise subclasses of ``StepCounter`` that count in a method of their own."""

from __future__ import annotations

import dis
import inspect
from functools import cache
from itertools import pairwise
from typing import Any

COUNT = "done"


@cache
def counts_by_itself(cls: type, base: type) -> bool:
    """Return whether a class has ``done += ...`` or ``done.add_(...)`` in a method of its own.

    Watching a call cannot tell that, since a method may count at any time, or only sometimes.
    """
    own_classes = (each for each in cls.__mro__ if each not in base.__mro__)
    members = (member for each in own_classes for member in vars(each).values())
    return any(_adds_to_count(inspect.unwrap(each)) for each in filter(inspect.isfunction, members))


def _adds_to_count(function: Any) -> bool:
    if not inspect.isfunction(function) or function.__name__ == "__init__":
        return False
    for step, following in pairwise(dis.get_instructions(function)):
        if step.argval == COUNT and (step.opname == "STORE_ATTR" or following.argval == "add_"):
            return True
    return False
