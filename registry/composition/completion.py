"""Complete the sizes of a config's model, unless it runs as it is written."""

import warnings
from collections.abc import Iterator, Mapping
from contextlib import contextmanager, suppress
from copy import deepcopy
from dataclasses import replace
from typing import Any

import torch

from registry.build import resolve
from registry.composition.draft import REQUIRED, Draft
from registry.composition.landmark_count import (
    COUNT_ARGUMENTS,
    count_landmarks,
    find_chosen_counts,
    find_detector_parts,
    find_omitted_counts,
)
from registry.composition.misfit import MisfitError, find_parts, get_node
from registry.composition.readout import as_readout
from registry.composition.wiring import Wiring
from registry.contract import Batch, Outputs
from registry.errors import ConfigError, format_error
from registry.field_checks import UNDECLARED
from registry.image_size import ImageSize, as_pair
from registry.ports import get_connector
from registry.runtime.process_state import use_fixed_random_numbers
from registry.typecheck import is_shipped

NUM_IMAGES = 2


@contextmanager
def without_trace() -> Iterator[None]:
    """Try models without gradients and warnings, and keep the caller's random numbers."""
    with use_fixed_random_numbers(), torch.no_grad(), warnings.catch_warnings(action="ignore"):
        yield


def make_draft(cfg: Mapping[str, Any], image_size: ImageSize, **rules: Any) -> Draft:
    """Return a draft with a copy of a config's model; ``rules`` are further fields of it."""
    own = {**cfg, "model": _copy_nodes(cfg["model"])}
    wanted: dict[str, str] = {}
    for name, loss in cfg.get("losses", {}).items():
        for key, node in find_parts(loss, f"losses.{name}").items():
            reads = getattr(resolve(node["type"], key), "reads", ())
            wanted |= dict.fromkeys(reads if isinstance(reads, (tuple, list)) else (), key)
    return Draft(own, image_size, wanted=wanted, num_landmarks=count_landmarks(cfg), **rules)


def _copy_nodes(node: Any) -> Any:
    """Copy a config such that a dict that stands in two places becomes two."""
    if isinstance(node, Mapping):
        return {key: _copy_nodes(value) for key, value in node.items()}
    return deepcopy(node)


def complete(draft: Draft, before: Mapping[str, Any]) -> Draft:
    """Return a draft with its sizes worked out; its ``inferences`` say what has changed.

    Parts that cannot fit are no error here: their sizes are worked out as far as possible, and
    training reports them. The draft's ``failure`` says where the work stopped.

    Args:
        draft: from :func:`make_draft`; it is not changed.
        before: the config before the user's changes; without a model if these have written it.
    """
    with without_trace():
        former_count = _count_former_landmarks(draft, before)
        wanted = _count_wanted_landmarks(draft, before, former_count)
        draft = replace(draft, num_landmarks=wanted)
        done, count = _complete(draft, former_count)
        if not count and (hosted := as_readout(draft, before)):
            hosted, hosted_count = _complete(hosted, former_count)
            if hosted_count == wanted:
                return hosted
        omitted = find_omitted_counts(draft) if wanted else []
        if omitted and done.inferences:  # it may have got a head only for want of such an argument
            count = _count_as_written(draft) or count
        if not count:  # a plugin that states no ports may require the number of its maps
            omitted = [key for key in omitted if _is_missing(done, key)]
        elif count in (wanted, *find_chosen_counts(draft.cfg)):
            return done
        for key in omitted:
            attempt = _copy(draft)
            attempt.set(key, wanted)
            attempt, count = _complete(attempt, former_count)
            if count == wanted:
                return attempt
    return done


def _complete(draft: Draft, former_count: int) -> tuple[Draft, int]:
    """Return a completed copy of a draft, and the number of its landmarks; 0 if that is unknown."""
    was_incomplete = _lacks_arguments(draft)
    with suppress(Exception, SystemExit):  # connecting the parts tells which one fails
        outputs = None if was_incomplete else run_model(draft)
        if not was_incomplete and _runs_as_meant(draft, outputs, former_count):
            return draft, _count(outputs)
    changed = _copy(draft)
    try:
        _follow_count(changed, former_count)
        connect(changed)
    except (Exception, SystemExit) as error:  # a plugin may fail in any way
        is_stated = isinstance(error, MisfitError) and error.is_stated
        kept = changed if was_incomplete or is_stated else draft
        return replace(kept, failure=format_error(error)), 0
    try:
        return changed, _count(run_model(changed))
    except Exception, SystemExit:  # the trial step meets the same error, on real data
        return (changed if was_incomplete else draft), 0


def _is_missing(draft: Draft, key: str) -> bool:
    path, _, name = key.rpartition(".")
    return bool(get_node(draft.cfg, path)) and draft.get_arguments(path).get(name) is REQUIRED


def _copy(draft: Draft) -> Draft:
    cfg = {**draft.cfg, "model": _copy_nodes(draft.cfg["model"])}
    return replace(draft, cfg=cfg, inferences=list(draft.inferences))


