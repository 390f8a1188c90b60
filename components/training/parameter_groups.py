"""Divide a pipeline's parameters into the groups of its optimizer."""

from collections.abc import Iterable
from typing import Any

from torch import nn


def group_parameters(pipeline: nn.Module, **parts: Iterable[Any]) -> dict[str, list[nn.Parameter]]:
    """Return the trained parameters of each list of parts, and last any others as ``other``.

    A part may be None. A list without any parameter gives no group.
    """
    groups = {}
    for name, modules in parts.items():
        if found := [p for part in modules if part is not None for p in part.parameters()]:
            groups[name] = [p for p in found if p.requires_grad]
    grouped = {parameter for group in groups.values() for parameter in group}
    others = [p for p in pipeline.parameters() if p.requires_grad and p not in grouped]
    return {**groups, "other": others} if others else groups
