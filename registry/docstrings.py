"""The documentation of components, read from their files without importing them.

``keypoint-zoo components`` prints it, and ``keypoint-zoo where`` finds equations in it. Importing
every component would take seconds, and would fail for plugins that cannot be imported. Only the
arguments of a component come from its class.
"""

import ast
import inspect
import re
import sys
from collections.abc import Iterator
from functools import cache
from pathlib import Path
from types import NoneType
from typing import Any, Literal, NamedTuple, Union, get_args, get_origin

from registry import plugins
from registry.errors import ConfigError, prefix_errors
from registry.part_locations import find_part_module
from registry.roles import ROLES
from registry.signatures import read_signature
from registry.typecheck import get_constructor_hints

SECTIONS = ("Args", "Attributes", "Shapes", "Range", "Raises", "Example", "Source", "Differs")
_HEADING = re.compile(rf"^({'|'.join(SECTIONS)}):(.*)$")


class Argument(NamedTuple):
    """One argument of a component's constructor."""

    name: str
    kind: str  # its annotation; the values if it is a Literal: "'batch' | 'none'"
    default: str | None  # its repr; None if it must be given
    meaning: str  # its description in the Args section


class ComponentDoc(NamedTuple):
    """The documentation of one component, from its file."""

    name: str  # registered: encoders/unet
    summary: str  # first sentence
    text: str  # the rest before the first section, paragraphs separated by empty lines
    meanings: dict[str, str]  # of the arguments, from the Args section
    sections: dict[str, str]  # Shapes, Range, Raises, Example, Source, Differs, if present
    file: Path
    line: int  # of the class

    @property
    def arguments(self) -> tuple[Argument, ...]:
        """Those of its constructor. This imports it, and raises ConfigError if that fails."""
        cls = ROLES[self.name.partition("/")[0]].get(self.name)
        hints = get_constructor_hints(cls)
        return tuple(
            Argument(
                name,
                _format_annotation(parameter, hints.get(name)),
                None if parameter.default is parameter.empty else repr(parameter.default),
                self.meanings.get(name, ""),
            )
            for name, parameter in read_signature(cls).parameters.items()
            if parameter.kind not in (parameter.VAR_POSITIONAL, parameter.VAR_KEYWORD)
        )


def read_component_doc(name: str) -> ComponentDoc:
    """Read the documentation of a component without importing it.

    Args:
        name: registered name, one of :meth:`registry.roles.Role.names`.

    Raises:
        ConfigError: its file cannot be read or does not define it; or, for a plugin, two
            distributions provide it or its module is not installed.
    """
    entries = plugins.find_entry_points(name)
    if not entries:
        module = find_part_module(name)
        file = plugins.find_module_file(module) if module else None
        if file is None:
            raise ConfigError(f"there is no component '{name}'.")
        return _read_class_doc(name, file, None)
    owners = " and ".join(sorted(plugins.distribution_name(entry) for entry in entries))
    if len(entries) > 1:
        raise ConfigError(f"'{name}' is provided by {owners}. Uninstall one of them.")
    with prefix_errors(f"'{name}' of the plugin {owners} cannot be used", ConfigError):
        module, attribute = plugins.entry_point_target(entries[0])
        file = plugins.find_module_file(module)
        if file is None:
            raise ConfigError(f"there is no module '{module}'.")
        return _read_class_doc(name, file, attribute)


def _read_class_doc(name: str, file: Path, class_name: str | None) -> ComponentDoc:
    tree = _tree(file)
    classes = [node for node in tree.body if isinstance(node, ast.ClassDef)]
    matches = [
        node for node in classes if node.name == class_name or name in _registered_names(node)
    ]
    if not matches:
        raise ConfigError(f"{file} does not register a class as '{name}'.")
    node = matches[0]
    summary, text, sections = parse_docstring(ast.get_docstring(node) or "")
    meanings = _parse_args_section(sections.pop("Args", ""))
    return ComponentDoc(name, summary, text, meanings, sections, file, node.lineno)


