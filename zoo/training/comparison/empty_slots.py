"""Tell whether a model has a place for a part in a slot that its config leaves empty.

A pipeline may take an argument that only its other configs can use. The first order motion model,
for one, takes a rasterizer for a critic or a compositor, and otherwise never calls it.
"""

from collections.abc import Mapping
from typing import Any

import torch
from torch import nn

from registry.build import is_component
from registry.composition.completion import connect, make_draft, run_model, without_trace
from registry.composition.draft import Draft
from registry.config.swaps import get_probe_size
from registry.errors import format_error
from registry.field_checks import UNDECLARED
from registry.image_size import as_pair


def explain_no_place(before: Mapping[str, Any], after: Mapping[str, Any], key: str) -> str:
    """Return why a model has no place for the part that an option has added; empty if it has.

    Args:
        before, after: a resolved config without and with the option.
        key: of the option. The answer is empty unless it fills an empty slot of the pipeline.
    """
    path = key.removesuffix(".type")
    slot = path.removeprefix("model.")
    is_added = before["model"].get(slot) is None and is_component(after["model"].get(slot))
    if slot == path or not is_added or not (size := get_probe_size(after)):
        return ""
    try:
        with without_trace():
            draft = make_draft(after, size)
            draft.assemble()  # the pipeline's own refusal says best what is missing
            connect(draft)
            return "the model would never call that part." if _is_idle(draft, path) else ""
    except (Exception, SystemExit) as error:  # a plugin may fail in any way
        return format_error(error)


def _is_idle(draft: Draft, path: str) -> bool:
    """Return whether training and prediction are both known to run without a part."""
    if not issubclass(draft.get_class(path), nn.Module):
        return False
    calls = []
    for module in draft.build(path).modules():
        module.register_forward_pre_hook(lambda called, _: calls.append(called))
    model = draft.assemble()
    if run_model(draft) is None or model.fills is UNDECLARED:  # then forward may not have run
        return False
    model.predict(torch.rand(1, 3, *as_pair(draft.image_size)))
    return not calls
