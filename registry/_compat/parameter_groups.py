"""Parameter groups as subclasses and checkpoints of earlier releases have them."""

from __future__ import annotations

import functools
from collections import Counter
from collections.abc import Mapping, Sequence
from typing import Any

from registry._compat import tables
from registry._compat.built_in_bases import built_in_names, is_built_in
from registry._compat.configs import matches_groups

Groups = dict[str, list[Any]]


def let_subclass_regroup(cls: Any) -> None:
    """Let a subclass of a built-in pipeline list a parameter that its base class has grouped.

    Up to 0.6.0 it had to, since the base left out what a subclass adds. The parameter then leaves
    the group that the base gave it.
    """
    base = next((each for each in cls.__mro__ if is_built_in(each)), None)
    inherited = getattr(base, "parameter_groups", None)
    if inherited is None or cls.parameter_groups is inherited:
        return
    own = cls.parameter_groups

    @functools.wraps(own)
    def parameter_groups(self: Any, *args: Any, **kwargs: Any) -> Groups:
        groups = {name: list(group) for name, group in own(self, *args, **kwargs).items()}
        counts = Counter(id(parameter) for group in groups.values() for parameter in group)
        repeated = {key for key, count in counts.items() if count > 1}
        return _remove_once(groups, inherited(self), repeated) if repeated else groups

    cls.parameter_groups = parameter_groups


def _remove_once(groups: Groups, inherited: Groups, repeated: set[int]) -> Groups:
    """Take each repeated parameter out of its inherited group; drop a group that this empties."""
    for name in inherited.keys() & groups.keys():
        keys = [id(parameter) for parameter in groups[name]]
        moved = repeated.intersection(keys, map(id, inherited[name]))
        places = {keys.index(key) for key in moved}
        groups[name] = [p for place, p in enumerate(groups[name]) if place not in places]
        if moved and not groups[name]:
            del groups[name]
    return groups


def fit_saved_groups(
    state: dict[str, Any], module: Any, groups: Sequence[Mapping[str, Any]]
) -> bool:
    """Return whether the saved state of an optimizer belongs to the present parameter groups.

    Args:
        state: from a checkpoint. One of 0.6.0 is renumbered in place if the groups now have another
            order, or more parameters.
        module: the pipeline that it was saved with, or its ``TrainModule``.
        groups: the ``param_groups`` of the present optimizer.
    """
    stored = [(group.get("name"), len(group["params"])) for group in state["param_groups"]]
    current = [(group["name"], len(group["params"])) for group in groups]
    pipeline = getattr(module, "pipeline", module)
    return matches_groups(stored, current) or _renumber(state, pipeline, groups)


def _renumber(state: dict[str, Any], pipeline: Any, groups: Sequence[Mapping[str, Any]]) -> bool:
    saved = {group.get("name"): group for group in state["param_groups"] if group["params"]}
    names = [group["name"] for group in groups]
    if len(set(names)) < len(names) or not saved.keys() <= set(names):
        return False
    indices = {id(p): index for index, p in enumerate(p for g in groups for p in g["params"])}
    new_indices: dict[int, int] = {}
    new_groups = []
    for group in groups:
        old = saved.get(group["name"], {"params": []})
        if old["params"] or group["name"] not in tables.ADDED_GROUPS:
            choices = (group["params"], _former_parameters(pipeline, group))
            former = next((each for each in choices if len(each) == len(old["params"])), None)
            if former is None:
                return False
            new_indices.update(zip(old["params"], (indices[id(p)] for p in former)))
        params = [indices[id(parameter)] for parameter in group["params"]]
        new_groups.append({**old, "name": group["name"], "params": params})
    if not state["state"].keys() <= new_indices.keys():
        return False
    state["state"] = {new_indices[index]: moments for index, moments in state["state"].items()}
    state["param_groups"] = new_groups
    return True


def _former_parameters(pipeline: Any, group: Mapping[str, Any]) -> list[Any]:
    """Return those parameters of a group that 0.6.0 put into it."""
    for name in built_in_names(type(pipeline)):
        group_name, part = tables.WIDENED_GROUPS.get(name, ("", ""))
        if group_name == group["name"]:
            of_part = set(getattr(pipeline, part).parameters())
            return [parameter for parameter in group["params"] if parameter in of_part]
    return list(group["params"])
