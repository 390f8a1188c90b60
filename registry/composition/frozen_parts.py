"""Warnings of frozen parts whose weights cannot be right, since training will not correct them."""

import json
from collections.abc import Iterator, Mapping, Sequence
from typing import Any

from torch import Tensor, nn

from registry.build import is_component, resolve
from registry.composition.misfit import find_parts, get_node
from registry.findings import Finding
from registry.framing import has_same_geometry, summarize
from registry.typecheck import get_arguments

LOADING_ARGUMENTS = ("weights", "init_cfg")  # they say where a network began, not what it does


def describe_random_parts(
    pipeline: nn.Module, cfg: Mapping[str, Any], loaded: Sequence[Tensor]
) -> list[str]:
    """Warn of each frozen part of a config's model most of whose parameters are not ``loaded``."""
    modules = dict(pipeline.named_modules(prefix="model"))
    loaded_ids = set(map(id, loaded))
    random: list[str] = []
    for key in find_parts(cfg["model"]):
        is_named = key.startswith(tuple(f"{outer}." for outer in random))
        if key in modules and _is_frozen(modules[key]) and not is_named:
            is_loaded = [id(parameter) in loaded_ids for parameter in modules[key].parameters()]
            if is_loaded.count(False) > is_loaded.count(True):
                random.append(key)
    message = (
        "{key} is frozen, and so keeps its random weights. Name trained ones in train.init.{part}, "
        "or in its argument weights if it has one."
    )
    return [
        Finding("frozen_random_part", message, key=key, part=key.removeprefix("model."))
        for key in random
    ]


def describe_changed_part(
    module: nn.Module,
    cfg: Mapping[str, Any],
    key: str,
    source_key: str,
    source: Any,
    framing: Mapping[str, Any] | None,
) -> list[str]:
    """Warn of each setting of a frozen part with which its weights were not trained.

    Args:
        module: the part.
        cfg, key: its config, and its dotted key there.
        source_key, source: its key in the trained model, and the ``InitialWeights`` of that model.
        framing: how the frames that the part will get are made; None if that is unknown.
    """
    if not _is_frozen(module):
        return []
    trained = get_node({"model": getattr(source, "model", None)}, source_key)
    own, trained = json.loads(json.dumps([get_node(cfg, key), trained]))  # tuples become lists
    counts = (int(b) for name, b in module.named_buffers() if name.rpartition(".")[2] == "done")
    done = min(counts, default=0)
    changes = [
        f"{path} is {value!r}, but {source.name} was trained with {other!r}"
        for path, value, other in (_iter_differences(own, trained, key, done) if trained else ())
    ]
    learned = getattr(source, "framing", None)
    if framing is not None and learned is not None and not has_same_geometry(framing, learned):
        changes.append(
            f"{key} gets frames that are {summarize(framing)}, but those of {source.name} were "
            f"{summarize(learned)}"
        )
    message = "{change}. That part is frozen, so it cannot adapt."
    return [Finding("frozen_part_changed", message, change=change) for change in changes]


def _iter_differences(own: Any, other: Any, path: str, done: int) -> Iterator[tuple[str, Any, Any]]:
    """Yield the settings that differ, but no schedule that is over after ``done`` steps in both."""
    if not (isinstance(own, Mapping) and isinstance(other, Mapping)):
        if own != other and own is not None:
            yield path, own, other
    elif own.get("type") != other.get("type"):
        yield path, own.get("type"), other.get("type")
    else:
        cls = resolve(own["type"], path) if is_component(own) else None
        arguments = (cls and get_arguments(cls)) or {}
        defaults = {k: p.default for k, p in arguments.items() if type(p.default) in (int, float)}
        own = {**defaults, **own}
        other = {**defaults, **other}
        ignored = [*LOADING_ARGUMENTS]
        for name in getattr(cls, "schedule_arguments", ()):
            steps = own.get(name), other.get(name)
            if all(isinstance(each, int) and each <= done for each in steps):
                ignored.append(name)
        for name in own:
            if name in other and name not in ignored:
                yield from _iter_differences(own[name], other[name], f"{path}.{name}", done)


def _is_frozen(module: nn.Module) -> bool:
    return {parameter.requires_grad for parameter in module.parameters()} == {False}
