"""Find the settings that count training steps, and scale them with the length of a run.

A component names such arguments in its class attribute ``schedule_arguments``. Each is a number of
steps, a sequence of them, or None.
"""

from collections.abc import Iterator, Mapping
from copy import deepcopy
from typing import Any, NamedTuple

from registry.build import resolve
from registry.config import init_from
from registry.config.edits import Edit, walk
from registry.errors import ConfigError
from registry.signatures import read_signature

# The arguments of mmengine's schedulers that count iterations.
SCHEDULER_ARGUMENTS = ("begin", "end", "milestones", "periods", "step_size", "T_max", "total_steps")
MIN_SCHEDULER_STEPS = 2  # a ramp of one step would stay at its first factor for ever
SECTIONS_WITH_PARTS = ("model", "losses", "data", "train", "custom_hooks", "param_scheduler")

Config = Mapping[str, Any]


class Schedule(NamedTuple):
    """One argument of a part or a scheduler that counts steps.

    Attributes:
        key: its dotted key in the config.
        node, name: the dict of the part, and the argument's name.
        value: the stated one, or else its default.
    """

    key: str
    node: dict[str, Any]
    name: str
    value: Any


def find_schedules(cfg: Config) -> dict[str, Schedule]:
    """Return the schedules of a config's parts and schedulers, by dotted key."""
    sections = {key: cfg[key] for key in SECTIONS_WITH_PARTS if key in cfg}
    return {
        f"{path}.{name}": Schedule(f"{path}.{name}", node, name, value)
        for path, node in walk(sections)
        if isinstance(node, dict) and isinstance(node.get("type"), str)
        for name, value in _read_arguments(node, path)
    }


def _read_arguments(node: Config, path: str) -> Iterator[tuple[str, Any]]:
    if path.startswith("param_scheduler"):
        yield from ((name, node[name]) for name in SCHEDULER_ARGUMENTS if name in node)
        return
    try:
        cls = resolve(node["type"], path)
    except ConfigError:  # a third party's settings, or a name that building reports
        return
    for name in getattr(cls, "schedule_arguments", ()):
        parameter = read_signature(cls).parameters.get(name)  # a subclass may have fixed it
        if name in node:
            yield name, node[name]
        elif parameter and parameter.default is not parameter.empty:
            yield name, parameter.default


def find_own_schedules(cfg: Config) -> list[Schedule]:
    """Return the schedules that begin with this run.

    A part that ``train.init`` names takes its count of steps with its weights, so its schedule is
    that of the run which has trained it.
    """
    taught = ("encoder", "bottleneck") if cfg["train"].get("teacher") else ()
    parts = (*init_from.get_init_mapping(cfg), *taught)
    initialised = tuple(f"{init_from.model_key(part)}." for part in parts)
    return [each for key, each in find_schedules(cfg).items() if not key.startswith(initialised)]


def without_schedules(cfg: Config) -> dict[str, Any]:
    """Return a copy of a config that lacks all arguments of :func:`find_schedules`."""
    copy = deepcopy(dict(cfg))
    for schedule in find_schedules(copy).values():
        schedule.node.pop(schedule.name, None)
    return copy


def rescale_schedules(cfg: dict[str, Any], edit: Edit) -> None:
    """Scale all schedules as an edit has scaled ``train.iterations``, except those that it sets.

    Args:
        cfg: a config with the edit applied; changed in place.
        edit: that of the options.
    """
    train = cfg["train"]
    before = (edit.before.get("train") or {}).get("iterations")
    if not isinstance(before, int) or before in (0, train["iterations"]):
        return
    ratio = train["iterations"] / before
    if train.get("lr_factors") and not edit.writes("train.lr_factors"):
        train["lr_factors"] = [[round(step * ratio), each] for step, each in train["lr_factors"]]
    for key, node, name, value in find_own_schedules(cfg):
        # The steps of schedulers must fit each other, so they are scaled together or not at all.
        is_set = edit.writes("param_scheduler" if key.startswith("param_scheduler") else key)
        if value and not is_set:
            node[name] = _scale(value, ratio)
    if not edit.writes("param_scheduler"):
        for _, node in walk({"param_scheduler": cfg.get("param_scheduler")}):
            if isinstance(node, dict) and isinstance(node.get("type"), str):
                _complete_scheduler(node, ratio)


def _scale(steps: Any, ratio: float) -> Any:
    """Return scaled steps; none becomes 0, which would turn its schedule off."""
    if isinstance(steps, (list, tuple)):
        return [_scale(each, ratio) for each in steps]
    is_count = isinstance(steps, (int, float)) and steps > 0  # building reports anything else
    return max(round(steps * ratio), 1) if is_count else steps


def _complete_scheduler(node: dict[str, Any], ratio: float) -> None:
    """Keep the factor that a scheduler reaches at its end, once its steps have been scaled."""
    begin, end = node.get("begin", 0), node.get("end")
    if isinstance(begin, int) and isinstance(end, int) and end >= begin:
        node["end"] = max(end, begin + MIN_SCHEDULER_STEPS)
    if node["type"].startswith("Exponential") and isinstance(node.get("gamma"), float):
        node["gamma"] **= 1 / ratio


def follow_init_schedules(cfg: dict[str, Any], name: str, old: Config, new: Config) -> None:
    """Keep the schedules of initialised parts equal to those of their init config, in place.

    Args:
        cfg: the config whose ``train.init`` names the init config ``name``.
        old, new: that init config before and after a change of its length.
    """
    if old["train"].get("iterations") == new["train"].get("iterations"):
        return
    ours, before, after = map(find_schedules, (cfg, old, new))
    for part, reference in init_from.get_init_mapping(cfg).items():
        source_name, source = init_from.split_reference(reference)
        own_prefix, prefix = (f"{init_from.model_key(each)}." for each in (part, source or part))
        for key in before.keys() & after.keys() if source_name == name else ():
            own = ours.get(own_prefix + key.removeprefix(prefix))
            if (
                key.startswith(prefix)
                and own
                and own.value == before[key].value != after[key].value
            ):
                own.node[own.name] = after[key].value
