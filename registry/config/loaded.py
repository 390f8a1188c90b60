"""A loaded config, which remembers its file so that a program can still change its variables."""

from collections import OrderedDict
from collections.abc import Mapping
from copy import deepcopy
from dataclasses import dataclass, replace
from pathlib import Path
from typing import Any, SupportsIndex

import yaml
from mmengine.config import Config

from registry.config.inheritance import MERGED_KEYS
from registry.config.locations import locate_config
from registry.config.total_batch import get_batch_sizes
from registry.type_aliases import PathLike

type ConfigRef = PathLike | Mapping[str, Any] | Config
_ABSENT = object()
CHECKPOINT_PROTOCOL = 2  # of pickle, which torch.save uses


@dataclass(frozen=True, slots=True)
class LoadRecord:
    """The arguments of ``load_config``, and the top-level variables that they gave.

    Attributes:
        options: these include the variables that a program has edited since.
        batch_sizes: ``train.batch_size`` and ``train.total_batch_size`` as they were loaded.
    """

    file: Path
    options: Mapping[str, Any]
    data: PathLike | None
    variables: Mapping[str, Any]
    batch_sizes: tuple[Any, Any] = (None, None)

    def remember(self, cfg: Mapping[str, Any]) -> LoadRecord:
        """Return the record of a config, against which a program's later edits are found."""
        return replace(self, variables=copy_variables(cfg), batch_sizes=get_batch_sizes(cfg))


class LoadedConfig(dict[str, Any]):
    """A resolved config. Its copies keep its ``record``, but no file stores that."""

    def __init__(self, items: Any = (), record: LoadRecord | None = None) -> None:
        super().__init__(items)
        self.record = record

    def copy(self) -> LoadedConfig:
        """Return a shallow copy."""
        return LoadedConfig(self, self.record)

    __copy__ = copy

    def __deepcopy__(self, memo: dict[int, Any]) -> LoadedConfig:
        return LoadedConfig(deepcopy(dict(self), memo), self.record)

    def __reduce_ex__(self, protocol: SupportsIndex) -> tuple[Any, ...]:
        if int(protocol) > CHECKPOINT_PROTOCOL:
            return dict, (), None, None, iter(self.items())
        # A user's checkpoint must open without this library, and torch.load refuses to call dict.
        return OrderedDict, (), None, None, iter(self.items())


# YAML knows a type by its exact class, and not by its base.
for _dumper in (yaml.SafeDumper, yaml.Dumper):
    _dumper.add_representer(LoadedConfig, _dumper.represent_dict)


def get_load_record(ref: ConfigRef) -> LoadRecord | None:
    """Return how a config was loaded from its file, if that is known."""
    return ref.record if isinstance(ref, LoadedConfig) else None


def source_file(ref: ConfigRef) -> Path | None:
    """Return the file that a config comes from; None for one that a program has put together."""
    if isinstance(ref, Config):
        return Path(ref.filename) if ref.filename else None
    if record := get_load_record(ref):
        return record.file
    return None if isinstance(ref, Mapping) else locate_config(ref)


def copy_variables(cfg: Mapping[str, Any]) -> dict[str, Any]:
    """Return the top-level values of a config that are not sections."""
    return {key: deepcopy(cfg[key]) for key in cfg if key not in (*MERGED_KEYS, "origins")}


def merge_changes(base: Any, first: Any, second: Any) -> Any:
    """Return a config with the changes of two copies of it; in a conflict, those of the first.

    Example:
        >>> merge_changes({"a": 0, "b": 0, "c": 0}, {"a": 1, "b": 0}, {"a": 2, "b": 2, "c": 0})
        {'a': 1, 'b': 2}
    """
    nodes = (base, first, second)
    if first == base:
        return second
    if all(isinstance(node, list) and len(node) == len(base) for node in nodes):
        return list(map(merge_changes, *nodes))
    if not all(isinstance(node, Mapping) for node in nodes):
        return first
    merged = {
        key: merge_changes(*(node.get(key, _ABSENT) for node in nodes))
        for key in {**first, **second}
    }
    return {key: value for key, value in merged.items() if value is not _ABSENT}
