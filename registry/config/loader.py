"""Load a config: read it, apply options, check it, complete it, and resolve its init configs.

A config is a Python or YAML file, which may inherit from others. It holds top-level variables
(``image_size = 64``) and the sections ``model``, ``losses``, ``data``, ``train`` and ``evaluate``.
An unknown key or a value of the wrong type is an error that names its path. ``image_size=128`` on
the command line changes every use of that variable.
"""

import json
from collections.abc import Mapping, Sequence
from copy import deepcopy
from dataclasses import replace
from functools import partial
from pathlib import Path
from typing import Any

from mmengine.config import Config

from registry import plugins
from registry.composition.inferences import add_inferences, inference
from registry.config import guided_start, init_from, swaps
from registry.config.class_names import with_registered_names
from registry.config.data_facts import OtherPictures
from registry.config.data_override import locate_data, place_pictures, read_with_data
from registry.config.edits import Edit, drop_inherited_arguments, walk
from registry.config.files import (
    RESOLVED_CONFIG_MESSAGE,
    describe_source,
    find_own_variables,
    inherited_files,
    is_resolved,
    move_custom_imports,
    read_config,
    used_variables,
)
from registry.config.inheritance import without_merge_marks
from registry.config.init_configs import InitConfigResolver, Source, find_init_config
from registry.config.input_size import share_size_with_prior
from registry.config.loaded import (
    ConfigRef,
    LoadedConfig,
    LoadRecord,
    copy_variables,
    get_load_record,
    merge_changes,
)
from registry.config.locations import SHIPPED_CONFIG_DIR, locate_config
from registry.config.options import (
    apply_option,
    expand_key,
    options_between,
    order_options,
    select_variables,
)
from registry.config.own_data import (
    ANY_ROTATION_DEG,
    LOCATION_KEYS,
    ROTATION_VARIABLE,
    needs_any_rotation,
    unset_inherited_labels,
)
from registry.config.prior_skeleton import (
    KEYPOINTS_VARIABLE,
    count_other_keypoints,
    take_skeleton_from_prior,
)
from registry.config.runner_keys import (
    RUNNER_KEYS,
    check_runner_keys,
    keep_later_settings,
    runner_settings,
)
from registry.config.schedules import rescale_schedules
from registry.config.sections import check_effort, is_recipe, validate, warn_of_ignored_keys
from registry.config.total_batch import BATCH_KEY, drop_inherited_total, get_batch_sizes
from registry.errors import ConfigError
from registry.framing import unwrap_node
from registry.type_aliases import PathLike
from registry.typecheck import to_plain

TUNING_VARIABLE = "tuning"  # of a config: the one that goes on training its model on other pictures
JOINED_KEY = "train.init.image_pipeline"  # with it, a recipe only joins what has been trained
IMPORT_KEYS = ("plugins", "custom_imports")


