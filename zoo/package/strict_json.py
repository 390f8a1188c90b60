"""Strict JSON for untrusted files: bounded reading, parsing, schema validation and writing.

Not pydantic, whose import and schemas would treble the time of ``zoo.list()``, and whose parser
keeps the last of two equal keys.
"""

import json
import math
import os
import re
import stat
from collections.abc import Callable
from pathlib import Path
from typing import Any, NamedTuple

from zoo.errors import IntegrityError

MAX_JSON_BYTES = 1 << 20  # bytes
MAX_DEPTH = 32
# leaves of a schema, see validate_schema
TEXT, NUMBER, NULL = str, (int, float), type(None)


class Rule(NamedTuple):
    """A part of a schema whose values must also pass a test; ``wanted`` says which ones do."""

    schema: Any
    test: Callable[[Any], Any]
    wanted: str


def one_of(*choices: Any) -> Rule:
    """Return the rule for a choice."""
    wanted = f"one of {', '.join(choices)}" if len(choices) > 1 else repr(choices[0])
    return Rule(object, choices.__contains__, wanted)


def within(low: int, high: int) -> Rule:
    """Return the rule for an integer between two limits, which are included."""
    return Rule(int, lambda value: low <= value <= high, f"in {low} ... {high}")


def matching(pattern: str, wanted: str) -> Rule:
    """Return the rule for a text that a regular expression matches as a whole."""
    return Rule(TEXT, lambda text: re.fullmatch(pattern, text, re.ASCII), wanted)


def read_small_file(file: Path, where: str, *, inside: Path | None = None) -> bytes:
    """Read a regular file of at most 1 MiB from an untrusted folder.

    Args:
        file: the file to read.
        where: prefix of error messages.
        inside: if given, the file must resolve to a path in this folder.

    Raises:
        OSError: it does not exist, or cannot be read.
        IntegrityError: it is not a regular file (a pipe would block, a device may never end),
            links out of ``inside``, or is too large.
    """
    where = f"{where}: {file.name}"
    if inside is not None and not file.resolve().is_relative_to(inside.resolve()):
        raise IntegrityError(f"{where} is a link that leads out of {inside}.")
    # O_NONBLOCK: opening a pipe must not block. O_BINARY: no newline translation on Windows.
    flags = os.O_RDONLY | getattr(os, "O_NONBLOCK", 0) | getattr(os, "O_BINARY", 0)
    with open(file, "rb", opener=lambda path, _: os.open(path, flags)) as stream:
        if not stat.S_ISREG(os.fstat(stream.fileno()).st_mode):
            raise IntegrityError(f"{where} is not a plain file.")
        data = stream.read(MAX_JSON_BYTES + 1)
    if len(data) > MAX_JSON_BYTES:
        raise IntegrityError(f"{where} is larger than {MAX_JSON_BYTES} bytes.")
    return data


def read_json(file: Path, where: str, *, inside: Path | None = None) -> Any:
    """Read a JSON file strictly; see :func:`read_small_file` and :func:`parse_json`."""
    return parse_json(read_small_file(file, where, inside=inside), f"{where}: {file.name}")


def parse_json(data: bytes, where: str) -> Any:
    """Parse strict JSON: no NaN, no duplicate keys, bounded depth and size.

    Raises:
        IntegrityError: it is not strict JSON.
    """

    def parse_float(text: str) -> float:
        if not math.isfinite(float(text)):
            raise ValueError(f"{text} is not a finite number")
        return float(text)

    def parse_int(text: str) -> int:
        if len(text) > 300:  # roughly the range of a float
            raise ValueError(f"{text[:20]}... is too large")
        return int(text)

    def reject_duplicates(pairs: list[tuple[str, Any]]) -> dict[str, Any]:
        result: dict[str, Any] = {}
        for key, value in pairs:
            if key in result:
                raise ValueError(f"the key {key!r} is repeated")
            result[key] = value
        return result

    if len(data) > MAX_JSON_BYTES:
        raise IntegrityError(f"{where} is larger than {MAX_JSON_BYTES} bytes.")
    hooks: Any = {"parse_constant": parse_float, "parse_float": parse_float, "parse_int": parse_int}
    hooks["object_pairs_hook"] = reject_duplicates
    try:
        value = json.loads(data.decode("utf-8"), **hooks)
        if _nesting_depth(value) > MAX_DEPTH:
            raise ValueError(f"nested deeper than {MAX_DEPTH}")
    except (ValueError, RecursionError) as error:
        reason = "nested too deeply" if isinstance(error, RecursionError) else error
        raise IntegrityError(f"{where} is not valid JSON: {reason}.") from None
    return value


def _nesting_depth(value: Any) -> int:
    depth, level = 0, [value]
    while level:
        depth += 1
        dicts = (child for node in level if isinstance(node, dict) for child in node.values())
        lists = (child for node in level if isinstance(node, list) for child in node)
        level = [*dicts, *lists]
    return depth


def validate_schema(value: Any, schema: Any, where: str) -> None:
    """Check a parsed JSON value against a schema.

    A type or a tuple of types matches their instances, and ``[s]`` a list whose items match ``s``.
    A dict matches an object with exactly its keys: ``"key?"`` is optional, and ``"*"`` stands for
    any key. ``([s], NULL)`` is a list or null. A `Rule` also tests the value.

    Raises:
        IntegrityError: it does not conform; the message names the first mismatch.
    """
    if isinstance(schema, Rule):
        validate_schema(value, schema.schema, where)
        if not schema.test(value):
            raise IntegrityError(f"{where} must be {schema.wanted}, not {value!r:.60}.")
        return
    if isinstance(schema, tuple) and isinstance(schema[0], list):
        schema = object if value is None else schema[0]
    if isinstance(schema, dict):
        if not isinstance(value, dict):
            raise IntegrityError(f"{where} must be an object.")
        keys = {key.rstrip("?"): key for key in schema}
        if "*" not in schema:
            for key in value:
                if key not in keys:
                    raise IntegrityError(f"{where}: unknown key {key!r}.")
            for key, schema_key in keys.items():
                if key not in value and not schema_key.endswith("?"):
                    raise IntegrityError(f"{where}: {key!r} is missing.")
        for key, item in value.items():
            validate_schema(item, schema[keys.get(key, "*")], f"{where}: {key}")
    elif isinstance(schema, list):
        if not isinstance(value, list):
            raise IntegrityError(f"{where} must be a list.")
        for i, item in enumerate(value):
            validate_schema(item, schema[0], f"{where}[{i}]")
    else:
        types = schema if isinstance(schema, tuple) else (schema,)
        # in Python a bool is an int
        if not isinstance(value, types) or (
            isinstance(value, bool) and bool not in types and object not in types
        ):
            expected = " or ".join(cls.__name__ for cls in types)
            raise IntegrityError(f"{where} must be {expected}, not {str(value)[:60]!r}.")


def canonical_json(value: Any) -> bytes:
    """Return a JSON value in canonical form: sorted keys, no spaces."""
    text = json.dumps(value, sort_keys=True, separators=(",", ":"), allow_nan=False)
    return text.encode()


def pretty_json(value: Any) -> bytes:
    """Return JSON for people, ending with a newline.

    Raises:
        ValueError: it contains NaN or infinity.
    """
    return (json.dumps(value, indent=2, allow_nan=False, ensure_ascii=False) + "\n").encode()
