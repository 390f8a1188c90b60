"""Translate configs and option keys of earlier releases, in memory; current ones are unchanged."""

from __future__ import annotations

import json
from collections import Counter
from collections.abc import Collection, Mapping, Sequence
from copy import deepcopy
from pathlib import Path
from typing import Any

from registry._compat import tables
from registry.errors import ConfigError
from registry.findings import Finding, warn
from registry.plain_types import stored_as_plain

Groups = Sequence[tuple[str, int]]

SECTIONS = ("data", "train", "evaluate")
MIN_HOLISTIC_LANDMARKS = 75  # the body and both hands


@stored_as_plain
class AliasedDict(dict[str, Any]):
    """A dict whose items can also be read under other keys, which are not listed.

    Args:
        items: its content.
        aliases: other key -> key in ``items``.
    """

    def __init__(self, items: Any = (), aliases: Mapping[str, str] | None = None) -> None:
        super().__init__(items)
        self._aliases = dict(aliases or {})

    def __reduce__(self) -> tuple[Any, ...]:
        return AliasedDict, (dict(self), self._aliases)

    def __missing__(self, key: str) -> Any:
        if key not in self._aliases:
            raise KeyError(key)
        return self[self._aliases[key]]

    def __contains__(self, key: Any) -> bool:
        return key in self.keys() or self._aliases.get(key) in self.keys()

    def get(self, key: str, default: Any = None) -> Any:
        return self[key] if key in self else default  # noqa: SIM401


def component_name(name: Any) -> Any:
    """Return the current form of a registered name; anything else is returned unchanged."""
    return tables.COMPONENTS.get(name, name) if isinstance(name, str) else name


def former_names(role: str) -> list[str]:
    """Return the names of a role whose components are now registered under other names."""
    return [name for name in tables.COMPONENTS if name.startswith(f"{role}/")]


def adapted_arguments(name: Any) -> set[str]:
    """Return the arguments of a registered name that an adapter takes care of."""
    return tables.ADAPTERS[name][0] if isinstance(name, str) and name in tables.ADAPTERS else set()


def translate_component(node: Mapping[str, Any]) -> dict[str, Any]:
    """Return a node with its current ``type`` and arguments; nodes inside it are left alone.

    Raises:
        ConfigError: an argument is given under both its names.
    """
    name = component_name(node["type"])
    if not isinstance(name, str):
        return dict(node)
    current = _rename_keys({**node, "type": name}, name)
    if not adapted_arguments(name).isdisjoint(current):
        return tables.ADAPTERS[name][1](current)
    return current


def translate_tree(node: Any) -> Any:
    """Return a copy of nested dicts and lists in which every component is translated."""
    if isinstance(node, Mapping):
        current = translate_component(node) if "type" in node else node
        return {key: translate_tree(value) for key, value in current.items()}
    if type(node) in (list, tuple):
        return type(node)(translate_tree(value) for value in node)
    return node


def translate_config(cfg: Mapping[str, Any]) -> dict[str, Any]:
    """Return a copy of a config with current components, section keys and variables.

    Raises:
        ConfigError: a key is given under both its names.
    """
    current = {}
    for key, value in _with_motion_group(cfg).items():
        new_key = tables.VARIABLES.get(key, key)
        if key in SECTIONS and isinstance(value, Mapping):
            value = _rename_keys(value, key)
        # a config that has both variables uses them for different things
        current[key if new_key in cfg else new_key] = translate_tree(value)
    _keep_holistic_whole(current)
    return current


def _keep_holistic_whole(cfg: dict[str, Any]) -> None:
    """Keep all landmarks of MediaPipe's Holistic in a config that lists them, as up to 0.8.0."""
    names, data = cfg.get("keypoint_names"), cfg.get("data")
    prior = data.get("prior") if isinstance(data, dict) else None
    if not isinstance(prior, dict) or not isinstance(names, (list, tuple)):
        return
    is_whole = sum(str(name)[-1:].isdigit() for name in names) >= MIN_HOLISTIC_LANDMARKS
    if is_whole and prior.get("type") == "datasets/poses" and not prior.get("select"):
        prior.setdefault("keypoint_order", "numbers")


def translate_architecture(architecture: Mapping[str, Any]) -> dict[str, Any]:
    """Return the ``architecture`` of a package, with ``type`` and ``args`` translated."""
    if "type" in architecture["args"]:
        return dict(architecture)  # invalid, which the caller reports
    args = translate_tree({**architecture["args"], "type": architecture["type"]})
    return {**architecture, "type": args.pop("type"), "args": args}


def translate_key(root: Any, dotted: str) -> str:
    """Return the current form of a dotted key into a translated config or component."""
    words: list[str] = []
    node = root
    for word in dotted.split("."):
        if isinstance(node, Mapping):
            is_section = len(words) == 1 and words[0] in SECTIONS and "type" not in root
            owner = words[0] if is_section else str(node.get("type"))
            word = tables.ARGUMENTS.get(owner, {}).get(word, word)
            node = node.get(word)
        elif isinstance(node, list) and word.isdecimal() and int(word) < len(node):
            node = node[int(word)]
        else:
            node = None
        words.append(word)
    return ".".join(words)