def parse_docstring(docstring: str) -> tuple[str, str, dict[str, str]]:
    r"""Split a dedented docstring into summary, further text and sections.

    Example:
        >>> parse_docstring("Add.\n\nTwice.\n\nShapes:\n    (B) -> (B)\nDiffers: no")
        ('Add.', 'Twice.', {'Shapes': '(B) -> (B)', 'Differs': 'no'})
    """
    head: list[str] = []
    section_lines: dict[str, list[str]] = {}
    lines = head
    for line in docstring.splitlines():
        if heading := _HEADING.match(line):
            lines = section_lines.setdefault(heading[1], [])
            line = heading[2]
        elif line and lines is not head and not line.startswith(" "):
            lines = head  # text after a section
        lines.append(line if lines is head else line.rstrip())
    summary, _, text = "\n".join(head).strip().partition("\n\n")
    sections = {k: inspect.cleandoc("\n".join(lines)).strip() for k, lines in section_lines.items()}
    return " ".join(summary.split()), text.strip(), sections


def iter_citations(*files: Path) -> Iterator[tuple[str, Path, int, str]]:
    """Yield every entry of every ``Source:`` line of all docstrings of these files.

    ``Source: none``, optionally followed by words, marks code that follows no paper and is skipped.

    Yields:
        The entry ("keypointgan eq 2"), and the file, line and name of the documented object.

    Raises:
        ConfigError: a file cannot be read.
    """
    for file in files:
        for node, name in iter_documented(_tree(file), file.stem):
            for line in re.findall(r"^Source:(.*)$", ast.get_docstring(node) or "", re.MULTILINE):
                if re.match(r"\s*none\b", line):
                    continue
                for entry in line.split(";"):
                    yield entry.strip(), file, getattr(node, "lineno", 1), name


def iter_documented(
    node: ast.Module | ast.ClassDef | ast.FunctionDef, name: str, prefix: str = ""
) -> Iterator[tuple[ast.Module | ast.ClassDef | ast.FunctionDef, str]]:
    """Yield a module, its classes and its functions, each with its name (``Class.method``)."""
    yield node, name
    for child in ast.iter_child_nodes(node):
        if isinstance(child, (ast.ClassDef, ast.FunctionDef)):
            yield from iter_documented(child, prefix + child.name, f"{prefix}{child.name}.")


def get_docstring(obj: Any) -> str:
    """Return the dedented docstring of a module or class, also under ``python -OO``, from its file.

    Raises:
        ConfigError: the interpreter has removed it, and its file cannot be read.
    """
    if sys.flags.optimize < 2:
        return inspect.cleandoc(vars(obj).get("__doc__") or "")
    with prefix_errors(f"the docstring of {obj} cannot be read", OSError, TypeError):
        tree = _tree(Path(inspect.getfile(obj)))
    qualname = obj.__qualname__ if isinstance(obj, type) else ""
    for node, name in iter_documented(tree, ""):
        if name == qualname:
            return ast.get_docstring(node) or ""
    raise ConfigError(f"the docstring of {obj} cannot be read: its file does not define it.")


@cache
def _tree(file: Path) -> ast.Module:
    with prefix_errors(f"{file} cannot be read", OSError, SyntaxError, ValueError):
        # without optimize=0, the tree would lose its docstrings under python -OO too
        return ast.parse(file.read_text(encoding="utf-8"), file.name, optimize=0)


def _registered_names(node: ast.ClassDef) -> set[str]:
    """Return the names that a class's decorators register it under."""
    calls = [call for call in node.decorator_list if isinstance(call, ast.Call)]
    constants = (arg for call in calls for arg in call.args if isinstance(arg, ast.Constant))
    return {str(arg.value) for arg in constants}


def _parse_args_section(text: str) -> dict[str, str]:
    """Return the description of each name in ``Args:``; ``lr, betas: ...`` covers both."""
    descriptions: dict[str, str] = {}
    names: list[str] = []
    for line in text.splitlines():
        if match := re.match(r"(\w+(?:, \w+)*):(.*)$", line):
            names, line = match[1].split(", "), match[2]
        for name in names:
            descriptions[name] = f"{descriptions.get(name, '')} {line.strip()}".strip()
    return descriptions


def _format_annotation(parameter: inspect.Parameter, hint: Any) -> str:
    """Return an annotation as it is written; for a ``Literal``, also a named one, its values."""
    choices = get_args(hint) if get_origin(hint) is Union else (hint,)
    if any(get_origin(choice) is Literal for choice in choices):
        return " | ".join(map(_format_choice, choices))
    written = parameter.annotation
    return "" if written is parameter.empty else inspect.formatannotation(written).strip("'\"")


def _format_choice(hint: Any) -> str:
    if get_origin(hint) is Literal:
        return " | ".join(map(repr, get_args(hint)))
    return "None" if hint is NoneType else inspect.formatannotation(hint)
