"""Adapt the docstrings to Markdown while mkdocstrings collects them."""

import re
from typing import Any

import griffe

ROLE = re.compile(r":(?:func|class|meth|mod|attr|data):(?=`)")
# Markdown would join the lines of these sections, and attach a one-line section to the text above.
SHAPES = re.compile(r"^(Shapes|Range):[ \n]*(.+(?:\n {4}.+)*)", re.MULTILINE)
CITATION = re.compile(r"^(Source|Differs): ", re.MULTILINE)


class MarkdownDocstrings(griffe.Extension):
    """Remove reST roles, and format the sections that Google's docstring style lacks."""

    def on_instance(self, *, obj: griffe.Object, **kwargs: Any) -> None:
        """Rewrite the docstring of one object."""
        if obj.docstring is not None:
            text = ROLE.sub("", obj.docstring.value).replace("::\n", ":\n")
            text = text.replace("\nExample:\n", "\nExamples:\n")  # griffe's section of doctests
            text = SHAPES.sub(_preformatted, text)
            obj.docstring.value = CITATION.sub(r"\n**\1:** ", text)


def _preformatted(section: re.Match[str]) -> str:
    lines = "\n".join(line.strip() for line in section[2].splitlines())
    return f"\n**{section[1]}:**\n\n```text\n{lines}\n```\n"
