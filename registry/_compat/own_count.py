"""Recognise subclasses of ``StepCounter`` that count in a method of their own."""

from __future__ import annotations

import dis
import inspect
from functools import cache
from itertools import pairwise
from typing import Any

COUNT = "done"
SEEN = "_has_counted_by_itself"  # an attribute of a counter, once that is known


def counts_by_itself(counter: Any, base: type) -> bool:
    """Return whether a counter is known to add to ``done`` in a method of its own.

    Another method than ``forward`` may be called at any time, so its code decides. A ``forward``
    with such code must have been seen to count, or have a count from before this process.
    """
    methods = _find_counting_methods(counter.__class__, base)
    if methods != {"forward"}:
        return bool(methods)
    if SEEN not in vars(counter) and counter.done:
        vars(counter)[SEEN] = True
    return bool(vars(counter).get(SEEN))


def note_call(counter: Any, base: type, count_before: Any) -> None:
    """Remember whether the first call of a ``forward`` with code that counts has done so."""
    if SEEN not in vars(counter) and _find_counting_methods(counter.__class__, base):
        vars(counter)[SEEN] = bool(counter.done != count_before)


@cache
def _find_counting_methods(cls: type, base: type) -> set[str]:
    """Return the names of a class's methods that have ``done += ...`` or ``done.add_(...)``."""
    own_classes = (each for each in cls.__mro__ if each not in base.__mro__)
    members = (member for each in own_classes for member in vars(each).values())
    functions = map(inspect.unwrap, filter(inspect.isfunction, members))
    return {function.__name__ for function in functions if _adds_to_count(function)}


def _adds_to_count(function: Any) -> bool:
    if not inspect.isfunction(function) or function.__name__ == "__init__":
        return False
    for step, following in pairwise(dis.get_instructions(function)):
        if step.argval == COUNT and (step.opname == "STORE_ATTR" or following.argval == "add_"):
            return True
    return False
