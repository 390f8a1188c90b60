"""Extracting the intermediate feature maps of a model's encoder."""

from __future__ import annotations

from collections import Counter
from collections.abc import Sequence
from typing import Any

from torch import Tensor, nn

from registry.contract import as_encoding, need
from registry.errors import did_you_mean
from registry.runtime.modules import eval_mode, unwrap_model
from zoo.models.export import ExportError
from zoo.models.inference_methods import autocast_to_weights


def features(
    model: nn.Module, images: Tensor, names: Sequence[str] | None = None
) -> dict[str, Tensor]:
    """Return the intermediate maps of a model's keypoint encoder, in evaluation mode.

    Args:
        model: a :class:`zoo.Model` or a plain pipeline.
        images: (B, 3, S, S) in [0, 1].
        names: modules of the encoder, as in ``named_modules``; None for its direct children, with
            lists and sequences of layers, and an encoder inside, replaced by their members.

    Returns:
        Copies of the outputs of these modules, in the order of their calls, and finally ``pose``,
        the input of the bottleneck. A module's second call is ``name@2``, the first of several
        tensors ``name[0]``; gradients flow through them.

    Raises:
        ExportError: the model has no encoder, or the encoder has no module of that name.
    """
    model = unwrap_model(model)
    encoder = getattr(getattr(model, "image_pipeline", model), "encoder", None)
    if encoder is None:
        raise ExportError(f"{type(model).__name__} has no encoder, and so no features.")
    modules = {name: module for name, module in encoder.named_modules() if name}
    # the modules of an encoder inside another one, such as encoders/anchored, need no prefix
    modules = {name.removeprefix("encoder."): module for name, module in modules.items()} | modules
    for name in names or ():
        if name not in modules:
            raise ExportError(f"the encoder has no module '{name}'.{did_you_mean(name, modules)}")
    selected = [] if names is None else list(names)
    for name, module in encoder.named_children() if names is None else ():
        is_container = isinstance(module, (nn.ModuleList, nn.Sequential)) or name == "encoder"
        children = [f"{name}.{key}" for key, _ in module.named_children()]
        selected += children if is_container else [name]
    maps: dict[str, Tensor] = {}
    calls: Counter[str] = Counter()

    def record(name: str, output: Any) -> None:
        calls[name] += 1
        key = name if calls[name] == 1 else f"{name}@{calls[name]}"
        if isinstance(output, Tensor):
            maps[key] = output.clone()
        elif isinstance(output, (list, tuple)):
            maps.update({f"{key}[{i}]": part.clone() for i, part in enumerate(output)})

    hooks = [
        modules[name].register_forward_hook(lambda _, args, output, name=name: record(name, output))
        for name in dict.fromkeys(selected)
    ]
    try:
        with eval_mode(encoder), autocast_to_weights(encoder):
            encoding = encoder(images)
    finally:
        for handle in hooks:
            handle.remove()
    maps["pose"] = need(as_encoding(encoding), "maps")
    return maps
