"""Load the weights that ``train.init`` names into the parts of a model."""

import json
from collections.abc import Callable, Collection, Iterable, Mapping, Sequence
from contextlib import suppress
from itertools import accumulate
from pathlib import Path
from typing import Any, NamedTuple

from torch import Tensor, nn

from registry.composition.frozen_parts import describe_changed_part
from registry.composition.misfit import get_node
from registry.config import init_from
from registry.config.runner_keys import as_list
from registry.config.sections import is_recipe
from registry.errors import ConfigError, did_you_mean
from registry.findings import Finding
from registry.framing import FRAMING_KEY
from registry.io import checkpoint
from registry.migrations.training_state import with_trained_arguments
from registry.training.stages import find_init_dirs

CREDITS_KEY = "pretrained_backbones"  # a config key, whose rows `publish` lists in the model card
# A source of which less than this fraction matches is a mistake, such as a model of another width.
MIN_FITTING_SHARE = 0.1
FROZEN_ADVICE = "These layers will not be trained, so give the part the settings of its source."

State = Mapping[str, Tensor]


class InitialWeights(NamedTuple):
    """The weights and metadata of a trained model, for initialising another model.

    Attributes:
        name: the model's name or file, for messages.
        state: the state dict of its pipeline.
        credits: the pretrained models whose licence terms apply to these weights. Each row has a
            ``part``, a ``name`` and optionally a ``license``.
        training_only: the paths of the parts that ``state`` omits because only training uses them.
        model: the section ``model`` of its config, if known.
        framing: how its training frames were cropped and resized, if known.
    """

    name: str
    state: Mapping[str, Tensor]
    credits: Sequence[Mapping[str, str]] = ()
    training_only: Sequence[str] = ()
    model: Mapping[str, Any] | None = None
    framing: Mapping[str, Any] | None = None


FindWeights = Callable[[str], InitialWeights]


def read_weights(source: str, init_root: Path, find_weights: FindWeights | None) -> InitialWeights:
    """Return the weights of a run or a checkpoint; ``find_weights`` is asked for anything else.

    Raises:
        ConfigError: there are none, or they cannot be read.
    """
    path = init_from.checkpoint_path(source, init_root)
    if path.is_file():
        state = checkpoint.load(path)
        cfg = json.loads(state.get("config", "{}"))
        rows = as_list(cfg.get(CREDITS_KEY))
        rows = [row for row in rows if isinstance(row, dict) and isinstance(row.get("part"), str)]
        weights = checkpoint.model_weights(state)
        return InitialWeights(
            str(path), weights, rows, (), cfg.get("model"), state.get(FRAMING_KEY)
        )
    problem = f"train.init: there is no checkpoint '{path}'."
    if source.endswith(init_from.CHECKPOINT_SUFFIX):
        raise ConfigError(f"{problem} Give its path from the current folder.")
    if find_weights is None:
        raise ConfigError(
            f"{problem} Give a config, a run or a .pth file. For a model of the zoo, use "
            "keypoint-zoo train, or registry.train(..., find_weights=zoo.initial_weights)."
        )
    return find_weights(source)


def get_submodule(pipeline: Any, name: str) -> Any:
    """Return the part of a pipeline that ``train.init`` names; ``pipeline`` names all of it.

    Raises:
        ConfigError: it does not have that part.
    """
    modules = {"pipeline": pipeline, **dict(pipeline.named_modules())}
    if name not in modules:
        hint = did_you_mean(name, ["pipeline", *dict(pipeline.named_children())])
        raise ConfigError(f"train.init: the model has no part '{name}'.{hint}")
    return modules[name]


def match_initial_weights(
    cfg: Mapping[str, Any],
    init_root: Path,
    find_weights: FindWeights | None,
    pending: Mapping[str, Mapping[str, Any]],
) -> Mapping[str, Any]:
    """Return a config whose parts have the arguments that their initial weights were trained with.

    This only concerns arguments that the user has not set, and whose inferred values differ between
    releases. ``pending`` holds the init configs that are still to be trained, by name.
    """
    folders = find_init_dirs(cfg, init_root)
    for part, reference in cfg["train"].get("init", {}).items():
        name, source = init_from.split_reference(reference)
        run = folders[name].name if name in folders else name
        with suppress(ConfigError):  # loading the weights reports it
            weights = None if name in pending else read_weights(run, init_root, find_weights)
            origin = pending.get(name) or {"model": getattr(weights, "model", None)}
            trained = get_node(origin, init_from.model_key(source or part))
            cfg = with_trained_arguments(cfg, init_from.model_key(part), trained)
    return cfg


