"""Let registered classes take the arguments and attributes that they had in earlier releases."""

from __future__ import annotations

import functools
from collections.abc import Callable
from typing import Any

from registry._compat import tables
from registry._compat.configs import adapted_arguments, translate_component
from registry._compat.parameter_groups import let_subclass_regroup
from registry._compat.signatures import alias_attributes, table_key, with_old_keywords


def adapt_component(name: str, cls: Any, lookup: Callable[[str], Any], role: str) -> None:
    """Adapt a class that is being registered to programs written for earlier releases.

    Args:
        name: its registered name.
        cls: the class; changed in place.
        lookup: returns the class of a registered name of the same role.
        role: the name of its registry.
    """
    if role == "encoders" and not hasattr(cls, "in_channels"):
        cls.in_channels = _ChannelsFromTakes()
    if role == "pipelines":
        let_subclass_regroup(cls)
    alias_attributes(cls, tables.ATTRIBUTES.get(table_key(cls), {}))
    if renamed := tables.ARGUMENTS.get(name):
        # pipelines are what zoo.load returns, so programs may inspect their signatures
        cls.__init__ = with_old_keywords(cls.__init__, renamed, name.startswith("pipelines/"))
    if name not in tables.ADAPTERS:
        return
    init = cls.__init__

    @functools.wraps(init)
    def adapted_init(self: Any, **kwargs: Any) -> None:
        if adapted_arguments(name).isdisjoint(kwargs):
            return init(self, **kwargs)  # type: ignore[no-any-return]
        node = translate_component({**kwargs, "type": name})
        new_name = node.pop("type")
        (init if new_name == name else lookup(new_name).__init__)(self, **node)

    cls.__init__ = adapted_init


class _ChannelsFromTakes:
    """The default ``in_channels`` of an encoder: 1 if its ``takes`` is ``pose_image``, else 3."""

    def __get__(self, encoder: Any, owner: Any = None) -> int:
        return 1 if getattr(encoder, "takes", None) == "pose_image" else 3
