"""Choose the precision in which frozen networks run, and make copies of them that run in it.

:func:`choose_precision` holds every rule, and gives the reason for each network.
A network takes part through the method ``in_precision`` of :class:`registry.protocols.Network`.
"""

import copy
import hashlib
from collections.abc import Callable, Iterator, Sequence
from contextlib import contextmanager, nullcontext
from contextvars import ContextVar
from dataclasses import dataclass
from functools import cache
from importlib.metadata import version
from typing import Any

import torch
from torch import Tensor, nn

from registry.runtime.device import fast_bfloat16
from registry.runtime.int8 import has_int8_kernels
from registry.runtime.process_state import disable_tf32
from registry.runtime.progress import write_line
from registry.signatures import call_optional, find_method

AUTO = "auto"
EXACT = "float32"
INT8 = "int8"
BFLOAT16 = "bfloat16"
LOWER_PRECISIONS = (INT8, BFLOAT16)
PRECISION_KEY = "precision"  # in checkpoints and records; without it, they are exact

MAX_FEATURE_ERROR = 0.15  # relative, in int8; DINOv2-small has 0.05 to 0.1 on photographs
NUM_CHECKED_IMAGES = 3
# Of a recording. Fewer frames do not repay the conversion, or the check on their own images.
MIN_FRAMES, MIN_CHECKED_FRAMES = 12, 100
EXACT_DETECTOR = "small errors tip a detector's thresholds"  # why it stays in float32

_requested: ContextVar[str] = ContextVar("precision", default=AUTO)


@dataclass(frozen=True)
class NetworkPrecision:
    """The precision in which a network computes, and why.

    Attributes:
        network: its path in the model, such as ``feature_encoder.backbone``.
    """

    network: str
    precision: str
    reason: str


@dataclass(frozen=True)
class PrecisionPlan:
    """What :func:`choose_precision` has chosen.

    Attributes:
        model: a copy that computes so and shares the original's tensors, or else the original.
        precision: the lowest of its networks.
        networks: all that offer a lower precision. The rest of the model is in float32.
        autocasts: whether the caller must run the whole model under autocast.
    """

    model: Any
    precision: str = EXACT
    networks: tuple[NetworkPrecision, ...] = ()
    autocasts: bool = False


def describe_precisions(networks: Sequence[NetworkPrecision]) -> list[str]:
    """Return one line on some networks, which joins those that are alike; none without any."""
    groups: dict[str, list[str]] = {}
    for each in networks:
        groups.setdefault(f"in {each.precision} ({each.reason})", []).append(each.network)
    parts = [f"{' and '.join(names)} {text}" for text, names in groups.items()]
    return [f"precision: {'; '.join(parts)}"] if parts else []


@contextmanager
def use_precision(name: str) -> Iterator[None]:
    """Set the precision of frozen networks for work that this thread starts within the block.

    It applies to ``zoo.predict``, ``zoo.fit`` and training. The methods of a loaded model always
    compute in float32. Results in int8 repeat exactly only on one installation and kind of CPU.

    Recent NVIDIA GPUs round the inputs of float32 convolutions to TF32, with ten bits of mantissa.
    ``float32`` turns that off too, for all networks and, since torch has one flag, in all threads.

    Args:
        name: ``float32``, ``int8``, ``bfloat16``, or ``auto`` for the device's fastest precision. A
            device that lacks a precision computes in float32, and a line on stderr says so. Only
            ``auto`` validates int8 on the actual input images.

    Raises:
        ValueError: there is no such precision.

    Example:
        ``with zoo.use_precision("float32"): tracks = zoo.predict("named-person-v2", "clip.mp4")``
    """
    names = (AUTO, EXACT, *LOWER_PRECISIONS)
    if name not in names:
        raise ValueError(f"there is no precision {name!r}. Give one of {', '.join(names)}.")
    with _requested.set(name), disable_tf32() if name == EXACT else nullcontext():
        yield


def requested_precision() -> str:
    """Return the name of the enclosing :func:`use_precision`, or ``auto``."""
    return _requested.get()


