"""Using another dataset with a method: ``--data FILE``, ``load_config(ref, data=FILE)``.

The file is a config like any other, that may hold nothing but data::

    image_size = 64
    data = dict(
        train=dict(type="datasets/frames", root="my/clips", image_size=image_size),
        fit=dict(type="datasets/frames", root="my/labelled", image_size=image_size,
                 annotations="my/labelled.csv", labelled_only=True, pair="same"),
        test=dict(type="datasets/frames", root="my/test", image_size=image_size,
                  annotations="my/test.csv", labelled_only=True, pair="same"),
    )
    evaluate = dict(metrics=dict(regression=dict(type="metrics/regression", normaliser="pixels")))

Its ``data`` section replaces that of the method's config, and so does ``evaluate`` if it has one.
The file may be the config of another method (``--data keypointgan_h36m``). The rules are:

- A variable that both files assign (``image_size``) has the value of the method's config.
- What belongs to the method stays: ``transforms``, ``train_size``, ``views`` and ``finder``,
  unless a file without ``model`` has its own; the prior, unless the file has one; and a dataset
  that is built on another one, its ``frame_dataset`` (clips for a forecast): the file's dataset
  becomes the inner one.
- ``train`` and ``prior`` are used only by methods that learn from them; a file for evaluation
  needs neither.
- Configs that ``train.init`` names are trained on the same data and are not scored. One that
  learns from labels keeps its own data unless the file sets ``data.annotated``.
"""

import os
from collections.abc import Collection, Mapping
from copy import deepcopy
from pathlib import Path
from typing import Any

from registry.config.data_facts import (
    OtherPictures,
    find_reader,
    has_other_dataset,
    move_to_pictures,
    read_about,
)
from registry.config.edits import Edit, walk
from registry.config.files import is_resolved, move_custom_imports, read_config, unused_variables
from registry.config.inheritance import MERGED_KEYS
from registry.config.locations import locate_config
from registry.config.options import select_variables
from registry.config.runner_keys import RUNNER_KEYS
from registry.config.syntax import YAML_SUFFIXES
from registry.errors import ConfigError, did_you_mean
from registry.image_size import is_pair
from registry.type_aliases import PathLike

TRAINING_DATASETS = ("train", "prior")
CONFIG_SUFFIXES = (".py", ".json", *YAML_SUFFIXES)


def locate_data(data: PathLike) -> Path | None:
    """Return the file of the config that has the data; None for a set, a video or other images.

    Raises:
        ConfigError: there is neither.
    """
    if not isinstance(data, (str, os.PathLike)):
        raise ConfigError(
            "--data takes the path of a prepared set, a video, a folder or a config, not a "
            f"{type(data).__name__}. Prepare several recordings as one set."
        )
    path = Path(data).expanduser()
    is_config_file = path.suffix.lower() in CONFIG_SUFFIXES
    if path.is_file() and not is_config_file:
        return None
    try:
        file = locate_config(data)
    except ConfigError as error:
        if path.is_dir():
            return None
        if is_config_file:
            raise
        raise ConfigError(f"--data: '{path}' is no file or folder, and {error}") from None
    # A folder of images may hold another program's config.json.
    return None if file.parent == path and not any(path.glob("*.pth")) else file


def place_pictures(
    source: Path | Mapping[str, Any], data: PathLike, *, keeps_keypoints: bool
) -> tuple[OtherPictures | None, dict[str, str]]:
    """Return how a config comes to learn from a prepared set, a video or a folder.

    They either replace its dataset with all its facts, see :mod:`registry.config.data_facts`. Or
    they only need options: in a config for the user's own data, and for a copy of its benchmark,
    whose other splits are then read from there too.

    Raises:
        ConfigError: its training set reads no pictures.
    """
    root = os.path.expanduser(data)
    edits: list[Edit] = []
    cfg = read_config(source, {}, edits)
    if not is_resolved(source) and has_other_dataset(cfg, edits, root):
        return OtherPictures(root, keeps_keypoints), {}
    section = cfg.get("data", {})
    key, dataset = find_reader(section.get("train"), "data.train")
    if "root" not in dataset:
        raise ConfigError(
            f"--data: this config cannot learn from '{root}', as its data.train has no root. "
            "Choose one for recordings, such as discovery_pose, imm_video or imm_photos."
        )
    if dataset.get("type") == "datasets/frames" and not dataset.get("split"):
        splits = () if is_resolved(source) else read_about(root).get("splits", ())
        split = {f"{key}.split": "train"} if "train" in splits and len(splits) > 1 else {}
        return None, {f"{key}.root": root, **split}
    paths = {
        key: path for key, path in walk(section, "data.") if key.endswith((".root", ".source"))
    }
    return None, {key: root for key, path in paths.items() if path == dataset["root"]}


