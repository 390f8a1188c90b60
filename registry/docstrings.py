"""The documentation of components, read from their files without importing them.

``keypoint-zoo components`` prints it, and ``keypoint-zoo where`` finds equations in it. Importing
every component would take seconds, and would fail for plugins that cannot be imported.
"""

from __future__ import annotations

import ast
import inspect
import re
import sys
from collections.abc import Iterator
from functools import cache
from importlib.util import find_spec
from pathlib import Path
from typing import Any, NamedTuple

from registry import plugins
from registry.errors import ConfigError

SECTIONS = ("Args", "Attributes", "Shapes", "Range", "Raises", "Example", "Source", "Differs")
_HEADING = re.compile(rf"^({'|'.join(SECTIONS)}):(.*)$")


class Argument(NamedTuple):
    """One argument of a component's constructor."""

    name: str
    kind: str  # its annotation; the values if it is a Literal: "'batch' | 'none'"
    default: str | None  # as written in the code; None if it must be given
    meaning: str  # its description in the Args section


class ComponentDoc(NamedTuple):
    """The documentation of one component, from its file."""

    name: str  # registered: encoders/unet
    summary: str  # first sentence
    text: str  # the rest before the first section, paragraphs separated by empty lines
    arguments: tuple[Argument, ...]
    sections: dict[str, str]  # Shapes, Range, Raises, Example, Source, Differs, if present
    file: Path
    line: int  # of the class


def read_component_doc(name: str) -> ComponentDoc:
    """Read the documentation of a component without importing it.

    Args:
        name: registered name, one of :meth:`registry.roles.Role.names`.

    Raises:
        ConfigError: its file cannot be read or does not define it; or, for a plugin, two
            distributions provide it or a module that it imports is not installed.
    """
    entries = plugins.find_entry_points(name)
    if not entries:
        file = plugins.find_module_file(f"components.{name.replace('/', '.')}")
        if file is None:
            raise ConfigError(f"there is no component '{name}'.")
        return _read_class_doc(name, file, None)
    owners = " and ".join(sorted(plugins.distribution_name(entry) for entry in entries))
    if len(entries) > 1:
        raise ConfigError(f"'{name}' is provided by {owners}. Uninstall one of them.")
    try:
        module, attribute = plugins.entry_point_target(entries[0])
        file = plugins.find_module_file(module)
        if file is None:
            raise ConfigError(f"there is no module '{module}'.")
        if missing := missing_imports(file):
            raise ConfigError(f"it imports '{missing[0]}', which is not installed.")
        return _read_class_doc(name, file, attribute)
    except ConfigError as error:
        raise ConfigError(f"'{name}' of the plugin {owners} cannot be used: {error}") from error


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
    arguments = tuple(_iter_arguments(node, tree, _parse_args_section(sections.pop("Args", ""))))
    return ComponentDoc(name, summary, text, arguments, sections, file, node.lineno)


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
        lines.append(line)
    summary, _, text = "\n".join(head).strip().partition("\n\n")
    sections = {key: _dedent(lines) for key, lines in section_lines.items()}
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
    try:
        tree = _tree(Path(inspect.getfile(obj)))
    except (OSError, TypeError) as error:
        raise ConfigError(f"the docstring of {obj} cannot be read: {error}") from error
    qualname = obj.__qualname__ if isinstance(obj, type) else ""
    for node, name in iter_documented(tree, ""):
        if name == qualname:
            return ast.get_docstring(node) or ""
    raise ConfigError(f"the docstring of {obj} cannot be read: its file does not define it.")


def missing_imports(file: Path) -> list[str]:
    """Return the modules that a file imports at its top level and that are not installed."""
    imported = [
        alias.name if isinstance(node, ast.Import) else str(node.module)
        for node in _tree(file).body
        if isinstance(node, ast.Import) or (isinstance(node, ast.ImportFrom) and not node.level)
        for alias in node.names
    ]
    return [name for name in dict.fromkeys(imported) if not _is_installed(name)]


def _is_installed(module: str) -> bool:
    package = module.partition(".")[0]
    try:
        # submodules of other packages may be created at import; only ours are looked up as files
        if package in _PROJECT_PACKAGES:
            return plugins.find_module_file(module) is not None
        return find_spec(package) is not None
    except (ImportError, ValueError):
        return False


