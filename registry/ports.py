"""Ports: how a part declares its input and output fields; see ``docs/internals.md``."""

import inspect
from collections.abc import Callable, Mapping, Sequence, Set
from dataclasses import dataclass
from typing import Any, Literal

Ports = tuple[str, ...]  # the type of ``reads`` and ``fills``; an entry is a name or a Port


@dataclass(frozen=True, slots=True, kw_only=True)
class Sizes:
    """The sizes from which a part's constructor arguments are inferred.

    Attributes:
        arguments: the part's arguments so far, including its defaults.
        is_new: whether the part has replaced another one. If not, its arguments should be kept.
        num_landmarks: K of the model; 0 if nothing states it.
        image_size: height and width of the images that the part works on.
        out_channels: the channels that the next part takes; None if it takes any number.
        inputs: the shape of each field that the part is offered, such as ``motion.grid``.
        wanted: the fields that later parts and the losses read.
    """

    arguments: Mapping[str, Any]
    is_new: bool
    num_landmarks: int
    image_size: tuple[int, int]
    out_channels: int | None
    inputs: Mapping[str, tuple[int, ...]]
    wanted: Set[str]


Channels = int | str | Callable[[Sizes], Sequence[int]] | None
Layout = Literal["map", "vector", "any"]


class Port(str):
    """The name of a field in ``reads`` or ``fills``, with its channels, stride and range.

    Args:
        name: such as ``drawn`` or ``appearance.codes``. A port equals its name.
        channels: the number of channels; or the name of the constructor argument that sets it,
            which is then inferred from the neighbouring part; or a function that returns the valid
            numbers, best first.
        stride: the side of the image divided by that of the field.
        blank: the value of a background pixel, 0 or -1; a drawn pixel is 1.
        layout: whether it is a ``map`` of several pixels or a ``vector`` of one.
        optional: the part also works without the field; its number of channels is then 0.
        initial: the approximate initial values of the maps after the K heatmaps, repeated as
            needed.

    Example:
        >>> port = Port("drawn", channels="num_landmarks", stride=2, blank=0)
        >>> port == "drawn", port.stride
        (True, 2)
    """

    def __new__(cls, name: str, **_: Any) -> Port:
        return super().__new__(cls, name)

    def __init__(
        self,
        name: str,
        *,
        channels: Channels = None,
        stride: int | None = None,
        blank: float | None = None,
        layout: Layout = "any",
        optional: bool = False,
        initial: Sequence[float] = (),
    ) -> None:
        self.channels = channels
        self.stride = stride
        self.blank = blank
        self.layout = layout
        self.optional = optional
        self.initial = tuple(initial)


def one_per_landmark(sizes: Sizes) -> Sequence[int]:
    """Return the channels of heatmaps, for a :class:`Port`."""
    return (sizes.num_landmarks,)


HEATMAPS = Port("maps", channels=one_per_landmark, layout="map")


def get_connector(pipeline_class: type) -> Any:
    """Return the static method ``connect_parts`` of a pipeline, or None."""
    return get_static_method(pipeline_class, "connect_parts")


def get_static_method(cls: type, name: str) -> Any:
    """Return the static method ``name`` of a class; None if it is missing or not static."""
    member = inspect.getattr_static(cls, name, None)
    return member.__func__ if isinstance(member, staticmethod) else None


def get_ports(part: Any, attribute: Literal["reads", "fills"] = "reads") -> dict[str, Port]:
    """Return the ports, by name, that a class or an object's class declares.

    A subclass that overrides ``forward`` inherits no ports, since they may no longer apply.
    """
    for cls in (part if isinstance(part, type) else type(part)).__mro__:
        if attribute in cls.__dict__:
            entries = cls.__dict__[attribute]
            entries = entries if isinstance(entries, (tuple, list)) else ()
            return {str(entry): entry for entry in entries if isinstance(entry, Port)}
        if "forward" in cls.__dict__:
            break
    return {}
