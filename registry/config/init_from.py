"""Pass the changes of a config on to its init configs, whose trained weights it starts from.

``train.init`` maps a part of the model to an init config: ``config``, or ``config:part`` if the
part has another name there (``pipeline`` is the whole model). A resolved config stores them under
``origins``. An option and a line of a child are the same change. These reach the init config:

- a top-level variable (``image_size``) that both files assign, but not ``num_landmarks`` if the
  initialised part has a number of its own;
- ``model.PART.x``, if PART is initialised from the init config. It changes the same part there, so
  ``model.image_pipeline.decoder.width`` of a forecast is ``model.decoder.width`` there;
- any other ``model.x`` and ``data.prior.x`` in a component that both have at the same path and of
  the same type; ``data.prior_size``, if the prior is such a component;
- the ``FRAME_ARGUMENTS`` of ``data.train`` or of its ``frame_dataset``, if both had one ``root``;
- ``train.seed``; and any ``train.x`` of a recipe with data, which has no steps of its own.

An option that makes a shared setting differ is an error. ``origins.NAME.KEY`` sets ``KEY`` in the
init config NAME only, and takes precedence.
"""

import re
from collections.abc import Iterator, Mapping
from pathlib import Path
from typing import Any

from registry.composition.misfit import get_node
from registry.config.edits import walk
from registry.config.runner_keys import RUNNER_KEYS
from registry.errors import ConfigError

OPTION_PREFIX = "origins."
GUIDED_START = "guided_start"  # the init config that train.teacher adds
DATA_ROOT_KEYS = ("data.train.root", "data.train.frame_dataset.root")
# They say which frames a dataset reads, and how these become images.
FRAME_ARGUMENTS = ("root", "split", "include", "exclude", "half", "crop", "fit")
CHECKPOINT_SUFFIX = ".pth"
PLAIN_NAME = re.compile(r"\w[\w.-]*")  # only such a name can be a folder beside the work dir


def split_reference(reference: str) -> tuple[str, str]:
    """Return the source of weights that a value of ``train.init`` names, and the part.

    Example:
        >>> split_reference("imm_bbc:encoder"), split_reference("C:/runs/best.pth")
        (('imm_bbc', 'encoder'), ('C:/runs/best.pth', ''))
    """
    match = re.fullmatch(r"(.*):([\w.]*)", reference)
    if match is None or reference.endswith(CHECKPOINT_SUFFIX):
        return reference, ""
    return match[1], match[2]


def init_sources(cfg: Mapping[str, Any]) -> list[str]:
    """Return the sources of weights that a config starts from, without duplicates."""
    return list(dict.fromkeys(split_reference(each)[0] for each in get_init_mapping(cfg).values()))


def checkpoint_path(source: str, init_root: Path) -> Path:
    """Return where the checkpoint of one of :func:`init_sources` is, or would be.

    A run in ``init_root`` takes precedence over a file or a run's folder at that path.
    """
    path, beside = Path(source).expanduser(), init_root / source / "last.pth"
    is_plain = PLAIN_NAME.fullmatch(source)
    if is_plain and beside.is_file():
        return beside
    if source.endswith(CHECKPOINT_SUFFIX):
        return path
    return beside if is_plain and not (path / "last.pth").is_file() else path / "last.pth"


def init_config_names(cfg: Mapping[str, Any]) -> list[str]:
    """Return those of :func:`init_sources` that can be the name of a config.

    Raises:
        ConfigError: one is neither a name nor a path.
    """
    for name in (names := init_sources(cfg)):
        if not name or not name.isprintable():
            raise ConfigError(
                f"train.init: {name!r} is neither a name nor a path. Give a config, a run, a "
                "checkpoint or a model of the zoo."
            )
    return [n for n in names if PLAIN_NAME.fullmatch(n) and not n.endswith(CHECKPOINT_SUFFIX)]


def drop_replaced_encoder(cfg: dict[str, Any], options: Mapping[str, Any]) -> None:
    """Remove the config's initial weights for an encoder that ``model.backbone`` replaces."""
    has_backbone = options.get("model.backbone") or options.get("model.backbone.type")
    if has_backbone and not any(key.startswith("train.init") for key in options):
        for part in list(get_init_mapping(cfg)):
            if part.partition(".")[0] == "encoder":
                del cfg["train"]["init"][part]


def shared_options(
    options: Mapping[str, Any], cfg: Mapping[str, Any], name: str, init_cfg: Mapping[str, Any]
) -> dict[str, Any]:
    """Return the options that apply to an init config, under its keys.

    Args:
        options: of the run that starts from it; key -> value.
        cfg: config of that run, without the options.
        name: of the init config in ``train.init``.
        init_cfg: the init config, without the options.
    """
    shared: dict[str, Any] = {}
    explicit = {}
    prefix = f"{OPTION_PREFIX}{name}."
    for key, value in options.items():
        if key.startswith(prefix):
            explicit[key.removeprefix(prefix)] = value
            continue
        if key == "num_landmarks" and _has_own_count(cfg, name, init_cfg):
            continue
        if "." not in key:
            is_variable = key not in RUNNER_KEYS and not isinstance(init_cfg.get(key, {}), Mapping)
            init_keys = [key] if is_variable else []
        else:
            init_keys = [key] if key == "train.seed" else _map_key(key, cfg, name, init_cfg)
        shared |= dict.fromkeys(init_keys, value)
    return shared | explicit