def with_first_names(node: Any) -> Any:
    """Return a tree of components with the oldest name of each argument.

    A digest of this form, such as the key of a cache, does not change when an argument is renamed.
    """
    if isinstance(node, Mapping):
        renamed = tables.ARGUMENTS.get(str(node.get("type")), {})
        first = {new: old for old, new in reversed(renamed.items())}
        return {first.get(key, key): with_first_names(value) for key, value in node.items()}
    if isinstance(node, (list, tuple)):
        return [with_first_names(value) for value in node]
    return node


def old_variables(name: str) -> list[str]:
    """Return the names that a top-level variable had before."""
    return [old for old, new in tables.VARIABLES.items() if new == name]


def with_old_variables(cfg: dict[str, Any]) -> dict[str, Any]:
    """Return a resolved config whose variables can also be read under their old names."""
    aliases = {old: new for old, new in tables.VARIABLES.items() if new in cfg}
    return AliasedDict(cfg, aliases) if aliases else cfg


def replaced_config(file: Path) -> tuple[Path, dict[str, Any]] | None:
    """Return the file and options that replace a formerly shipped config; None for other files."""
    if file.suffix != ".py" or file.stem not in tables.CONFIGS or file.exists():
        return None
    name, options = tables.CONFIGS[file.stem]
    # beside its replacement only: any other missing file is the user's mistake
    successor = file.with_name(f"{name}.py")
    return (successor, options) if successor.is_file() else None


def former_losses(cfg: Mapping[str, Any]) -> dict[str, Any] | None:
    """Return the losses of a CPU config with the random VGG that it once had; None for others."""
    losses = cfg.get("losses")
    if not isinstance(losses, Mapping):
        return None
    replaced = {}
    for key, node in losses.items():
        if isinstance(node, Mapping) and {"type", "name"} <= node.keys():
            former = translate_component({**node, "weights": "random"})
            if "name" not in former:  # its adapter has returned to the VGG
                replaced[key] = former
    return {**losses, **replaced} if replaced else None


def with_stored_losses(cfg: Mapping[str, Any], stored: Mapping[str, Any]) -> Mapping[str, Any]:
    """Return a config with its :func:`former_losses` if a stored run has those; else ``cfg``."""
    former = former_losses(cfg)
    ours, theirs = json.loads(json.dumps([former, translate_tree(stored.get("losses"))]))
    return {**cfg, "losses": former} if former and ours == theirs else cfg


def has_regressors_muon(cfg: Mapping[str, Any]) -> bool:
    """Return whether a resolved config has the pipeline and the Muon of the puppets' regressor."""
    _, muon = tables.REGRESSOR_TRAIN["muon"]
    is_regressor = cfg.get("model", {}).get("type") == "pipelines/pose_autoencoder"
    return bool(is_regressor and cfg.get("train", {}).get("muon") == muon)


def with_adam_settings(
    cfg: Mapping[str, Any], written: Collection[str], *, warns: bool
) -> dict[str, Any]:
    """Return the puppets' regressor with the settings of 0.5.0 in place of those tuned for Muon.

    Args:
        cfg: that config, or one that derives from it.
        written: dotted keys that the user has set, which stay.
        warns: name the changes, as a program may have assigned a value that was there already.
    """
    train = dict(cfg["train"])
    changes = []
    for key, (former, shipped) in tables.REGRESSOR_TRAIN.items():
        if f"train.{key}" in written or train.get(key) != shipped:
            continue
        if former is None:
            del train[key]
        else:
            train[key] = deepcopy(former)
            changes.append(f"train.{key}={former}")
    if warns and changes:
        message = (
            "{config} is tuned for Muon, and without it takes {changes}. To keep the values that "
            "it has, remove 'muon' and 'betas' from its section 'train'."
        )
        warn(
            Finding(
                "retuned_optimizer", message, config=tables.REGRESSOR, changes=", ".join(changes)
            )
        )
    return {**cfg, "train": train}


def matches_groups(stored: Groups, current: Groups) -> bool:
    """Return whether a checkpoint's parameter groups are the model's, perhaps before a split.

    Args:
        stored, current: name and number of parameters of each group, in order.
    """
    added = set(tables.ADDED_GROUPS) - {name for name, _ in stored}
    current = [(name, count) for name, count in current if name not in added]
    merged: Counter[str] = Counter()
    for name, count in current:
        merged[tables.SPLIT_GROUPS.get(name, name)] += count
    return list(stored) in (list(current), list(merged.items()))


def _with_motion_group(cfg: Mapping[str, Any]) -> Mapping[str, Any]:
    """Give the motion network the settings of the group ``generator`` in a config of 0.1.0.

    It belonged to that group then; the old role of the network tells the release.
    """
    try:
        groups = cfg["train"]["groups"]
        if cfg["model"]["motion"]["type"].startswith("compositors/"):
            groups = {"motion": groups["generator"], **groups}
    except (LookupError, TypeError, AttributeError):
        return cfg
    return {**cfg, "train": {**cfg["train"], "groups": groups}}


def _rename_keys(node: Mapping[str, Any], owner: str) -> dict[str, Any]:
    renamed = tables.ARGUMENTS.get(owner, {})
    for old, new in renamed.items():
        if old in node and new in node:
            raise ConfigError(f"{owner}: '{old}' is the former name of '{new}'. Give only '{new}'.")
    return {renamed.get(key, key): value for key, value in node.items()}
