"""Read the text files of users: UTF-8 or UTF-16, as plain text, JSON, XML or YAML."""

import contextlib
import json
import os
import re
from collections.abc import Callable, Iterable, Iterator
from pathlib import Path
from typing import Any
from xml.etree import ElementTree

import yaml

from components.data.formats.limits import (
    MAX_YAML_BYTES,
    LimitError,
    check_file_size,
    check_limit,
)

JSON_SUFFIXES = (".json", ".jsonl", ".ndjson")
_NOT_BLANK = re.compile(r"\S")


class EncodingError(ValueError):
    """A file is neither UTF-8 nor UTF-16."""


class UnparsableFileError(ValueError):
    """A file is empty, cut or damaged, as opposed to whole but of another layout."""


def read_text(path: str | os.PathLike[str]) -> str:
    """Return the text of a file, decoded by `decode_text`.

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
    text, decoder = read_text(path), json.JSONDecoder()
    values = []
    end = 0
    while start := _NOT_BLANK.search(text, end):
        try:
            value, end = decoder.raw_decode(text, start.start())
        except (ValueError, RecursionError) as error:
            raise UnparsableFileError(
                f"'{path}' is not valid JSON ({error}). Correct it, or save it again."
            ) from error
        values.append(value)
    return values


def read_xml(path: str | os.PathLike[str]) -> ElementTree.Element:
    """Return the root of an XML file.

    Raises:
        FileNotFoundError, ValueError: as `read_text`, or the file is not valid XML.
    """
    text = read_text(path)
    if "<!ENTITY" in text:  # they can expand without bound
        raise ValueError(f"'{path}' defines entities. Export the annotations again without them.")
    try:
        return ElementTree.fromstring(text)
    except ElementTree.ParseError as error:
        raise ValueError(f"'{path}' is not valid XML ({error}). Export it again.") from error


@contextlib.contextmanager
def explain_errors(path: str | os.PathLike[str], kind: str, advice: str) -> Iterator[None]:
    """Turn what a block raises for a file of another layout into a ValueError that names it."""
    try:
        yield
    except RecursionError:
        raise LimitError(f"'{path}' is nested too deeply. Is it the right file?") from None
    except (json.JSONDecodeError, LookupError, TypeError, AttributeError, OverflowError) as error:
        raise ValueError(
            f"'{path}' is not {kind} ({type(error).__name__}: {error}). {advice}"
        ) from error
    except ValueError as error:
        if f"'{path}'" in str(error):
            raise
        raise ValueError(f"'{path}': {error}") from error


def stream_lines(path: str | os.PathLike[str]) -> tuple[Callable[[], Iterator[str]], int] | None:
    """Return a function that reads the lines of a UTF-8 file one by one, and their number.

    It is None for a file in another encoding, which `read_text` must decode as a whole.
    """
    with Path(path).open("rb") as file:
        encoding, errors = _find_codec(file.read(4))

    def iter_lines() -> Iterator[str]:
        with Path(path).open(encoding=encoding, errors=errors, newline="") as text:
            yield from text

    try:
        return (iter_lines, sum(1 for _ in iter_lines())) if "utf-8" in encoding else None
    except UnicodeDecodeError:
        return None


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
    text = read_text(path).replace("\xa0", " ") if is_typed else read_text(path)
    try:
        with explain_errors(path, "valid YAML", "Correct it."):
            return yaml.load(text, _UniqueKeyLoader if is_typed else yaml.BaseLoader)
    except yaml.YAMLError as error:
        reason = " ".join(str(error).replace('in "<unicode string>", ', "in ").split())
        hint = " Use spaces in place of tabs." if "'\\t'" in reason else " Check its indentation."
        raise ValueError(f"'{path}' is not valid YAML: {reason}{hint}") from error


def decode_text(data: bytes, path: str | os.PathLike[str]) -> str:
    """Decode the content of the file `path`, which may be empty, from UTF-8 or UTF-16.

    Code pages are refused: their bytes do not tell them apart, and a wrong guess garbles names.

    Raises:
        ValueError: the file is binary; EncodingError if it is in another encoding.
    """
    encoding, errors = _find_codec(data)
    if Path(path).suffix.lower() == ".zip":
        raise ValueError(f"'{path}' is an archive. Unzip it, and pass its folder.")
    if data.startswith(b"PK\3\4") or ("utf-8" in encoding and b"\0" in data):
        raise ValueError(f"'{path}' is not a text file. Save a spreadsheet as 'CSV UTF-8'.")
    try:
        text = data.decode(encoding, errors)
    except UnicodeDecodeError as error:
        line = data.count(b"\n", 0, error.start) + 1
        raise EncodingError(
            f"'{path}', line {line}: the text is neither UTF-8 nor UTF-16. Save it as UTF-8 "
            "('CSV UTF-8' in Excel)."
        ) from None
    return text.lstrip("\ufeff").removesuffix("\x1a")  # Ctrl-Z ends files joined by `copy`


def _find_codec(start: bytes) -> tuple[str, str]:
    """Return the encoding of a file that begins so, and its error handler; see `mark_raw_names`."""
    encoding = json.detect_encoding(start)
    return encoding, "surrogateescape" if encoding == "utf-8-sig" else "strict"


def mark_raw_names(names: Iterable[str]) -> str:
    """Return what a table of file names must begin with: a byte order mark if one is not UTF-8.

    Such a name is written byte for byte, and is read back so only after that mark. Without it, the
    table would look like one in a Windows code page.
    """
    has_raw_bytes = any(re.search("[\udc80-\udcff]", portable_name(name)) for name in names)
    return "\ufeff" if has_raw_bytes else ""


def native_name(name: str) -> str:
    """Convert a file name read from a text file to the form that `os` uses in this locale."""
    return os.fsdecode(name.encode("utf-8", "surrogateescape"))


def local_name(name: str) -> str:
    """Return the `native_name` of a path from any operating system, with forward slashes."""
    return native_name(name.replace("\\", "/"))


def portable_name(name: str) -> str:
    """Convert a file name from `os` to the form for UTF-8 files, whatever the locale."""
    return name.encode("utf-8", "surrogateescape").decode("utf-8", "surrogateescape")
