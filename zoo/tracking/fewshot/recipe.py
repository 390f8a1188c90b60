"""Read the recipe of a ``fit``: the parts of its model, and the configs that train them.

Options without a prefix mean the config of the network on the pixels, except for the recipe's own
variables, losses and ``model`` parts. ``origins.NAME.KEY`` sets KEY in the config NAME.
"""

import math
from collections.abc import Mapping
from dataclasses import dataclass
from pathlib import Path
from typing import Any

from registry.build import build, without_pretrained
from registry.config.files import read_config, unused_variables
from registry.config.init_from import split_reference
from registry.config.loader import load_config
from registry.config.locations import SHIPPED_CONFIG_DIR, locate_config
from registry.config.sections import SECTION_NAMES, is_recipe
from registry.errors import ConfigError, did_you_mean
from registry.framing import PATH_KEYS
from registry.image_size import is_pair, require_square
from registry.roles import PIPELINES
from zoo.moved_projects import frames_key
from zoo.tracking.finders.students.rounds import TRAINED_PARTS as STUDENT_PARTS

DEFAULT_RECIPE = "named_ensemble_v2"
STUDENT_RECIPE = "named_student"
PIXELS, FEATURES, DETECTOR = TRAINED_PARTS = ("encoder", "feature_encoder", "instance_detector")
DETECTOR_VARIABLES = ("crop_sides", "input_side", "single")
PIXEL_MODEL_KEYS = ("type", "bottleneck", "tta_rotations")  # as options, they are not the recipe's
LIST_VARIABLES = ("feature_weights", "propagation_layers")  # one number may stand for a list
SHARED_OPTIONS = ("train.seed", "train.amp")

Config = dict[str, Any]


@dataclass(frozen=True)
class Recipe:
    """A resolved recipe, such as ``named_ensemble_v2``.

    Attributes:
        file: where it was read from.
        options: what the user has set, as options or as variables of the file.
        derived: options that follow from the data; those of the user take precedence.
        cfg: its variables and sections. Variables that the file lacks have their shipped values.
        configs: the resolved config that trains each of `TRAINED_PARTS`, if it has one.
        chosen: the keys of ``model`` that the user has changed. Nothing may drop or replace these.
        required: those of `TRAINED_PARTS` that the user has changed in any way.
    """

    file: Path
    options: Mapping[str, Any]
    derived: Mapping[str, Any]
    cfg: Config
    configs: Mapping[str, Config]
    chosen: frozenset[str]
    required: frozenset[str]

    @property
    def model(self) -> Config:
        """The ``model`` section, whose parts may be None or absent."""
        model: Config = self.cfg["model"]
        return model

    @property
    def is_student(self) -> bool:
        """Whether the model is one network that also finds and masks its subject."""
        return _follows_mask(self.model)

    @property
    def pixel_parts(self) -> tuple[str, ...]:
        """The modules that the config of `PIXELS` trains."""
        return STUDENT_PARTS if self.is_student else (PIXELS,)

    def derive(self, derived: Mapping[str, Any]) -> Recipe:
        """Return the recipe with further options that follow from the data."""
        return load_recipe(self.file, self.options, {**self.derived, **derived})

    def source(self, part: str) -> str:
        """Return the name of a trained part within the model of its config."""
        return _init_of(self.cfg, part)[1]

    def check(self) -> None:
        """Build every component but the datasets, so that a mistake shows before any training.

        Raises:
            ConfigError: one of them cannot be built, or the detector cannot be trained.
        """
        section = {key: value for key, value in self.model.items() if key != FEATURES}
        model = build(without_pretrained(section), "model", "pipelines")
        detector = getattr(model, DETECTOR, None)
        if detector is not None and is_trainable(detector) and DETECTOR not in self.configs:
            raise ConfigError(
                f"{self.file}: model.{DETECTOR} has parameters, but train.init names no config "
                "that trains them. Add one, as named_ensemble_v2 does."
            )
        for part, cfg in self.configs.items():
            prefix = "" if part == PIXELS else f"origins.{_init_of(self.cfg, part)[0]}."
            build(without_pretrained(cfg.get("losses", {})), f"{prefix}losses", "losses")
            transforms = cfg.get("data", {}).get("transforms", [])
            build(transforms, f"{prefix}data.transforms", "transforms")