def choose_precision(
    model: nn.Module,
    device: torch.device,
    *,
    begun: str | None = None,
    sample: Callable[[int], Sequence[Tensor]] | None = None,
    num_frames: int | None = None,
    amp: bool = False,
    is_training: bool = False,
    is_sharded: bool = False,
) -> PrecisionPlan:
    """Choose the precision of each network of a model, and say why.

    The networks share one lower precision, since a run or a result stores only one.

    Args:
        model: is not changed. Unless it trains, it is in evaluation mode.
        device: on which the networks run.
        begun: the precision in which the work began, if it is resumed. It takes precedence.
        sample: given a number, returns up to so many images (3, H, W) in [0, 1] of the work. An
            automatic choice of int8 must keep their features within `MAX_FEATURE_ERROR`.
        num_frames: the length of a recording; None if it is unknown, or the work is another.
        amp: whether the user has asked for the whole model in bfloat16.
        is_training: whether only frozen networks count, which the feature cache converts.
        is_sharded: whether the weights are divided between processes.
    """
    if amp and begun in (None, BFLOAT16):
        whole = NetworkPrecision("the model", BFLOAT16, "as --amp requests")
        return PrecisionPlan(model, BFLOAT16, (whole,), autocasts=True)
    networks = _find_networks(model, is_training)

    def keep_exact(reason: str) -> PrecisionPlan:
        return PrecisionPlan(
            model, EXACT, tuple(NetworkPrecision(name, EXACT, reason) for name in networks)
        )

    if not networks:
        return PrecisionPlan(model)
    if is_sharded:
        return keep_exact("sharded weights cannot be converted")
    if num_frames is not None and num_frames < MIN_FRAMES:
        return keep_exact(f"fewer than {MIN_FRAMES} frames do not repay a conversion")
    precisions = list_precisions(device, begun)
    reason = _explain(precisions[0], begun)
    is_automatic = begun is None and _requested.get() == AUTO
    if is_training and not is_automatic:  # a warm cache needs no conversion, which takes a second
        found = tuple(
            NetworkPrecision(name, EXACT, EXACT_DETECTOR)
            if _stays_exact(name, precisions[0])
            else NetworkPrecision(name, precisions[0], reason)
            for name in networks
        )
        return PrecisionPlan(model, precisions[0], found)
    is_checked = is_automatic and (num_frames is None or num_frames >= MIN_CHECKED_FRAMES)
    plan = keep_exact(reason)
    for precision in (each for each in precisions if each != EXACT):
        copies, refusals = _convert_networks(networks, precision, is_training)
        if precision == INT8 and copies and is_checked and sample is not None:
            error = _measure_error([networks[name] for name in copies], sample(NUM_CHECKED_IMAGES))
            if not error <= MAX_FEATURE_ERROR:
                reason = f"int8 would change the features of these images by {error:.0%}"
                plan = keep_exact(reason)
                continue
        found = tuple(
            NetworkPrecision(
                name, precision if name in copies else EXACT, refusals.get(name, reason)
            )
            for name in networks
        )
        if copies:
            by_module = {networks[name]: each for name, each in copies.items()}
            fast = model if is_training else replace_modules(model, by_module.get)
            return PrecisionPlan(fast, precision, found)
        plan = PrecisionPlan(model, EXACT, found)
    return plan


def _find_networks(model: nn.Module, is_training: bool) -> dict[str, nn.Module]:
    """Return the networks that offer a lower precision, by their paths."""
    networks = {}
    for name, module in model.named_modules():
        is_cached = getattr(module, "frozen", False) is True and getattr(module, "_is_cached", True)
        if (is_cached or not is_training) and find_method(module, "in_precision"):
            networks[name or "the model"] = module
    return networks


def _explain(precision: str, begun: str | None) -> str:
    """Return why the first of :func:`list_precisions` is this one."""
    wanted = begun or _requested.get()
    if wanted == AUTO:
        return "the fastest on this device"
    if wanted != precision:
        return f"this device lacks {wanted}"
    return "as this work began" if begun else "as requested"


def _stays_exact(name: str, precision: str) -> bool:
    """Return whether the network at this path is a detector's, which gains little from int8 too."""
    return precision == INT8 and "instance_detector" in name.split(".")


