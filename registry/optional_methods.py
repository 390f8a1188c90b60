"""Tell the optional members of a protocol from those that a user's class has for its own ends.

A class may be older than the meaning that the library gives to one of its names.
"""

from __future__ import annotations

import inspect
from collections.abc import Callable
from inspect import Parameter
from typing import Any

from registry._compat.own_code import uses_own_method
from registry.findings import Finding, show

_VAGUE_TYPES = ("Any", "object", "inspect._empty")
# Many classes have a helper of such a name, so its parameter must show what it takes.
_EVERYDAY_NAMES = ("prepare",)
_NAMES_OF_RUN = ("run", "context", "ctx")
_SKIPPED = (
    "{method} is not called with the run's {expected}, as it seems to take something else. To have "
    "it called, give it the one parameter '{expected}'."
)
_ALSO_OWN = (
    "{method} is called with the run's {expected}, although its class calls it too. If the method "
    "has another purpose, rename it. Otherwise, annotate its parameter as {annotation}."
)
_FAILED = (
    "{method} was called with the run's {expected} and failed ({error}), so the run goes on "
    "without it. If the method has another purpose, rename it."
)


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


def call_optional(
    part: Any,
    name: str,
    parameter_name: str,
    argument: object,
    tolerated: tuple[type[Exception], ...] = (TypeError, AttributeError),
) -> Any:
    """Call an optional method of one argument, unless its signature shows another purpose.

    Args:
        part: a user's object, or one of ours.
        name: the name of the method.
        parameter_name: what the protocol calls the method's parameter.
        argument: the value to pass.
        tolerated: the errors that are only a warning if the parameter has another name, since
            the method may then expect something else.

    Returns:
        The result of the method. None if it was not called, which a line on stderr then says.
    """
    method: Callable[[Any], Any] | None = find_method(part, name, 1)
    if method is None:
        return None
    parameter = next(iter(inspect.signature(method).parameters.values()))
    is_named = parameter.name.endswith(parameter_name)
    call = f"{type(part).__name__}.{name}({parameter.name})"
    if not _expects(parameter, argument, is_named, name in _EVERYDAY_NAMES):
        show(Finding("method_skipped", _SKIPPED, method=call, expected=parameter_name))
        return None
    # 0.8.0 left such a method to its class
    may_be_helper = not _is_declared(parameter, argument) and uses_own_method(type(part), name)
    if may_be_helper:
        values = {"method": call, "expected": parameter_name, "annotation": type(argument).__name__}
        show(Finding("method_also_own", _ALSO_OWN, "warning", **values))
    try:
        return method(argument)
    except Exception as error:
        if not may_be_helper and (is_named or not isinstance(error, tolerated)):
            raise
        show(Finding("method_failed", _FAILED, method=call, expected=parameter_name, error=error))
        return None


def _is_declared(parameter: Parameter, argument: object) -> bool:
    return any(cls.__name__ in str(parameter.annotation) for cls in type(argument).__mro__[:-1])


def _expects(parameter: Parameter, argument: object, is_named: bool, needs_name: bool) -> bool:
    if _is_declared(parameter, argument):
        return True
    if not any(vague in str(parameter.annotation) for vague in _VAGUE_TYPES):
        return False
    if parameter.default is not parameter.empty:
        return is_named and parameter.default is None
    is_ignored = parameter.kind is parameter.VAR_POSITIONAL or parameter.name.startswith("_")
    return is_named or is_ignored or not needs_name or parameter.name in _NAMES_OF_RUN
