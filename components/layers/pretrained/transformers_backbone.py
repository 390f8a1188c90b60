"""The vision models of the transformers library as backbones; no code of a repository is run."""

from __future__ import annotations

import json
from collections.abc import Mapping, Sequence
from pathlib import Path
from typing import Any

from torch import Tensor

from components.layers.pretrained.feature_stages import (
    IMAGENET_NORMALIZATION,
    PROBE_SIZE,
    FeatureStages,
)
from registry.errors import ConfigError, format_error
from registry.io.downloads import MissingWeightsError, hub_file

# plain vision transformers, for which the library has no backbone class
PLAIN_TRANSFORMERS = ("vit", "deit", "vit_msn", "ijepa")


class TransformersBackbone(FeatureStages):
    """A model of ``AutoBackbone``, or a plain vision transformer; a stage of these is a block.

    Args:
        name: ``OWNER/REPO[@REVISION]`` on the Hub, or a folder of ``save_pretrained``. Its
            ``config.json`` and ``preprocessor_config.json`` are read also for random weights.
        weights: a state dict in the library's layout; None for random ones.
        layers: indices of the stages; None: all, or the last three blocks of a transformer.

    Raises:
        ConfigError: the library is not installed, the model is no backbone or needs code of its
            own, or the weights do not fit.
    """

    def __init__(
        self, name: str, weights: Mapping[str, Tensor] | None, layers: Sequence[int] | None
    ) -> None:
        config = _read_config(name)
        self.is_plain = config.model_type in PLAIN_TRANSFORMERS
        network = _create_network(name, config, weights, self.is_plain)
        size = getattr(config, "image_size", None)
        patch_size = getattr(config, "patch_size", None)
        if isinstance(patch_size, int) and (self.is_plain or "dino" in config.model_type):
            size = 2 * patch_size  # these resample their position grid
        size = size if isinstance(size, int) else PROBE_SIZE
        super().__init__(network, _read_normalization(name), layers, size)

    def stages(self, image: Tensor) -> list[Tensor]:
        if not self.is_plain:
            return list(self.network(image).feature_maps)
        height, width = (side // self.network.config.patch_size for side in image.shape[-2:])
        output = self.network(image, output_hidden_states=True, interpolate_pos_encoding=True)
        # the class tokens come first
        patches = (tokens[:, -height * width :] for tokens in output.hidden_states[1:])
        return [self.network.layernorm(x).mT.unflatten(2, (height, width)) for x in patches]


def model_file(name: str, filename: str) -> Path:
    """Return a file of a model's folder or Hub repository.

    Raises:
        MissingWeightsError: it does not have the file, or cannot be reached.
    """
    if not Path(name).is_dir():
        repo_id, _, revision = name.partition("@")
        return hub_file(repo_id, revision or None, filename)
    if not (file := Path(name, filename)).is_file():
        raise MissingWeightsError(f"'{name}' has no {filename}. Write it with save_pretrained.")
    return file


def _read_json(name: str, filename: str) -> dict[str, Any]:
    file = model_file(name, filename)
    try:
        return dict(json.loads(file.read_bytes()))
    except (ValueError, TypeError) as error:
        raise ConfigError(f"{file} is damaged: {format_error(error)}") from error


def _read_normalization(name: str) -> Mapping[str, Any]:
    filename = "preprocessor_config.json"
    if Path(name).is_dir() and not Path(name, filename).exists():  # the model was saved alone
        return IMAGENET_NORMALIZATION
    values = _read_json(name, filename)
    return {key: values.get(f"image_{key}", usual) for key, usual in IMAGENET_NORMALIZATION.items()}


def _read_config(name: str) -> Any:
    try:
        import transformers
        from transformers.models.auto.modeling_auto import MODEL_FOR_BACKBONE_MAPPING_NAMES
    except ImportError as error:
        raise ConfigError(f"'{name}' needs transformers: pip install transformers") from error

    values = _read_json(name, "config.json")
    model_type = values.get("model_type")
    supported = sorted({*MODEL_FOR_BACKBONE_MAPPING_NAMES, *PLAIN_TRANSFORMERS} - {"timm_backbone"})
    if model_type not in supported:
        raise ConfigError(
            f"'{name}' is a model of the type {model_type!r}, which is no backbone in transformers "
            f"{transformers.__version__}. These are: {', '.join(supported)}."
        )
    cls = transformers.CONFIG_MAPPING[model_type]
    # the general keys can name code to download, such as a kernel for attention
    known = cls().to_dict().keys() - transformers.PreTrainedConfig().to_dict().keys()
    known -= {"out_features", "out_indices", "stage_names"}
    config = cls(**{key: value for key, value in values.items() if key in known})
    if model_type not in PLAIN_TRANSFORMERS:
        config.out_features = config.stage_names[1:]
    return config


def _create_network(name: str, config: Any, weights: Any, is_plain: bool) -> Any:
    import transformers

    classes = transformers.MODEL_MAPPING if is_plain else transformers.MODEL_FOR_BACKBONE_MAPPING
    cls = classes[type(config)]
    options = {"add_pooling_layer": False} if config.model_type in ("vit", "deit") else {}
    if weights is None:
        return cls(config, **options)
    try:
        network, info = cls.from_pretrained(
            None, config=config, state_dict=weights, output_loading_info=True, **options
        )
    except RuntimeError as error:  # a shape differs
        raise ConfigError(f"not the weights of '{name}': {format_error(error)}") from error
    # a classifier has no normalisation after each stage, which starts as the identity
    if missing := sorted(key for key in info["missing_keys"] if "hidden_states_norms" not in key):
        raise ConfigError(f"not the weights of '{name}': no '{missing[0]}'.")
    return network.float()