def _convert_networks(
    networks: dict[str, nn.Module], precision: str, is_training: bool
) -> tuple[dict[str, nn.Module], dict[str, str]]:
    """Return the copies of some networks in a precision, and why the others have none."""
    copies, refusals = {}, {}
    for name, network in networks.items():
        if _stays_exact(name, precision):
            refusals[name] = EXACT_DETECTOR
            continue
        # A frozen network has the mode of its model, but computes the same in both.
        converted = (_ask_for_copy if is_training else convert_network)(network, precision)
        if converted is None:
            refusals[name] = f"{precision} does not suit it"
        else:
            copies[name] = converted
    return copies, refusals


def _measure_error(networks: Sequence[nn.Module], images: Sequence[Tensor]) -> float:
    """Return the largest relative error of networks that were just converted, if they can tell."""
    measures = (getattr(network, "_conversion_error", None) for network in networks)
    return max((measure(images) for measure in measures if measure and images), default=0.0)


@cache
def installation_tag() -> str:
    """Return a digest of what the results of a lower precision depend on, beside the weights.

    Another kernel rounds otherwise, and each later layer that quantizes amplifies the difference.
    """
    abilities = torch.cpu._is_vnni_supported(), torch.cpu._is_amx_tile_supported()
    facts = torch.__version__, version("timm"), torch.backends.cpu.get_cpu_capability(), abilities
    return hashlib.sha256(repr(facts).encode()).hexdigest()[:8]


def select_precision(device: torch.device, begun: str | None = None) -> str:
    """Return the first of :func:`list_precisions`, for work that has no model to choose for."""
    return list_precisions(device, begun)[0]


def list_precisions(device: torch.device, begun: str | None = None) -> tuple[str, ...]:
    """Return the precisions that some work on a device may use, the best one first.

    Args:
        device: on which the networks run.
        begun: the precision in which that work began, if it is resumed. It takes precedence.
    """
    requested = _requested.get()
    name = begun or requested
    if name == AUTO:
        return tuple(each for each in _by_speed() if _supports(device, each))
    if not _supports(device, name):
        write_line(f"this device cannot compute in {name}, so frozen networks run in {EXACT}.")
        return (EXACT,)
    if requested not in (AUTO, name):
        write_line(f"this work began in {name} and ends in it. For {requested}, use a new folder.")
    return (name,)


def _by_speed() -> tuple[str, ...]:
    """Return the precisions that can be faster than float32 on this machine, and then that one."""
    if torch.cpu._is_amx_tile_supported():  # quantizing would take longer than it saves
        return BFLOAT16, INT8, EXACT
    return INT8, BFLOAT16, EXACT


def _supports(device: torch.device, name: str) -> bool:
    if name == INT8:
        return device.type == "cpu" and has_int8_kernels()
    if name == BFLOAT16:
        return fast_bfloat16(str(device), backward=False)
    return name == EXACT


def convert_network(network: nn.Module, precision: str) -> nn.Module | None:
    """Return the copy that a network in evaluation mode offers for a lower precision, or None."""
    if precision == EXACT or network.training or not find_method(network, "in_precision"):
        return None
    return _ask_for_copy(network, precision)


def _ask_for_copy(network: nn.Module, precision: str) -> nn.Module | None:
    if any(parameter.dtype != torch.float32 for parameter in network.parameters()):
        return None
    converted = call_optional(network, "in_precision", precision)
    return converted if isinstance(converted, nn.Module) else None


def replace_modules[Module: nn.Module](
    model: Module, replace: Callable[[nn.Module], nn.Module | None]
) -> Module:
    """Return a copy of a model with some other modules; it shares all the rest.

    Args:
        model: is not changed. It is returned itself if nothing is replaced.
        replace: returns the replacement of a module, or None to go on with its children.
    """
    replacement: Any = replace(model)
    if replacement is not None:
        return replacement  # type: ignore[no-any-return]
    children = {
        name: None if child is None else replace_modules(child, replace)
        for name, child in model._modules.items()
    }
    if all(children[name] is child for name, child in model._modules.items()):
        return model
    clone = copy.copy(model)
    clone._modules = children
    return clone


def with_forward[Module: nn.Module](module: Module, forward: Callable[..., Any]) -> Module:
    """Return a copy of a module that calls ``forward``; it keeps the attributes and state dict."""
    clone = copy.copy(module)
    vars(clone)["forward"] = forward
    return clone