def is_trainable(module: Any) -> bool:
    """Return whether a module has a parameter that training would change."""
    return any(parameter.requires_grad for parameter in module.parameters())


def load_recipe(
    config: str | Path | None, options: Mapping[str, Any], derived: Mapping[str, Any] | None = None
) -> Recipe:
    """Read a recipe and apply options to it and to the configs that it names.

    A shipped config trains whatever part the recipe describes, and takes the variables that the
    recipe has changed. A config beside the recipe must describe its part in the same way.

    Args:
        config: name or path of the recipe; None for ``named_ensemble_v2``.
        options: key -> value, as from ``--cfg-options``.
        derived: the same, with lower precedence. A variable that no config has is left out.

    Raises:
        ConfigError: the file is no recipe, or an option is unknown or could have no effect.
    """
    file = locate_config(config or DEFAULT_RECIPE).absolute()
    written = read_config(file, {})
    is_student = _follows_mask(written.get("model", {}))
    base = STUDENT_RECIPE if is_student else DEFAULT_RECIPE
    shipped = _read_shipped(DEFAULT_RECIPE, {}) | _read_shipped(base, {})
    files = _find_configs(file, written, shipped)
    changed = {k: v for k, v in _variables(written).items() if v != shipped.get(k, v)}
    options, derived = _as_lists({**changed, **options}), _as_lists(derived or {})
    defaults = {part: read_config(path, {}) for part, path in files.items()}
    known = {key for cfg in (written, *defaults.values()) for key in cfg}
    merged = {k: v for k, v in derived.items() if "." in k or k in known} | options
    variables = {key: value for key, value in merged.items() if key in _variables(written)}
    described = read_config(file, variables)["model"]
    inherited = {
        f"model.{part}": described.get(part)
        for part, path in files.items()
        if path.parent == SHIPPED_CONFIG_DIR and part in described
    }
    cfg = load_config(file, _route({**inherited, **merged}, written, defaults))
    origins, model = cfg.pop("origins"), cfg["model"]
    configs = {part: origins[_init_of(cfg, part)[0]] for part in files if model.get(part)}
    for part, part_cfg in configs.items():
        if plugins := [*cfg.get("plugins", ()), *part_cfg.get("plugins", ())]:
            part_cfg["plugins"] = list(dict.fromkeys(plugins))
        if part_cfg["model"].get(_init_of(cfg, part)[1]) != model[part]:
            raise ConfigError(
                f"{file}: model.{part} differs from the one in {files[part]}, which trains it. "
                "Make them equal."
            )
    if PIXELS not in configs:
        raise ConfigError(f"{file}: model.{PIXELS} is missing, and cannot be left out.")
    added = {name: loss for name, loss in cfg.get("losses", {}).items() if loss is not None}
    configs[PIXELS]["losses"] = {**configs[PIXELS].get("losses", {}), **added}

    names = DEFAULT_RECIPE, base, _init_of(shipped, PIXELS)[0]
    default, shipped, shipped_pixels = (_read_shipped(name, {**merged, **cfg}) for name in names)
    usual, usual_pixels = shipped["model"], shipped_pixels["model"]
    chosen = {key for key in model if key not in usual or model[key] != usual[key]}
    if planned := [key for key in derived if key.startswith("model.")]:  # these are no choices
        others = {key: value for key, value in derived.items() if key not in planned}
        chosen = set(load_recipe(file, options, others).chosen)
    bottleneck = configs[PIXELS]["model"]["bottleneck"]
    has_option = any(key.startswith("model.bottleneck") for key in options)
    if has_option or ("bottleneck" not in chosen and bottleneck != usual_pixels["bottleneck"]):
        model["bottleneck"] = bottleneck
        chosen.add("bottleneck")
    model.setdefault("bottleneck", bottleneck)
    if "model.tta_rotations" in options:  # it has gone to the config of the network on the pixels
        chosen.discard("tta_rotations")
    if is_student:  # it is trained as a whole
        configs[PIXELS]["model"] |= {key: model[key] for key in chosen}
    required = _find_required_parts(cfg, files, options, chosen)
    cfg = {**_variables(default | shipped), **cfg}
    recipe = Recipe(file, options, derived, cfg, configs, frozenset(chosen), required)
    _check_values(recipe)
    return recipe


