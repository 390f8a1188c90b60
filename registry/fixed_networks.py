"""Freeze the networks with which losses compare images, where their authors have not.

A pretrained network that is trained to lower its own loss learns to ignore its input.
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Set
from typing import Any

import torch
from torch import Tensor, nn
from torch.overrides import TorchFunctionMode

from registry.build import build, build_initialized
from registry.errors import ConfigError
from registry.findings import Finding
from registry.initialization import get_checkpoints
from registry.roles import LOSSES

SEEDS = (1, 2)
WEIGHT_NAMES = frozenset({"weight", "weight_orig", "weight_v"})  # also under a weight norm
MAX_PLAIN_VALUES = 2  # different values in a layer that starts as a constant or the identity


def freeze_evaluating_networks(losses: Mapping[str, nn.Module]) -> Iterator[str]:
    """Freeze the networks that a loss has put into evaluation mode; yield a note for each loss."""
    for name, loss in losses.items():
        fixed = [module for module in loss.modules() if not module.training]
        trainable = [p for m in fixed for p in m.parameters(recurse=False) if p.requires_grad]
        for parameter in trainable:
            parameter.requires_grad_(False)
        if trainable:
            message = (
                "losses.{name} has a network in evaluation mode, whose parameters are therefore "
                "not trained. Freeze them with requires_grad_(False), or remove its eval()."
            )
            yield Finding("frozen_loss_network", message, name=name)


def freeze_pretrained_networks(
    losses: Mapping[str, nn.Module], nodes: Mapping[str, Any]
) -> dict[str, list[nn.Parameter]]:
    """Freeze the networks of losses whose weights are given, and not drawn at random.

    Weights can be loaded in many ways, so a loss with a trainable network is built again with two
    seeds. A parameter of the loss itself, and the networks in its ``trained_parts``, still learn.

    Args:
        losses: by name.
        nodes: their configs, by name.

    Returns:
        The parameters that have been frozen, by a warning that names their network.
    """
    frozen = {}
    for name, node in nodes.items():
        path = f"losses.{name}"
        if not any(_is_trainable(network) for _, network in _iter_networks(losses[name])):
            continue
        with _DefaultGenerator():
            given, fixed = _find_given_parameters(node, path)
        for key, network in _iter_networks(losses[name]):
            for inner, part in _iter_pretrained(network, key, given, fixed):
                parameters = [p for p in part.parameters() if p.requires_grad]
                part.requires_grad_(False)
                frozen[_describe(path, inner)] = parameters
    return frozen


class _DefaultGenerator(TorchFunctionMode):
    """Draws all random numbers with torch's default generator, so that its seed changes them."""

    def __torch_function__(self, func: Any, types: Any, args: Any = (), kwargs: Any = None) -> Any:
        return func(*args, **{k: v for k, v in (kwargs or {}).items() if k != "generator"})


def _describe(path: str, key: str) -> str:
    message = (
        "{path}: the network '{key}' has pretrained or fixed weights, which are therefore not "
        "trained. Freeze it with requires_grad_(False), or name it in the loss's trained_parts."
    )
    return Finding("frozen_loss_network", message, path=path, key=key)


def _is_trainable(module: nn.Module) -> bool:
    return any(parameter.requires_grad for parameter in module.parameters())


def _iter_networks(loss: nn.Module, prefix: str = "") -> Iterator[tuple[str, nn.Module]]:
    """Yield the submodules of a loss, and of the losses within it, but for ``trained_parts``."""
    trained = getattr(loss, "trained_parts", ())
    loss_classes = LOSSES.module_dict.values()
    for name, child in loss.named_children():
        if isinstance(trained, (tuple, list, set)) and name in trained:
            continue
        if any(type(module) in loss_classes for module in child.modules()):
            yield from _iter_networks(child, f"{prefix}{name}.")
        else:
            yield f"{prefix}{name}", child


def _iter_pretrained(
    network: nn.Module, key: str, given: Set[str], fixed: Set[str]
) -> Iterator[tuple[str, nn.Module]]:
    """Yield the largest parts of a network that have a fixed layer, and nothing random."""
    names = {name for name, p in network.named_parameters(key) if p.requires_grad}
    if names <= given and names & fixed:
        yield key, network
        return
    for name, child in network.named_children():
        yield from _iter_pretrained(child, f"{key}.{name}", given, fixed)


def _find_given_parameters(node: Any, path: str) -> tuple[set[str], set[str]]:
    """Return the names of a loss's parameters that no seed changes, and of its fixed layers."""
    try:
        first, second = (_build_with_seed(build_initialized, node, path, seed) for seed in SEEDS)
        loaded = set()
    except ConfigError:  # a resumed run no longer needs the file that init_cfg names
        first, second = (_build_with_seed(build, node, path, seed) for seed in SEEDS)
        owners = [(key, part) for key, part in first.named_modules() if get_checkpoints(part)]
        loaded = {name for key, part in owners for name, _ in part.named_parameters(key)}
    others = dict(second.named_parameters(remove_duplicate=False))
    equal = {
        name: parameter
        for name, parameter in first.named_parameters(remove_duplicate=False)
        if not nn.parameter.is_lazy(parameter) and parameter.equal(others[name])
    }
    fixed = {name for name, parameter in equal.items() if _is_fixed_layer(name, parameter)}
    return equal.keys() | loaded, fixed | loaded


def _build_with_seed(build_loss: Any, node: Any, path: str, seed: int) -> nn.Module:
    with torch.random.fork_rng(devices=[]):
        torch.default_generator.manual_seed(seed)
        loss: nn.Module = build_loss(node, path, "losses")
    return loss


def _is_fixed_layer(name: str, parameter: Tensor) -> bool:
    """Return whether a parameter is a layer's matrix or kernel, and more than a plain start."""
    is_weight = parameter.ndim > 1 and not WEIGHT_NAMES.isdisjoint(name.split("."))
    return is_weight and len(torch.unique(parameter)) > MAX_PLAIN_VALUES
