"""Explain why a trial step failed: in which part, and whether another image size would work."""

import math
from collections.abc import Callable, Iterator, Mapping
from contextlib import contextmanager
from itertools import islice
from typing import Any

from registry.composition.alternatives import find_misfit
from registry.composition.completion import can_run, make_draft
from registry.composition.inferences import get_inferences
from registry.composition.misfit import find_parts
from registry.config.input_size import get_image_size
from registry.config.swaps import get_probe_size
from registry.errors import (
    GPU_MEMORY_ADVICE,
    ConfigError,
    InterfaceError,
    as_run_error,
    format_error,
)
from registry.image_size import SIZE_ARGUMENTS, ImageSize, as_pair, as_size

MAX_MESSAGE_LENGTH = 300
SIZE_MULTIPLES = (2, 4, 8, 16, 32, 64)  # suggested image sizes are multiples of these


@contextmanager
def explain_misfits(cfg: Mapping[str, Any]) -> Iterator[None]:
    """If a model fails because two of its parts are incompatible, raise an error naming them."""
    try:
        yield
    except Exception as error:
        if as_run_error(error) or not (size := get_probe_size(cfg)):
            raise
        if isinstance(error, InterfaceError) and error.path in find_parts(cfg["model"]):
            raise _with_advice(error) from error
        misfit = find_misfit(cfg, size)
        # if the image size is the cause, advising a different part would mislead
        if misfit is not None and misfit.is_stated and not suggest_sizes(cfg, size):
            raise _with_advice(misfit) from error
        cause = next((row["error"] for row in get_inferences(cfg, "failure")), "")
        if cause and type(error) is ConfigError and str(error) not in cause:
            raise ConfigError(f"{error} Its sizes could not be worked out: {cause}") from error
        raise


def _with_advice(misfit: ConfigError) -> ConfigError:
    return ConfigError(f"{misfit} `keypoint-zoo components --config CONFIG` lists parts that fit.")


def check_silent_misfits(cfg: Mapping[str, Any], pipeline: Any = None) -> None:
    """Raise ConfigError if one part misinterprets the output of another without failing.

    If ``pipeline`` is None, the parts are built from the config.
    """
    if size := get_probe_size(cfg):
        misfit = find_misfit(cfg, size, model=pipeline)
        if misfit is not None and misfit.is_silent:
            raise _with_advice(misfit)


def explain_failure(
    error: BaseException,
    component: str,
    cfg: Mapping[str, Any],
    arrays: Mapping[str, Any] | None,
) -> Exception:
    """Return the error to raise for a failed trial step.

    Args:
        error: the original exception.
        component: the part that raised it; see ``find_failing_component``.
        cfg: resolved config.
        arrays: the batch on which the forward pass failed; None if the error arose elsewhere.
    """
    message = format_error(error)
    size = get_image_size(cfg)
    if isinstance(error, MemoryError) or "memory" in message.lower():
        shape = " of {} x {}".format(*as_pair(size)) if size else ""
        hint = f"Two images{shape} do not fit into memory. Lower image_size."
        hint += f" {GPU_MEMORY_ADVICE}" if "CUDA" in message else ""
    elif run_error := as_run_error(error):  # the machine's fault, not the config's
        return run_error
    elif "view size is not compatible" in message:
        hint = (
            "Images and feature maps are in the memory format channels_last here. Write "
            "x.reshape(...) or x.flatten(1) in place of x.view(...)."
        )
    elif "modified by an inplace operation" in message:
        hint = "A part changes a tensor that the backward pass needs. Write x = x + y for x += y."
    elif size and (actual := _measure_images(arrays or {})) and actual != size:
        hint = f"The dataset's images have another size than image_size={size}. Set it to {actual}."
    elif size and arrays is not None and (sizes := suggest_sizes(cfg, size)):
        choices = " or ".join(map(str, sizes))
        hint = f"image_size={size} does not fit this model. Use {choices}."
    else:
        probed = get_probe_size(cfg) if isinstance(error, RuntimeError) else None
        if probed and (misfit := find_misfit(cfg, probed)) and misfit.giver != "model":
            return _with_advice(misfit)
        hint = "The parts of the config do not fit each other, or do not fit the data."
    return ConfigError(f"{hint} ({component} fails: {message[:MAX_MESSAGE_LENGTH]})")


def _measure_images(arrays: Mapping[str, Any]) -> ImageSize | None:
    """Return the size of the images of a collated batch; None if it has none that are valid."""
    shape: tuple[int, ...] = getattr(arrays.get("target"), "shape", ())
    return as_size((shape[1], shape[2])) if len(shape) == 3 or shape[3:] in ((1,), (3,)) else None


def suggest_sizes(cfg: Mapping[str, Any], size: ImageSize) -> list[ImageSize]:
    """Return the nearest smaller and larger image sizes that work; none if ``size`` itself does."""

    def runs(candidate: ImageSize) -> bool:
        return can_run(make_draft(replace_size(cfg, size, candidate), candidate))

    if not get_probe_size(cfg) or runs(size):
        return []
    candidates = (round_size(size, rounding) for rounding in (math.floor, math.ceil))
    return [fitting for each in candidates for fitting in islice(filter(runs, each), 1)]


def round_size(size: ImageSize, rounding: Callable[[float], int]) -> list[ImageSize]:
    """Return the other sizes that rounding to ``SIZE_MULTIPLES`` gives, the nearest first."""
    height, width = as_pair(size)
    pairs = ((n * rounding(height / n), n * rounding(width / n)) for n in SIZE_MULTIPLES)
    return [as_size(pair) for pair in dict.fromkeys(pairs) if min(pair) and pair != (height, width)]


def replace_size(node: Any, old: ImageSize, new: ImageSize) -> Any:
    """Return a config with another image size."""
    if isinstance(node, Mapping):
        return {
            key: new
            if key in SIZE_ARGUMENTS and value and as_size(value) == old
            else replace_size(value, old, new)
            for key, value in node.items()
        }
    if isinstance(node, (list, tuple)):
        return [replace_size(value, old, new) for value in node]
    return node
