"""Let functions and classes accept the argument and attribute names of earlier releases."""

from __future__ import annotations

import functools
import inspect
from collections.abc import Callable, Mapping
from dataclasses import is_dataclass
from typing import Any, TypeVar

from registry._compat import internal_signatures, tables

Target = TypeVar("Target", bound=Callable[..., Any])


class _Marker:
    """A default value that only appears in signatures."""

    def __init__(self, text: str) -> None:
        self.text = text

    def __repr__(self) -> str:
        return f"<{self.text}>"


_OLD_NAME, _REQUIRED = _Marker("former name"), _Marker("required")


def accepts_old_names(target: Target) -> Target:
    """Make a function, method or class accept what ``tables.KEYWORDS`` and ``ATTRIBUTES`` list.

    Without an entry there, ``target`` is returned as it is. Put this above ``@dataclass``.
    """
    key = table_key(target)
    renamed = tables.KEYWORDS.get(key, {})
    if not isinstance(target, type):
        return with_old_keywords(target, renamed) if renamed else target  # type: ignore[return-value]
    cls: Any = target
    if renamed:
        cls.__init__ = with_old_keywords(cls.__init__, renamed)
    alias_attributes(cls, renamed if is_dataclass(cls) else {})
    alias_attributes(cls, tables.ATTRIBUTES.get(key, {}))
    return target


@functools.cache
def with_released_signature(path: str, target: Any) -> Any:
    """Return a function or class that also takes the names it had under an old import path.

    A function is wrapped; a class is changed in place, so that it stays the same class.
    """
    if not isinstance(target, type):
        renamed = internal_signatures.PARAMETERS.get(path)
        return with_old_keywords(target, renamed) if renamed else target
    for key, renamed in internal_signatures.PARAMETERS.items():
        owner, _, method = key.rpartition(".")
        if owner == path:
            setattr(target, method, with_old_keywords(getattr(target, method), renamed))
    alias_attributes(target, internal_signatures.ATTRIBUTES.get(path, {}))
    return target


def current_signature(target: Callable[..., Any]) -> inspect.Signature:
    """Return the signature of a function or class without the old names that it also accepts."""
    signature = inspect.signature(target)
    parameters = [
        parameter.replace(default=parameter.empty) if parameter.default is _REQUIRED else parameter
        for parameter in signature.parameters.values()
        if parameter.default is not _OLD_NAME
    ]
    return signature.replace(parameters=parameters)


def table_key(target: Any) -> str:
    """Return the key of a function or class in ``tables.KEYWORDS`` and ``ATTRIBUTES``."""
    return f"{target.__module__.partition('.')[0]}.{target.__qualname__}"


def with_old_keywords(
    function: Callable[..., Any], renamed: Mapping[str, str], in_signature: bool = True
) -> Callable[..., Any]:
    """Wrap a function so that it takes old keywords; ``in_signature`` also declares them."""

    @functools.wraps(function)
    def wrapper(*args: Any, **kwargs: Any) -> Any:
        for old, new in renamed.items():
            if old in kwargs:
                if new in kwargs:
                    raise TypeError(f"'{old}' is the former name of '{new}'. Give only '{new}'.")
                kwargs[new] = kwargs.pop(old)
        return function(*args, **kwargs)

    if in_signature:
        wrapper.__signature__ = _extended_signature(function, renamed)  # type: ignore[attr-defined]
    return wrapper


def _extended_signature(
    function: Callable[..., Any], renamed: Mapping[str, str]
) -> inspect.Signature:
    """Return a signature to which calls with old names bind, too."""
    signature = inspect.signature(function)
    keyword_only = inspect.Parameter.KEYWORD_ONLY
    parameters = []
    for parameter in signature.parameters.values():
        required = parameter.kind is keyword_only and parameter.default is parameter.empty
        if required and parameter.name in renamed.values():
            parameter = parameter.replace(default=_REQUIRED)
        parameters.append(parameter)
    parameters += [inspect.Parameter(old, keyword_only, default=_OLD_NAME) for old in renamed]
    return signature.replace(parameters=sorted(parameters, key=lambda parameter: parameter.kind))


def alias_attributes(cls: Any, renamed: Mapping[str, str]) -> None:
    """Give a class's attributes and methods their old names too."""
    for old, new in renamed.items():
        method = getattr(cls, new, None)
        setattr(cls, old, method if inspect.isfunction(method) else _forwarding_property(new))


def _forwarding_property(name: str) -> property:
    return property(
        lambda self: getattr(self, name), lambda self, value: setattr(self, name, value)
    )
