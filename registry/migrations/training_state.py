"""Let training go on from the optimizer and the weights that an earlier release has stored."""

import json
from collections.abc import Mapping, Sequence
from copy import deepcopy
from typing import Any

from registry.build import resolve
from registry.composition.inferences import (
    add_inferences,
    get_inferences,
    inference,
    remove_inferences,
)
from registry.composition.misfit import find_parts, get_node
from registry.config.own_data import ANY_ROTATION_DEG, ROTATION_VARIABLE
from registry.config.total_batch import get_batch_sizes
from registry.findings import Finding
from registry.runtime.distributed import log_rank_zero
from registry.typecheck import get_arguments

Group = Mapping[str, Any]

# Parameter groups that were the first part of another one in 0.1.0 -> that group.
SPLIT_GROUPS = {"motion": "generator"}
# Parameter groups that the optimizers of runs up to 0.6.0 lack.
ADDED_GROUPS = ("other", "losses")
# Group -> the only part whose parameters it had up to 0.6.0.
WIDENED_GROUPS = {"predictor": "predictor", "regression": "linear"}
# Component -> its argument that a swap gave another value in 0.7.0 than it does now. It changes
# what weights compute, but not their shapes.
UNSTABLE_ARGUMENTS = {
    "decoders/imm": "white_level",
    "rasterizers/edge_graph": "stride",
    "rasterizers/shares": "stride",
}


def migrate_optimizer(state: dict[str, Any], pipeline: Any, groups: Sequence[Group]) -> None:
    """Renumber the saved state of an optimizer for today's parameter groups, in place.

    A state that has these groups already, or that belongs to another model, stays as it is.

    Args:
        state: from a checkpoint.
        pipeline: the model that it was saved with.
        groups: the ``param_groups`` of the present optimizer.
    """
    names = [group["name"] for group in groups]
    if len(set(names)) < len(names):  # paramwise_cfg has divided them, and their order counts
        return
    saved = {group.get("name"): group for group in state["param_groups"] if group["params"]}
    former = _list_former_groups(pipeline, groups, saved)
    sizes = {name: len(group["params"]) for name, group in saved.items()}
    if sizes != {name: len(parameters) for name, parameters in former.items() if parameters}:
        return
    if not all(isinstance(index, int) for group in saved.values() for index in group["params"]):
        return  # damaged, which is for the optimizer to report
    indices = {p: index for index, p in enumerate(p for g in groups for p in g["params"])}
    new_indices = {
        index: indices[parameter]
        for name, group in saved.items()
        for index, parameter in zip(group["params"], former[name])
    }
    if state["state"].keys() <= new_indices.keys():
        state["state"] = {new_indices[index]: moments for index, moments in state["state"].items()}
        state["param_groups"] = [
            {**saved.get(name, {}), "name": name, "params": [indices[p] for p in group["params"]]}
            for name, group in zip(names, groups)
        ]


def _list_former_groups(
    pipeline: Any, groups: Sequence[Group], saved: Mapping[str, Group]
) -> dict[str, list[Any]]:
    """Return the parameters of each group, as the release that saved these groups had them."""
    former: dict[str, list[Any]] = {}
    for group in groups:
        name, parameters = group["name"], list(group["params"])
        part = getattr(pipeline, WIDENED_GROUPS.get(name, ""), None)
        if name not in saved:
            if name in ADDED_GROUPS:
                continue
            name = SPLIT_GROUPS.get(name, name)
        elif part is not None and len(parameters) > len(saved[name]["params"]):
            of_part = set(part.parameters())
            parameters = [parameter for parameter in parameters if parameter in of_part]
        former.setdefault(name, []).extend(parameters)
    return former


def with_trained_arguments(cfg: Mapping[str, Any], key: str, trained: Any) -> Mapping[str, Any]:
    """Return a config whose part at ``key`` computes what the part ``trained`` does.

    This concerns values that the user did not write, and that releases have chosen differently.
    """
    unwritten = {row["key"] for row in get_inferences(cfg, "value")}
    for row in get_inferences(cfg, "dropped"):
        unwritten |= {f"{row['key']}.{name}" for name in row["arguments"]}
    for path, source in find_parts(trained, key).items():
        name = UNSTABLE_ARGUMENTS.get(source["type"])
        if f"{path}.{name}" not in unwritten or get_node(cfg, f"{path}.type") != source["type"]:
            continue
        default = (get_arguments(resolve(source["type"], path)) or {})[str(name)].default
        if (value := source.get(name, default)) != get_node(cfg, f"{path}.{name}", default):
            cfg = deepcopy(dict(cfg))
            get_node(cfg, path)[name] = value
            add_inferences(cfg, [inference("init_value", f"{path}.{name}", value=value)])
    return cfg


def keep_batch_per_process(cfg: Mapping[str, Any], state: Mapping[str, Any]) -> Mapping[str, Any]:
    """Return a config without its total batch, if a run of it began before it stated one.

    Until 0.11.0, a paper's config gave each process the authors' share, or their whole batch.

    Args:
        cfg: resolved config with which the run resumes.
        state: contents of its checkpoint.
    """
    batch_size, total = get_batch_sizes(cfg)
    if total is None:
        return cfg
    try:
        stored_size, stored_total = get_batch_sizes(json.loads(state["config"]))
    except TypeError, ValueError, LookupError, AttributeError, RecursionError:
        return cfg  # the checks of resuming report a damaged checkpoint
    if stored_total is not None or stored_size not in (batch_size, total):
        return cfg
    message = "this run keeps its train.batch_size={size}, and ignores train.total_batch_size."
    log_rank_zero(Finding("batch_per_process", message, "note", size=stored_size))
    train = {key: value for key, value in cfg["train"].items() if key != "total_batch_size"}
    return {**cfg, "train": {**train, "batch_size": stored_size}}


def keep_rotation(cfg: Mapping[str, Any], state: Mapping[str, Any]) -> Mapping[str, Any]:
    """Return a config with the transforms of a run that began with its default ``rotation``.

    Until 0.11.0, a view from above did not change that variable.

    Args:
        cfg: resolved config with which the run resumes.
        state: contents of its checkpoint.
    """
    # An option may have replaced the value that a run has inferred.
    if not get_inferences(cfg, "top_view") or cfg[ROTATION_VARIABLE] != ANY_ROTATION_DEG:
        return cfg
    try:
        stored = json.loads(state["config"])
        rotation, transforms = stored[ROTATION_VARIABLE], stored["data"]["transforms"]
    except TypeError, ValueError, LookupError, RecursionError:
        return cfg  # the checks of resuming report a damaged checkpoint
    if rotation == cfg[ROTATION_VARIABLE]:
        return cfg
    kept = {**cfg, ROTATION_VARIABLE: rotation, "data": {**cfg["data"], "transforms": transforms}}
    remove_inferences(kept, "top_view", ROTATION_VARIABLE)
    return kept
