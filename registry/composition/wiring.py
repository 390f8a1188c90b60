"""Pass an example through the parts of a pipeline, and size each part for what it is offered."""

import re
from collections.abc import Sequence
from dataclasses import is_dataclass
from typing import Any

import torch
from torch import Tensor

from registry.build import is_component
from registry.composition.draft import Draft
from registry.composition.misfit import MisfitError, find_parts, get_node
from registry.contract import MissingFieldError, get_producer, iter_fields
from registry.errors import first_line
from registry.image_size import as_pair
from registry.ports import Port, Sizes, get_connector, get_ports, get_static_method


class Wiring:
    """The interface of a pipeline's ``connect_parts``. A *slot* is a pipeline argument's name.

    Args:
        draft: the config.
        path: the pipeline's key in the config.

    Attributes:
        image: a random image (1, 3, H, W), which a pipeline may replace by a smaller one.
        wanted: the fields that the losses read; a pipeline may add those that a later part uses.
    """

    def __init__(self, draft: Draft, path: str = "model") -> None:
        self.draft = draft
        self.path = path
        device = "cpu" if draft.model is None else next(draft.model.parameters()).device
        self.image = torch.rand(1, 3, *as_pair(draft.image_size)).to(device)
        self.wanted = set(draft.wanted)
        self.fields: dict[str, Any] = {}
        self.givers: dict[str, str] = {}
        self._last_giver = path

    def connect(self) -> Wiring:
        """Call the pipeline's ``connect_parts``, if it has one; return this object."""
        if connect_parts := get_connector(self.draft.get_class(self.path)):
            connect_parts(self)
            self.size("")
        self.draft.fill_sizes(self.path)
        return self

    def key(self, slot: str) -> str:
        """Return the key of a slot in the config; that of the pipeline for an empty name."""
        return f"{self.path}.{slot}" if slot else self.path

    def argument(self, name: str) -> Any:
        """Return a pipeline argument, or a part's argument by dotted name; None if missing."""
        path, _, name = self.key(name).rpartition(".")
        has_part = is_component(get_node(self.draft.cfg, path))
        return self.draft.get_arguments(path).get(name) if has_part else None

    def get_class(self, slot: str) -> Any:
        """Return the class in a slot, or the pipeline's for an empty name; None if it has none."""
        is_filled = not slot or is_component(self.argument(slot))
        return self.draft.get_class(self.key(slot)) if is_filled else None

    def reads(self, slot: str) -> dict[str, Port]:
        """Return the ports that the part in a slot reads."""
        return get_ports(self.get_class(slot))

    def offer(self, name: str, value: Any, slot: str = "") -> None:
        """Make a field from ``slot``, or a dataclass of fields, available to later parts."""
        self.fields = {k: v for k, v in self.fields.items() if k.partition(".")[0] != name}
        self.fields |= iter_fields(name, value)
        self.givers[name] = self.key(slot if slot and self.get_class(slot) else "")
        self._last_giver = self.givers[name] if value is not None else self._last_giver

    def run(self, slot: str, *inputs: Any, out_channels: int | None = None) -> Any:
        """Size the part in a slot, build it, and return its output for these inputs.

        Args:
            slot: the slot of the part; it must not be empty.
            inputs: the arguments of the part's ``forward``.
            out_channels: the number of channels that the next part takes.

        Raises:
            MisfitError: the part cannot take the offered fields.
            ConfigError: the part cannot be built.
        """
        self.size(slot, out_channels)
        for port in self.reads(slot).values():
            self._check(slot, port)
        part = self.draft.build(self.key(slot))
        try:
            return part(*inputs)
        except MissingFieldError as error:
            owner = re.split(r"\W", str(error))[0].lower()
            raise self.misfit(slot, owner, str(error).partition(". Add")[0]) from error
        except Exception as error:
            shapes = ", ".join(str(tuple(x.shape[1:])) for x in inputs if isinstance(x, Tensor))
            reason = f"it fails on {shapes or 'its input'} with: {first_line(error)}"
            raise self.misfit(slot, "", reason, is_stated=False) from error

    def size(self, slot: str, out_channels: int | None = None) -> None:
        """Work out the arguments of the part in a slot, from its ports and its own rules.

        An empty name stands for the pipeline, which is thus sized after ``connect_parts``.
        """
        path = self.key(slot)
        self.draft.fill_sizes(path)
        for name, port in self.reads(slot).items():
            if isinstance(port.channels, str) and not self._is_turned_off(slot, port):
                value = self.fields.get(name)
                if value is not None or port.optional:
                    self.draft.set(f"{path}.{port.channels}", count_channels(value))
        for port in get_ports(self.get_class(slot), "fills").values():
            if isinstance(port.channels, str) and out_channels:
                self.draft.set(f"{path}.{port.channels}", out_channels)
        for key in find_parts(get_node(self.draft.cfg, path), path) if slot else (path,):
            for name, value in self._derive_arguments(key, out_channels).items():
                self.draft.set(f"{key}.{name}", value)

    def _derive_arguments(self, key: str, out_channels: int | None) -> dict[str, Any]:
        cls = self.draft.get_class(key)
        derive = get_static_method(cls, "derive_arguments")
        try:
            return dict(derive(self.sizes(key, out_channels))) if derive else {}
        except KeyError:
            if "derive_arguments" in vars(cls):
                raise
            return {}  # the rule of its base concerns an argument that this class fixes

    def sizes(self, key: str, out_channels: int | None = None) -> Sizes:
        """Return the `Sizes` from which the arguments of the part at ``key`` are inferred."""
        return Sizes(
            arguments=self.draft.get_arguments(key),
            is_new=self.draft.is_new(key),
            num_landmarks=self.draft.num_landmarks,
            image_size=(self.image.shape[-2], self.image.shape[-1]),
            out_channels=out_channels,
            inputs={k: tuple(v.shape) for k, v in self.fields.items() if isinstance(v, Tensor)},
            wanted=self.wanted,
        )

    def accepted_channels(self, slot: str, port: Port) -> Sequence[int]:
        """Return the channel counts that a port accepts at present; empty if it accepts any."""
        if callable(port.channels):
            return port.channels(self.sizes(self.key(slot))) if self.draft.num_landmarks else ()
        count = port.channels
        if isinstance(count, str):
            count = self.draft.get_arguments(self.key(slot)).get(count)
        return (count,) if isinstance(count, int) else ()

    def misfit(self, slot: str, field: str, reason: str, **kind: bool) -> MisfitError:
        """Return the error for a part that cannot take a field; see :class:`MisfitError`."""
        giver = self.givers.get(field.partition(".")[0], self._last_giver)
        return MisfitError(self.draft.cfg, self.key(slot), giver, reason, **kind)

    def describe_missing(self, name: str) -> str:
        """Return the reason of a misfit in which a field is not offered."""
        owner, _, field = name.partition(".")
        container = self.fields.get(owner)
        producer = get_producer(type(container), field) if is_dataclass(container) else ""
        advice = f"; it is produced by {producer}" if producer else ""
        return f"it reads {name}, which that part does not give{advice}"

    def _is_turned_off(self, slot: str, port: Port) -> bool:
        """Return whether the config says that a part takes no channels of a field."""
        return bool(get_node(self.draft.cfg, f"{self.key(slot)}.{port.channels}") == 0)

    def _check(self, slot: str, port: Port) -> None:
        value = self.fields.get(port)
        if self._is_turned_off(slot, port):
            return
        if value is None and not port.optional:
            raise self.misfit(slot, port, self.describe_missing(port))
        if not isinstance(value, Tensor):
            return
        layout = "vector" if value.shape[2:].numel() == 1 else "map"
        if port.layout not in ("any", layout):
            raise self.misfit(slot, port, f"it reads {port} as a {port.layout}, not as a {layout}")
        accepted = self.accepted_channels(slot, port)
        count = count_channels(value)
        follows_input = callable(port.channels) and not self.argument(f"{slot}.num_landmarks")
        if accepted and count not in accepted and not follows_input:
            numbers = " or ".join(map(str, accepted))
            reason = f"it reads {port} of {numbers} channels, and gets {count}"
            if isinstance(port.channels, str):
                reason += f". Set its {port.channels} to {count}, or leave that out"
            elif callable(port.channels):
                reason += ". Leave out its num_landmarks to have the maps adapted"
            is_silent = callable(port.channels) and count < min(accepted)
            raise self.misfit(slot, port, reason, is_silent=is_silent)


def count_channels(value: Tensor | None) -> int:
    """Return C of maps (B, C, h, w), or D of codes (B, K, D); 0 for None."""
    return 0 if value is None else value.shape[1 if value.ndim == 4 else -1]
