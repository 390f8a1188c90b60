"""Read a config as plain values: a Python or YAML file, or a saved ``config.json``."""

import json
from collections.abc import Iterator, Mapping, Sequence
from contextlib import contextmanager
from pathlib import Path
from typing import Any

from registry import plugins
from registry.config.edits import Edit
from registry.config.inheritance import BASE_KEY, MERGED_KEYS, ConfigFile
from registry.config.locations import SHIPPED_CONFIG_DIR, locate_config
from registry.config.runner_keys import UNSUPPORTED_KEYS, check_keys, unsupported_key_error
from registry.config.sections import SECTION_NAMES
from registry.config.syntax import YAML_SUFFIXES, read_json
from registry.config.variables import bound_names
from registry.errors import ConfigError, UnknownKeyError, did_you_mean, format_error, prefix_errors
from registry.findings import Finding, warn
from registry.image_size import is_pair, require_square
from registry.migrations.configs import migrate_config
from registry.typecheck import check_json_types, to_plain

RESOLVED_CONFIG_MESSAGE = (
    "{} is a resolved config, in which '{}' has no effect. Override it in the .py config, or "
    "override the full key (such as model.encoder.width)."
)


def describe_source(source: Path | Mapping[str, Any]) -> str:
    """Return how error messages refer to a config."""
    return str(source) if isinstance(source, Path) else "the config"


def is_resolved(source: Path | Mapping[str, Any]) -> bool:
    """Return whether a config is plain values, as runs save it, and not a file that is run."""
    return isinstance(source, Mapping) or source.suffix == ".json"


def read_config(
    source: Path | Mapping[str, Any], variables: dict[str, Any], edits: list[Edit] | None = None
) -> dict[str, Any]:
    """Read a config, overriding the top-level ``variables``; tuples become lists.

    What each of the user's files wrote is appended to ``edits``, the bases first.

    Raises:
        ConfigError: the file cannot be read or does not hold a config.
    """
    label = describe_source(source)
    if isinstance(source, Path) and source.suffix == ".json" and variables:
        raise ConfigError(RESOLVED_CONFIG_MESSAGE.format(source, next(iter(variables))))
    with _reading(label):
        if isinstance(source, Mapping):
            cfg: Any = source
        else:
            cfg = read_json(source) if is_resolved(source) else _evaluate(source, variables, edits)
    if not isinstance(cfg, Mapping):
        raise ConfigError(f"{label} is not a config: it has no sections.")
    cfg = to_plain(cfg)
    if BASE_KEY in cfg:  # reading a run must never execute a file
        raise ConfigError(f"{label}: only a .py or .yaml config can have a {BASE_KEY}.")
    with prefix_errors(label, ConfigError):
        # a program may add notes to a loaded config, such as the infinity of a best score
        notes = {key for key in cfg if "model" in cfg and _is_note(key, cfg[key])}
        check_json_types({key: value for key, value in cfg.items() if key not in notes})
    for key in SECTION_NAMES:
        expected, type_name = (list, "list") if key == "plugins" else (dict, "dict")
        if not isinstance(cfg.get(key, expected()), expected):
            subject = f"the section '{key}'" if expected is dict else f"'{key}'"
            raise ConfigError(f"{label}: {subject} must be a {type_name}, not {cfg[key]!r}.")
    normalized = json.loads(json.dumps(cfg))  # tuples become lists, as in config.json
    is_stored = isinstance(source, Path) and is_resolved(source)
    return migrate_config(normalized) if is_stored else dict(normalized)


def _is_note(key: Any, value: Any) -> bool:
    """Return whether an item is a dict but no section, which ``json`` can save, if loosely."""
    try:
        check_json_types({key: json.loads(json.dumps(value), parse_constant=str)})
    except TypeError, ValueError, RecursionError:
        return False
    return key not in MERGED_KEYS and isinstance(value, Mapping)


def read_bases(file: Path) -> dict[str, Any]:
    """Return what a Python or YAML config inherits, as its bases have it; empty without a base."""
    with _reading(str(file)):
        bases = [base.evaluate({}) for base in _parse(file).bases]
    return read_config({key: value for base in bases for key, value in base.items()}, {})


def inherited_files(file: Path) -> list[Path]:
    """Return a Python or YAML config and all files that it inherits from, the nearest first."""
    if is_resolved(file):
        return [file]
    return [config.path for config in _parse(file).walk()]


def used_variables(path: Path) -> set[str]:
    """Return the names that a file and its bases read."""
    return _parse(path).used_names()


