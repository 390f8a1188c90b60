"""Load a config: read its file and apply options.

A config is a Python or YAML file, which may inherit from others. It holds top-level variables
(``image_size = 64``) and the sections ``model``, ``losses``, ``data``, ``train`` and ``evaluate``.
An unknown key or a value of the wrong type is an error that names its path. ``image_size=128`` on
the command line changes every use of that variable.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from copy import deepcopy
from functools import partial
from pathlib import Path
from typing import Any

from mmengine.config import Config

from registry import plugins
from registry._compat import configs as compat
from registry._compat.signatures import accepts_old_names
from registry._compat.tables import REGRESSOR, VARIABLES
from registry.config import data_override, init_from, swaps
from registry.config.class_names import with_registered_names
from registry.config.edits import Edit, drop_inherited_arguments, walk
from registry.config.files import (
    RESOLVED_CONFIG_MESSAGE,
    describe_source,
    inherited_files,
    is_resolved,
    move_custom_imports,
    read_config,
    unused_variables,
    used_variables,
)
from registry.config.inheritance import MERGED_KEYS, without_merge_marks
from registry.config.init_configs import InitConfigResolver, find_init_config
from registry.config.input_size import share_size_with_prior
from registry.config.locations import SHIPPED_CONFIG_DIR, locate_config
from registry.config.options import (
    apply_option,
    expand_key,
    options_between,
    order_options,
    rescale_lr_schedule,
    select_variables,
)
from registry.config.prior_skeleton import take_skeleton_from_prior
from registry.config.runner_keys import (
    RUNNER_KEYS,
    check_runner_keys,
    keep_later_settings,
    runner_settings,
)
from registry.config.sections import is_recipe, validate, warn_of_ignored_keys
from registry.errors import ConfigError
from registry.image_size import is_pair

IMPORT_KEYS = ("plugins", "custom_imports")


@accepts_old_names
def load_config(
    ref: str | Path | Mapping[str, Any] | Config,
    options: Mapping[str, Any] | None = None,
    *,
    data: str | Path | None = None,
) -> dict[str, Any]:
    """Read a shipped config, a config file or a run's ``config.json``; apply ``options`` strictly.

    Args:
        ref: name of a shipped config (``factorized_video``), path of a ``.py``, ``.yaml`` or
            ``.json`` file (anything with a suffix or a slash), a resolved config as checkpoints
            hold it, or mmengine's ``Config``, whose changes since ``fromfile`` count as options.
        options: dotted key -> value, as from ``--cfg-options``. An undotted key (``image_size``)
            overrides a top-level variable, and so every use of it. A dict replaces a component,
            or adds a loss or a metric under a new name; None removes a loss or a metric.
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
        ConfigError: the config does not exist, or a key is unknown.
    """
    data_file = None if data is None else locate_config(data)
    changes: Mapping[str, Any] = {}
    if isinstance(ref, Config):
        ref, changes = _split_config_object(ref)
    options = without_merge_marks(order_options([*changes.items(), *(options or {}).items()]))
    source: Any = ref
    if not isinstance(ref, Mapping):
        source = locate_config(ref)
    elif data_file is None and (variables := select_variables(options)):
        raise ConfigError(RESOLVED_CONFIG_MESSAGE.format("this", next(iter(variables))))
    files = [file for file in (source, data_file) if isinstance(file, Path)]
    saved_dirs = [file.absolute().parent for file in files if file.suffix == ".json"]
    return compat.with_old_variables(_resolve_config(source, options, data_file, saved_dirs))


def _split_config_object(config: Config) -> tuple[Path | dict[str, Any], dict[str, Any]]:
    """Return the file of a ``Config`` and its changes as options; without a file, its values."""
    values = without_merge_marks(config.to_dict())
    file = Path(config.filename or "")
    if file.is_file() and not is_resolved(file):
        with plugins.plugin_context(str(file)):
            original = Config.fromfile(file, import_custom_modules=False, lazy_import=False)
        written = without_merge_marks(original.to_dict())
        if written.keys() <= values.keys():  # no option can remove a top-level key
            return file, options_between(written, values)
    if "origins" not in values and isinstance(values.get("train"), Mapping):
        names = init_from.init_config_names(values)
        files = {name: find_init_config(name, [file.parent]) for name in names}
        if origins := {name: load_config(path) for name, path in files.items() if path}:
            values["origins"] = origins
    return values, {}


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
    edits: list[Edit] = []
    cfg = _read_with_data(data, source, options, bool(chain), edits)
    files = [] if isinstance(source, Mapping) or is_resolved(source) else inherited_files(source)
    embedded = cfg.pop("origins", {})
    _import_plugins(cfg, options, saved_dirs)
    before = with_registered_names(cfg)
    of_parts = {}
    if is_recipe(cfg) and "data" in cfg:
        keys = (key for key in options if key.startswith("train."))
        of_parts = {key: options[key] for key in keys if key.split(".")[1] != "init"}
        options = {key: value for key, value in options.items() if key not in of_parts}
    written = {key: value for edit in edits for key, value in edit.written.items()}
    if _replaces_regressors_muon(before, files, options):
        before = compat.with_adam_settings(before, written, warn=not files and not options)
    cfg, options = _apply_options(deepcopy(before), options)
    edits.append(Edit(before, dict(walk(options))))
    swaps.add_notes(cfg, drop_inherited_arguments(cfg, edits))
    _drop_removed_parts(cfg)
    # an option also replaces the initial weights that a child names
    for changes in (written | options, options):
        init_from.drop_replaced_encoder(cfg, changes)
    _require_overridden_datasets(cfg, options)
    named = [key for key in RUNNER_KEYS if any(option.startswith(key) for option in options)]
    if files or named:  # a saved run opens whatever these keys hold; training checks them
        check_runner_keys(cfg, strict=RUNNER_KEYS if len(files) > 1 else named)
    validate(cfg, describe_source(source), allow_notes=not files)
    if files and files[0].parent != SHIPPED_CONFIG_DIR:
        warn_of_ignored_keys(cfg, used_variables(files[0]))
    overrides_schedule = any(key.startswith("train.lr_factors") for key in options)
    if "train.iterations" in options and not overrides_schedule:
        rescale_lr_schedule(cfg["train"], before.get("train"))
    edits += take_skeleton_from_prior(cfg, options)
    swaps.work_out_sizes(cfg, edits)
    share_size_with_prior(cfg)
    if not files:
        swaps.complete_omitted_sizes(cfg)

    resolver = InitConfigResolver(
        read=partial(_read_with_data, data),
        resolve=partial(_resolve_config, data=data, saved_dirs=saved_dirs),
        source=source,
        files=files,
        chain=chain,
    )
    follows_swap = swaps.has_swap_after_init(edits) and not is_recipe(cfg)
    init_configs = resolver.resolve_all(cfg, embedded, options, of_parts, follows_swap)
    return {**cfg, "origins": init_configs} if init_configs else cfg


def _replaces_regressors_muon(
    cfg: dict[str, Any], files: Sequence[Path], options: Mapping[str, Any]
) -> bool:
    """Return whether a config comes from the puppets' regressor, and will train without Muon."""
    if files:
        is_regressor = any(
            file.resolve() == SHIPPED_CONFIG_DIR / f"{REGRESSOR}.py" for file in files
        )
    else:
        is_regressor = compat.has_regressors_muon(cfg)
    if not is_regressor or "train" in options or "train" not in cfg:
        return False
    final, _ = _apply_options(deepcopy(cfg), options)
    optimizer = runner_settings(final).get("optim_wrapper", {}).get("optimizer")
    return bool(optimizer or final["train"].get("fsdp") or not final["train"].get("muon"))


