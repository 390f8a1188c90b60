"""Make a variable keep the value that an option or a child gives it, however a file assigns it."""

import ast
from collections.abc import Mapping, Sequence
from copy import copy
from typing import Any

from registry.config.syntax import as_source

LOOPS = (ast.For, ast.While)
SCOPES = (ast.FunctionDef, ast.AsyncFunctionDef, ast.ClassDef, ast.Lambda, ast.comprehension)


def bound_names(node: ast.AST) -> set[str]:
    """Return the top-level variables that a piece of a config may assign."""
    if isinstance(node, ast.Name):
        return {node.id} if isinstance(node.ctx, ast.Store) else set()
    if isinstance(node, SCOPES):
        declarations = [each for each in ast.walk(node) if isinstance(each, ast.Global)]
        return {name for declaration in declarations for name in declaration.names}
    return {name for child in ast.iter_child_nodes(node) for name in bound_names(child)}


def pin_variables(tree: ast.Module, values: Mapping[str, Any]) -> ast.Module:
    """Return a config that sets variables again after each statement, once it has assigned them.

    That also undoes ``edges.append(...)``. A loop counts as one statement, as it might never end if
    its variable could not change.
    """
    body: list[ast.stmt] = []
    bound: set[str] = set()
    for statement in tree.body:
        bound |= bound_names(statement)
        pinned = {name: value for name, value in values.items() if name in bound}
        pins = ast.parse(as_source(pinned)).body
        body += [_pin_in_blocks(statement, pins), *pins]
    return ast.Module(body, type_ignores=[])


def _pin_in_blocks(node: Any, pins: Sequence[ast.stmt]) -> Any:
    """Return an ``if``, ``try``, ``with`` or ``match`` with the pins around each statement."""
    if isinstance(node, (*LOOPS, *SCOPES)):
        return node
    node = copy(node)
    for field in ("handlers", "cases"):
        if clauses := getattr(node, field, None):
            setattr(node, field, [_pin_in_blocks(clause, pins) for clause in clauses])
    for field in ("body", "orelse", "finalbody"):
        if statements := getattr(node, field, None):
            block = list(pins)
            for statement in statements:
                block += [_pin_in_blocks(statement, pins), *pins]
            setattr(node, field, block)
    return node
