"""The text of a config file: Python and YAML as a syntax tree, and JSON as plain values."""

import ast
import json
import re
from collections.abc import Mapping
from functools import lru_cache
from pathlib import Path
from typing import Any

import yaml  # type: ignore[import-untyped, unused-ignore]

from registry.config.locations import SHIPPED_CONFIG_DIR
from registry.errors import ConfigError
from registry.typecheck import check_json_types

MAX_CONFIG_BYTES = 2**24
YAML_SUFFIXES = (".yaml", ".yml")
Assignment = ast.Assign | ast.AnnAssign | ast.AugAssign
_parse_shipped = lru_cache(maxsize=512)(ast.parse)  # one load reads each base several times


class _YamlLoader(yaml.SafeLoader):  # type: ignore[misc]
    """Reads plain data only, where mmengine's loader would run the code that a tag names."""

    def construct_mapping(self, node: Any, deep: bool = False) -> Any:
        _reject_duplicate_keys([(str(key.value), None) for key, _ in node.value])
        return super().construct_mapping(node, deep)


# Config.dump writes tuples like this.
_YamlLoader.add_constructor("tag:yaml.org,2002:python/tuple", yaml.SafeLoader.construct_yaml_seq)
# PyYAML reads 1e-3 as a string.
_YamlLoader.add_implicit_resolver(
    "tag:yaml.org,2002:float", re.compile(r"^[-+]?\d+(\.\d*)?[eE][-+]?\d+$"), list("-+0123456789")
)


def read_json(file: Path) -> Any:
    """Return the content of a JSON file; raise ValueError if a dict has a key twice."""
    return json.loads(read_text(file), object_pairs_hook=_reject_duplicate_keys)


def parse_config(file: Path) -> ast.Module:
    """Return the statements of a Python config, or those that assign the keys of a YAML config.

    The tree may be shared between calls, so it must not be changed.

    Raises:
        ConfigError, OSError, SyntaxError, ValueError: the file cannot be read.
    """
    text = read_text(file)
    # mmengine would insert the name of the temporary copy that it is given
    for name, value in (
        ("fileDirname", file.absolute().parent.as_posix()),
        ("fileBasename", file.name),
        ("fileBasenameNoExtension", file.stem),
        ("fileExtname", file.suffix),
    ):
        text = value.join(re.split(rf"\{{\{{\s*{name}\s*\}}\}}", text))
    if file.suffix.lower() not in YAML_SUFFIXES:
        return _parse_shipped(text) if file.parent == SHIPPED_CONFIG_DIR else ast.parse(text)
    try:
        values = yaml.load(text, _YamlLoader)
    except yaml.YAMLError as error:
        raise ValueError(" ".join(str(error).split())) from error
    if not isinstance(values, Mapping):
        raise ConfigError(f"{file} is not a config: it has no sections.")
    if not all(str(key).isidentifier() for key in values):
        raise ValueError("each top-level key must be a name, such as image_size or model")
    check_json_types(values)
    return ast.parse(as_source(values))


def as_source(values: Mapping[str, Any]) -> str:
    """Return Python that assigns these plain values."""
    return "".join(f"{key} = {value!r}\n" for key, value in values.items())


def find_assignments(tree: ast.Module, file: Path) -> dict[str, Assignment]:
    """Return the top-level assignment of each variable.

    Raises:
        ConfigError: a variable is assigned twice, so that an option could not override it.
    """
    assignments: dict[str, Assignment] = {}
    for node in tree.body:
        if isinstance(node, Assignment):
            for target in node.targets if isinstance(node, ast.Assign) else [node.target]:
                if isinstance(target, ast.Name):
                    if target.id in assignments:
                        raise ConfigError(
                            f"{file}: line {node.lineno} assigns '{target.id}' a second time. "
                            "Keep one assignment."
                        )
                    assignments[target.id] = node
    return assignments


def find_used_names(tree: ast.Module) -> set[str]:
    """Return the variables that a config reads, including those of its ``_base_``."""
    names = (node for node in ast.walk(tree) if isinstance(node, ast.Name))
    used = {node.id for node in names if isinstance(node.ctx, ast.Load)}
    return used | set(re.findall(r"_base_(?:\.|\[')(\w+)", ast.unparse(tree)))


def find_copied_keys(tree: ast.Module) -> set[str]:
    """Return the dotted keys that a config reads from its ``_base_``, such as ``model.encoder``."""
    text = re.sub(r"\['(\w+)'\]", r".\1", ast.unparse(tree))
    return {key.removesuffix(".copy") for key in re.findall(r"_base_\.([\w.]+)", text)}


def read_text(file: Path) -> str:
    """Return the text of a config.

    Raises:
        OSError: it cannot be read.
        ConfigError: it is not UTF-8, or too large.
    """
    with file.open("rb") as stream:
        content = stream.read(MAX_CONFIG_BYTES + 1)
    if len(content) > MAX_CONFIG_BYTES or b"\0" in content:
        raise ConfigError(f"{file} is not a config, but a binary or very large file.")
    try:
        return content.decode("utf-8-sig")
    except UnicodeDecodeError as error:
        line = content[: error.start].count(b"\n") + 1
        raise ConfigError(f"{file}: line {line} is not UTF-8. Save the file as UTF-8.") from None


def _reject_duplicate_keys(pairs: list[tuple[str, Any]]) -> dict[str, Any]:
    """Return the items of a JSON object as a dict.

    Raises:
        ValueError: a key occurs twice.
    """
    result = dict(pairs)
    if len(result) < len(pairs):
        keys = [key for key, _ in pairs]
        duplicate = next(key for key in keys if keys.count(key) > 1)
        raise ValueError(f"the key {duplicate!r} occurs twice in the same dict. Keep one.")
    return result
