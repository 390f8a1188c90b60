"""Keep ``train.init`` usable after a swap: the init config follows, or its weights are left out."""

from collections.abc import Callable, Mapping, Set
from contextlib import suppress
from typing import Any

from registry.build import build_to_fill
from registry.composition import readout
from registry.composition.completion import can_run, make_draft, without_trace
from registry.composition.inferences import add_inferences, inference
from registry.composition.misfit import find_parts, get_node
from registry.config import init_from
from registry.config.init_from import model_key
from registry.config.swaps import get_probe_size
from registry.errors import ConfigError

Resolve = Callable[[Mapping[str, Any]], dict[str, Any]]


def follow_swap(
    cfg: dict[str, Any], name: str, shared: Mapping[str, Any], resolve: Resolve, swaps: Set[str]
) -> dict[str, Any] | None:
    """Return an init config whose weights will fit a model in which parts have been swapped.

    Args:
        cfg: the config with the swap. Its ``train.init`` is changed in place where needed.
        name: of the init config.
        shared: the options that apply to it.
        resolve: returns it with some options.
        swaps: the keys of the swapped parts.

    Returns:
        None if none fits, so that ``train.init`` no longer names it.
    """
    sources = {}
    for part, reference in init_from.get_init_mapping(cfg).items():
        source_name, source = init_from.split_reference(reference)
        if source_name == name:
            sources[part] = source or part
    unchanged = {key: value for key, value in shared.items() if not key.startswith("model.")}
    copied = {model_key(source): get_node(cfg, model_key(part)) for part, source in sources.items()}
    # weights of the right shapes are still wrong if they were trained with other parts
    prefixes = tuple(f"{model_key(part)}." for part in sources)
    is_changed = any(f"{key}.".startswith(prefixes) for key in swaps)
    attempts = (
        [shared, unchanged | copied] if is_changed else [shared, unchanged, unchanged | copied]
    )
    for options in attempts:
        with suppress(ConfigError):
            init_cfg = resolve(options)
            places = {part: _find_place(cfg, part, init_cfg, src) for part, src in sources.items()}
            if all(places.values()) and (options == unchanged or _parts_fit(init_cfg)):
                for part, place in places.items():
                    if place != part:
                        del cfg["train"]["init"][part]
                        cfg["train"]["init"][place] = f"{name}:{sources[part]}"
                if options not in (shared, unchanged):
                    row = inference("init_shared", "train.init", config=name, parts=list(sources))
                    add_inferences(cfg, [row])
                return init_cfg
    # a whole pipeline would stay frozen at random weights; training reports either fault
    if "pipeline" in sources.values() or not _parts_fit(cfg):
        return resolve(shared)
    init_cfg = resolve(unchanged)
    unfit = [part for part, src in sources.items() if _find_place(cfg, part, init_cfg, src) != part]
    for part in unfit:
        del cfg["train"]["init"][part]
        add_inferences(cfg, [inference("init_dropped", f"train.init.{part}", config=name)])
    return init_cfg if len(unfit) < len(sources) else None


def _parts_fit(cfg: Mapping[str, Any]) -> bool:
    size = get_probe_size(cfg)
    return not size or can_run(make_draft(cfg, size))


def _find_place(cfg: Mapping[str, Any], part: str, init_cfg: Mapping[str, Any], source: str) -> str:
    """Return the part that can take the weights of ``source``, which a head may now hold."""
    own = get_node(cfg, model_key(part))
    trained = get_node(init_cfg, model_key(source))
    if trained is not None and own == trained:
        return part
    shapes = _weight_shapes(cfg, part)
    if shapes is not None and shapes == _weight_shapes(init_cfg, source):
        return part
    slot = part.partition(".")[0]
    inner = find_parts(get_node(cfg, model_key(slot)), slot)
    # A readout gets heatmaps, and so cannot have been trained in the place of its host.
    places = (path for path, node in inner.items() if node == trained)
    return next((path for path in places if not path.endswith(f".{readout.SLOT}")), "")


def _weight_shapes(cfg: Mapping[str, Any], part: str) -> dict[str, Any] | None:
    with without_trace():
        modules = dict(build_to_fill(cfg["model"], "model").named_modules(prefix="model"))
    if model_key(part) not in modules:
        return None
    return {key: value.shape for key, value in modules[model_key(part)].state_dict().items()}
