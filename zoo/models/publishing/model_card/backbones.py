"""The pretrained backbones that a card names, and their licences."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any

from zoo.models.publishing.model_card.markdown import (
    escape,
    inline_code,
    single_line,
)
from zoo.package.backbones import BackboneReference


def get_backbones(config: Mapping[str, Any]) -> list[Mapping[str, Any]]:
    """Return the pretrained backbones of a package; the schema allows any value in ``training``."""
    rows = config["training"].get("pretrained")
    return [row for row in rows if isinstance(row, Mapping)] if isinstance(rows, list) else []


def get_backbone_license(config: Mapping[str, Any], reference: BackboneReference) -> str | None:
    """Return the licence that a package states for a backbone that it refers to, if any."""
    rows = (row for row in get_backbones(config) if row.get("part") == reference.part)
    return next((single_line(row["license"]) for row in rows if row.get("license")), None)


def render_backbone_licences(config: Mapping[str, Any]) -> str:
    """Return a paragraph on pretrained backbones and their licences; '' if there are none."""
    lines = []
    for row in get_backbones(config):
        name, licence = inline_code(row.get("name")), escape(row.get("license")) or "not stated"
        source = f"{name}, licence: {licence}"
        if row.get("file"):
            source = f"a local file; if that is a copy of {source}"
        lines.append(f"- {inline_code(row.get('part'))}: {source}")
    intro = "These parts started from pretrained weights, whose terms also apply:"
    return f"\n\n{intro}\n\n" + "\n".join(lines) if lines else ""