def _as_lists(node: Any) -> Any:
    """Return a value with its tuples as lists, so that it compares equal to a saved one."""
    if isinstance(node, Mapping):
        return {key: _as_lists(value) for key, value in node.items()}
    return [_as_lists(value) for value in node] if isinstance(node, list | tuple) else node


def _variables(cfg: Mapping[str, Any]) -> Config:
    return {key: value for key, value in cfg.items() if key not in SECTION_NAMES}


def _init_of(cfg: Mapping[str, Any], part: str) -> tuple[str, str]:
    """Return the name of the config that trains a part, and the part's name there."""
    name, source = split_reference(cfg["train"]["init"][part])
    return name, source or part


def _read_shipped(name: str, values: Mapping[str, Any]) -> Config:
    """Return a shipped config in which the variables that ``values`` names are replaced."""
    file = locate_config(name)
    return read_config(
        file, {k: values[k] for k in _variables(read_config(file, {})) if k in values}
    )


def _find_configs(file: Path, written: Config, shipped: Config) -> dict[str, Path]:
    """Return the file of the config that trains each part.

    Raises:
        ConfigError: the file is no recipe, or holds something that ``fit`` would not use.
    """
    if not is_recipe(written) or "model" not in written or {"data", "evaluate"} & written.keys():
        raise ConfigError(
            f"{file} is no recipe, which has a model, train.init and no other training. Start from "
            f"a copy of {locate_config(DEFAULT_RECIPE)}."
        )
    if unknown := sorted(unused_variables(file) & _variables(written).keys() - shipped.keys()):
        hint = did_you_mean(unknown[0], _variables(shipped))
        raise ConfigError(f"{file}: nothing reads the variable '{unknown[0]}'.{hint}")
    init, files = load_config(file)["train"]["init"], {}
    needed = {PIXELS, *([FEATURES] if written["model"].get(FEATURES) else [])}
    if not needed <= init.keys() <= set(TRAINED_PARTS):
        raise ConfigError(
            f"{file}: train.init must name a config for {' and '.join(sorted(needed))}, and can "
            f"name one only for {', '.join(TRAINED_PARTS)}."
        )
    for part in init:
        name = _init_of(written, part)[0]
        beside = file.with_name(f"{name}.py")
        files[part] = beside if beside.is_file() else locate_config(name)
    return files


def _route(options: Mapping[str, Any], recipe: Config, configs: Mapping[str, Config]) -> Config:
    """Return the options under the keys that ``load_config`` takes for the recipe."""
    prefixes = {part: f"origins.{_init_of(recipe, part)[0]}." for part in configs}
    others = {part: cfg for part, cfg in configs.items() if part != PIXELS}
    augmentation = configs.get(FEATURES, {}).get("model", {}).get("augmentation")
    routed: Config = {}
    implied: Config = {}
    if is_pair(options.get("image_size")):
        options = {**options, "image_size": require_square(options["image_size"], "fit")}
    for key, value in options.items():
        if key in (f"data.train.{name}" for name in PATH_KEYS):
            key = key.replace("data.train", frames_key(configs[PIXELS]))
        section, name = [*key.split("."), ""][:2]
        owners = [part for part, cfg in configs.items() if key in _variables(cfg)]
        owners = [PIXELS] if key == "image_size" else owners
        if (
            key in _variables(recipe)
            or section == "origins"
            or (section == "model" and name not in ("", *PIXEL_MODEL_KEYS))
            or (section == "losses" and name in recipe.get("losses", ()))
        ):
            routed[key] = value
        elif section in SECTION_NAMES or owners:
            routed |= {prefixes[part] + key: value for part in owners or [PIXELS]}
        else:
            routed[key] = value  # it is refused with the recipe's variables as suggestions
        if key in SHARED_OPTIONS:
            implied |= {prefixes[part] + key: value for part in others}
        elif key == "train.iterations" and isinstance(value, int) and value > 0:
            for part, cfg in others.items():
                share = cfg["train"]["iterations"] / configs[PIXELS]["train"]["iterations"]
                implied[prefixes[part] + key] = math.ceil(share * value)
        elif key == "image_size" and isinstance(value, int):
            for part, cfg in others.items():  # the detector's patches keep their size
                if key in cfg:
                    implied[prefixes[part] + key] = 2 * value if part == FEATURES else cfg[key]
        elif (section, name) == ("data", "transforms") and augmentation == (
            configs[PIXELS]["data"].get("transforms", [])
        ):
            rest = key.removeprefix("data.transforms")
            implied[f"{prefixes[FEATURES]}model.augmentation{rest}"] = value
    return {**implied, **routed}


