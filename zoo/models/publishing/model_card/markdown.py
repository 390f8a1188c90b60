"""Markdown for a card. Names and texts may come from anywhere, so each is escaped."""

from __future__ import annotations

import re
from collections.abc import Mapping, Sequence
from typing import Any

from zoo.errors import PublishRefusedError


def escape(value: Any) -> str:
    """Return a value as one line of Markdown, its markup escaped."""
    return re.sub(r"([\\`*_{}\[\]<>|#~$&])", r"\\\1", single_line(value or ""))


def inline_code(value: Any) -> str:
    """Return a value as inline code that fits a table."""
    text = single_line(value or "").replace("`", "'").replace("|", "\\|")
    return f"`{text}`" if text else ""


def single_line(value: Any) -> str:
    """Return a value as one line of printable characters."""
    return " ".join("".join(c if c.isprintable() else " " for c in str(value)).split())


def render_table(header: Sequence[str], rows: Sequence[Sequence[str]]) -> str:
    """Return a table of cells that are already escaped."""
    lines = [header, ["---"] * len(header), *rows]
    return "\n".join(f"| {' | '.join(line)} |" for line in lines)


def render_list(items: Mapping[str, Any]) -> str:
    """Return a bullet per item that has a value."""
    return "\n".join(f"- {name}: {value}" for name, value in items.items() if value)


def render_image(file: str) -> str:
    """Return an image of the package; raise ``PublishRefusedError`` for any other file."""
    if not re.fullmatch(r"assets/[A-Za-z0-9_-][A-Za-z0-9_.-]*\.png", file):
        raise PublishRefusedError(
            f"{file!r} cannot be an image of a package. Name it assets/NAME.png."
        )
    return f"![{file.removeprefix('assets/').removesuffix('.png')}]({file})"
