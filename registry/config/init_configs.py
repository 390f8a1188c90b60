"""Find and resolve the init configs: those that ``train.init`` names, which are trained first."""

from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass
from functools import partial
from pathlib import Path
from typing import Any

from registry.composition.inferences import add_inferences, inference
from registry.config import init_from
from registry.config.data_facts import OtherPictures
from registry.config.data_override import read_with_data
from registry.config.edits import Edit, changed_values
from registry.config.files import RESOLVED_CONFIG_MESSAGE, is_resolved, read_bases, read_config
from registry.config.inheritance import MERGED_KEYS
from registry.config.locations import SHIPPED_CONFIG_DIR
from registry.config.options import select_variables
from registry.config.schedules import follow_init_schedules, without_schedules
from registry.config.sections import is_recipe
from registry.config.swaps import find_swaps
from registry.config.syntax import YAML_SUFFIXES
from registry.errors import ConfigError, UnknownKeyError, did_you_mean, prefix_errors

CONFIG_SUFFIXES = (".py", *YAML_SUFFIXES)
MAX_INIT_DEPTH = 10  # maximum length of a chain of init configs

Source = Path | Mapping[str, Any]


@dataclass(frozen=True, slots=True)
class InitConfigResolver:
    """Resolves the init configs of one config.

    Attributes:
        resolve: ``resolve(source, options, chain=...)`` returns the resolved config of a source.
        source: the config's file, or the config as it was saved.
        data: the file or the pictures of ``--data``, if they replace the datasets.
        files: the config's file and its bases; empty for a saved config.
        edits: overrides from each user config, followed by those from ``--cfg-options``.
        chain: names of the init configs that led here; empty for the requested config.
    """

    resolve: Callable[..., dict[str, Any]]
    source: Source
    data: Path | OtherPictures | None
    files: Sequence[Path]
    edits: Sequence[Edit]
    chain: tuple[str, ...]

    def resolve_all(
        self,
        cfg: dict[str, Any],
        embedded: Mapping[str, Any],
        options: Mapping[str, Any],
        part_options: dict[str, Any],
    ) -> dict[str, Any]:
        """Return the resolved init configs by name.

        Args:
            cfg: the config, with its options applied.
            embedded: the ``origins`` that the config already had.
            options: the config's options, some of which also apply to an init config.
            part_options: the options that a recipe passes to all its parts.

        Raises:
            ConfigError: an init config is invalid, conflicts with the options, or depends on
                itself.
        """
        init_configs = {}
        for name, init_source in self._find_sources(cfg, embedded, options).items():
            original = read_with_data(self.data, self.source, {}, bool(self.chain))
            init_original = read_with_data(self.data, init_source, {}, True)
            edits = _edits_since_named(name, self.edits)
            base = original
            of_children: dict[str, Any] = {}
            if len(self.files) > 1 and not is_resolved(init_source):
                base, of_children = self._find_changes(original, init_original, edits)
            frames = part_options | init_from.shared_frames(base, cfg, init_original)
            share = partial(init_from.shared_options, cfg=base, name=name, init_cfg=init_original)
            shared = frames | share({**of_children, **options})
            resolve = partial(self._resolve_one, name, init_source)
            if not is_recipe(cfg) and (swaps := {key for e in edits for key in find_swaps(e)}):
                from registry.config.init_swaps import follow_swap  # imports torch

                if init_cfg := follow_swap(cfg, name, shared, resolve, swaps):
                    init_configs[name] = init_cfg
                    follow_init_schedules(cfg, name, init_original, init_cfg)
                continue
            try:
                init_configs[name] = init_cfg = resolve(shared)
            # The init config's class may lack an argument that a child config sets.
            except ConfigError as error:
                others = {k: v for k, v in of_children.items() if not k.startswith("model.")}
                init_configs[name] = init_cfg = resolve(frames | share({**others, **options}))
                add_inferences(cfg, [inference("init_unchanged", "train.init", error=str(error))])
            follow_init_schedules(cfg, name, init_original, init_cfg)
            if options:
                nodes: list[Mapping[str, Any]] = [original, cfg, init_original, init_cfg]
                if any(key.endswith("train.iterations") for key in options):
                    # Each config has its own number of iterations.
                    nodes = list(map(without_schedules, nodes))
                init_from.check_consistent_options(nodes[0], nodes[1], name, nodes[2], nodes[3])
        return init_configs

    def _find_changes(
        self, original: Mapping[str, Any], init_cfg: Mapping[str, Any], edits: Sequence[Edit]
    ) -> tuple[dict[str, Any], dict[str, Any]]:
        """Return the config that named an init config, and its children's changes as options."""
        changes = {}
        children = [file for file in self.files[1:] if file.parent != SHIPPED_CONFIG_DIR]
        for inherited in map(read_bases, [self.files[0], *children]):
            for key in inherited.keys() & init_cfg.keys() & original.keys() - {*MERGED_KEYS}:
                if original[key] != inherited[key] == init_cfg[key]:
                    changes[key] = original[key]
        named = next((edit.before for edit in edits[:-1] if "model" in edit.before), None)
        if named is None:
            return dict(original), changes
        base = read_config(named, {})
        if self.data is not None:
            base["data"] = original["data"]
        last = self.edits[-1].before
        for key in ("model", "data", "train"):
            changes |= changed_values(base.get(key), last.get(key), key)
        return base, changes

    def _find_sources(
        self, cfg: dict[str, Any], embedded: Mapping[str, Any], options: Mapping[str, Any]
    ) -> dict[str, Source]:
        """Return the source of each init config; a name without one must be a finished run."""
        folders = [file.parent for file in self.files]
        sources = {
            name: embedded.get(name, find_init_config(name, folders) if self.files else None)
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
        with prefix_errors(f"train.init: {name}, which is trained first", ConfigError):
            return self.resolve(source, options, chain=(*self.chain, name))


def _edits_since_named(name: str, edits: Sequence[Edit]) -> list[Edit]:
    """Return the edits after the last edit that put ``name`` in ``train.init``."""
    later: list[Edit] = []
    for edit in edits:
        values = (str(v) for key, v in edit.written.items() if key.startswith("train.init."))
        is_named = any(init_from.split_reference(value)[0] == name for value in values)
        later = [] if is_named else [*later, edit]
    return later


def _check_init_options(options: Mapping[str, Any], init_sources: Mapping[str, Any]) -> None:
    """Refuse options of the form ``origins.NAME.KEY`` that would have no effect."""
    for option in options:
        if not option.startswith(init_from.OPTION_PREFIX):
            continue
        target = option.removeprefix(init_from.OPTION_PREFIX)
        name = next((name for name in init_sources if target.startswith(f"{name}.")), None)
        if name is None:
            hint = did_you_mean(target.partition(".")[0], init_sources)
            raise UnknownKeyError(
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
    return next((file for file in files if file.is_file()), None)