def load_initial_weights(
    pipeline: nn.Module,
    cfg: Mapping[str, Any],
    init_root: Path,
    find_weights: FindWeights | None,
    untrained: Mapping[str, InitialWeights] | None = None,
    framing: Mapping[str, Any] | None = None,
) -> tuple[dict[str, Any], list[str]]:
    """Load the matching layers into each part that a config's ``train.init`` names.

    ``untrained`` holds placeholder weights, by name, for init configs that are not yet trained.
    ``framing`` says how the run's frames are cropped and resized.

    Returns:
        The config with the credits of these weights, and notes. These name the layers that keep
        their random weights, the unused source layers, and frozen parts that differ from their
        source.

    Raises:
        ConfigError: the weights are missing, too few of them match, or a frozen layer gets none.
    """
    init = cfg["train"].get("init", {})
    rows = list(cfg.get(CREDITS_KEY, ()))
    notes = []
    folders = find_init_dirs(cfg, init_root)
    for part, reference in init.items():
        name, source = init_from.split_reference(reference)
        source = source or part
        run = folders[name].name if name in folders else name
        weights = (untrained or {}).get(name) or read_weights(run, init_root, find_weights)
        module = get_submodule(pipeline, part)
        notes += _load_part(module, part, weights, source, cfg)
        keys = init_from.model_key(part), init_from.model_key(source)
        notes += describe_changed_part(module, cfg, *keys, weights, framing)
        for row in weights.credits:
            # a network's licence also applies if only some of its layers are loaded
            place = part if _move(source, row["part"], part) else _move(row["part"], source, part)
            if name == init_from.GUIDED_START and _move(row["part"], "teacher", "teacher"):
                place = row["part"]  # the terms of a teacher's weights apply to its student
            if place and {**row, "part": place} not in rows:
                rows.append({**row, "part": place})
    return {**cfg, CREDITS_KEY: rows} if rows else dict(cfg), notes


def _load_part(
    module: nn.Module, part: str, weights: InitialWeights, source: str, cfg: Mapping[str, Any]
) -> list[str]:
    """Load the matching layers of the part ``source``, and return notes on the other layers.

    Raises:
        ConfigError: too few weights match, or a layer that will not be trained gets none.
    """
    label = f"train.init.{part}: {weights.name}"
    saved = {key: v for k, v in weights.state.items() if (key := _move(k, source, "pipeline"))}
    if module.state_dict() and not saved:
        parts = ", ".join(dict.fromkeys(key.partition(".")[0] for key in weights.state))
        name, _ = init_from.split_reference(cfg["train"]["init"][part])
        raise ConfigError(
            f"{label} has weights for {parts}, but none for '{source}'. Choose one, as in "
            f"'{name}:PART', take all with '{name}:pipeline', or leave {part} out of train.init."
        )
    # Ignore submodules with their own key in train.init, and training-only parts of a package.
    inner = [_move(key, part, "pipeline") for key in cfg["train"]["init"] if key != part]
    lacking = [_move(path, source, "pipeline") for path in weights.training_only]
    own = module.state_dict()
    saved = checkpoint.upgrade_state_dict(module, saved)
    matched = _match_layers(module, saved)
    ignored = _select([*own, *saved], filter(None, [*inner, *lacking]))
    wanted = {key: value for key, value in own.items() if key not in ignored}
    new = [key for key in wanted if key not in matched]
    stay_random = new if is_recipe(cfg) else _find_frozen(module).intersection(new)
    fitting_size = _count(wanted) - _count({key: own[key] for key in new})
    if stay_random or fitting_size < MIN_FITTING_SHARE * min(_count(wanted), _count(saved)):
        offered = {key: value for key, value in saved.items() if key not in ignored}
        try:
            checkpoint.check_state_dict(offered, wanted, label)
        except ConfigError as error:
            advice = f"To start {part} without these weights, leave it out of train.init."
            raise ConfigError(f"{error} {FROZEN_ADVICE if stay_random else advice}") from error
    module.load_state_dict(own | {key: saved[stored] for key, stored in matched.items()})

    accounted_for = {*matched.values(), *new, *ignored}
    unused = name_modules([key for key in saved if key not in accounted_for], saved)
    new = name_modules(new, own)
    present = dict(module.named_modules())
    notes = [
        f"{label} lacks {_spell([path], part)}, which only serves training and starts anew"
        for path in lacking
        if path in present and path not in inner and present[path].state_dict()
    ]
    if unused:
        notes.append(f"{label} has layers that are not used: {_spell(unused, source)}")
    if new:
        message = "{label} does not fit {layers}, which will start anew"
        notes.append(Finding("layers_start_anew", message, label=label, layers=_spell(new, part)))
    return notes


