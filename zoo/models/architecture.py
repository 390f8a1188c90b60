"""The ``architecture`` of a package's config.json: describing a model, and building it."""

import json
import os
import re
import sys
from collections.abc import Mapping, Sequence
from importlib.util import find_spec
from pathlib import Path
from typing import Any

from registry import plugins
from registry.build import build_model, find_role, get_slot, is_setting, protocol_mismatch, resolve
from registry.errors import ConfigError
from registry.protocols import HeatmapPrior
from registry.roles import MODEL_ROLES, ROLES
from zoo.errors import (
    IntegrityError,
    MissingArchitectureError,
    PluginError,
    UnknownEntryError,
    WeightsMismatchError,
)
from zoo.models import metadata
from zoo.models.metadata import nested_backbones
from zoo.models.runs import open_run
from zoo.package.reader import Package

DISTRIBUTION_PATTERN = r"[A-Za-z0-9][A-Za-z0-9._-]{0,60}"


def get_architecture(cfg: Mapping[str, Any]) -> dict[str, Any]:
    """Return the ``architecture`` that a package of this config's model has."""
    args = metadata.inference_config(json.loads(json.dumps(cfg["model"])))
    type_ = args.pop("type")
    return {"type": type_, "version": resolve(type_, "model").version, "args": args}


def build_architecture(
    architecture: Mapping[str, Any], name: str, origins: Sequence[Mapping[str, str]] = ()
) -> Any:
    """Build the ``architecture`` of a config.json with fresh weights.

    Args:
        architecture: type, version and args.
        name: the entry's name, for messages.
        origins: where its plugins' components come from, according to the entry.

    Raises:
        ZooError: a component is unknown, or the model cannot be built with these arguments.
    """
    args = architecture["args"]
    if "type" in args:
        raise IntegrityError(f"'{name}': the arguments of its architecture must not have a 'type'.")
    node = {**args, "type": architecture["type"]}
    _check_parts(node, None, name, origins)
    if find_role(node["type"], "architecture").name != "pipelines":
        raise IntegrityError(f"'{name}': its architecture, {node['type']}, is not a pipeline.")
    current_version = resolve(node["type"], "architecture").version
    if architecture["version"] != current_version:
        raise WeightsMismatchError(
            f"'{name}' was made with version {architecture['version']} of {node['type']}, but this "
            f"is version {current_version}. Use the keypoint-zoo that made it, or another "
            "revision of the entry."
        )
    try:
        return build_model({"model": node}, to_fill=True)
    except (ConfigError, OverflowError, MemoryError) as error:
        raise IntegrityError(f"'{name}': its architecture cannot be built: {error}") from error


def _check_parts(node: Any, slot: Any, name: str, origins: Sequence[Mapping[str, str]]) -> None:
    """Check every ``type`` of an architecture, outer ones first."""
    if is_setting(node, slot):
        for type_ in metadata.find_types(node):
            # a plugin may hand it to a registry of mmengine, which would import such a name
            if not str(type_).isidentifier() or type_ in sys.modules or find_spec(str(type_)):
                raise IntegrityError(f"'{name}': {str(type_)[:80]!r} cannot be part of a model.")
    elif isinstance(node, Mapping):
        cls = _check_component(node["type"], name, origins) if "type" in node else None
        for key, value in node.items():
            _check_parts(value, get_slot(cls, key) if cls else slot, name, origins)
    elif isinstance(node, (list, tuple)):
        for value in node:
            _check_parts(value, slot, name, origins)


def _check_component(type_: Any, name: str, origins: Sequence[Mapping[str, str]]) -> Any:
    """Return the class of a component that may be part of a model; others are not imported."""
    role = type_.split("/")[0] if isinstance(type_, str) else ""
    if role == type_ and type_.isidentifier():  # a class that was registered without a name
        role = next((key for key in ROLES if type_ in ROLES[key].module_dict), "")
        if not role:
            raise MissingArchitectureError(
                f"Entry '{name}' needs the class '{type_[:80]}', which is not registered. Import "
                "the module that registers it before zoo.load. For the commands, install that "
                "module as a plugin; `keypoint-zoo new-plugin` writes the files of one."
            )
    if role not in MODEL_ROLES:
        raise IntegrityError(
            f"'{name}': {str(type_)[:80]!r} cannot be part of a model. Parts have registered names "
            f"such as 'encoders/unet', in the roles {', '.join(MODEL_ROLES)}."
        )
    try:
        cls = resolve(type_, "architecture")
    except ConfigError as error:
        if plugins.find_plugin(type_):
            raise PluginError(f"{error}") from error
        raise MissingArchitectureError(
            f"Entry '{name}' needs '{type_[:80]}', which is not installed."
            f"{_install_advice(type_, origins)} Nothing was installed. Available: "
            f"{', '.join(ROLES[role].names())}."
        ) from error
    if role == "priors" and protocol_mismatch(cls, HeatmapPrior):
        raise IntegrityError(f"'{name}': {type_!r} cannot be part of a model; it is for training.")
    return cls


def _install_advice(type_: str, origins: Sequence[Mapping[str, str]]) -> str:
    """Return advice on installing a plugin, which is named only if it is a plain requirement."""
    for origin in origins:
        requires = origin["requires"]
        is_plain_requirement = re.fullmatch(
            rf"{DISTRIBUTION_PATTERN}((>=|==|~=)[0-9][0-9A-Za-z.]*)?", requires
        )
        if origin["component"] == type_ and is_plain_requirement:
            return (
                " According to the entry, it comes from the distribution "
                f"'{origin['distribution'][:80]}'. If you trust it, pip install '{requires}'."
            )
    return " Install the plugin that provides it, or import its module before zoo.load."


def apply_overrides(
    architecture: Mapping[str, Any], overrides: Mapping[str, Any] | None
) -> dict[str, Any]:
    """Return an architecture with some arguments changed.

    Args:
        architecture: the section of a package's config.json.
        overrides: dotted argument -> value.

    Raises:
        UnknownEntryError: the argument does not exist.
    """
    args = json.loads(json.dumps(architecture["args"]))
    for dotted, value in (overrides or {}).items():
        *parents, last = dotted.split(".")
        node = args
        for key in parents:
            node = node.get(key) if isinstance(node, dict) else None
        if not isinstance(node, dict) or last not in node:
            raise UnknownEntryError(f"overrides: the architecture has no argument '{dotted}'.")
        node[last] = value
    return {**architecture, "args": args}


def describe_as_part(
    ref: str | Path, package: Package | None, part: str
) -> tuple[dict[str, Any], dict[str, Any]]:
    """Return the config node of a trained model, and the entries that the outer config needs.

    Args:
        ref: the model, as for ``zoo.load``.
        package: its package; None if it is a run.
        part: the argument of the outer pipeline that takes it.
    """
    run_cfg = {} if package else open_run(os.fspath(ref).removeprefix("dir:")).config
    architecture = package.config["architecture"] if package else get_architecture(run_cfg)
    outer = {
        "plugins": run_cfg.get("plugins", []),
        "pretrained_backbones": nested_backbones(part, package, run_cfg),
    }
    return {"type": architecture["type"], **architecture["args"]}, outer
