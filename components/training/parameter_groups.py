"""Divide a pipeline's parameters into the groups of its optimizer."""

from __future__ import annotations

from torch import nn

Groups = dict[str, list[nn.Parameter]]


def with_other_parameters(pipeline: nn.Module, groups: Groups) -> Groups:
    """Return the groups, and last a group ``other`` if trainable parameters are in none of them."""
    grouped = {parameter for group in groups.values() for parameter in group}
    others = [p for p in pipeline.parameters() if p.requires_grad and p not in grouped]
    return {**groups, "other": others} if others else groups
