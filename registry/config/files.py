"""Find config files by name or path, and read them: literal Python or a saved ``config.json``."""

from __future__ import annotations

import ast
import json
from collections.abc import Mapping
from functools import lru_cache
from pathlib import Path
from typing import Any

from mmengine.config import Config

from registry import plugins
from registry._compat import configs as compat
from registry._compat.tables import VARIABLES
from registry.config.options import apply_option
from registry.config.sections import SECTION_NAMES
from registry.errors import ConfigError, did_you_mean, format_error
from registry.typecheck import check_json_types

MAX_CONFIG_BYTES = 2**24
ROOT = Path(__file__).resolve().parents[2]
# zoo/configs in an installed wheel, configs in a checkout
SHIPPED_CONFIG_DIR = (
    ROOT / "zoo" / "configs" if (ROOT / "zoo" / "configs").is_dir() else ROOT / "configs"
)
RESOLVED_CONFIG_MESSAGE = (
    "{} is a resolved config, in which '{}' has no effect. Override it in the .py config, or "
    "override the full key (such as model.encoder.width)."
)


def find_config(ref: str | Path) -> Path:
    """Return the file of a shipped config's name or of a path.

    Raises:
        ConfigError: it does not exist; similar names and files are suggested.
    """
    file = locate_config(ref)
    replacement = compat.replaced_config(file)
    return replacement[0] if replacement else file


def locate_config(ref: str | Path) -> Path:
    """Return a path for :func:`read_config`; it may name a config of an earlier release."""
    path = Path(ref)
    is_name = not path.suffix and str(ref) == path.name
    file = SHIPPED_CONFIG_DIR / f"{ref}.py" if is_name else path
    if is_readable(file):
        return file
    shipped = [config.stem for config in SHIPPED_CONFIG_DIR.glob("*.py")]
    siblings = [str(config) for config in path.parent.glob("*.py")] if path.parent.is_dir() else []
    hint = did_you_mean(str(ref), [*siblings, *shipped] if is_name else siblings)
    if "Did you mean" not in hint and path.stem in shipped:
        hint = f" Did you mean the shipped config '{path.stem}'?"
    raise ConfigError(f"there is no config '{ref}'.{hint}")


def is_readable(file: Path) -> bool:
    """Return whether a config exists as a file, or as an alias from an earlier release."""
    return file.is_file() or compat.replaced_config(file) is not None


def config_name(ref: str | Path) -> str:
    """Return a config's name: the stem of its file, or the folder's name for ``config.json``.

    Example:
        >>> config_name("configs/factorized_video.py"), config_name("work_dirs/mice/config.json")
        ('factorized_video', 'mice')
    """
    path = Path(ref)
    return path.absolute().parent.name if path.suffix == ".json" else path.stem


def describe_source(source: Path | Mapping[str, Any]) -> str:
    """Return how error messages refer to a config."""
    return str(source) if isinstance(source, Path) else "the config"


