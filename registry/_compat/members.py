"""Tell the optional members of a protocol from those that a user's class has for its own ends.

A class may be older than the meaning that the library gives to one of its names.
"""

from __future__ import annotations

import dis
import inspect
import warnings
from collections.abc import Callable
from itertools import pairwise
from types import CodeType
from typing import Any

# Optional attributes that roles have gained after 0.5.0. A class that uses such a name itself gets
# no default for it, so read them with getattr and a default.
LATER_DEFAULTS = frozenset({"differentiable", "hole", "in_precision", "prepare"})
# In bytecode, one of these precedes the name of an object's own member.
_BEFORE_MEMBER = ("self", "add_module", "register_buffer", "register_parameter")
_VAGUE_TYPES = ("Any", "object")


def accepts(method: Any, *args: Any, **kwargs: Any) -> bool:
    """Return whether something is a function that takes these arguments; a submodule is none."""
    if not callable(method) or hasattr(method, "state_dict"):
        return False
    try:
        inspect.signature(method).bind(*args, **kwargs)
    except (TypeError, ValueError):
        return False
    return True


def find_method(part: Any, name: str, num_arguments: int) -> Any:
    """Return the method of this name that takes so many arguments, or None.

    If a subclass uses the name for something else, this is the method of its base.
    """
    member = getattr(part, name, None)
    if member is None:
        return None
    inherited = (vars(base).get(name) for base in type(part).__mro__)
    methods = [member, *(each.__get__(part) for each in inherited if inspect.isfunction(each))]
    return next((each for each in methods if accepts(each, *range(num_arguments))), None)


def uses_member(cls: type, name: str) -> bool:
    """Return whether the other methods of a class read, call or assign ``self.NAME``."""
    members = (each for base in cls.__mro__ for key, each in vars(base).items() if key != name)
    functions = map(inspect.unwrap, filter(inspect.isfunction, members))
    return any(_mentions(getattr(each, "__code__", None), name) for each in functions)


def _mentions(code: object, name: str) -> bool:
    if not isinstance(code, CodeType):
        return False
    if name in (*code.co_names, *code.co_consts):
        for before, operand in pairwise(step.argval for step in dis.get_instructions(code)):
            # Python 3.13 loads two variables with one instruction.
            last = before[-1] if isinstance(before, tuple) and before else before
            if operand == name and last in _BEFORE_MEMBER:
                return True
    return any(_mentions(constant, name) for constant in code.co_consts)


def call_optional(
    part: Any,
    name: str,
    parameter_name: str,
    argument: object,
    tolerated: tuple[type[Exception], ...] = (TypeError, AttributeError),
) -> Any:
    """Call an optional method of one argument, unless the class has it for another purpose.

    Args:
        part: a user's object, or one of ours.
        name: the name of the method.
        parameter_name: what the protocol calls the method's parameter.
        argument: the value to pass.
        tolerated: the errors that are only a warning if the parameter has another name, since
            the method may then expect something else.

    Returns:
        The result of the method, or None if it was not called.
    """
    method: Callable[[Any], Any] | None = find_method(part, name, 1)
    if method is None:
        return None
    parameter = next(iter(inspect.signature(method).parameters.values()))
    annotation = str(parameter.annotation)
    classes = type(argument).__mro__[:-1]
    is_declared = any(cls.__name__ in annotation for cls in classes)
    is_vague = parameter.annotation is parameter.empty or any(t in annotation for t in _VAGUE_TYPES)
    is_named = parameter.name.endswith(parameter_name)
    needs_it = parameter.default is parameter.empty or (is_named and parameter.default is None)
    if is_declared and is_named:
        return method(argument)
    if not (is_declared or (is_vague and needs_it)):
        return None
    if uses_member(type(getattr(method, "__self__", None)), name):  # its class calls it already
        return None
    try:
        return method(argument)
    except tolerated as error:
        if is_named:
            raise
        warnings.warn(
            f"{type(part).__name__}.{name}({parameter.name}) was called with the run's "
            f"{parameter_name} and failed ({error}), so the run goes on without it. If the method "
            "has another purpose, rename it.",
            stacklevel=2,
        )
        return None
