"""Pieces of Markdown for the generated pages."""

import re
import textwrap
from collections.abc import Iterable, Sequence


def markdown(text: str) -> str:
    """Return a passage of a docstring as one line of Markdown."""
    text = re.sub(r":(?:func|class|meth|mod|attr|data):(?=`)", "", " ".join(text.split())).replace(
        "``", "`"
    )
    # odd pieces are code, in which nothing needs escaping
    pieces = text.split("`")
    pieces[::2] = [re.sub(r"[*\[\]]", r"\\\g<0>", p).replace("<", "&lt;") for p in pieces[::2]]
    return "`".join(pieces)


def table(header: Sequence[str], rows: Iterable[Sequence[str]]) -> str:
    """Return a Markdown table."""
    lines = [header, ["---"] * len(header), *rows]
    cells = [[re.sub(r" ?\| ?", " or ", cell) for cell in line] for line in lines]
    return "\n".join(f"| {' | '.join(line)} |" for line in cells)


def wrap(text: str, indent: str = "") -> str:
    """Return a paragraph in lines of at most 100 characters."""
    return textwrap.fill(
        text, 100, subsequent_indent=indent, break_long_words=False, break_on_hyphens=False
    )
