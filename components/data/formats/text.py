"""Decode annotation files in the encodings that editors and spreadsheets save them in."""

from __future__ import annotations

import codecs
import json
import os
import re
from collections.abc import Callable, Iterator
from pathlib import Path
from typing import Any

import yaml

from components.data.formats.limits import (
    MAX_DEPTH,
    MAX_YAML_BYTES,
    check_file_size,
    check_json_depth,
    check_limit,
)
from registry.findings import Finding, warn

JSON_SUFFIXES = (".json", ".jsonl", ".ndjson")
_NOT_BLANK = re.compile(r"\S")
_BYTE_ORDER_MARKS = (
    (codecs.BOM_UTF32_LE, "utf-32"),  # begins with the mark of UTF-16, so it comes first
    (codecs.BOM_UTF32_BE, "utf-32"),
    (codecs.BOM_UTF16_LE, "utf-16"),
    (codecs.BOM_UTF16_BE, "utf-16"),
)
# What other code pages look like when decoded as Windows-1252: rare symbols, a run of accented
# letters (Cyrillic, Greek, CJK), or an accented capital inside a word (Mac Roman).
_MOJIBAKE = re.compile(
    r"[^\x00-\x7fÀ-ÿŒœŠšŽž°µ²€–—‘’“”\xa0]|[À-ÿ]{3}|(?<![A-Za-z])[À-ÿ]{2}(?![A-Za-z])"  # noqa: RUF001
    r"|(?<=[a-z])[À-ÖØ-ÞŒŠŽ]|(?<=[A-Z])[À-ÖØ-ÞŒŠŽ](?=[a-z])|(?<=[a-z])[‘“”–—](?=[a-z])"  # noqa: RUF001
)


class EncodingError(ValueError):
    """A file is in a code page that cannot be identified."""


class UnparsableFileError(ValueError):
    """A file is empty, cut or damaged, as opposed to whole but of another layout."""


def read_text(path: str | os.PathLike[str]) -> str:
    """Return the text of a file in UTF-8, UTF-16, UTF-32 or Windows-1252.

    After a UTF-8 byte order mark, invalid bytes are kept as surrogates, as in file names.

    Raises:
        FileNotFoundError: the file does not exist.
        ValueError: the file is empty, too large, binary or in another encoding.
    """
    path = Path(path)
    if not path.is_file():
        raise FileNotFoundError(f"no file '{path}'. Check the path.")
    check_file_size(path)
    text = decode_text(path.read_bytes(), path)
    if not text or text.isspace():
        raise UnparsableFileError(f"'{path}' is empty. Copy or download it again.")
    return text


def read_json_values(path: str | os.PathLike[str]) -> list[Any]:
    """Return the values of a JSON file: one, or several if a script has appended them.

    Raises:
        FileNotFoundError, ValueError: as `read_text`, or the file is not valid JSON.
    """
    text = read_text(path)
    check_json_depth(path, text)
    decoder = json.JSONDecoder()
    values = []
    end = 0
    while start := _NOT_BLANK.search(text, end):
        try:
            value, end = decoder.raw_decode(text, start.start())
        except ValueError as error:
            raise UnparsableFileError(
                f"'{path}' is not valid JSON ({error}). Correct it, or save it again."
            ) from error
        values.append(value)
    return values


def stream_lines(path: str | os.PathLike[str]) -> tuple[Callable[[], Iterator[str]], int] | None:
    """Return a function that reads the lines of a UTF-8 file one by one, and their number.

    It is None for a file in another encoding, which `read_text` must decode as a whole.
    """
    with Path(path).open("rb") as file:
        errors = "surrogateescape" if file.read(3) == codecs.BOM_UTF8 else "strict"
        decoder, feeds, returns = codecs.getincrementaldecoder("utf-8")(errors), 0, 0
        file.seek(0)
        while chunk := file.read(1 << 20):
            feeds, returns = feeds + chunk.count(b"\n"), returns + chunk.count(b"\r")
            try:
                if "\0" in decoder.decode(chunk):
                    return None
            except UnicodeDecodeError:
                return None

    def iter_lines() -> Iterator[str]:
        with Path(path).open(encoding="utf-8-sig", errors="surrogateescape", newline="") as text:
            yield from text

    return iter_lines, max(feeds, returns)


