"""Load a config: read its file, apply options and resolve the configs that it starts from.

A config is one literal Python file. It holds top-level variables (``image_size = 64``) and the
sections ``model``, ``losses``, ``data``, ``train`` and ``evaluate``. An unknown key or a value of
the wrong type is an error that names its path. ``image_size=128`` on the command line changes every
use of that variable.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from copy import deepcopy
from pathlib import Path
from typing import Any

from registry import plugins
from registry._compat import configs as compat
from registry._compat.signatures import accepts_old_names
from registry._compat.tables import VARIABLES
from registry.config import data_override, init_from
from registry.config.files import (
    RESOLVED_CONFIG_MESSAGE,
    SHIPPED_CONFIG_DIR,
    describe_source,
    find_config,
    is_readable,
    locate_config,
    read_config,
    unused_variables,
)
from registry.config.options import apply_option, expand_key, rescale_lr_schedule
from registry.config.sections import SECTION_NAMES, validate
from registry.errors import ConfigError, did_you_mean

MAX_INIT_DEPTH = 10  # init configs that start from each other


@accepts_old_names
def load_config(
    ref: str | Path | Mapping[str, Any],
    options: Mapping[str, Any] | None = None,
    *,
    data: str | Path | None = None,
) -> dict[str, Any]:
    """Read a shipped config, a ``.py`` file or a saved ``config.json``; apply ``options`` strictly.

    Args:
        ref: name of a shipped config (``factorized_video``), path of a file (anything with a
            suffix or a slash), or a resolved config itself, as checkpoints hold it.
        options: dotted key -> value, as from ``--cfg-options``. An undotted key (``image_size``)
            overrides a top-level variable, and so every use of it. A dict replaces a component.
            ``train.iterations`` alone also rescales ``train.lr_factors``.
            An argument that a dataset lacks is passed to its ``frame_dataset`` if that has it:
            ``data.train.root`` works for clips of frames as it does for frames.
        data: another config, by name or path, whose data this method should use; see
            registry/config/data_override.py.

    Returns:
        The resolved config: plain dicts, lists and numbers. ``origins`` holds the resolved init
        configs (those that ``train.init`` names) by name; :mod:`registry.config.init_from` says
        which options apply to them.

    Raises:
        ConfigError: the config does not exist, or a key is unknown or left over from another
            ``type``.
    """
    data_file = None if data is None else locate_config(data)
    source: Any = ref
    if not isinstance(ref, Mapping):
        source = locate_config(ref)
    elif data_file is None and (variables := [key for key in options or {} if "." not in key]):
        raise ConfigError(RESOLVED_CONFIG_MESSAGE.format("this", variables[0]))
    files = [file for file in (source, data_file) if isinstance(file, Path)]
    saved_dirs = [file.absolute().parent for file in files if file.suffix == ".json"]
    return compat.with_old_variables(
        _resolve_config(source, dict(options or {}), data_file, saved_dirs)
    )


def _resolve_config(
    source: Path | Mapping[str, Any],
    options: Mapping[str, Any],
    data: Path | None,
    saved_dirs: Sequence[Path],
    chain: tuple[str, ...] = (),
) -> dict[str, Any]:
    """Return a config with its options applied and its init configs resolved.

    Args:
        source: a config file, or a resolved config.
        options, data: see :func:`load_config`.
        saved_dirs: folders of saved configs, from which no plugin is imported.
        chain: names of the init configs that led here; empty for the requested config.
    """
    options = _translate_variables(options, source, data)
    cfg = _read_with_data(data, source, options, bool(chain))
    folder = source.parent if isinstance(source, Path) and source.suffix == ".py" else None
    embedded = cfg.pop("origins", {}) if folder is None else {}
    plugins.import_local(cfg.get("plugins", ()), saved_dirs)
    original_train = deepcopy(cfg.get("train"))
    cfg, options = _apply_options(cfg, options)
    _require_overridden_datasets(cfg, options)
    validate(cfg, describe_source(source))
    overrides_schedule = any(key.startswith("train.lr_factors") for key in options)
    if "train.iterations" in options and not overrides_schedule:
        rescale_lr_schedule(cfg["train"], original_train)

    init_sources: dict[str, Any] = {
        name: _find_init_config(name, folder) if folder else embedded.get(name)
        for name in init_from.init_config_names(cfg)
    }
    _check_init_options(options, init_sources)
    init_configs = {}
    for name, init_source in init_sources.items():
        if name in chain or len(chain) >= MAX_INIT_DEPTH:
            raise ConfigError(f"train.init: {' -> '.join((*chain, name))} never ends.")
        if init_source is None:
            continue  # already trained: its run folder is enough
        if not isinstance(init_source, (Path, Mapping)):
            raise ConfigError(f"origins.{name} must be a config, not {init_source!r}.")
        original = _read_with_data(data, source, {}, bool(chain))
        init_original = _read_with_data(data, init_source, {}, True)
        shared = init_from.shared_options(options, original, name, init_original)
        try:
            init_cfg = _resolve_config(init_source, shared, data, saved_dirs, (*chain, name))
        except ConfigError as error:
            raise ConfigError(f"train.init: {name}, which is trained first: {error}") from error
        if options:
            init_from.check_consistent_options(original, cfg, name, init_original, init_cfg)
        init_configs[name] = init_cfg
    return {**cfg, "origins": init_configs} if init_configs else cfg


def _apply_options(
    cfg: dict[str, Any], options: Mapping[str, Any]
) -> tuple[dict[str, Any], dict[str, Any]]:
    """Apply the dotted options in order; return the config and all options under full keys."""
    expanded = {expand_key(cfg, key): value for key, value in options.items()}
    applied = {}
    for key, value in expanded.items():
        if "." in key and not key.startswith(init_from.OPTION_PREFIX):
            key = compat.translate_key(cfg, key)  # an earlier option may have changed a type
            apply_option(cfg, key, value)
            cfg = compat.translate_config(cfg)
        applied[key] = value
    return cfg, applied


def _check_init_options(options: Mapping[str, Any], init_sources: Mapping[str, Any]) -> None:
    """Refuse options of the form ``origins.NAME.KEY`` that would have no effect."""
    for option in options:
        if not option.startswith(init_from.OPTION_PREFIX):
            continue
        target = option.removeprefix(init_from.OPTION_PREFIX)
        name = next((name for name in init_sources if target.startswith(f"{name}.")), None)
        if name is None:
            hint = did_you_mean(target.partition(".")[0], init_sources)
            raise ConfigError(
                f"--cfg-options: '{option}' must have the form origins.NAME.KEY, where NAME is a "
                f"config that train.init names.{hint or ' It names none.'}"
            )
        if init_sources[name] is None:
            raise ConfigError(
                f"--cfg-options: '{option}' has no effect: there is no config '{name}', so its "
                "trained weights are used as they are. Remove the option."
            )
        key = target.removeprefix(f"{name}.")
        if "." not in key and isinstance(init_sources[name], Mapping):
            raise ConfigError(RESOLVED_CONFIG_MESSAGE.format(f"origins.{name}", key))


def _translate_variables(
    options: Mapping[str, Any], source: Path | Mapping[str, Any], data: Path | None
) -> Mapping[str, Any]:
    """Return the options with the current names of top-level variables."""
    if VARIABLES.keys().isdisjoint(options):
        return options
    assigned = {key for file in (source, data) if file is not None for key in read_config(file, {})}
    renames = {old: new for old, new in VARIABLES.items() if old not in assigned}
    for old, new in renames.items():
        if old in options and new in options:
            raise ConfigError(
                f"--cfg-options: '{old}' is the former name of '{new}'. Give only '{new}'."
            )
    return {renames.get(key, key): value for key, value in options.items()}


def _find_init_config(name: str, folder: Path) -> Path | None:
    """Return the file of a ``train.init`` config: in ``folder``, otherwise a shipped one."""
    files = (folder / f"{name}.py", SHIPPED_CONFIG_DIR / f"{name}.py")
    return next((file for file in files if is_readable(file)), None)


def _require_overridden_datasets(cfg: dict[str, Any], options: Mapping[str, Any]) -> None:
    """Make an optional dataset required if an option overrides one of its keys."""
    optional = cfg.get("data", {}).get("optional")
    if isinstance(optional, list):
        names = [key.split(".")[1] for key in options if key.startswith("data.")]
        overridden = [name for name in names if name in ("fit", "test")]  # others stay an error
        cfg["data"]["optional"] = [name for name in optional if name not in overridden]


def _read_with_data(
    data: Path | None,
    source: Path | Mapping[str, Any],
    options: Mapping[str, Any],
    is_init_config: bool,
) -> dict[str, Any]:
    """Read a config with its top-level variables overridden, and the data of ``data``.

    Raises:
        ConfigError: a file cannot be read or has the wrong structure.
    """
    variables = {key: value for key, value in options.items() if "." not in key}
    if data is None:
        return read_config(source, variables)
    method_cfg, data_cfg = read_config(source, {}), read_config(data, {})
    unused = unused_variables(find_config(data)) if data.suffix == ".py" else set()
    data_override.check_data_file(data_cfg, SECTION_NAMES, unused, str(data))
    cfg = read_config(
        source, {k: v for k, v in variables.items() if k in method_cfg or k not in data_cfg}
    )
    if data.suffix == ".py":  # in a saved config, top-level variables have no effect
        shared = {key: cfg[key] for key in data_cfg if isinstance(cfg.get(key), (int, float))}
        data_only = {
            key: value
            for key, value in variables.items()
            if key in data_cfg and key not in method_cfg
        }
        data_cfg = read_config(data, data_only | shared)
    merged = data_override.replace_data(cfg, data_cfg, is_init_config=is_init_config)
    sections: dict[str, Any] = {
        key: variables[key] for key in ("data", "evaluate") if key in variables
    }
    return merged | compat.translate_config(sections)
