"""Let our kinds of dict, list and str be stored like the plain types that they stand for.

YAML, torch's checkpoints and its pytrees know a type by its exact class, and not by its base.
"""

from __future__ import annotations

import sys
from collections.abc import Mapping
from typing import Any, TypeVar

from yaml.representer import SafeRepresenter

Class = TypeVar("Class", bound=type)

CHECKPOINT_PROTOCOL = 2  # of pickle, which torch.save uses

_unknown_to_torch: list[type] = []


def stored_as_plain(cls: Class) -> Class:
    """Decorate a kind of str, mapping or sequence, whose pickle must hold only plain values."""
    for representer in find_representers():
        representer.add_representer(cls, represent_plainly)
    _unknown_to_torch.append(cls)
    register_with_torch()
    return cls


def find_representers(base: Any = SafeRepresenter) -> list[Any]:
    """Return the classes of YAML that have a table of types; all its dumpers use one of them."""
    inner = [each for child in base.__subclasses__() for each in find_representers(child)]
    own = [base] if "yaml_representers" in vars(base) else []
    return list(dict.fromkeys([*own, *inner]))


def represent_plainly(dumper: Any, value: Any) -> Any:
    """Return the YAML node of the plain str, dict or list that equals a value."""
    if isinstance(value, str):
        return dumper.represent_str(str(value))
    if isinstance(value, Mapping):
        return dumper.represent_dict(value)
    return dumper.represent_list(value)


def register_with_torch() -> None:
    """Make the decorated classes known to torch, once that is imported; importing it is slow."""
    if "torch" not in sys.modules:
        return
    from torch.serialization import add_safe_globals
    from torch.utils import _pytree as pytree

    while _unknown_to_torch:
        cls = _unknown_to_torch.pop()
        add_safe_globals([cls])
        for base in (dict, list):
            if issubclass(cls, base):
                node = pytree.SUPPORTED_NODES[base]
                pytree.register_pytree_node(
                    cls,
                    node.flatten_fn,
                    node.unflatten_fn,
                    serialized_type_name=f"{cls.__module__}.{cls.__name__}",
                    flatten_with_keys_fn=node.flatten_with_keys_fn,
                )