class _UniqueKeyLoader(yaml.BaseLoader):  # type: ignore[misc]
    """Refuses a repeated key, of which PyYAML would silently keep the last value."""

    def construct_mapping(self, node: Any, deep: bool = False) -> Any:
        seen = set()
        for key, _ in node.value:
            if (name := str(key.value).lower()) in seen:
                problem = f"the key {name[:40]!r} is repeated; each item of a list begins with '- '"
                raise yaml.MarkedYAMLError(problem=problem, problem_mark=key.start_mark)
            seen.add(name)
        return super().construct_mapping(node, deep)


def read_yaml(path: str | os.PathLike[str], *, is_typed: bool = False) -> Any:
    """Load YAML with every scalar as a string, so that names such as ``no`` or ``01`` are kept.

    In a file that ``is_typed`` by a person, a no-break space is a space, and no key may repeat.

    Raises:
        FileNotFoundError: the file does not exist.
        ValueError: it is not valid YAML, or exceeds a size limit.
    """
    check_limit(path, Path(path).stat().st_size, MAX_YAML_BYTES, "bytes")
    text, depth = read_text(path), 0
    text = text.replace("\xa0", " ") if is_typed else text
    try:
        for event in yaml.parse(text, yaml.BaseLoader):
            depth += isinstance(event, yaml.CollectionStartEvent)
            depth -= isinstance(event, yaml.CollectionEndEvent)
            check_limit(path, depth, MAX_DEPTH, "levels of nesting")
        return yaml.load(text, _UniqueKeyLoader if is_typed else yaml.BaseLoader)
    except yaml.YAMLError as error:
        reason = " ".join(str(error).split())
        hint = " Use spaces in place of tabs." if "'\\t'" in reason else ""
        raise ValueError(f"'{path}' is not valid YAML: {reason}{hint}") from error


def decode_text(data: bytes, path: str | os.PathLike[str]) -> str:
    """Decode the content of the file `path` as `read_text` does; it may be empty."""
    encoding = next((name for mark, name in _BYTE_ORDER_MARKS if data.startswith(mark)), None)
    if encoding is None and data[:2].count(0) == 1:  # UTF-16 without a mark
        encoding = "utf-16-le" if data[0] else "utf-16-be"
    if encoding:
        try:
            text = data.decode(encoding)
        except UnicodeDecodeError as error:
            raise ValueError(
                f"'{path}' is not valid {encoding.upper()} at byte {error.start}. Save it as UTF-8."
            ) from error
    elif Path(path).suffix.lower() == ".zip":
        raise ValueError(f"'{path}' is an archive. Unzip it, and pass its folder.")
    elif b"\0" in data or data.startswith(b"PK\3\4"):
        raise ValueError(f"'{path}' is not a text file. Save a spreadsheet as 'CSV UTF-8'.")
    elif data.startswith(codecs.BOM_UTF8):
        text = data.decode("utf-8-sig", "surrogateescape")
    else:
        try:
            text = data.decode("utf-8")
        except UnicodeDecodeError:
            text = _decode_windows_1252(data, path)
    return text.lstrip("\ufeff").removesuffix("\x1a")  # Ctrl-Z ends files joined by `copy`


def _decode_windows_1252(data: bytes, path: str | os.PathLike[str]) -> str:
    text = data.decode("cp1252", "replace")
    runs = re.finditer(r"[^\x00-\x7f]+", text)  # much faster than searching all of the text
    suspects = (_MOJIBAKE.search(text, run.start(), run.end() + 1) for run in runs)
    if match := next(filter(None, suspects), None):
        line = text.count("\n", 0, match.start()) + 1
        column = match.start() - text.rfind("\n", 0, match.start())
        raise EncodingError(
            f"'{path}', line {line}, character {column}: the text is neither UTF-8 nor Western "
            "Windows-1252, and its encoding is not stated. Save it as UTF-8 ('CSV UTF-8' in Excel)."
        )
    message = "'{path}' is not UTF-8; read as Windows-1252. If names look wrong, save it as UTF-8."
    warn(Finding("text_not_utf8", message, path=path), stacklevel=2)
    return text


def native_name(name: str) -> str:
    """Convert a file name read from a text file to the form that `os` uses in this locale."""
    return os.fsdecode(name.encode("utf-8", "surrogateescape"))


def local_name(name: str) -> str:
    """Return the `native_name` of a path from any operating system, with forward slashes."""
    return native_name(name.replace("\\", "/"))


def portable_name(name: str) -> str:
    """Convert a file name from `os` to the form for UTF-8 files, whatever the locale."""
    return name.encode("utf-8", "surrogateescape").decode("utf-8", "surrogateescape")
