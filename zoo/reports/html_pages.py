"""Self-contained HTML pages, and tables written as both Markdown and HTML."""

import base64
import html
from collections.abc import Mapping, Sequence
from pathlib import Path
from types import MappingProxyType

from registry.io.atomic import write_text

Table = list[list[str]]  # the first row is the header
STYLE = """body{font:16px/1.45 system-ui;margin:1.5em auto;max-width:70em;padding:0 1em;color:#222}
div{overflow-x:auto}pre{white-space:pre-wrap}h1,p,li,pre{overflow-wrap:anywhere}
table{border-collapse:collapse;margin:1em 0}img{max-width:100%}
td,th{padding:.25em .7em;border-bottom:1px solid #ddd;text-align:left}"""


def write_tables(
    path: Path,
    title: str,
    tables: Mapping[str, Table],
    notes: Sequence[str] = (),
    images: Mapping[str, Path] = MappingProxyType({}),
) -> None:
    """Write tables, by title, to ``path``.md and ``path``.html; the page also embeds images."""
    markdown = [f"# {title}", *notes]
    page = [f"<p>{html.escape(note)}</p>" for note in notes]
    for name, table in tables.items():
        lines = [f"| {' | '.join(cell.replace('|', '/') for cell in row)} |" for row in table]
        lines.insert(1, f"|{'---|' * len(table[0])}")
        markdown += [f"## {name}", "\n".join(lines)]
        page += [f"<h2>{html.escape(name)}</h2>", html_table(table)]
    for name, image in images.items():
        page += [f"<h2>{html.escape(name)}</h2>", html_image(image)]
    for suffix, text in ("md", "\n\n".join(markdown)), ("html", html_page(title, page)):
        # undecodable bytes of file names are escaped
        write_text(path.with_name(f"{path.name}.{suffix}"), f"{text}\n", errors="backslashreplace")


def html_page(title: str, parts: Sequence[str]) -> str:
    """Return a self-contained, responsive page; ``title`` is text, ``parts`` are HTML."""
    head = '<!doctype html><html lang="en"><meta charset="utf-8">'
    head += '<meta name="viewport" content="width=device-width, initial-scale=1">'
    escaped_title = html.escape(title)
    head += f"<title>{escaped_title}</title><style>{STYLE}</style><h1>{escaped_title}</h1>"
    return "\n".join([head, *parts])


def html_image(path: Path, alt: str = "") -> str:
    """Return an ``<img>`` element with the file embedded in it.

    Args:
        path: a PNG or GIF file.
        alt: its alternative text.
    """
    data = base64.b64encode(path.read_bytes()).decode()
    image_format = path.suffix.removeprefix(".")
    return f'<img alt="{html.escape(alt)}" src="data:image/{image_format};base64,{data}">'


def html_table(table: Table) -> str:
    """Return a ``<table>`` with escaped cells; its first row is the header."""
    rows = []
    for row, tag in zip(table, ["th", *["td"] * (len(table) - 1)]):
        rows.append("".join(f"<{tag}>{html.escape(text)}</{tag}>" for text in row))
    return f"<div><table>{''.join(f'<tr>{row}</tr>' for row in rows)}</table></div>"
