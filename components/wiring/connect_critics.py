"""Size the critics of a pipeline that does not say what they judge, by watching its ``forward``."""

from __future__ import annotations

from contextlib import suppress
from functools import partial
from typing import Any

from torch import Tensor

from components.ops.image.rescale import resize
from registry.build import is_component
from registry.composition.draft import REQUIRED
from registry.composition.misfit import get_node
from registry.composition.wiring import Wiring
from registry.contract import Batch
from registry.image_size import as_pair

NUM_IMAGES = 2


def connect_critics(wiring: Wiring) -> None:
    """Size each critic with the port ``sample`` for the first tensors that it is called with."""
    node = get_node(wiring.draft.cfg, wiring.path)
    slots = [slot for slot, value in node.items() if is_component(value)]
    pending = [slot for slot in slots if "sample" in wiring.reads(slot)]
    if not pending or wiring.draft.written is None or wiring.path != "model":
        return
    wiring.size("")
    for slot in pending:
        wiring.draft.new = {*wiring.draft.new, wiring.key(slot)}  # so its depth may follow too
        if any(
            value is REQUIRED for value in wiring.draft.get_arguments(wiring.key(slot)).values()
        ):
            _size_critic(wiring, slot, wiring.image)  # only so that it can be built
    # forward stops at a critic that does not fit yet, so each pass may reach a further one
    while inputs := _watch_inputs(wiring, pending):
        for slot, tensors in inputs.items():
            _size_critic(wiring, slot, *tensors[:2])
            pending.remove(slot)


def _size_critic(
    wiring: Wiring, slot: str, sample: Tensor, condition: Tensor | None = None
) -> None:
    wiring.offer("condition", condition)
    wiring.offer("sample", sample)
    wiring.size(slot)


def _watch_inputs(wiring: Wiring, slots: list[str]) -> dict[str, tuple[Tensor, ...]]:
    """Return the inputs of those parts in these slots that ``forward`` reaches."""
    if not slots:
        return {}
    inputs: dict[str, tuple[Tensor, ...]] = {}

    def note(slot: str, _: Any, tensors: tuple[Tensor, ...]) -> None:
        inputs.setdefault(slot, tensors)

    model = wiring.draft.assemble()
    critics = {slot: wiring.draft.build(wiring.key(slot)) for slot in slots}
    hooks = [part.register_forward_pre_hook(partial(note, slot)) for slot, part in critics.items()]
    images = resize(wiring.image, as_pair(wiring.draft.image_size)).repeat(NUM_IMAGES, 1, 1, 1)
    with suppress(Exception):  # the trial step reports what sizes cannot mend
        model(Batch(source=images, driving=images, target=images, warped=images))
    for hook in hooks:
        hook.remove()
    return inputs