def _spell(paths: Sequence[Any], part: str) -> str:
    """Join paths that are relative to a part, written out from the root of the model."""
    return ", ".join(str(_move(path, "pipeline", part)) for path in paths)


def _move(path: str, old: str, new: str) -> str | None:
    """Replace the prefix ``old`` of a dotted path by ``new``; None if it lacks that prefix."""
    keys, start, moved = (
        [] if each == "pipeline" else each.split(".") for each in (path, old, new)
    )
    if keys[: len(start)] != start:
        return None
    return ".".join(moved + keys[len(start) :]) or "pipeline"


def _find_frozen(module: nn.Module) -> set[str]:
    """Return the frozen parameters, but not those of backbones, which fetch their own weights."""
    parts = module.named_modules()
    backbones = [name for name, part in parts if getattr(part, "fetches_weights", False) is True]
    frozen = {name for name, value in module.named_parameters() if not value.requires_grad}
    return frozen - _select(frozen, backbones)


def _select(keys: Iterable[str], paths: Iterable[str]) -> set[str]:
    prefixes = tuple(f"{path}." for path in paths)
    return {key for key in keys if key.startswith(prefixes)}


def _count(state: State) -> int:
    return sum(value.numel() for value in state.values())


def _match_layers(module: nn.Module, saved: State) -> dict[str, str]:
    """Map the state dict keys of a module's matching layers to their keys in ``saved``.

    A layer matches if it is saved with the same tensor names and shapes. If a saved encoder is now
    wrapped in a head, as that head's attribute ``encoder``, its weights are matched too.
    """
    own = module.state_dict()
    matched = _match(own, saved, "", "")
    for path, _ in module.named_modules(remove_duplicate=False):
        if path.rpartition(".")[2] == "encoder":
            head = path.removesuffix("encoder")
            under_head = _match(own, saved, f"{path}.", head)
            if len(under_head) > sum(key.startswith(head) for key in matched):
                matched = {k: v for k, v in matched.items() if not k.startswith(head)} | under_head
    return matched


def _match(own: State, saved: State, prefix: str, saved_prefix: str) -> dict[str, str]:
    keys = {key: saved_prefix + key.removeprefix(prefix) for key in own if key.startswith(prefix)}
    unfit = {_layer(key) for key, stored in keys.items() if not _fits(saved.get(stored), own[key])}
    surplus = {_layer(stored) for stored in saved.keys() - keys.values()}  # such as a bias
    unfit |= {_layer(key) for key, stored in keys.items() if _layer(stored) in surplus}
    return {key: stored for key, stored in keys.items() if _layer(key) not in unfit}


def _fits(saved: Tensor | None, own: Tensor) -> bool:
    return saved is not None and _form(saved) == _form(own)


def _form(tensor: Tensor) -> tuple[object, ...]:
    return tensor.shape, tensor.is_complex(), tensor.is_floating_point()


def _layer(key: str) -> str:
    return key.rpartition(".")[0]


def name_modules(keys: Collection[str], all_keys: Iterable[str]) -> list[str]:
    """Return the largest modules all of whose tensors are among ``keys``.

    Example:
        >>> name_modules(["a.w", "a.b", "c.out.w"], ["a.w", "a.b", "c.in.w", "c.out.w"])
        ['a', 'c.out']
    """
    mixed = {path for key in all_keys if key not in keys for path in _paths(key)}
    names = (next(path for path in _paths(key) if path not in mixed) for key in keys)
    return list(dict.fromkeys(names))


def _paths(key: str) -> Iterable[str]:
    return accumulate(key.split("."), lambda parent, child: f"{parent}.{child}")