def find_own_variables(path: Path) -> set[str]:
    """Return the names that a file and its bases assign, unless they are shipped configs."""
    files = [
        each for each in _parse(path).walk() if not each.path.is_relative_to(SHIPPED_CONFIG_DIR)
    ]
    return {name for file in files for name in file.assignments}


def unused_variables(path: Path) -> set[str]:
    """Return the names that a file and its bases assign but do not use."""
    file = _parse(path)
    return file.assigned_names() - file.used_names()


def move_custom_imports(cfg: dict[str, Any], saved_dirs: Sequence[Path] = ()) -> None:
    """Add the modules of mmengine's ``custom_imports`` to ``plugins``, in place.

    Args:
        cfg: a config.
        saved_dirs: see :func:`registry.plugins.import_local`.

    Raises:
        ConfigError: ``custom_imports`` is malformed.
    """
    if cfg.get("custom_imports") and not isinstance(cfg["custom_imports"], Mapping):
        return  # a variable like any other, of which warn_of_ignored_keys tells
    if not (imports := cfg.pop("custom_imports", None)):
        return
    check_keys(imports, ("imports", "allow_failed_imports"), "custom_imports")
    modules = imports.get("imports") or []
    modules = modules if isinstance(modules, list) else [modules]
    if imports.get("allow_failed_imports"):
        modules = [module for module in modules if plugins.try_import(module, saved_dirs)]
    known = cfg.get("plugins", [])
    cfg["plugins"] = [*known, *(module for module in modules if module not in known)]


@contextmanager
def _reading(label: str) -> Iterator[None]:
    try:
        yield
    except ConfigError:
        raise
    except (OSError, ValueError, SyntaxError, RecursionError, MemoryError) as error:
        raise ConfigError(f"{label}: {format_error(error)}") from error


def _parse(path: Path) -> ConfigFile:
    with _reading(str(path)):
        return ConfigFile.parse(locate_config(path))


def _evaluate(path: Path, variables: Mapping[str, Any], edits: list[Edit] | None) -> dict[str, Any]:
    """Run a Python or YAML config; dicts that only serve to write its sections are left out."""
    file = ConfigFile.parse(path)
    assigned = file.assigned_names()
    if variables.keys() - assigned:  # such as one that is only assigned under an if
        assigned |= {name for each in file.walk() for name in bound_names(each.tree)} - {BASE_KEY}
    for key in variables:
        if key not in assigned:
            if key in UNSUPPORTED_KEYS:
                raise unsupported_key_error(key)
            hint = did_you_mean(key, sorted(assigned))
            raise UnknownKeyError(f"--cfg-options: there is no key '{key}' in {path}.{hint}")
        if path.suffix.lower() in YAML_SUFFIXES and not file.bases and key not in MERGED_KEYS:
            raise ConfigError(RESOLVED_CONFIG_MESSAGE.format(path, key))
    cfg = _evaluate_at_size(file, variables, edits)
    if path.parent == SHIPPED_CONFIG_DIR:
        return cfg
    used = file.used_names()
    _check_unused_variables(file, cfg, used)
    helpers = {key for key in used - {*MERGED_KEYS} if isinstance(cfg.get(key), Mapping)}
    return {key: value for key, value in cfg.items() if key not in helpers}


def _evaluate_at_size(
    file: ConfigFile, variables: Mapping[str, Any], edits: list[Edit] | None
) -> dict[str, Any]:
    """Run a config; one that calculates with ``image_size`` takes a pair of equal sides only."""
    size: Any = variables.get("image_size")
    try:
        return file.evaluate(variables, edits)
    except ConfigError:
        if not is_pair(size):
            raise
    cfg = file.evaluate({**variables, "image_size": size[0]}, edits)
    require_square(size, f"{file.path} calculates with image_size, so it")
    return cfg


def _check_unused_variables(file: ConfigFile, cfg: Mapping[str, Any], used: set[str]) -> None:
    """Refuse a child's new variable that nothing reads; warn of one in a base that is a child.

    A complete config may note any value, and a recipe's variables are read by ``fit``.
    """
    for child in file.walk():
        inherited = {name for base in child.bases for name in base.assigned_names()}
        known = {*MERGED_KEYS, *UNSUPPORTED_KEYS, *inherited, "keypoint_names", "flip_pairs"}
        for key in child.assignments if inherited else ():
            is_known = key in known or key in used
            # a dict is reported as an unknown section
            if not is_known and not isinstance(cfg.get(key, {}), Mapping):
                hint = did_you_mean(key, sorted({*MERGED_KEYS, *inherited}))
                message = f"{child.path}: nothing reads the variable '{key}'.{hint}"
                if child is file:
                    raise ConfigError(message)
                warn(Finding("unused_variable", "{text}", text=message, key=key))
