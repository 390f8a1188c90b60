"""Give a stored config or architecture today's names, and the defaults that it was made with."""

import re
from collections.abc import Callable, Collection, Mapping
from typing import Any

from registry.conditions import find_ineffective
from registry.config.sections import SECTIONS
from registry.migrations.defaults import with_former_defaults
from registry.migrations.renames import ARGUMENTS, COMPONENTS, VARIABLES
from registry.migrations.thresholds import migrate_thresholds
from registry.roles import MODEL_ROLES, ROLES
from registry.thresholds import THRESHOLDS_KEY

RELEASE_KEY = "written_by"  # of a config.json and of a checkpoint; files before 0.11.0 lack it
FORMER_KEYS = {("data", "crop_at_inference")}  # every model that has learned from crops now crops

Node = dict[str, Any]


def migrate_config(cfg: Mapping[str, Any], release: object = None) -> Node:
    """Return a stored config in today's form, without its note of the release.

    Args:
        cfg: resolved, as JSON holds it. What is malformed stays so, for the loader to report.
        release: the one that wrote the file, if the config does not say so itself.
    """
    release = parse_release(cfg.get(RELEASE_KEY, release))
    current = {}
    for key, value in _with_motion_group(cfg).items():
        if key == "origins" and isinstance(value, Mapping):
            value = {
                name: migrate_config(origin, release) if isinstance(origin, Mapping) else origin
                for name, origin in value.items()
            }
        else:
            value = migrate_components(value, release)
        if key in SECTIONS and isinstance(value, Mapping):
            value = with_former_defaults(key, value, release)
            value = {name: each for name, each in value.items() if (key, name) not in FORMER_KEYS}
        # a config that has both variables uses them for different things
        new_key = VARIABLES.get(key, key)
        current[key if new_key in cfg else new_key] = value
    current.pop(RELEASE_KEY, None)
    return current


def migrate_package_config(config: Node) -> Node:
    """Return a package's config.json without former keys; what is malformed stays so."""
    if not isinstance(preprocess := config.get("preprocess"), Mapping):
        return config
    kept = {key: value for key, value in preprocess.items() if ("data", key) not in FORMER_KEYS}
    return {**config, "preprocess": kept}


def migrate_architecture(architecture: Mapping[str, Any]) -> Node:
    """Return the ``architecture`` of a package, with ``type`` and ``args`` in today's form."""
    if "type" in architecture["args"]:
        return dict(architecture)  # invalid, which the caller reports
    # A package spells out its defaults, so it only lacks the arguments that were added later.
    # It may come from a stranger, and must not make us import what is no part of a model.
    node = {**architecture["args"], "type": architecture["type"]}
    args = migrate_components(node, roles=MODEL_ROLES)
    return {**architecture, "type": args.pop("type"), "args": args}


def migrate_components(
    node: Any, release: str | None = None, roles: Collection[str] = ROLES
) -> Any:
    """Return a copy of nested dicts and lists, with the components of ``roles`` in today's form."""
    if isinstance(node, list):
        return [migrate_components(value, release, roles) for value in node]
    if not isinstance(node, Mapping):
        return node
    node = {key: migrate_components(value, release, roles) for key, value in node.items()}
    if not isinstance(node.get("type"), str):
        return node
    name = node["type"] = COMPONENTS.get(node["type"], node["type"])
    node = {ARGUMENTS.get(name, {}).get(key, key): value for key, value in node.items()}
    node = ADAPTERS[name](node) if name in ADAPTERS else node
    if THRESHOLDS_KEY in node:
        node[THRESHOLDS_KEY] = migrate_thresholds(node[THRESHOLDS_KEY])
    role, slash, _ = name.partition("/")
    if not (slash and role in roles):
        return node
    node = with_former_defaults(name, node, release)
    # arguments without an effect were accepted before 0.11.0
    is_known = name in ROLES[role].built_in()
    ineffective = find_ineffective(ROLES[role].get(name), node) if is_known else {}
    return {key: value for key, value in node.items() if key not in ineffective}


def parse_release(note: object) -> str | None:
    """Return the release that a file names, or None if it names none."""
    return note if isinstance(note, str) and re.fullmatch(r"\d{1,4}(\.\d{1,4})*", note) else None


def _with_motion_group(cfg: Mapping[str, Any]) -> Mapping[str, Any]:
    """Give the motion network the settings of the group ``generator`` in a config of 0.1.0.

    It belonged to that group then; the old role of the network tells the release.
    """
    try:
        groups = cfg["train"]["groups"]
        if cfg["model"]["motion"]["type"].startswith("compositors/"):
            groups = {"motion": groups["generator"], **groups}
    except LookupError, TypeError, AttributeError:
        return cfg
    return {**cfg, "train": {**cfg["train"], "groups": groups}}


def _migrate_poses(node: Node) -> Node:
    """Drop ``format``, which the file's suffix implies, and filters that keep every pose."""
    no_filter: Node = {"format": node.get("format"), "actions": [], "views": [], "stride": 1}
    return {key: value for key, value in node.items() if (key, value) not in no_filter.items()}


def _migrate_frames(node: Node) -> Node:
    """Drop ``strip: false``; the readers of datasets in that layout take images of strips."""
    return {key: value for key, value in node.items() if (key, value) != ("strip", False)}


def _migrate_motion_transfer(node: Node) -> Node:
    """Read ``through_critic: null``, which packages of 0.1.0 hold, as false."""
    return {**node, "through_critic": False} if node.get("through_critic", False) is None else node


# Changes that are more than a rename: registered name -> a function of its node.
ADAPTERS: dict[str, Callable[[Node], Node]] = {
    "datasets/frames": _migrate_frames,
    "datasets/poses": _migrate_poses,
    "pipelines/motion_transfer": _migrate_motion_transfer,
}