def load_config(
    ref: ConfigRef,
    options: Mapping[str, Any] | None = None,
    *,
    data: PathLike | None = None,
) -> dict[str, Any]:
    """Read a shipped config, a config file or a run's ``config.json``; apply ``options`` strictly.

    Args:
        ref: name of a shipped config (``factorized_video``), path of a ``.py``, ``.yaml`` or
            ``.json`` file (anything with a suffix or a slash), a resolved config as checkpoints
            hold it, or mmengine's ``Config``, whose changes since ``fromfile`` count as options.
            So do the variables that were changed in an earlier result of this function.
        options: dotted key -> value, as from ``--cfg-options``. An undotted key (``image_size``)
            overrides a top-level variable, and so every use of it. A dict replaces a component,
            or adds a loss or a metric under a new name; None removes a loss or a metric.
            ``train.iterations`` also scales each schedule that no option sets, and
            ``train.batch_size`` alone drops ``train.total_batch_size``.
            An argument that a dataset lacks is passed to its ``frame_dataset`` if that has it:
            ``data.train.root`` works for clips of frames as it does for frames.
        data: another config, by name or path, whose data this method should use; see
            registry/config/data_override.py. Or a prepared set, a video or a folder of images,
            which replaces the config's dataset with its crops, splits, keypoints and units; see
            registry/config/data_facts.py. Labelled frames then count only if an option names them.

    Returns:
        The resolved config: dicts, lists and numbers. ``origins`` holds the resolved init
        configs (those that ``train.init`` names) by name; :mod:`registry.config.init_from` says
        which options apply to them.

    Raises:
        ConfigError: the config does not exist, or a key is unknown.
    """
    data_file = None if data is None else locate_data(data)
    changes: Mapping[str, Any] = {}
    if isinstance(ref, Config):
        ref, changes = _split_config_object(ref)
    source: Source = ref if isinstance(ref, Mapping) else locate_config(ref)
    pictures = None
    if data is not None and data_file is None:
        keys = dict(walk({**changes, **plain_options(options)}))
        if JOINED_KEY not in keys:
            source = _choose_config_for_pictures(source)
        is_trained = JOINED_KEY in keys or "train.init.pipeline" in keys
        pictures, root_options = place_pictures(source, data, keeps_keypoints=is_trained)
        changes = {**changes, **root_options}
    pairs = [*changes.items(), *plain_options(options).items()]
    options = without_merge_marks(order_options(pairs))
    record = None
    if isinstance(source, Path):
        record = LoadRecord(source.absolute(), {}, None, {})
    given = options
    if isinstance(source, Mapping):
        record = get_load_record(source)
        if record and (variables := _find_changed_variables(source, record, options)):
            source = _with_variables(source, record, variables)
            given = {**variables, **options}
            options = {key: value for key, value in options.items() if key not in variables}
        if record and (batch_size := _find_changed_batch_size(source, record)):
            options = {BATCH_KEY: batch_size, **options}
        if data_file is None and (variables := select_variables(options)):
            raise ConfigError(RESOLVED_CONFIG_MESSAGE.format("this", next(iter(variables))))
    files = [file for file in (source, data_file) if isinstance(file, Path)]
    saved_dirs = [file.absolute().parent for file in files if file.suffix == ".json"]
    cfg = _resolve_config(source, options, data_file or pictures, saved_dirs)
    if record is None:
        return cfg
    given = order_options([*record.options.items(), *given.items()])
    location = data_file.absolute() if data_file else pictures.root if pictures else record.data
    return LoadedConfig(cfg, replace(record, options=given, data=location).remember(cfg))


def _choose_config_for_pictures(source: Source) -> Source:
    """Return the config that a shipped recipe names for pictures without labels, or the source."""
    if isinstance(source, Path) and source.absolute().parent == SHIPPED_CONFIG_DIR:
        cfg = read_config(source.absolute(), {})
        if is_recipe(cfg) and TUNING_VARIABLE in cfg:
            return locate_config(cfg[TUNING_VARIABLE])
    return source


def _is_default(variable: str, source: Source, options: Mapping[str, Any]) -> bool:
    """Return whether neither an option nor a file of the user sets a variable."""
    if is_resolved(source) or variable in options:
        return False
    return variable not in find_own_variables(Path(str(source)))


def plain_options(options: Mapping[str, Any] | None) -> dict[str, Any]:
    """Return a caller's options without paths and NumPy's types, or raise a ConfigError."""
    if options and not hasattr(options, "items"):
        raise ConfigError(
            f"options must be a dict, such as {{'train.iterations': 100}}, not {options!r}."
        )
    return {key: to_plain(value) for key, value in (options or {}).items()}


def _find_changed_variables(
    cfg: Mapping[str, Any], record: LoadRecord, options: Mapping[str, Any]
) -> dict[str, Any]:
    """Return the variables that a program or an option has changed, and that the file reads."""
    current = to_plain({**copy_variables(cfg), **copy_variables(select_variables(options))})
    changed = [
        key for key in current if key in options or current[key] != record.variables.get(key)
    ]
    if not changed or is_resolved(record.file) or not record.file.is_file():
        return {}
    used = used_variables(record.file) & record.variables.keys()
    return {key: current[key] for key in changed if key in used}


def _find_changed_batch_size(cfg: Mapping[str, Any], record: LoadRecord) -> Any:
    """Return ``train.batch_size`` if a program has changed it, but not the total beside it."""
    (batch_size, total), (loaded_size, loaded_total) = get_batch_sizes(cfg), record.batch_sizes
    is_changed = total is not None and total == loaded_total and batch_size != loaded_size
    return to_plain(batch_size) if is_changed else None


def _with_variables(
    cfg: Mapping[str, Any], record: LoadRecord, variables: Mapping[str, Any]
) -> dict[str, Any]:
    """Return a loaded config with all that follows from new variables; its other edits stay."""
    before = load_config(record.file, record.options, data=record.data)
    after = load_config(record.file, {**record.options, **variables}, data=record.data)
    return {**merge_changes(before, to_plain(cfg), after), **variables}


