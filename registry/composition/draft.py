"""A config whose sizes are being worked out: what may change in it, and what has."""

import json
from collections.abc import Mapping, Set
from dataclasses import dataclass, field
from inspect import Parameter
from typing import Any

from registry.build import build_to_fill, get_slot, is_component, is_setting, resolve
from registry.composition.inferences import Inference, inference
from registry.composition.misfit import find_parts, get_node
from registry.image_size import ImageSize
from registry.ports import get_connector, get_ports, get_static_method
from registry.signatures import read_signature

REQUIRED = Parameter.empty


@dataclass
class Draft:
    """A config, and the rules by which its model may be changed in place.

    Attributes:
        cfg: resolved, but for its sizes.
        image_size: that of its data.
        written: the dotted keys that the user wrote, which stay; None if nothing may change.
        new: the keys of the parts that have replaced others.
        wanted: field of Outputs -> the key of a loss that reads it.
        num_landmarks: K; 0 while it is unknown.
        inferences: one for each change.
        model: the built pipeline whose parts to use; None builds each part anew.
        built: parts by their config, which drafts of one model can share.
        failure: the error that has stopped the work; empty if there was none.
    """

    cfg: dict[str, Any]
    image_size: ImageSize
    written: Set[str] | None = None
    new: Set[str] = frozenset()
    wanted: Mapping[str, str] = field(default_factory=dict)
    num_landmarks: int = 0
    inferences: list[Inference] = field(default_factory=list)
    model: Any = None
    built: dict[str, Any] = field(default_factory=dict)
    failure: str = ""

    def get_class(self, path: str) -> Any:
        """Return the class of a part.

        Raises:
            ConfigError: it is unknown, or has another interface than its slot takes.
        """
        parent, _, argument = path.rpartition(".")
        slot = get_slot(self.get_class(parent), argument) if parent.startswith("model") else None
        return resolve(get_node(self.cfg, path)["type"], path, slot)

    def get_arguments(self, path: str) -> dict[str, Any]:
        """Return the arguments of a part with its defaults; a missing one is ``REQUIRED``."""
        parameters = read_signature(self.get_class(path)).parameters.values()
        named = [p for p in parameters if p.kind not in (p.VAR_KEYWORD, p.VAR_POSITIONAL)]
        return {**{p.name: p.default for p in named}, **get_node(self.cfg, path)}

    def is_new(self, path: str) -> bool:
        """Return whether a part, or one within or around it, has replaced another."""
        return any(f"{path}.".startswith(f"{n}.") or n.startswith(f"{path}.") for n in self.new)

    def set(self, key: str, value: Any) -> None:
        """Give an argument a value, if its part takes it and the user has not written it."""
        path, _, name = key.rpartition(".")
        if (
            self.written is None
            or key in self.written
            or not is_component(get_node(self.cfg, path))
        ):
            return
        if self.get_arguments(path).get(name, value) == value:
            return
        get_node(self.cfg, path)[name] = value
        self.inferences = [row for row in self.inferences if row["key"] != key]
        self.inferences.append(inference("value", key, value=value))

    def fill_sizes(self, path: str) -> None:
        """Give a part, and those within it, the image size and K where they need them."""
        for key, node in find_parts(get_node(self.cfg, path), path).items():
            arguments = self.get_arguments(key)
            if "image_size" not in node and arguments.get("image_size") is not None:
                self.set(f"{key}.image_size", self.image_size)
            if arguments.get("num_landmarks") is REQUIRED and self.num_landmarks:
                self.set(f"{key}.num_landmarks", self.num_landmarks)

    def assemble(self) -> Any:
        """Return the whole pipeline in evaluation mode; each part is built only once."""
        from torch import nn  # most configs load without torch

        node = dict(self.cfg["model"])
        for slot, value in node.items():
            if is_component(value):
                # a built part is not checked against its slot
                is_network = issubclass(self.get_class(f"model.{slot}"), nn.Module)
                is_raw = is_setting(value, get_slot(self.get_class("model"), slot))
                node[slot] = self.build(f"model.{slot}") if is_network and not is_raw else value
        return build_to_fill(node, "model").eval()

    def build(self, path: str) -> Any:
        """Return a part in evaluation mode, without pretrained weights."""
        if self.model is not None:
            return self.model.get_submodule(path.partition(".")[2])
        node = get_node(self.cfg, path)
        key = json.dumps(node, default=id)
        if key not in self.built:
            self.built[key] = build_to_fill(node, path).eval()
        return self.built[key]


def may_need_sizes(draft: Draft, has_new_parts: bool) -> bool:
    """Return whether it is worth trying a model; most configs load without building one."""
    parts = find_parts(draft.cfg["model"])
    if any(value is REQUIRED for path in parts for value in draft.get_arguments(path).values()):
        return True
    if not parts or not get_connector(draft.get_class("model")):
        return False
    classes = [resolve(node["type"], path) for path, node in parts.items()]
    ports = (port for cls in classes for port in get_ports(cls).values())
    has_rules = any(get_static_method(cls, "derive_arguments") for cls in classes)
    return has_new_parts or has_rules or any(isinstance(port.channels, str) for port in ports)