def _import_plugins(
    cfg: dict[str, Any], options: Mapping[str, Any], saved_dirs: Sequence[Path]
) -> None:
    """Import the modules that a config and its options name, and list them in its ``plugins``."""
    for key, value in options.items():
        if key.partition(".")[0] in IMPORT_KEYS:
            apply_option(
                cfg, key, [value] if key == "plugins" and isinstance(value, str) else value
            )
    move_custom_imports(cfg, saved_dirs)
    plugins.import_local(cfg.get("plugins", ()), saved_dirs)


def _drop_removed_parts(cfg: dict[str, Any]) -> None:
    """Remove the losses and metrics that a child or an option has set to None."""
    for parts in (cfg.get("losses"), cfg.get("evaluate", {}).get("metrics")):
        if isinstance(parts, dict):
            for name in [name for name, part in parts.items() if part is None]:
                del parts[name]


def _apply_options(
    cfg: dict[str, Any], options: Mapping[str, Any]
) -> tuple[dict[str, Any], dict[str, Any]]:
    """Apply the dotted options in order; return the config and all options under full keys."""
    expanded = order_options((expand_key(cfg, key), value) for key, value in options.items())
    applied = {}
    for key, value in expanded.items():
        section = key.partition(".")[0]
        if ("." in key or key in RUNNER_KEYS) and section not in ("origins", *IMPORT_KEYS):
            key = compat.translate_key(cfg, key)  # an earlier option may have changed a type
            earlier = deepcopy(cfg)
            apply_option(cfg, key, value)
            named = key.split(".")[1:2] if section == "train" else []
            keep_later_settings(cfg, earlier, named)
            cfg = with_registered_names(compat.translate_config(cfg))
        applied[key] = value
    # a later optimizer that says nothing of these does not replace them
    optimizer = runner_settings(cfg).get("optim_wrapper", {}).get("optimizer")
    for key in ("betas", "weight_decay", "muon") if isinstance(optimizer, dict) else ():
        if applied.get(f"train.{key}") and key not in cfg["train"] and key not in optimizer:
            (cfg["train"] if key == "muon" else optimizer)[key] = applied[f"train.{key}"]
    return cfg, applied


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
    edits: list[Edit] | None = None,
) -> dict[str, Any]:
    """Read a config with its top-level variables overridden, and the data of ``data``.

    Raises:
        ConfigError: a file cannot be read or has the wrong structure.
    """
    variables = select_variables(options)
    if data is None:
        return read_config(source, variables, edits)
    method_cfg, data_cfg = read_config(source, {}), read_config(data, {})
    unused = unused_variables(data) if data.suffix == ".py" else set()
    data_override.check_data_file(data_cfg, MERGED_KEYS, unused, str(data))
    cfg = read_config(
        source, {k: v for k, v in variables.items() if k in method_cfg or k not in data_cfg}, edits
    )
    if data.suffix == ".py":  # in a saved config, top-level variables have no effect
        shared = {key: cfg[key] for key in data_cfg if isinstance(cfg.get(key), (int, float))}
        if "image_size" in data_cfg and is_pair(cfg.get("image_size")):
            shared["image_size"] = cfg["image_size"]
        data_only = {
            key: value
            for key, value in variables.items()
            if key in data_cfg and key not in method_cfg
        }
        data_edits: list[Edit] = []
        data_cfg = read_config(data, data_only | shared, data_edits)
        if edits is not None:  # only these sections are taken from that file
            edits += [edit.within("data", "evaluate") for edit in data_edits]
    move_custom_imports(data_cfg, [data.absolute().parent] if is_resolved(data) else ())
    merged = data_override.replace_data(cfg, data_cfg, is_init_config=is_init_config)
    sections: dict[str, Any] = {
        key: variables[key] for key in ("data", "evaluate") if key in variables
    }
    return merged | compat.translate_config(sections)