_PROJECT_PACKAGES = ("registry", "components", "zoo")


@cache
def _tree(file: Path) -> ast.Module:
    try:
        return ast.parse(file.read_text(encoding="utf-8"), file.name)
    except (OSError, SyntaxError, ValueError) as error:
        raise ConfigError(f"{file} cannot be read: {error}") from error


def _registered_names(node: ast.ClassDef) -> set[str]:
    """Return the names that a class's decorators register it under."""
    calls = [call for call in node.decorator_list if isinstance(call, ast.Call)]
    constants = (arg for call in calls for arg in call.args if isinstance(arg, ast.Constant))
    return {str(arg.value) for arg in constants}


def _dedent(lines: list[str]) -> str:
    first, *rest = lines or [""]
    indent = min((len(x) - len(x.lstrip()) for x in rest if x.strip()), default=0)
    return "\n".join([first.strip(), *(line[indent:].rstrip() for line in rest)]).strip()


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


def _iter_arguments(
    node: ast.ClassDef, tree: ast.Module, descriptions: dict[str, str]
) -> Iterator[Argument]:
    constructor = _find_constructor(node, tree)
    if constructor is None:
        return
    function, module_tree = constructor
    parameters = [*function.args.args[1:], *function.args.kwonlyargs]
    defaults: list[ast.expr | None] = [None] * (len(function.args.args) - 1)
    if function.args.defaults:
        defaults = [*defaults, *function.args.defaults][-len(defaults) :] if defaults else []
    for argument, default in zip(parameters, [*defaults, *function.args.kw_defaults]):
        annotation = (
            _format_annotation(argument.annotation, module_tree) if argument.annotation else ""
        )
        default_text = None if default is None else ast.unparse(default)
        yield Argument(argument.arg, annotation, default_text, descriptions.get(argument.arg, ""))


def _find_constructor(
    node: ast.ClassDef, tree: ast.Module
) -> tuple[ast.FunctionDef, ast.Module] | None:
    """Return ``__init__`` of a class or its nearest base class with one, and that module."""
    for child in node.body:
        if isinstance(child, ast.FunctionDef) and child.name == "__init__":
            return child, tree
    for base in node.bases:
        definition = _find_definition(base.id, tree) if isinstance(base, ast.Name) else None
        if definition is not None and isinstance(definition[0], ast.ClassDef):
            constructor = _find_constructor(definition[0], definition[1])
            if constructor is not None:
                return constructor
    return None


def _format_annotation(annotation: ast.expr, tree: ast.Module) -> str:
    """Return an annotation as text; for a ``Literal``, also a named one, its values."""
    if isinstance(annotation, ast.Name):
        definition = _find_definition(annotation.id, tree)
        if (
            definition is not None
            and isinstance(definition[0], ast.Assign)
            and _is_literal(definition[0].value)
        ):
            return _format_annotation(definition[0].value, definition[1])
    if isinstance(annotation, ast.BinOp):
        operands = (annotation.left, annotation.right)
        return " | ".join(_format_annotation(operand, tree) for operand in operands)
    if _is_literal(annotation):
        inner = annotation.slice  # type: ignore[attr-defined]
        values = inner.elts if isinstance(inner, ast.Tuple) else [inner]
        return " | ".join(ast.unparse(value) for value in values)
    return ast.unparse(annotation)


def _is_literal(node: ast.expr) -> bool:
    return isinstance(node, ast.Subscript) and ast.unparse(node.value) == "Literal"


def _find_definition(name: str, tree: ast.Module) -> tuple[ast.stmt, ast.Module] | None:
    """Return the statement that defines a name in a module, followed through our own imports."""
    for node in tree.body:
        if isinstance(node, ast.ClassDef) and node.name == name:
            return node, tree
        if isinstance(node, ast.Assign) and ast.unparse(node.targets[0]) == name:
            return node, tree
        if isinstance(node, ast.ImportFrom) and any(a.name == name for a in node.names):
            module = node.module or ""
            if module.partition(".")[0] not in _PROJECT_PACKAGES:
                return None
            file = plugins.find_module_file(module)
            return _find_definition(name, _tree(file)) if file is not None else None
    return None
