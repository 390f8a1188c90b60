"""Find and resolve the init configs: those that ``train.init`` names, which are trained first."""

from __future__ import annotations

from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass
from functools import partial
from pathlib import Path
from typing import Any

from registry.config import init_from
from registry.config.files import RESOLVED_CONFIG_MESSAGE, is_resolved, read_bases
from registry.config.inheritance import MERGED_KEYS
from registry.config.locations import SHIPPED_CONFIG_DIR, is_readable
from registry.config.options import select_variables
from registry.config.syntax import YAML_SUFFIXES
from registry.errors import ConfigError, did_you_mean

CONFIG_SUFFIXES = (".py", *YAML_SUFFIXES)
MAX_INIT_DEPTH = 10  # init configs that start from each other

Source = Path | Mapping[str, Any]


@dataclass(frozen=True, slots=True, kw_only=True)
class InitConfigResolver:
    """Resolves the init configs of one config, with two functions of the loader.

    Attributes:
        read: returns a source as it is written, given variables and whether it is an init config.
        resolve: returns a source resolved, given options and the keyword ``chain``.
        source: the config's file, or the config as it was saved.
        files: that file and its bases; empty for a saved config.
        chain: names of the init configs that led here; empty for the requested config.
    """

    read: Callable[[Source, Mapping[str, Any], bool], dict[str, Any]]
    resolve: Callable[..., dict[str, Any]]
    source: Source
    files: Sequence[Path]
    chain: tuple[str, ...]

    def resolve_all(
        self,
        cfg: dict[str, Any],
        embedded: Mapping[str, Any],
        options: Mapping[str, Any],
        part_options: Mapping[str, Any],
        follows_swap: bool,
    ) -> dict[str, Any]:
        """Return the resolved init configs by name.

        Args:
            cfg: with its options applied. Files in its ``train.init`` are replaced by their names.
            embedded: the ``origins`` that it already had.
            options: its options, of which some also apply to an init config.
            part_options: the options that a recipe passes to all its parts.
            follows_swap: a part was swapped, so the init configs must be fitted to it.

        Raises:
            ConfigError: one is wrong, disagrees with the options, or starts from itself.
        """
        init_configs = {}
        for name, init_source in self._find_sources(cfg, embedded, options).items():
            original = self.read(self.source, {}, bool(self.chain))
            _name_init_files(original, self.files)
            init_original = self.read(init_source, {}, True)
            changed = {}
            if len(self.files) > 1 and not is_resolved(init_source):
                changed = _changed_by_child(read_bases(self.files[0]), original, init_original)
            shared = init_from.shared_options({**changed, **options}, original, name, init_original)
            shared = {**part_options, **shared}
            resolve = partial(self._resolve_one, name, init_source)
            if follows_swap:
                from registry.config.init_swaps import follow_swap  # imports torch

                if init_cfg := follow_swap(cfg, name, shared, resolve):
                    init_configs[name] = init_cfg
                continue
            init_configs[name] = resolve(shared)
            if options:
                init_cfg = init_configs[name]
                init_from.check_consistent_options(original, cfg, name, init_original, init_cfg)
        return init_configs

    def _find_sources(
        self, cfg: dict[str, Any], embedded: Mapping[str, Any], options: Mapping[str, Any]
    ) -> dict[str, Source]:
        """Return the source of each init config; a name without one must be a finished run."""
        folders = [file.parent for file in self.files]
        known = {**embedded, **_name_init_files(cfg, self.files)}
        sources = {
            name: known.get(name, find_init_config(name, folders) if self.files else None)
            for name in init_from.init_config_names(cfg)
        }
        _check_init_options(options, sources)
        for name, source in sources.items():
            if name in self.chain or len(self.chain) >= MAX_INIT_DEPTH:
                raise ConfigError(f"train.init: {' -> '.join((*self.chain, name))} never ends.")
            if source is not None and not isinstance(source, (Path, Mapping)):
                raise ConfigError(f"origins.{name} must be a config, not {source!r}.")
        return {name: source for name, source in sources.items() if source is not None}

    def _resolve_one(self, name: str, source: Source, options: Mapping[str, Any]) -> dict[str, Any]:
        try:
            return self.resolve(source, options, chain=(*self.chain, name))
        except ConfigError as error:
            raise ConfigError(f"train.init: {name}, which is trained first: {error}") from error


def _name_init_files(cfg: dict[str, Any], files: Sequence[Path]) -> dict[str, Path]:
    """Replace each config file in ``train.init`` by its name, in place; return name -> file.

    Args:
        cfg: a config.
        files: its file and its bases; empty for a saved config, which must not execute a file.

    Raises:
        ConfigError: two configs have the same name, and so would share a run's folder.
    """
    if not files:
        return {}
    folders = [file.parent for file in files]
    taken = {name: find_init_config(name, folders) for name in init_from.init_config_names(cfg)}
    taken[files[0].stem] = files[0]
    found = {}
    for part, reference in init_from.get_init_mapping(cfg).items():
        source, _ = init_from.split_reference(reference)
        if not source.endswith(CONFIG_SUFFIXES):
            continue
        path = Path(source).expanduser()
        candidates = (folder / path for folder in (*folders, Path(), SHIPPED_CONFIG_DIR))
        file = next(filter(Path.is_file, candidates), None)
        if file is None:  # it may be the name of a run
            continue
        other = taken.setdefault(file.stem, file)
        is_unique = other is not None and other.resolve() == file.resolve()
        if not is_unique or not init_from.PLAIN_NAME.fullmatch(file.stem):
            raise ConfigError(
                f"train.init: the run of {file} cannot be called '{file.stem}'. Give the file a "
                "name of letters, digits and underscores that no other config of this run has."
            )
        found[file.stem] = file
        cfg["train"]["init"][part] = file.stem + reference.removeprefix(source)
    return found


def _changed_by_child(
    base: Mapping[str, Any], cfg: Mapping[str, Any], init_cfg: Mapping[str, Any]
) -> dict[str, Any]:
    """Return the variables that a child has changed, of those its base and init config share."""
    shared = [key for key in base.keys() & init_cfg.keys() if base[key] == init_cfg[key]]
    return {k: cfg[k] for k in shared if k not in MERGED_KEYS and cfg.get(k, base[k]) != base[k]}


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
        if select_variables({key: None}) and isinstance(init_sources[name], Mapping):
            raise ConfigError(RESOLVED_CONFIG_MESSAGE.format(f"origins.{name}", key))


def find_init_config(name: str, folders: Sequence[Path]) -> Path | None:
    """Return the file of a ``train.init`` config: in one of ``folders``, else a shipped one."""
    files = (
        folder / f"{name}{suffix}"
        for folder in (*folders, SHIPPED_CONFIG_DIR)
        for suffix in CONFIG_SUFFIXES
    )
    return next((file for file in files if is_readable(file)), None)