def read_with_data(
    data: Path | OtherPictures | None,
    source: Path | Mapping[str, Any],
    options: Mapping[str, Any],
    is_init_config: bool,
    edits: list[Edit] | None = None,
) -> dict[str, Any]:
    """Read a config with its top-level variables overridden, and the data of ``data``.

    Raises:
        ConfigError: a file cannot be read or has the wrong structure.
    """
    variables = select_variables(options)
    if data is None:
        return read_config(source, variables, edits)
    if isinstance(data, OtherPictures):
        own_edits: list[Edit] = []
        cfg = read_config(source, variables, own_edits)
        if edits is not None:
            edits += own_edits
        given = Edit({}, dict(walk(variables)))
        return move_to_pictures(cfg, data, [*own_edits, given], is_init_config)
    method_cfg, data_cfg = read_config(source, {}), read_config(data, {})
    unused = unused_variables(data) if data.suffix == ".py" else set()
    check_data_file(data_cfg, MERGED_KEYS, unused, str(data))
    cfg = read_config(
        source, {k: v for k, v in variables.items() if k in method_cfg or k not in data_cfg}, edits
    )
    if data.suffix == ".py":  # in a saved config, top-level variables have no effect
        shared = {key: cfg[key] for key in data_cfg if isinstance(cfg.get(key), (int, float))}
        if "image_size" in data_cfg and is_pair(cfg.get("image_size")):
            shared["image_size"] = cfg["image_size"]
        data_only = {
            key: value
            for key, value in variables.items()
            if key in data_cfg and key not in method_cfg
        }
        data_edits: list[Edit] = []
        data_cfg = read_config(data, data_only | shared, data_edits)
        if edits is not None:  # only these sections are taken from that file
            edits += [edit.within("data", "evaluate") for edit in data_edits]
    move_custom_imports(data_cfg, [data.absolute().parent] if is_resolved(data) else ())
    merged = replace_data(cfg, data_cfg, is_init_config=is_init_config)
    sections: dict[str, Any] = {
        key: variables[key] for key in ("data", "evaluate") if key in variables
    }
    return merged | sections


def check_data_file(
    data_cfg: Mapping[str, Any], sections: Collection[str], unused: Collection[str], path: str
) -> None:
    """Check that a file provides data, and that nothing in it is ignored.

    Args:
        data_cfg: content of the file.
        sections: names of the sections that a config may have.
        unused: variables that the file assigns but does not use.
        path: path of the file, for error messages.

    Raises:
        ConfigError: it has no data, or holds something that would be ignored.
    """
    if not isinstance(data_cfg.get("data"), Mapping):
        raise ConfigError(f"--data: {path} has no section 'data'.")
    for key, value in data_cfg.items():
        if isinstance(value, Mapping) and key not in sections:
            raise ConfigError(f"{path}: unknown section '{key}'.{did_you_mean(key, sections)}")
    if "model" in data_cfg:
        return
    for key in data_cfg:
        if key in ("train", "losses", *RUNNER_KEYS):
            raise ConfigError(
                f"--data: {path}: '{key}' would be ignored: a file without 'model' provides only "
                "'data' and 'evaluate'. Remove it, and change other settings with --cfg-options."
            )
        if key in unused and key not in sections:
            raise ConfigError(f"--data: {path}: '{key}' is assigned but never used. Remove it.")


def replace_data(
    cfg: Mapping[str, Any], data_cfg: Mapping[str, Any], *, is_init_config: bool
) -> dict[str, Any]:
    """Return a config with the data of a file that passed `check_data_file`.

    Args:
        cfg: config of the method, before options.
        data_cfg: content of the data file.
        is_init_config: whether ``train.init`` names this config.
    """
    method_data = cfg.get("data", {})
    if is_init_config and method_data.get("annotated") and not data_cfg["data"].get("annotated"):
        return deepcopy(dict(cfg))
    new_data = {
        key: _nest_dataset(method_data.get(key), value, key)
        for key, value in data_cfg["data"].items()
        if key not in TRAINING_DATASETS or method_data.get(key)
    }
    for key in ("prior", "prior_size"):
        if key in method_data and "prior" not in new_data:
            new_data[key] = method_data[key]
    for key in ("train_size", "views", "finder"):
        if "model" in data_cfg:  # another method's
            new_data.pop(key, None)
        if key in method_data:
            new_data.setdefault(key, method_data[key])
    if "transforms" in method_data and ("model" in data_cfg or "transforms" not in new_data):
        new_data["transforms"] = method_data["transforms"]
    merged = dict(cfg) | {"data": new_data}
    if is_init_config:
        for key in ("fit", "val", "test", "optional"):
            new_data.pop(key, None)
        merged.pop("evaluate", None)
    elif "evaluate" in data_cfg:
        merged["evaluate"] = data_cfg["evaluate"]
    modules = dict.fromkeys([*cfg.get("plugins", []), *data_cfg.get("plugins", [])])
    if modules:
        merged["plugins"] = list(modules)
    return deepcopy(merged)


def _nest_dataset(method_dataset: Any, dataset: Any, key: str) -> Any:
    """Return ``dataset``, nested as ``frame_dataset`` if the method's dataset wraps one."""
    if not isinstance(method_dataset, Mapping) or not isinstance(dataset, Mapping):
        return dataset
    if key == "train" and dataset.get("type") != method_dataset.get("type"):
        dataset = dataset.get("frame_dataset", dataset)
    if "frame_dataset" in method_dataset and "frame_dataset" not in dataset:
        inner = _nest_dataset(method_dataset["frame_dataset"], dataset, "frame_dataset")
        return {**method_dataset, "frame_dataset": inner}
    return dataset