def read_config(source: Path | Mapping[str, Any], variables: dict[str, Any]) -> dict[str, Any]:
    """Read a config, overriding the top-level ``variables``; tuples become lists.

    Raises:
        ConfigError: the file cannot be read or does not hold a config.
    """
    label = describe_source(source)
    if isinstance(source, Path) and (replacement := compat.replaced_config(source)):
        return _read_replacement(*replacement, variables)
    if isinstance(source, Path) and source.suffix == ".json" and variables:
        raise ConfigError(RESOLVED_CONFIG_MESSAGE.format(source, next(iter(variables))))
    try:
        if isinstance(source, Mapping):
            cfg: Any = source
        elif source.suffix == ".json":
            cfg = json.loads(_read_text(source), object_pairs_hook=_reject_duplicate_keys)
        else:
            text = _substitute_variables(source, variables)
            # shipped configs are literal, but for mmengine's {{$VARIABLE}} in an option
            is_constant = source.parent == SHIPPED_CONFIG_DIR and "{{" not in text
            with plugins.plugin_context(label):  # a config is a program: anything can fail in it
                cfg = (_execute_once if is_constant else _execute)(text)
    except ConfigError:
        raise
    except (OSError, ValueError, SyntaxError, RecursionError, MemoryError) as error:
        raise ConfigError(f"{label}: {format_error(error)}") from error
    if not isinstance(cfg, Mapping):
        raise ConfigError(f"{label} is not a config: it has no sections.")
    try:
        check_json_types(cfg)
    except ConfigError as error:
        raise ConfigError(f"{label}: {error}") from error
    for key in SECTION_NAMES:
        expected, type_name = (list, "list") if key == "plugins" else (dict, "dict")
        if not isinstance(cfg.get(key, expected()), expected):
            subject = f"the section '{key}'" if expected is dict else f"'{key}'"
            raise ConfigError(f"{label}: {subject} must be a {type_name}, not {cfg[key]!r}.")
    normalized: dict[str, Any] = json.loads(
        json.dumps(cfg)
    )  # tuples become lists, as in config.json
    return compat.translate_config(normalized)


def _execute(text: str) -> Any:
    return Config.fromstring(text, ".py").to_dict()


_execute_once = lru_cache(maxsize=512)(_execute)  # read_config returns a copy


def _read_replacement(
    file: Path, options: Mapping[str, Any], variables: dict[str, Any]
) -> dict[str, Any]:
    """Read the successor of a config of an earlier release: a file plus fixed options."""
    cfg = read_config(
        file, {key: value for key, value in options.items() if "." not in key} | variables
    )
    for key, value in options.items():
        if "." in key and key.partition(".")[0] not in variables:
            apply_option(cfg, key, value)
    return cfg


def _read_text(file: Path) -> str:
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
    """Return a JSON object as a dict.

    Raises:
        ValueError: a key occurs twice.
    """
    result = dict(pairs)
    if len(result) < len(pairs):
        keys = [key for key, _ in pairs]
        duplicate = next(key for key in keys if keys.count(key) > 1)
        raise ValueError(f"the key {duplicate!r} occurs twice in the same dict. Keep one.")
    return result


def _substitute_variables(path: Path, variables: dict[str, Any]) -> str:
    """Return a config's source code with the values of ``variables`` substituted."""
    tree = ast.parse(_read_text(path))
    assignments: dict[str, Any] = {}
    for node in tree.body:
        if isinstance(node, (ast.Assign, ast.AnnAssign, ast.AugAssign)):
            for target in node.targets if isinstance(node, ast.Assign) else [node.target]:
                if isinstance(target, ast.Name):
                    if target.id in assignments:
                        raise ConfigError(
                            f"{path}: line {node.lineno} assigns '{target.id}' a second time. "
                            "Keep one assignment."
                        )
                    assignments[target.id] = node
    has_imports = any(isinstance(node, (ast.Import, ast.ImportFrom)) for node in ast.walk(tree))
    if has_imports or "_base_" in assignments:
        raise ConfigError(
            f"{path}: a config must be self-contained. Remove its imports and _base_."
        )
    for key, value in variables.items():
        key = next((name for name in (key, *compat.old_variables(key)) if name in assignments), key)
        if key not in assignments:
            raise ConfigError(
                f"--cfg-options: there is no key '{key}' in {path}.{did_you_mean(key, assignments)}"
            )
        assignments[key].value = ast.parse(repr(value), mode="eval").body
    return ast.unparse(tree)


def unused_variables(path: Path) -> set[str]:
    """Return the names that a file assigns but does not use."""
    nodes = [node for node in ast.walk(ast.parse(_read_text(path))) if isinstance(node, ast.Name)]
    used = {node.id for node in nodes if isinstance(node.ctx, ast.Load)}
    unused = {node.id for node in nodes} - used
    return unused | {VARIABLES[name] for name in unused if name in VARIABLES}
