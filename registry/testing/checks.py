"""The tests that every registered component must pass; plugin authors run them on their own names::

    registry.check("encoders/acme/convnext", width=8)

A component is called with the example inputs of its role (:mod:`registry.testing.example_inputs`).
Their sizes follow the constructor's arguments ``image_size``, ``num_landmarks``, ``edges``,
``in_channels``, ``appearance_channels`` and ``features``, its own or those of a nested component. A
component that needs other inputs has a method ``example`` that creates them. Hooks are only checked
by :func:`check_form`.
"""

import logging
import re
from collections.abc import Callable, Iterator
from typing import Any, NamedTuple

import torch
from torch import nn

from registry.build import build, find_role, protocol_mismatch, registered_name, resolve
from registry.docstrings import get_docstring
from registry.part_locations import find_part_module
from registry.protocols import PROTOCOLS
from registry.signatures import read_signature
from registry.testing.assertions import check_step, passed_steps, require
from registry.testing.data_checks import (
    check_dataset,
    check_metric,
    check_reader,
    check_transform,
    check_warp,
)
from registry.testing.fitting import try_in_configs
from registry.testing.instance_checks import check_detector, check_tracker
from registry.testing.network_checks import NETWORK_OUTPUTS, check_network

log = logging.getLogger(__name__)

ROLES_WITHOUT_SHAPES = ("pipelines", "hooks", "datasets", "readers", "metrics", "losses")
ROLES_WITHOUT_SOURCE = ("datasets", "readers", "transforms", "warps", "metrics", "hooks")
_CHECKS_BY_ROLE: dict[str, Callable[[Any, str], None]] = {
    "datasets": check_dataset,
    "readers": check_reader,
    "transforms": check_transform,
    "warps": check_warp,
    "metrics": check_metric,
}


class Report(NamedTuple):
    """The checks that a component passed; prints as ``encoders/unet: ok, 6 checks: form, ...``.

    Attributes:
        name, checks: the component, and what it has passed.
        fits: the papers' configs for one's own clips in which ``KEY.type=NAME`` swaps in a part of
            your own, with the checked arguments as further options.
        misfits: each of the others that has a place for its role, with the reason.
    """

    name: str
    checks: tuple[str, ...]
    fits: tuple[str, ...] = ()
    misfits: tuple[tuple[str, str], ...] = ()

    def __repr__(self) -> str:
        count = f"{len(self.checks)} check{'s' if len(self.checks) > 1 else ''}"
        lines = [f"{self.name}: ok, {count}: {', '.join(self.checks)}"]
        lines += [f"  fits {', '.join(self.fits)}"] if self.fits else []
        lines += [f"  does not fit {config}: {reason}" for config, reason in self.misfits]
        return "\n".join(lines)


def check(name: str, /, **arguments: Any) -> Report:
    """Run the component tests on one registered name.

    A network must return what its role promises, also for images that are not square unless it has
    an ``image_size``; leave its inputs unchanged; pass finite gradients to them and to every
    trained parameter; return equal outputs after saving and loading; work in float64 and under
    bfloat16 autocast. The target of a dataset must depend on the index alone, unless it sets
    ``random_target = True``; each item of a transform must depend on its own seed. A metric must
    return a row of ``metrics.json``. A detector must return sorted detections of each frame, and is
    checked as a network if it has trainable parameters. A tracker must keep two simulated animals
    apart that are far from each other.

    Our conventions for names, constructors and docstrings bind built-in components. For others they
    are advice, which is logged at the level INFO. A part of your own is also tried in the papers'
    configs for one's own clips. Not fitting one of them is no failure.

    Args:
        name: ``encoders/stem``, ``encoders/acme/convnext``, or the name of a class.
        arguments: of its constructor, as in a config; parts are dicts with a ``type``.

    Returns:
        The checks that it passed, and the configs that it fits.

    Raises:
        AssertionError: a test failed; the text says which.
        ConfigError: the name is unknown, or it cannot be built from ``arguments``.
    """
    name = registered_name(name, "check")
    role = find_role(name, "check").name
    cls = resolve(name, "check")
    check_form(name, cls)
    if not _is_built_in(name):
        for problem in find_style_problems(name, cls):
            log.info("%s: advice, as for built-in components: %s", name, problem)
    passed_steps.set(passed := ["form"])
    node = {"type": name, **arguments}
    with torch.random.fork_rng(devices=[]):
        if role == "detectors":
            check_detector(node)
        elif role == "trackers":
            check_tracker(node)
        elif role in NETWORK_OUTPUTS:
            check_network(node, role)
        elif role in _CHECKS_BY_ROLE:
            torch.manual_seed(0)
            component = build(node, name, role)
            with check_step(name, "an example"):
                _CHECKS_BY_ROLE[role](component, name)
    tried = {} if _is_built_in(name) else dict(try_in_configs(node, role))
    fits = tuple(config for config, problem in tried.items() if not problem)
    return Report(name, tuple(passed), fits, tuple(item for item in tried.items() if item[1]))


def check_form(name: str, cls: Any) -> None:
    """Check a class without building it: its methods and, if it is built in, our conventions.

    Raises:
        AssertionError: one of them is wrong.
    """
    role = find_role(name, "check").name
    mismatches = [protocol_mismatch(cls, protocol) for protocol in PROTOCOLS[role]]
    require(not all(mismatches), f"{name}: {mismatches[0]}; see registry/protocols/")
    if _is_built_in(name):
        for problem in find_style_problems(name, cls):
            require(False, f"{name}: {problem}")


def _is_built_in(name: str) -> bool:
    return name in find_role(name, "check").built_in()


def find_style_problems(name: str, cls: Any) -> Iterator[str]:
    """Yield how a class departs from the conventions for names, constructors and docstrings."""
    role = find_role(name, "check").name
    base_name = name.split("/")[-1]
    if cls.__name__.lower() != base_name.replace("_", "").lower():
        yield f"the class {cls.__name__} must be named {base_name.title().replace('_', '')}"
    if (module := find_part_module(name)) and cls.__module__ != module:
        yield f"it is in {cls.__module__}, not in {module}"
    has_constructor = cls.__init__ not in (nn.Module.__init__, object.__init__)
    for parameter in read_signature(cls).parameters.values() if has_constructor else ():
        if parameter.kind is not parameter.KEYWORD_ONLY:
            yield f"argument '{parameter.name}' must be named and keyword-only; put a * before it"
        # Numbers or names by name, such as Mapping[str, float], are no config.
        config = r"\b([Dd]ict|\w*Mapping|Config(Dict)?)\b(?!\[str, (float|int|str)\b)"
        if re.search(config, str(parameter.annotation)):
            yield f"argument '{parameter.name}' is a config; take finished parts and numbers"
    doc = get_docstring(cls)
    summary = " ".join(doc.split("\n\n")[0].split())
    if not summary.endswith(".") or re.search(r"[.!?] [A-Z]", summary):
        yield f"the docstring must begin with one sentence and a blank line, not {summary!r}"
    if role not in ROLES_WITHOUT_SHAPES and not re.search(r"^Shapes:", doc, re.M):
        yield "its docstring has no 'Shapes:'"
    needs_source = role not in ROLES_WITHOUT_SOURCE and _is_built_in(name)
    if needs_source and not re.search(r"^Source: (none\b|\w+ \w+ \S)", doc, re.M):
        yield (
            "its docstring has no line such as 'Source: paper eq 1; paper fig 2', "
            "or 'Source: none' if it follows no paper"
        )