def _has_own_count(cfg: Mapping[str, Any], name: str, init_cfg: Mapping[str, Any]) -> bool:
    """Return whether a part has the landmarks of its init config, and the model another number."""
    count = init_cfg.get("num_landmarks")
    return count != cfg.get("num_landmarks") and any(
        get_node(cfg, f"{model_key(part)}.num_landmarks") == count
        for part, reference in get_init_mapping(cfg).items()
        if split_reference(reference)[0] == name
    )


def shared_frames(
    original: Mapping[str, Any], cfg: Mapping[str, Any], init_cfg: Mapping[str, Any]
) -> dict[str, Any]:
    """Return the options with which an init config goes on reading the frames that a run reads.

    Args:
        original, cfg: config of the run without and with its changes.
        init_cfg: the init config, without them.
    """
    (_, old), (_, new), (key, theirs) = map(_find_frames, (original, cfg, init_cfg))
    if not (old and new) or old["root"] != theirs.get("root"):
        return {}
    if new["type"] != old["type"]:
        return {key: new}
    names = FRAME_ARGUMENTS if new["type"] == theirs["type"] else ("root",)
    return {f"{key}.{n}": new[n] for n in names if n in new and new[n] != old.get(n)}


def _find_frames(cfg: Mapping[str, Any]) -> tuple[str, Mapping[str, Any]]:
    """Return key and config of the dataset that reads the training frames; empty if none does."""
    key = next((key.removesuffix(".root") for key in DATA_ROOT_KEYS if get_node(cfg, key)), "")
    return key, get_node(cfg, key) if key else {}


def check_consistent_options(
    original: Mapping[str, Any],
    cfg: Mapping[str, Any],
    name: str,
    init_original: Mapping[str, Any],
    init_cfg: Mapping[str, Any],
) -> None:
    """Check that shared settings that the options changed are equal in the init config.

    Args:
        original, cfg: config of the run without and with the options.
        name: of the init config in ``train.init``.
        init_original, init_cfg: the init config without and with the options that apply to it.

    Raises:
        ConfigError: they differ.
    """
    nodes = (original, cfg, init_original, init_cfg)
    old, new, init_old, init_new = (dict(flatten(node)) for node in nodes)
    for key in {**old, **new}:
        for init_key in _map_key(key, original, name, init_original):
            value, init_value = new.get(key), init_new.get(init_key)
            changed = value != old.get(key) or init_value != init_old.get(init_key)
            if changed and value != init_value:
                raise ConfigError(
                    f"--cfg-options: {key} is {value!r}, but in {name}, which train.init names, "
                    f"{init_key} is {init_value!r}. Give both the same value."
                )


def get_init_mapping(cfg: Mapping[str, Any]) -> Mapping[str, str]:
    """Return ``train.init``: part of the model -> source of its weights."""
    mapping = cfg.get("train", {}).get("init")  # may not be validated yet
    pairs = mapping.items() if isinstance(mapping, Mapping) else ()
    return {part: target for part, target in pairs if isinstance(target, str)}


def model_key(part: str) -> str:
    """Return the key in a config of a part that ``train.init`` names."""
    return "model" if part == "pipeline" else f"model.{part}"


def _map_key(key: str, cfg: Mapping[str, Any], name: str, init_cfg: Mapping[str, Any]) -> list[str]:
    """Return the keys of an init config that correspond to a key of the run; may be empty."""
    init_keys = []
    for part, value in get_init_mapping(cfg).items():
        config_name, source_part = split_reference(value)
        prefix, init_prefix = model_key(part), model_key(source_part or part)
        if config_name == name and f"{key}.".startswith(f"{prefix}."):
            init_keys.append(init_prefix + key.removeprefix(prefix))
    if init_keys:
        return init_keys
    component_key = "data.prior" if key == "data.prior_size" else key
    if not f"{component_key}.".startswith(("model.", "data.prior.")):
        return []
    own, theirs = (_enclosing_component(each, component_key) for each in (cfg, init_cfg))
    return [key] if own is not None and own == theirs else []


def _enclosing_component(cfg: Mapping[str, Any], key: str) -> tuple[str, str] | None:
    """Return path and type of the innermost component at or above a dotted key."""
    types = {path.removesuffix("type"): v for path, v in walk(cfg) if path.endswith(".type")}
    enclosing = [(path, str(name)) for path, name in types.items() if f"{key}.".startswith(path)]
    return max(enclosing, default=None)


def flatten(node: Mapping[str, Any], prefix: str = "") -> Iterator[tuple[str, Any]]:
    """Yield the dotted key and the value of everything in a config that is no dict."""
    for key, value in node.items():
        if isinstance(value, Mapping):
            yield from flatten(value, f"{prefix}{key}.")
        else:
            yield f"{prefix}{key}", value
