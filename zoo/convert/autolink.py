"""Official checkpoints of AutoLink -> weights of pipelines/reconstruction."""

from collections.abc import Mapping
from pathlib import Path
from typing import Any

from torch import Tensor

from registry.errors import ConfigError
from zoo.convert.torch_checkpoint import Rules, State, read_state_dicts, rename_all, unpickle

# official hyperparameter -> config option, and its largest plausible value
HYPERPARAMETERS = {
    "n_parts": ("num_landmarks", 1024),
    "image_size": ("image_size", 2048),
    "thick": ("model.rasterizer.thickness", 4),
    "sklr": ("model.rasterizer.rate", 10**6),
}
RULES: dict[str, Rules] = {
    "model": {
        r"encoder\.detector\.coord$": None,  # a constant coordinate grid
        r"encoder\.detector\.conv\.([0-3])\.conv_res\.": r"encoder.downs.\1.short.",
        r"encoder\.detector\.conv\.([0-3])\.net\.": r"encoder.downs.\1.long.",
        r"encoder\.detector\.conv\.4\.net\.": "encoder.ups.0.",
        r"encoder\.detector\.conv\.5\.net\.": "encoder.ups.1.",
        r"encoder\.detector\.conv\.6\.": "encoder.head.",
        r"decoder\.skeleton_scalar$": "rasterizer.raw",
        r"decoder\.alpha$": "appearance_encoder.alpha",
        r"decoder\.down0\.": "decoder.first.",
        r"decoder\.down([1-4])\.net\.": lambda m: f"decoder.downs.{int(m[1]) - 1}.",
        r"decoder\.up([1-4])\.net\.": lambda m: f"decoder.ups.{int(m[1]) - 1}.",
        r"decoder\.conv\.": "decoder.last.",
        r"vgg_loss\.": None,
    }
}


def convert(states: Mapping[str, Mapping[str, Tensor]]) -> State:
    """Rename the keys of the state dict ``model``, which holds all networks."""
    return rename_all(states, RULES, ("model",))


def load(path: str | Path) -> State:
    """Read an official ``.ckpt`` and convert it; raises like :func:`read_state_dicts`."""
    return convert({"model": read_state_dicts(path, ("state_dict",))["state_dict"]})


def settings(path: Path, is_released: bool) -> dict[str, Any]:
    """Return the config options that the ``hyper_parameters`` of any checkpoint state.

    Raises:
        ConfigError: one is not a plausible number.
    """
    stated = unpickle(path, "its state_dict and hyper_parameters").get("hyper_parameters")
    options = {}
    for name, (key, limit) in HYPERPARAMETERS.items():
        if not isinstance(stated, Mapping) or name not in stated:
            continue
        value = stated[name]
        if type(value) not in (int, float) or not 0 < value <= limit:
            raise ConfigError(
                f"{path}: its hyperparameter {name} is {value!r:.40}, but must be above 0 and at "
                f"most {limit}. It was saved by other code."
            )
        options[key] = value
    return options
