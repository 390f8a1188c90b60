"""The settings with which a run resumes: those of its ``config.json``, and the user's changes.

A resuming command need not repeat the options that started the run, and a shipped config may have
changed since then. So only the user's new overrides are taken from the command.
"""

from collections.abc import Iterable, Mapping
from functools import partial
from pathlib import Path
from typing import Any

from registry.composition.inferences import INFERRED_KEY, NOTES_KEY
from registry.composition.misfit import get_node
from registry.config.files import inherited_files
from registry.config.init_from import GUIDED_START, flatten
from registry.config.loaded import (
    LoadedConfig,
    LoadRecord,
    get_load_record,
    merge_changes,
)
from registry.config.loader import load_config
from registry.config.locations import SHIPPED_CONFIG_DIR
from registry.config.options import expand_key
from registry.errors import ConfigError
from registry.findings import Finding
from registry.io.run_record import read_record_file
from registry.runtime.distributed import log_rank_zero
from registry.training.initial_weights import CREDITS_KEY
from registry.training.work_dir import find_resume_checkpoint

Config = Mapping[str, Any]

MAX_NAMED = 8  # maximum number of differences that a note lists
NO_SETTINGS = (INFERRED_KEY, NOTES_KEY, CREDITS_KEY, "origins")
_ABSENT = object()


def with_run_settings(cfg: dict[str, Any], work_dir: Path, resume: str | None) -> dict[str, Any]:
    """Return the config to resume with, and print the stored settings that override ``cfg``.

    Whether the run can resume with the user's changes is checked later, against its checkpoint.

    Args:
        cfg: the command's config, from ``load_config``. It is returned unchanged if no run resumes,
            if it inherits from no shipped config, or if the run was started from a different one.
        work_dir, resume: as for :func:`registry.train`.

    Raises:
        ConfigError: the folder holds a run that would be replaced, or its config is damaged.
    """
    checkpoint, record = find_resume_checkpoint(work_dir, resume), get_load_record(cfg)
    if checkpoint is None or record is None:
        return cfg
    file = checkpoint.with_name("config.json")
    run, shipped = read_record_file(file.parent), _find_shipped_base(record.file)
    is_same_config = run.config in (None, record.file.stem, record.file.name)
    if not (shipped and is_same_config and file.is_file()):
        return cfg
    stored = load_config(file)
    if stored["model"]["type"] != cfg["model"]["type"]:
        return cfg
    asked = _with_earlier_options(cfg, record, shipped, _get_values(stored, run.options))
    try:
        # The base of a three-way merge: the shipped config, with the run's values for this
        # command's options. So an option counts as a change only if its value differs from the
        # run's, and the settings derived from it then change too.
        unchanged = load_config(shipped, _get_values(stored, record.options))
    except ConfigError:  # an option names a variable that only the user's file has
        unchanged = stored
    resumed = merge_changes(unchanged, asked, stored)
    if start := get_node(stored, f"origins.{GUIDED_START}"):
        requested = get_node(resumed, f"origins.{GUIDED_START}.train.iterations", 0)
        if requested > start["train"]["iterations"]:
            message = (
                "this run continues from the shortened teacher with which it began. For a full "
                "one, start a new run in another --work-dir."
            )
            log_rank_zero(Finding("shortened_teacher", message))
        resumed["origins"] = {**resumed.get("origins", {}), GUIDED_START: start}
    if differences := _describe_differences(resumed, cfg):
        message = "this run keeps the settings in {file}: {differences}"
        log_rank_zero(Finding("run_settings", message, "note", file=file, differences=differences))
    return LoadedConfig(resumed, record.remember(resumed))


def describe_changes(cfg: Config, stored: Config, file: Path) -> list[Finding]:
    """Return a note if a run resumes with other settings than its checkpoint ``file`` has."""
    if not (differences := _describe_differences(cfg, stored)):
        return []
    message = "this command changes the settings in {file}: {differences}"
    return [Finding("changed_settings", message, "note", file=file, differences=differences)]


def _find_shipped_base(file: Path) -> Path | None:
    """Return the config itself if it is shipped, or else the nearest one that it inherits from."""
    files = inherited_files(file) if file.is_file() else []
    return next((f for f in files if f.resolve().parent == SHIPPED_CONFIG_DIR.resolve()), None)


def _get_values(cfg: Config, keys: Iterable[str]) -> dict[str, Any]:
    """Return the values that a config has for the keys of options, where it has any."""
    values = {key: get_node(cfg, expand_key(cfg, key), _ABSENT) for key in keys}
    return {key: value for key, value in values.items() if value is not _ABSENT}


def _with_earlier_options(
    cfg: Config, record: LoadRecord, shipped: Path, earlier: Config
) -> Config:
    """Return a user's config with the options of earlier commands, which overrule its file."""
    if shipped.resolve() == record.file.resolve() or earlier.keys() <= record.options.keys():
        return cfg
    load = partial(load_config, record.file, data=record.data)
    try:
        return dict(merge_changes(load(record.options), cfg, load({**earlier, **record.options})))
    except ConfigError:  # one of these keys has since been removed from the file
        return cfg


def _describe_differences(resumed: Config, other: Config) -> str:
    """Return the settings in which a run differs from another config, with both values."""
    ours, theirs = (
        dict(flatten({key: value for key, value in cfg.items() if key not in NO_SETTINGS}))
        for cfg in (resumed, other)
    )
    texts: dict[tuple[str, str], str] = {}  # lists a variable, but not the keys that repeat it
    for key in sorted(ours | theirs, key=lambda key: key.count(".")):
        if ours.get(key) != theirs.get(key):
            values = f"{ours.get(key, 'unset')}, not {theirs.get(key, 'unset')}"
            texts.setdefault((key.rpartition(".")[2], values), f"{key} is {values}")
    more = [f"and {len(texts) - MAX_NAMED} more"] if len(texts) > MAX_NAMED else []
    return "; ".join([*texts.values()][:MAX_NAMED] + more)
