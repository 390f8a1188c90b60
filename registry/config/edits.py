"""Tell what the user wrote, in a child or in options, from what a config has only inherited."""

from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass
from typing import Any

from registry.build import is_component, resolve
from registry.composition.inferences import Inference, inference
from registry.conditions import find_ineffective
from registry.config.class_names import SECTION_ROLES
from registry.errors import ConfigError
from registry.part_locations import is_shipped_module
from registry.typecheck import check_values, get_arguments

NETWORK_ARGUMENTS = ("name", "weights")  # choose a backbone
# Other parts have arguments of these names, which mean something else.
OWN_ARGUMENTS = {"warps/tps_solved": ("scale",)}
# What a part inherits only from another one of these: a stride that suits Gaussians would blur thin
# lines, and only one pipeline draws its prior with a rasterizer of its own.
UNINHERITED_ARGUMENTS = {
    "pipelines/reconstruction": ["prior_rasterizer"],
    "rasterizers/edge_graph": ["stride"],
    "rasterizers/shares": ["stride"],
}


@dataclass(frozen=True, slots=True)
class Edit:
    """What one file, or the options of one command, did to a config.

    Attributes:
        before: the config that it inherited.
        written: dotted key -> value, for all that it set, even to the inherited value.
    """

    before: Mapping[str, Any]
    written: Mapping[str, Any]

    def writes(self, key: str) -> bool:
        """Return whether it set a dotted key, or something within it."""
        return any(f"{written}.".startswith(f"{key}.") for written in self.written)

    def within(self, *sections: str) -> Edit:
        """Return the part of it that concerns some sections."""
        written = {k: v for k, v in self.written.items() if k.partition(".")[0] in sections}
        return Edit(self.before, written)


def walk(node: Any, prefix: str = "") -> Iterator[tuple[str, Any]]:
    """Yield the dotted key and the value of everything in a config, dicts and lists included."""
    if isinstance(node, (list, tuple)):
        node = dict(enumerate(node))
    if isinstance(node, Mapping):
        for key, value in node.items():
            yield f"{prefix}{key}", value
            if not isinstance(value, (str, int, float)):  # most are, and this call takes long
                yield from walk(value, f"{prefix}{key}.")


def changed_values(old: Any, new: Any, key: str) -> dict[str, Any]:
    """Return the options that a user would type to turn the value of a dotted key into another.

    Example:
        >>> changed_values({"type": "a", "width": 4}, {"type": "b", "width": 4}, "model")
        {'model.type': 'b'}
    """
    if not (isinstance(old, Mapping) and isinstance(new, Mapping) and old.keys() <= new.keys()):
        return {} if old == new else {key: new}
    changes = (changed_values(old.get(name), new[name], f"{key}.{name}") for name in new)
    return {option: value for each in changes for option, value in each.items()}


def drop_inherited_arguments(cfg: dict[str, Any], edits: Sequence[Edit]) -> list[Inference]:
    """Where a ``type`` was changed, remove the inherited arguments that the new part does not take.

    What was written with the change or after it stays, so that building reports a mistake in it.

    Args:
        cfg: a config with all edits applied; changed in place.
        edits: those of the user's files and of the options, the earliest first.

    Returns:
        What each new part has lost, and what it inherits.
    """
    rows = []
    for index, edit in enumerate(edits):
        for key, new_type in edit.written.items():
            if not key.endswith(".type") or key.partition(".")[0] not in SECTION_ROLES:
                continue
            path = key.removesuffix(".type")
            old = dict(walk(edit.before)).get(path)
            node = dict(walk(cfg)).get(path)
            if not (isinstance(old, Mapping) and isinstance(node, dict)):
                continue
            if old.get("type", new_type) in (new_type, node.get("type")):
                continue
            try:
                cls = resolve(node.get("type", ""), path)
            except ConfigError:  # a third party's settings, or a name that building reports
                continue
            if get_arguments(cls) is None:  # it takes any
                continue
            inherited = [
                name
                for name in old
                if name in node and not any(e.writes(f"{path}.{name}") for e in edits[index:])
            ]
            dropped = [name for name in inherited if not _takes(cls, node, name)]
            if _is_other_network(cls, old):
                dropped += [n for n in inherited if n in NETWORK_ARGUMENTS and n not in dropped]
            own = [*OWN_ARGUMENTS.get(str(old["type"]), ()), *_find_uninherited(cls, old)]
            dropped += [n for n in inherited if n in own and n not in dropped]
            for name in dropped:
                del node[name]
            part = node["type"]
            if dropped:
                rows.append(inference("dropped", path, part=part, arguments=dropped))
            if kept := [name for name in inherited if name in node]:
                texts = [n if is_component(node[n]) else f"{n}={node[n]!r}" for n in kept]
                rows.append(inference("inherited", path, part=part, arguments=kept, settings=texts))
    return rows + _drop_switched_off(cfg, edits)


def _drop_switched_off(cfg: dict[str, Any], edits: Sequence[Edit]) -> list[Inference]:
    """Remove the inherited arguments whose effect an edit has ended, as by another ``pair``."""
    rows = []
    for path, node in list(walk({key: cfg[key] for key in cfg if key in SECTION_ROLES})):
        if not (is_component(node) and any(edit.writes(path) for edit in edits)):
            continue
        try:
            cls = resolve(node["type"], path)
        except ConfigError:  # building reports it
            continue
        for name in find_ineffective(cls, node):
            for edit in reversed(edits):
                old = dict(walk(edit.before)).get(path)
                if edit.writes(f"{path}.{name}") or not isinstance(old, Mapping):
                    break
                if old.get("type") != node["type"] or name not in find_ineffective(cls, old):
                    del node[name]
                    rows.append(inference("dropped", path, part=node["type"], arguments=[name]))
                    break
    return rows


def _find_uninherited(cls: Any, old: Mapping[str, Any]) -> list[str]:
    """Return the arguments that a new part takes, but not from the old one."""
    module = next(base for base in cls.__mro__ if "__init__" in vars(base)).__module__
    name = "/".join(module.split(".")[-2:]) if is_shipped_module(module) else ""
    return [] if old["type"] in UNINHERITED_ARGUMENTS else UNINHERITED_ARGUMENTS.get(name, [])


def _is_other_network(cls: Any, old: Mapping[str, Any]) -> bool:
    """Return whether a new part brings its own pretrained network, to which ``weights`` belong."""
    default = getattr((get_arguments(cls) or {}).get("weights"), "default", None)
    return "name" in old and isinstance(default, str) and default != "random"


def _takes(cls: Any, node: Mapping[str, Any], name: str) -> bool:
    """Return whether a class has an argument, and accepts the node's value for it."""
    try:
        check_values(cls, {name: node[name]}, "", node["type"])
    except ConfigError:
        return False
    return True