def _split_config_object(config: Config) -> tuple[Path | dict[str, Any], dict[str, Any]]:
    """Return the file of a ``Config`` and its changes as options; without a file, its values."""
    values = without_merge_marks(to_plain(config.to_dict()))
    file = Path(config.filename or "")
    if file.is_file() and not is_resolved(file):
        with plugins.plugin_context(str(file)):
            original = Config.fromfile(file, import_custom_modules=False, lazy_import=False)
        written = without_merge_marks(to_plain(original.to_dict()))
        if written.keys() <= values.keys():  # no option can remove a top-level key
            return file, options_between(written, values)
    if "origins" not in values and isinstance(values.get("train"), Mapping):
        names = init_from.init_config_names(values)
        files = {name: find_init_config(name, [file.parent]) for name in names}
        if origins := {name: load_config(path) for name, path in files.items() if path}:
            values["origins"] = origins
    return values, {}


def _resolve_config(
    source: Source,
    options: Mapping[str, Any],
    data: Path | OtherPictures | None,
    saved_dirs: Sequence[Path],
    chain: tuple[str, ...] = (),
    recipe_options: Mapping[str, Any] | None = None,
) -> dict[str, Any]:
    """Read, override, check and complete a config, and then each of its init configs.

    Args:
        source: a config file, or a resolved config.
        options, data: see :func:`load_config`.
        saved_dirs: folders of saved configs, from which no plugin is imported.
        chain: names of the init configs that led here; empty for the requested config.
        recipe_options: those that a recipe passes to its parts, and these to their earlier stages.
    """
    files = [] if is_resolved(source) else inherited_files(Path(str(source)))
    edits: list[Edit] = []
    cfg = read_with_data(data, source, options, bool(chain), edits)
    embedded = cfg.pop("origins", {})
    import_plugins(cfg, options, saved_dirs)

    given = options
    options, part_options = split_recipe_options(cfg, options)
    part_options = {**(recipe_options or {}), **part_options}
    cfg, options = override(with_registered_names(cfg), options, edits)
    _check(cfg, source, files, options)
    if _is_default(KEYPOINTS_VARIABLE, source, given) and (count := count_other_keypoints(cfg)):
        counted = {KEYPOINTS_VARIABLE: count, **given}
        return _resolve_config(source, counted, data, saved_dirs, chain, recipe_options)
    if _is_default(ROTATION_VARIABLE, source, given) and needs_any_rotation(cfg):
        turning = {ROTATION_VARIABLE: ANY_ROTATION_DEG, **given}
        cfg = _resolve_config(source, turning, data, saved_dirs, chain, recipe_options)
        add_inferences(cfg, [inference("top_view", ROTATION_VARIABLE, value=ANY_ROTATION_DEG)])
        return cfg
    _complete(cfg, files, edits, options)

    resolve = partial(
        _resolve_config, data=data, saved_dirs=saved_dirs, recipe_options=part_options
    )
    stored_start = embedded.get(init_from.GUIDED_START, {})
    saved = {} if files else read_config(source, {}) if data else edits[-1].before
    is_changed = files or not guided_start.is_up_to_date(cfg, saved, stored_start, options)
    if is_changed:
        guided_start.remove_start(cfg)
    resolver = InitConfigResolver(resolve, source, data, files, edits, chain)
    init_options = guided_start.without_start_options(options, cfg)
    init_configs = resolver.resolve_all(cfg, embedded, init_options, part_options)
    if is_changed and cfg["train"].get("teacher"):
        if init_from.GUIDED_START in chain:
            raise ConfigError("train.teacher: a teacher cannot have a teacher of its own.")
        start = guided_start.GuidedStart(
            partial(resolve, data=None, chain=(*chain, init_from.GUIDED_START)),
            [file.parent for file in files],
            stored_start,
            options,
            edits[-1],
        )
        init_configs[init_from.GUIDED_START] = start.add_to(cfg, init_configs)
    return {**cfg, "origins": init_configs} if init_configs else cfg


def _check(
    cfg: dict[str, Any], source: Source, files: Sequence[Path], options: Mapping[str, Any]
) -> None:
    """Check the keys and values of a config; ``files`` is empty for one that was saved."""
    is_named = any(option.startswith(RUNNER_KEYS) for option in options)
    if files or is_named:  # a saved run opens whatever these keys hold; training checks them
        check_runner_keys(cfg)
    validate(cfg, describe_source(source), allow_notes=not files)
    check_effort(cfg, None if files else options)
    if files and files[0].parent != SHIPPED_CONFIG_DIR:
        warn_of_ignored_keys(cfg, used_variables(files[0]))


