"""The model that a checkpoint is converted for: an entry's config, or a user's."""

from __future__ import annotations

from collections.abc import Mapping
from pathlib import Path
from typing import Any, NamedTuple

from registry.config.init_from import flatten
from registry.config.loader import load_config
from registry.errors import ConfigError
from registry.findings import Finding
from registry.runtime.progress import write_line
from zoo.catalog import index
from zoo.catalog.entry import Entry


class Target(NamedTuple):
    """The model that takes the weights."""

    name: str
    cfg: dict[str, Any]  # resolved
    dataset: str | None
    entry: Entry | None = None  # whose config it is; None for a user's file
    overrides: Mapping[str, Any] = {}  # of that config, if the checkpoint has changed it

    @property
    def released_file(self) -> str | None:
        """The path of the authors' checkpoint in their folder or archive, if it is known."""
        return self.entry.checkpoint.get("file") if self.entry else None

    def with_settings(self, settings: Mapping[str, Any], file_name: str) -> Target:
        """Return the model with a checkpoint's settings, and say so; a user's config is kept."""
        values = dict(flatten(self.cfg))
        changed = {key: value for key, value in settings.items() if values.get(key, value) != value}
        if not changed:
            return self
        listed = ", ".join(f"{key}={value}" for key, value in changed.items())
        if self.entry is None or self.entry.config is None:
            message = "your config is kept, but {file_name} suggests {listed}"
            write_line(Finding("config_kept", message, file_name=file_name, listed=listed))
            return self
        write_line(f"{file_name} gets the authors' settings: {listed}")
        overrides = {**self.entry.options, **changed}
        return self._replace(cfg=load_config(self.entry.config, overrides), overrides=overrides)


def choose_target(source: str, config: str | Path | None, is_one_file: bool) -> Target:
    """Return the model of a config file or an entry's name; without either, the only one possible.

    Raises:
        ConfigError: several entries are possible, or the config cannot be read.
        UnknownEntryError: there is no entry of that name.
    """
    entries = [entry for entry in index.all_entries().values() if entry.converter == source]
    if config is None:
        if source == "keypointgan":  # one file is a regressor, a folder the whole model
            entries = [each for each in entries if each.name.endswith("-regressor") == is_one_file]
        if len(entries) != 1:
            names = ", ".join(entry.name for entry in entries)
            raise ConfigError(f"--config is missing. Give one of {names}, or a config file.")
        config = entries[0].name
    path = Path(config)
    if path.suffix in (".py", ".json"):
        name = path.stem.replace("_", "-")
        namesake = next((entry for entry in entries if entry.name == name), None)
        if namesake is None or namesake.config != path.resolve():
            return Target(name, load_config(path), namesake.dataset if namesake else None)
        config = name
    entry = index.find_entry(str(config))
    if entry.config is None:
        raise ConfigError(f"'{entry.name}' of {entry.provider} has no config. Give a config file.")
    return Target(entry.name, load_config(entry.config, entry.options), entry.dataset, entry)
