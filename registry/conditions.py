"""Arguments that take effect only together with others, and are refused otherwise."""

from collections.abc import Callable, Mapping
from types import SimpleNamespace
from typing import Any

from registry.signatures import read_signature

_ATTRIBUTE = "_argument_conditions"


def only_with[T: type](
    condition: str,
    holds: Callable[[Any], object],
    *names: str,
) -> Callable[[T], T]:
    """Return a decorator which declares when some arguments of a component take effect.

    ``build`` refuses them otherwise, and a stored config is read without them.

    Args:
        condition: for the message, as in ``labelled_only=True``.
        holds: tells that from an object with all arguments as attributes, components unbuilt.
        names: of the arguments.
    """

    def declare(cls: T) -> T:
        setattr(cls, _ATTRIBUTE, (*vars(cls).get(_ATTRIBUTE, ()), (condition, holds, names)))
        return cls

    return declare


def find_ineffective(cls: type, arguments: Mapping[str, Any]) -> dict[str, str]:
    """Return the condition of each argument that lacks it, and is neither None nor its default."""
    conditions = vars(cls).get(_ATTRIBUTE, ())  # a subclass may use the arguments otherwise
    if not conditions:
        return {}
    defaults = {name: each.default for name, each in read_signature(cls).parameters.items()}
    values = {**defaults, **arguments}
    return {
        name: condition
        for condition, holds, names in conditions
        for name in names
        if _as_tuple(values[name]) not in (None, defaults[name])
        and not holds(SimpleNamespace(**values))
    }


def _as_tuple(value: Any) -> Any:
    return tuple(value) if isinstance(value, list) else value  # JSON stores a tuple as a list