def _complete(
    cfg: dict[str, Any], files: Sequence[Path], edits: Sequence[Edit], options: Mapping[str, Any]
) -> None:
    """Work out the values that follow from others, in place; the last edit is the options'."""
    if "train.iterations" in options:
        rescale_schedules(cfg, edits[-1])
    swaps.work_out_sizes(cfg, [*edits, *take_skeleton_from_prior(cfg, options)])
    share_size_with_prior(cfg)
    if not files:
        swaps.complete_omitted_sizes(cfg)


def override(
    cfg: dict[str, Any], options: Mapping[str, Any], edits: list[Edit]
) -> tuple[dict[str, Any], dict[str, Any]]:
    """Return a changed copy of a config, and its options under their full keys.

    Their edit is appended to ``edits``, which has those of the user's files.
    """
    written = {key: value for edit in edits for key, value in edit.written.items()}
    changed, options = apply_options(deepcopy(cfg), options)
    edits.append(Edit(cfg, dict(walk(options))))
    add_inferences(changed, drop_inherited_arguments(changed, edits))
    add_inferences(changed, drop_inherited_total(changed, edits))
    _drop_removed_parts(changed)
    # an option also replaces the initial weights that a child names
    for changes in (written | options, options):
        init_from.drop_replaced_encoder(changed, changes)
    _require_named_datasets(changed, options)
    unset_inherited_labels(changed, edits)
    return changed, options


def split_recipe_options(
    cfg: Mapping[str, Any], options: Mapping[str, Any]
) -> tuple[dict[str, Any], dict[str, Any]]:
    """Return a config's own options, and those that a recipe with data passes to its parts."""
    keys = [key for key in options if key.startswith("train.") and key.split(".")[1] != "init"]
    passed = {key: options[key] for key in keys if is_recipe(cfg) and "data" in cfg}
    return {key: value for key, value in options.items() if key not in passed}, passed


def import_plugins(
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


def apply_options(
    cfg: dict[str, Any], options: Mapping[str, Any]
) -> tuple[dict[str, Any], dict[str, Any]]:
    """Apply the dotted options in order; return the config and all options under full keys."""
    expanded = order_options((expand_key(cfg, key), value) for key, value in options.items())
    applied = {}
    for key, value in expanded.items():
        section = key.partition(".")[0]
        if ("." in key or key in RUNNER_KEYS) and section not in ("origins", *IMPORT_KEYS):
            earlier = deepcopy(cfg)
            apply_option(cfg, key, value)
            named = key.split(".")[1:2] if section == "train" else []
            keep_later_settings(cfg, earlier, named)
            cfg = with_registered_names(json.loads(json.dumps(cfg)))
        applied[key] = value
    # a later optimizer that says nothing of these does not replace them
    optimizer = runner_settings(cfg).get("optim_wrapper", {}).get("optimizer")
    for key in ("betas", "weight_decay", "muon") if isinstance(optimizer, dict) else ():
        if applied.get(f"train.{key}") and key not in cfg["train"] and key not in optimizer:
            (cfg["train"] if key == "muon" else optimizer)[key] = applied[f"train.{key}"]
    return cfg, applied


def _drop_removed_parts(cfg: dict[str, Any]) -> None:
    """Remove the losses and metrics that a child or an option has set to None."""
    for parts in (cfg.get("losses"), cfg.get("evaluate", {}).get("metrics")):
        if isinstance(parts, dict):
            for name in [name for name, part in parts.items() if part is None]:
                del parts[name]


def _require_named_datasets(cfg: dict[str, Any], options: Mapping[str, Any]) -> None:
    """Make an optional dataset required if an option says where its files are.

    A ``root`` of None says that there are none, as the overrides of a published model may.
    """
    optional = cfg.get("data", {}).get("optional")
    for key, value in options.items() if isinstance(optional, list) else ():
        words = key.split(".")
        is_location = len(words) == 2 or words[-1] in LOCATION_KEYS or "/" in str(value)
        root = unwrap_node(value).get("root", "") if isinstance(value, Mapping) else ""
        is_unset = (value if words[-1] == "root" else root) is None
        if words[:2] in (["data", "fit"], ["data", "test"]) and is_location and not is_unset:
            cfg["data"]["optional"] = [name for name in cfg["data"]["optional"] if name != words[1]]