def _find_required_parts(
    cfg: Config, files: Mapping[str, Path], options: Mapping[str, Any], chosen: set[str]
) -> frozenset[str]:
    """Return the trained parts without which something that the user has set would be ignored.

    Raises:
        ConfigError: the user has also left out such a part.
    """
    model, required = cfg["model"], set()
    dependents = {
        FEATURES: ("feature_weight", "tta_flip_pairs", "feature_weights"),
        DETECTOR: ("tracker", *DETECTOR_VARIABLES),
    }
    for part, keys in dependents.items():
        reasons = [f"model.{key}" for key in keys if key in chosen and model[key]]
        reasons += [key for key in keys if key in options]
        if part in files:
            reasons += [k for k in options if k.startswith(f"origins.{_init_of(cfg, part)[0]}.")]
        if reasons and not model.get(part):
            raise ConfigError(f"{reasons[0]} has no effect without model.{part}. Remove it.")
        is_own = part in files and files[part].parent != SHIPPED_CONFIG_DIR
        if model.get(part) and (reasons or part in chosen or is_own):
            required.add(part)
    return frozenset(required)


def _check_values(recipe: Recipe) -> None:
    """Raise ConfigError for a value that ``fit`` cannot use, or would replace."""
    cfg, configs = recipe.cfg, recipe.configs
    ranges = dict.fromkeys(("self_training_ratio", "feature_self_training_ratio"), (1e-6, 1e6))
    ranges |= {"num_unlabelled": (0, 1e9), "video_tolerance": (0, 1e9)}
    ranges |= {"self_training_deviation": (1e-4, 2), "feature_weights": (1e-6, 1)}
    ranges |= {"min_labels_for_split": (8, math.inf), "fold_ratio": (0.01, 1)}
    ranges |= {"min_labels_for_large": (0, math.inf), "large_attention_layers": (0, 100)}
    ranges |= {"max_views": (1, 1e9), "finetuning_frozen_share": (0, 0.99)}
    ranges |= {"refinement_deviation": (1e-4, 2), "refinement_weight": (0, 1e9)}
    ranges |= {"finetuning_lr": (0, 1), "finetuning_head_lr": (1e-9, 1)}
    ranges |= {"adaptation_lr_factor": (1e-4, 1), "adapt_only": (0, 1)}
    ranges |= {"propagation_frames": (1, 1e4), "propagation_ratio": (1e-6, 1e6)}
    ranges |= {"propagation_input_size": (16, 4096), "propagation_layers": (-100, 100)}
    for key, (low, high) in ranges.items():
        is_list = key in LIST_VARIABLES and isinstance(cfg[key], list | tuple)
        values = list(cfg[key]) if is_list else [cfg[key]]
        if not values or not all(isinstance(v, int | float) and low <= v <= high for v in values):
            raise ConfigError(f"{key}={cfg[key]!r} must be from {low:g} to {high:g}.")
        if key in LIST_VARIABLES:
            cfg[key] = values
    if FEATURES in configs:
        sizes = [configs[part]["data"]["train"]["image_size"] for part in (PIXELS, FEATURES)]
        if sizes[1] != 2 * sizes[0]:
            raise ConfigError(
                f"the head's images have {sizes[1]} pixels, and must have twice the {sizes[0]} of "
                "the network on the pixels. Set image_size, which changes both."
            )
        if recipe.model[FEATURES].get("num_heads", 1) != 1:
            raise ConfigError(f"model.{FEATURES}.num_heads: fit trains one per fold. Remove it.")
    for part in configs.keys() - {PIXELS}:
        prefix = f"origins.{_init_of(cfg, part)[0]}."
        for key in ("data.train.root", "data.train.annotations", "train.init"):
            if any(option.startswith(prefix + key) for option in recipe.options):
                raise ConfigError(f"{prefix}{key} is set by fit, from DATA and --init. Remove it.")


def _follows_mask(model: Mapping[str, Any]) -> bool:
    """Return whether the pipeline of a ``model`` section finds and masks its subject by itself."""
    name = model.get("type")
    is_known = isinstance(name, str) and name in PIPELINES
    return is_known and bool(getattr(PIPELINES.get(str(name)), "follows_mask", False))
