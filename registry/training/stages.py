"""The stages of a training: first the untrained init configs, then the requested config.

An init config is a config that ``train.init`` names as a source of initial weights.
"""

import hashlib
import json
from collections.abc import Callable, Iterator, Mapping, Sequence
from contextlib import contextmanager
from dataclasses import dataclass, field
from functools import partial
from pathlib import Path
from typing import Any

from registry.config import init_from
from registry.config.files import read_config
from registry.config.sections import is_recipe
from registry.data.loader import LazyDatasets
from registry.errors import ConfigError
from registry.io import checkpoint, provenance
from registry.io.folders import lock_file_of
from registry.runtime.distributed import log_rank_zero
from registry.training.resume_checks import config_difference, get_init_configs, relevant_values
from registry.training.work_dir import find_resume_checkpoint

DIGEST_LENGTH = 8  # hexadecimal digits in the name of a folder
START_PREFIX = f"{init_from.OPTION_PREFIX}{init_from.GUIDED_START}."

Config = Mapping[str, Any]


@dataclass(slots=True)
class Stage:
    """One config to train in one folder.

    Attributes:
        cfg, work_dir, init_root, resume, command, trial_step: as for ``registry.train``.
        name: the name of the config; None unless it was read from a file.
        draws: whether the run ends by drawing its results.
        prefix: the prefix of the config's keys in ``--cfg-options``, such as ``origins.NAME.``.
        find_dir: for an init config, chooses the folder again just before training, since another
            run may have taken the planned one.
        turn_file: for an init config, the lock under which a command chooses its folder.
        is_new: whether there is no checkpoint to resume from.
        pending: the folders of the stage's init configs that are still to be trained, by name.
        datasets: the datasets that preflight has built; kept only for the first stage.
        warnings: the warnings of the trial step.
        messages: lines for the log, which is written only once all checks have passed.
    """

    cfg: Config
    work_dir: Path
    init_root: Path
    resume: str | Path | None = "auto"
    command: str = "train"
    trial_step: bool = True
    draws: bool = False
    prefix: str = ""
    find_dir: Callable[[], Path] | None = None
    turn_file: Path | None = None
    is_new: bool = True
    pending: dict[str, Path] = field(default_factory=dict)
    datasets: LazyDatasets | None = None
    warnings: Sequence[str] = ()
    messages: list[str] = field(default_factory=list)
    name: str | None = None

    def say(self, message: str) -> None:
        """Print a line, and keep it for the log."""
        self.messages.append(message)
        log_rank_zero(message)

    @contextmanager
    def name_errors(self) -> Iterator[None]:
        """Prefix a ConfigError with the key of the init config that caused it."""
        try:
            yield
        except ConfigError as error:
            if not self.prefix:
                raise
            message = f"{self.prefix.rstrip('.')}: {error}"
            taught, is_start, _ = self.prefix.partition(START_PREFIX)
            if is_start:
                message += f"\nTo train without a teacher: --cfg-options {taught}train.teacher=None"
            raise ConfigError(message) from error.__cause__ or error


def list_stages(stage: Stage, planned: dict[Path, Config] | None = None) -> list[Stage]:
    """Return the stages in the order of their training; the last one is ``stage``.

    Args:
        stage: the requested stage.
        planned: the configs of the stages that are listed already, by folder.

    Raises:
        ConfigError: a folder holds a run that would be replaced, or another command's result.
    """
    planned = {} if planned is None else planned
    planned[stage.work_dir] = stage.cfg
    file = find_resume_checkpoint(stage.work_dir, stage.resume)
    if not (stage.work_dir / "last.pth").is_file():  # any command may resume a matching run
        provenance.check_owner(stage.work_dir, stage.command, "--work-dir")
    if file is not None and not is_recipe(stage.cfg):  # a checkpoint replaces the initial weights
        stage.is_new = False
        return [stage]
    earlier = []
    pending = untrained_init_configs(stage.cfg, stage.work_dir, stage.init_root, planned)
    for name, folder, init_cfg in pending:
        stage.pending[name] = folder
        if folder in planned:  # already listed for another stage
            continue
        if folder.name != name:
            stage.say(f"train.init: {folder.with_name(name)} has other settings, and is kept")
        prefix = f"{stage.prefix}{init_from.OPTION_PREFIX}{name}."
        find_dir = partial(_find_init_dir, name, stage.cfg["origins"][name], folder.parent, planned)
        init_stage = Stage(init_cfg, folder, stage.init_root, prefix=prefix, find_dir=find_dir)
        init_stage.turn_file = lock_file_of(folder.with_name(name))
        init_stage.name = name if stage.name and init_cfg == stage.cfg["origins"][name] else None
        earlier += list_stages(init_stage, planned)
    return [*earlier, stage]


def untrained_init_configs(
    cfg: Config, work_dir: Path, init_root: Path | None, planned: Mapping[Path, Config]
) -> Iterator[tuple[str, Path, dict[str, Any]]]:
    """Yield name, folder and config of each init config of a run that is not yet trained."""
    for name, init_cfg in get_init_configs(cfg).items():
        folder = _find_init_dir(name, init_cfg, init_root or work_dir.parent, planned)
        last = folder / "last.pth"
        if not last.is_file() or not _is_finished(checkpoint.load(last), init_cfg):
            yield name, folder, dict(init_cfg)


def find_init_dirs(cfg: Config, init_root: Path) -> dict[str, Path]:
    """Return the folder of each init config that ``cfg`` holds, by name.

    The folder is ``init_root/NAME``. If it holds a run with different settings, a digest of the
    settings is appended to the name, so that each variant finds its own run again.
    """
    init_configs = get_init_configs(cfg).items()
    return {name: _find_init_dir(name, each, init_root, {}) for name, each in init_configs}


def _find_init_dir(name: str, cfg: Config, root: Path, planned: Mapping[Path, Config]) -> Path:
    plain = root / name
    own = root / f"{name}-{digest_settings(cfg)}"
    # Compare the stored configs, not the names: a digest changes when the library gains a setting.
    for folder in (own, *sorted(root.glob(f"{name}-{'[0-9a-f]' * DIGEST_LENGTH}"))):
        if holds_run_of(folder, cfg):
            return folder
    others = filter(None, (planned.get(plain), _read_config(plain)))
    is_taken = any(config_difference(other, cfg, whole_run=True) for other in others)
    return own if is_taken else plain


def holds_run_of(folder: Path, cfg: Config) -> bool:
    """Return whether a folder has a run, finished or not, whose config gives the same weights."""
    stored = _read_config(folder)
    return stored is not None and config_difference(stored, cfg, whole_run=True) is None


def _read_config(folder: Path) -> Config | None:
    file = folder / "config.json"
    return read_config(file, {}) if file.is_file() else None


def digest_settings(cfg: Config) -> str:
    """Return a short hash that is equal for configs that train the same weights."""
    earlier = [digest_settings(init_cfg) for init_cfg in get_init_configs(cfg).values()]
    text = json.dumps([relevant_values(cfg, whole_run=True), earlier], sort_keys=True)
    return hashlib.sha256(text.encode()).hexdigest()[:DIGEST_LENGTH]


def _is_finished(state: Mapping[str, Any], cfg: Config) -> bool:
    return bool(state.get("stopped_early") or state.get("iteration") == cfg["train"]["iterations"])
