"""A model as it is loaded or published: without the parts that only training uses."""

from collections.abc import Mapping
from typing import Any

from torch import nn

from registry.build import build_to_fill, get_slots, is_component, resolve
from registry.composition.misfit import find_parts
from registry.contract import Batch, Outputs
from registry.protocols import Critic, Prior
from registry.runtime.process_state import use_fixed_random_numbers

TRAINING_ONLY_PROTOCOLS = {Critic, Prior}


def training_only_arguments(cls: Any) -> list[str]:
    """Return the arguments of a class whose parts only training uses."""
    slots = get_slots(cls).items()
    by_protocol = [key for key, parts in slots if set(parts) <= TRAINING_ONLY_PROTOCOLS]
    return [*by_protocol, *getattr(cls, "training_only", ())]


def lacks_training_parts(pipeline: nn.Module) -> bool:
    """Return whether a pipeline, or one within it, was built without a part for training."""
    pipelines = (module for module in pipeline.modules() if hasattr(module, "training_only"))
    return any(
        getattr(module, name, None) is None
        for module in pipelines
        for name in training_only_arguments(getattr(module, "pipeline_class", type(module)))
    )


def infer_as_published(pipeline: Any, batch: Batch) -> Outputs:
    """Return the outputs of ``infer``; those of ``predict`` if it needs a part that is left out."""
    try:
        with use_fixed_random_numbers():  # a package is verified by repeating this call
            outputs: Outputs = pipeline.infer(batch)
    except AssertionError, AttributeError, TypeError:  # the ways to fail on None
        if not lacks_training_parts(pipeline):
            raise
        outputs = pipeline.predict(batch.driving)
    return outputs


def find_training_parts(model: Mapping[str, Any]) -> list[str]:
    """Return the dotted keys of the parts that a package of a config's model leaves out."""
    return [
        f"{path}.{name}"
        for path, node in find_parts(model).items()
        for name in training_only_arguments(resolve(node["type"], path))
        if node.get(name) is not None
    ]


def build_as_published(node: Mapping[str, Any], pipeline: nn.Module) -> Any:
    """Return a pipeline without its parts for training; it shares the others with the given one.

    Args:
        node: the config of ``pipeline``.
        pipeline: as it is trained.

    Raises:
        ConfigError: its constructor needs such a part.
    """
    return build_to_fill(_without_training_parts(node, pipeline), "model").eval()


def _without_training_parts(node: Mapping[str, Any], built: Any) -> dict[str, Any]:
    arguments = {**node, **dict.fromkeys(training_only_arguments(resolve(node["type"], "model")))}
    for slot, inner in arguments.items():
        if not is_component(inner):
            continue
        part = getattr(built, slot, None)
        if find_training_parts(inner):
            arguments[slot] = _without_training_parts(inner, part)
        elif type(part) is resolve(inner["type"], slot):
            arguments[slot] = part
    return arguments
