"""The value of a ``KEY=VALUE`` option: mmengine's lists without quotes, and Python's literals."""

import ast
from contextlib import suppress
from typing import Any

KEYWORDS = {"true": True, "false": False, "none": None}
OPENING, CLOSING = "([{", ")]}"


def parse_value(text: str) -> Any:
    """Return the number, keyword, list or dict that a text spells; any other text is a string.

    As in mmengine, enclosing brackets always make a list. Quotes keep a text as it is.

    Example:
        >>> [parse_value(text) for text in ("(b*,c*)", "[c*]", "[bc]*", "'1,2'", "1,(2,true)")]
        [['b*', 'c*'], ['c*'], '[bc]*', '1,2', [1, [2, True]]]

    Raises:
        ValueError: the text has a comma, and brackets that do not match.
    """
    word = text.strip()
    if word.lower() in KEYWORDS:
        return KEYWORDS[word.lower()]
    items = split_at_commas(word)
    if len(items) == 1:
        if not _is_enclosed(word):
            return _parse_literal(text)
        items = split_at_commas(word[1:-1])
    return [parse_value(item) for item in (items if items[-1] else items[:-1])]


def split_at_commas(text: str) -> list[str]:
    """Split at the commas outside of brackets and quotes, and strip the parts.

    Raises:
        ValueError: the text has a comma, and brackets that do not match.
    """
    depths = _bracket_depths(text)
    if "," in text and (min(depths.values(), default=0) < 0 or depths.get(len(text))):
        raise ValueError("its brackets do not match")
    cuts = [index for index, char in enumerate(text) if char == "," and depths.get(index) == 0]
    return [text[start + 1 : end].strip() for start, end in zip([-1, *cuts], [*cuts, len(text)])]


def _bracket_depths(text: str) -> dict[int, int]:
    """Return the number of open brackets before each position outside quotes, and at the end."""
    depths, depth, index = {}, 0, 0
    while index < len(text):
        depths[index] = depth
        depth += (text[index] in OPENING) - (text[index] in CLOSING)
        index = _skip_string(text, index) + 1
    return {**depths, len(text): depth}


def _skip_string(text: str, start: int) -> int:
    """Return the position of the quote that closes one at ``start``; else ``start`` itself."""
    is_apostrophe = text[:start].rstrip()[-1:] not in f"{OPENING},:="
    if text[start] not in "'\"" or is_apostrophe:
        return start
    index = start + 1
    while index < len(text) and text[index] != text[start]:
        index += 1 + (text[index] == "\\")
    return index if index < len(text) else start


def _is_enclosed(text: str) -> bool:
    """Return whether the first character opens a list that only the last one closes."""
    if text[:1] + text[-1:] not in ("()", "[]"):
        return False
    return all(depth > 0 for index, depth in _bracket_depths(text).items() if 0 < index < len(text))


class _DictCalls(ast.NodeTransformer):
    """Turns ``dict(a=1)``, as configs write it, into a literal."""

    def visit_Call(self, node: ast.Call) -> ast.AST:
        if ast.unparse(node.func) != "dict" or node.args or not all(k.arg for k in node.keywords):
            return node
        keys = [ast.Constant(keyword.arg) for keyword in node.keywords]
        return ast.Dict([*keys], [self.visit(keyword.value) for keyword in node.keywords])


def _parse_literal(text: str) -> Any:
    with suppress(ValueError, SyntaxError, TypeError):
        value = ast.literal_eval(_DictCalls().visit(ast.parse(text.strip(), mode="eval")))
        # Python would read 1j as a complex number, and 1#a as a number with a comment
        if isinstance(value, (str, dict)) or (isinstance(value, (int, float)) and "#" not in text):
            return value
    return text
