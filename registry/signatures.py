"""Read the signatures and find the optional methods of what a user may have written."""

import inspect
from annotationlib import Format
from collections.abc import Callable
from functools import lru_cache
from types import FunctionType
from typing import Any


def read_signature(function: Callable[..., Any]) -> inspect.Signature:
    """Return a signature whose annotations are text, as they were written.

    To evaluate them would fail on a name that is imported only for the type checker.
    """
    code = function.__init__ if isinstance(function, type) else function  # type: ignore[misc]
    if not isinstance(code, FunctionType):  # a cache would keep the object of a method alive
        return inspect.signature(function, annotation_format=Format.STRING)
    defaults = [*(code.__defaults__ or ()), *(code.__kwdefaults__ or {}).values()]
    return _read_cached(function, code, *map(id, defaults))


@lru_cache(maxsize=2048)
def _read_cached(function: Callable[..., Any], *version: Any) -> inspect.Signature:
    """Loading a config asks thousands of times; ``version`` changes if a program patches it."""
    return inspect.signature(function, annotation_format=Format.STRING)


def find_method(part: Any, name: str) -> Any:
    """Return the method of this name, or None; a submodule is no method."""
    member = getattr(part, name, None)
    return member if callable(member) and not hasattr(member, "state_dict") else None


def call_optional(part: Any, name: str, *args: Any) -> Any:
    """Call a method if the part has it, and return its result, or else None."""
    method = find_method(part, name)
    return None if method is None else method(*args)


def accepts(method: Any, *args: Any, **kwargs: Any) -> bool:
    """Return whether something is a function that takes these arguments; a submodule is none."""
    if not callable(method) or hasattr(method, "state_dict"):
        return False
    try:
        read_signature(method).bind(*args, **kwargs)
    except TypeError, ValueError:
        return False
    return True
