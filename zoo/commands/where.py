"""Find the code of an equation, section, figure or table of a paper.

``keypoint-zoo where keypointgan 2`` finds equation 2. It reads the ``Source:``
lines of all docstrings, such as ``Source: keypointgan eq 2; imm sec 3``.
For a figure or a table of factorized, keypointgan or lee, it also gives the
command that draws or trains it: ``keypoint-zoo where keypointgan fig 9``.
"""

import re
from collections.abc import Sequence
from pathlib import Path
from typing import Any, NamedTuple

from registry.docstrings import iter_citations
from registry.part_locations import MODEL_PACKAGES
from zoo.cli.output import CommandResult
from zoo.cli.parser import Parser
from zoo.reports.paper_figures import FIGURES

ROOT = Path(__file__).resolve().parents[2]
KINDS = ("eq", "sec", "fig", "table")
CITATION_PATTERN = re.compile(rf"([a-z]\w*) ({'|'.join(KINDS)}) (\w+(?:\.\w+)*)")


class CodeCitation(NamedTuple):
    """A part of a paper, and the code that follows it or the command that draws it."""

    paper: str
    kind: str
    number: str
    code: str  # file:line name; or a command, and what it draws

    def order(self) -> tuple[Any, ...]:
        """Return a sort key: equations first, and 2 before 10 before F.1."""
        parts = self.number.split(".")
        return KINDS.index(self.kind), [(not p.isdigit(), p.rjust(9)) for p in parts], self.code


def arguments(parser: Parser) -> None:
    """Add the command's arguments."""
    parser.add("PAPER", "short name of a paper: keypointgan, factorized, fomm ...")
    parser.add("[PLACE ...]", "2 or eq 2, fig 20, table 1, sec 5 (also 5.1 ...); default: all")


def run(paper: str, place: Sequence[str]) -> CommandResult:
    """Run the command."""
    citations = [*find_citations(ROOT), *_list_figures(paper)]
    in_paper = sorted((p for p in citations if p.paper == paper), key=CodeCitation.order)
    if not in_paper:
        papers = sorted({place.paper for place in citations})
        raise ValueError(f"there is no paper '{paper}'. Known: {', '.join(papers)}.")
    selected = in_paper
    if place:
        word, number = ["eq", *place][-2:]
        kind = next((kind for kind in KINDS if word.lower().startswith(kind)), word)  # Figure, eq.
        selected = [
            p for p in in_paper if p.kind == kind and f"{p.number}.".startswith(f"{number}.")
        ]
    if not selected:
        available = ", ".join(dict.fromkeys(f"{p.kind} {p.number}" for p in in_paper))
        raise ValueError(f"no docstring names {paper} {' '.join(place)}. Known: {available}.")
    lines = [f"{place.kind} {place.number:<4} {place.code}" for place in selected]
    return CommandResult([place._asdict() for place in selected], lines)


def _list_figures(paper: str) -> list[CodeCitation]:
    rows = []
    for place, figure in FIGURES.get(paper, {}).items():
        kind, number = place.split()
        line = f"keypoint-zoo {figure.command}  # {figure.shows}"
        rows.append(CodeCitation(paper, kind, number, line))
    return rows


def find_citations(root: Path) -> list[CodeCitation]:
    """Return every well-formed entry of every ``Source:`` line in the code of models."""
    folders = (root.joinpath(*package.split(".")) for package in MODEL_PACKAGES)
    files = sorted(file for folder in folders for file in folder.rglob("*.py"))
    return [
        CodeCitation(
            match[1], match[2], match[3], f"{file.relative_to(root).as_posix()}:{line} {name}"
        )
        for entry, file, line, name in iter_citations(*files)
        if (match := CITATION_PATTERN.fullmatch(entry))
    ]