def _count(outputs: Outputs | None) -> int:
    return outputs.landmarks.xy.shape[1] if outputs and outputs.landmarks else 0


def _count_as_written(draft: Draft) -> int:
    with suppress(Exception, SystemExit):  # then it has no landmarks
        return _count(run_model(draft))
    return 0


def _count_wanted_landmarks(draft: Draft, before: Mapping[str, Any], former_count: int) -> int:
    """Return K as the user's changes state it; if they do not, the model keeps its former one."""
    stated = count_landmarks(draft.cfg, draft.written or frozenset())
    written = [get_node(draft.cfg, k) for k in draft.written or () if k.endswith(".num_landmarks")]
    if stated and (stated in written or stated != count_landmarks(before)):
        return stated
    return former_count or stated


def _count_former_landmarks(draft: Draft, before: Mapping[str, Any]) -> int:
    """Return K before the user's changes, or 0; its parts may overrule ``num_landmarks``."""
    if "model" not in before:
        return 0
    stated = count_landmarks(before)
    with suppress(Exception, SystemExit):  # the changes may have repaired that model
        if others := find_chosen_counts(before) - {stated}:
            model = make_draft(before, draft.image_size, built=draft.built).assemble()
            count = _count(model.predict(torch.rand(1, 3, *as_pair(draft.image_size))))
            return count if count in others else stated
    return stated


def connect(draft: Draft) -> None:
    """Size all parts of a draft, and check that they give what the losses read.

    Raises:
        MisfitError: two parts, or a part and a loss, cannot fit.
        ConfigError: a part cannot be built.
    """
    wiring = Wiring(draft).connect()
    for name, loss in draft.wanted.items():
        giver = wiring.givers.get(name.partition(".")[0])
        if giver and name not in wiring.fields and "|" not in name:
            raise MisfitError(draft.cfg, loss, giver, wiring.describe_missing(name))


def run_model(draft: Draft) -> Outputs | None:
    """Build the whole model, and return its outputs for random images, if it connects its parts.

    Raises:
        Exception: whatever the model raises; ConfigError if its outputs do not serve the losses.
    """
    model = draft.assemble()
    if not get_connector(type(model)):
        return None
    image = torch.rand(NUM_IMAGES, 3, *as_pair(draft.image_size))
    if "landmarks" not in model.fills:
        model.forecast(image[:1, None].expand(-1, 2, -1, -1, -1), 1)
        return None
    poses = model.predict(image).landmarks.xy if get_node(draft.cfg, "data.prior") else None
    warped = image if model.fills is UNDECLARED else None  # so that forward reaches all parts
    batch = Batch(source=image, driving=image, target=image, warped=warped, poses=poses)
    # a plugin's forward may need more of a batch than can be made up here
    outputs: Outputs = model.infer(batch) if model.fills is UNDECLARED else model(batch)
    if outputs.render is not None and outputs.render.shape != image.shape:
        raise ConfigError("model: its render does not have the size of the images.")
    for name in draft.wanted:
        owner, _, field = name.partition(".")
        if owner == "landmarks" and getattr(outputs.landmarks, field, True) is None:
            raise ConfigError(f"model: it does not give {name}.")
    return outputs


def can_run(draft: Draft) -> bool:
    """Return whether the parts of a draft fit and run, after any changes that it allows."""
    try:
        with without_trace():
            connect(draft)
            run_model(draft)
    except Exception, SystemExit:
        return False
    return True


def _lacks_arguments(draft: Draft) -> bool:
    paths = find_parts(draft.cfg["model"])
    values = (value for path in paths for value in draft.get_arguments(path).values())
    return any(value is REQUIRED for value in values)


def _runs_as_meant(draft: Draft, outputs: Outputs | None, former_count: int) -> bool:
    """Return whether built-in parts that run together give the landmarks that were asked for."""
    landmarks = outputs.landmarks if outputs else None
    new = [path for path in find_parts(draft.cfg["model"]) if path in draft.new]
    chosen = new if former_count else list(find_detector_parts(draft.cfg))
    are_shipped = all(is_shipped(draft.get_class(path)) for path in chosen)
    if not (landmarks and draft.num_landmarks and chosen and are_shipped):
        return True
    if former_count and landmarks.prob is not None and landmarks.prob.shape[2:].numel() == 1:
        return False
    stated = [get_node(draft.cfg, k) for k in draft.written or () if k.endswith(COUNT_ARGUMENTS)]
    return landmarks.xy.shape[1] in (former_count or draft.num_landmarks, *stated)


def _follow_count(draft: Draft, former_count: int) -> None:
    """Give the inherited parts the number of landmarks that the user wrote for a new one."""
    for path, node in find_parts(draft.cfg["model"]).items():
        if node.get("num_landmarks") == former_count:
            draft.set(f"{path}.num_landmarks", draft.num_landmarks)
