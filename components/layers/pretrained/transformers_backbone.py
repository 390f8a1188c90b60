"""The vision models of the transformers library as backbones; no code of a repository is run."""

import json
from collections.abc import Collection, Mapping, Sequence
from importlib.metadata import version
from pathlib import Path
from typing import Any

import torch
from torch import Tensor

from components.layers.pretrained.feature_stages import (
    IMAGENET_NORMALIZATION,
    PROBE_SIZE,
    FeatureStages,
)
from registry.errors import ConfigError, MissingWeightsError, format_error, prefix_errors
from registry.findings import Finding, warn
from registry.io.downloads import hub_file
from registry.io.hub_models import split_revision

# plain vision transformers, for which the library has no backbone class
PLAIN_TRANSFORMERS = ("vit", "deit", "vit_msn", "ijepa")
PREPROCESSOR_FILE = "preprocessor_config.json"
# Published models of other types have ImageNet's values, whatever their processor's defaults are.
HALF_NORMALIZED = ("vit", "beit")
HALF_NORMALIZATION = {"mean": (0.5, 0.5, 0.5), "std": (0.5, 0.5, 0.5)}


class TransformersBackbone(FeatureStages):
    """A model of ``AutoBackbone``, or a plain vision transformer; a stage of these is a block.

    Its state dict has the names of ``save_pretrained``. Those of the network itself change between
    versions of the library.

    Args:
        name: ``OWNER/REPO[@REVISION]`` on the Hub, or a folder of ``save_pretrained``. Its
            ``config.json`` and ``preprocessor_config.json`` are read also for random weights.
        weights: a state dict in the library's layout; None for random ones.
        layers: indices of the stages; None: all, or the last three blocks of a transformer.

    Raises:
        ConfigError: the library is not installed, the model is no backbone or needs code of its
            own, or the weights do not fit.
    """

    normalization: Tensor | None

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
        size = max(size) if isinstance(size, (list, tuple)) else size or PROBE_SIZE
        normalization = _read_normalization(name)
        is_half = normalization is None and config.model_type in HALF_NORMALIZED
        assumed = HALF_NORMALIZATION if is_half else IMAGENET_NORMALIZATION
        if normalization is None and weights is not None:
            message = (
                f"'{{name}}' has no {PREPROCESSOR_FILE}, so images are normalised with "
                "{assumed}. If that is wrong, save the model's image processor in that folder."
            )
            finding = Finding("assumed_normalization", message, name=name, assumed=assumed)
            warn(finding, stacklevel=2)
        super().__init__(network, normalization or assumed, layers, size)
        # saved with the weights; any that lack it were trained with ImageNet's
        self.register_buffer("normalization", _as_tensor(assumed) if is_half else None)
        network._weight_conversions = None  # the names must not depend on the file that was loaded
        self.register_state_dict_post_hook(_to_saved_names)
        self.register_load_state_dict_pre_hook(_to_network_names)

    def upgrade_state_dict(self, state: dict[str, Tensor], prefix: str) -> None:
        """Convert tensors that another version of this library or of that has stored, in place."""
        if not (stored := _take(state, f"{prefix}network.")):
            return
        if self.normalization is not None:
            state.setdefault(f"{prefix}normalization", _as_tensor(IMAGENET_NORMALIZATION))
        own = self.network.state_dict()
        is_whole = 2 * len(stored) > len(own)  # and not only its buffers
        if stored.keys() == own.keys():
            stored = _revert_conversion(self.network, stored)
        elif is_whole and stored.keys() != _revert_conversion(self.network, own).keys():
            try:
                stored = _revert_conversion(self.network, self.convert(stored))
            except ConfigError as error:
                message = (
                    "transformers {version} cannot convert '{prefix}network' ({error}) If it was "
                    "saved with another version, install that one."
                )
                finding = Finding(
                    "unconverted_weights",
                    message,
                    version=version("transformers"),
                    prefix=prefix,
                    error=str(error),
                )
                warn(finding, stacklevel=2)
        state |= {f"{prefix}network.{key}": value for key, value in stored.items()}

    def convert(self, stored: Mapping[str, Tensor]) -> dict[str, Tensor]:
        """Return stored tensors as the network has them; raise ConfigError if a used one lacks."""
        config = self.network.config
        used = dict(self.network.named_parameters()).keys() - set(self._unused)
        with torch.random.fork_rng(devices=[]):
            network = _create_network(config.model_type, config, stored, self.is_plain, used)
        return dict(network.state_dict())

    def forward(self, image: Tensor) -> list[Tensor]:
        if self.normalization is not None:
            mean, std = self.normalization
            image = (image / 2 + 0.5 - mean) / std
        return super().forward(image)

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
        return hub_file(*split_revision(name), filename)
    if not (file := Path(name, filename)).is_file():
        raise MissingWeightsError(f"'{name}' has no {filename}. Write it with save_pretrained.")
    return file


def _read_json(name: str, filename: str) -> dict[str, Any]:
    file = model_file(name, filename)
    with prefix_errors(f"{file} is damaged", ValueError, TypeError, describe=format_error):
        return dict(json.loads(file.read_bytes()))


def _read_normalization(name: str) -> Mapping[str, Any] | None:
    if Path(name).is_dir() and not Path(name, PREPROCESSOR_FILE).exists():
        return None  # the model was saved alone
    values = _read_json(name, PREPROCESSOR_FILE)
    return {key: values.get(f"image_{key}", usual) for key, usual in IMAGENET_NORMALIZATION.items()}


def _as_tensor(normalization: Mapping[str, Any]) -> Tensor:
    return torch.tensor([normalization["mean"], normalization["std"]])[..., None, None]


def _take(state: dict[str, Tensor], prefix: str) -> dict[str, Tensor]:
    """Remove the tensors whose names have a prefix, and return them without it."""
    return {k.removeprefix(prefix): state.pop(k) for k in list(state) if k.startswith(prefix)}


def _revert_conversion(network: Any, state: Mapping[str, Tensor]) -> dict[str, Tensor]:
    """Return a network's tensors as ``save_pretrained`` writes them, which every version reads."""
    from transformers.core_model_loading import revert_weight_conversion

    return dict(revert_weight_conversion(network, dict(state)))


def _to_saved_names(backbone: Any, state: dict[str, Tensor], prefix: str, *_: Any) -> None:
    saved = _revert_conversion(backbone.network, _take(state, f"{prefix}network."))
    state |= {f"{prefix}network.{key}": value for key, value in saved.items()}


def _to_network_names(backbone: Any, state: dict[str, Tensor], prefix: str, *_: Any) -> None:
    backbone.upgrade_state_dict(state, prefix)
    network, stored = backbone.network, _take(state, f"{prefix}network.")
    own = network.state_dict()
    own_names = {id(tensor): key for key, tensor in own.items()}
    names = {key: own_names.get(id(t)) for key, t in _revert_conversion(network, own).items()}
    if None in names.values() and names.keys() <= stored.keys():  # tensors are split or joined
        stored = backbone.convert(stored)
    state |= {f"{prefix}network.{names.get(key) or key}": value for key, value in stored.items()}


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


def _create_network(
    name: str, config: Any, weights: Any, is_plain: bool, needed: Collection[str] | None = None
) -> Any:
    import transformers

    classes = transformers.MODEL_MAPPING if is_plain else transformers.MODEL_FOR_BACKBONE_MAPPING
    cls = classes[type(config)]
    options = {"add_pooling_layer": False} if config.model_type in ("vit", "deit") else {}
    if weights is None:
        return cls(config, **options)
    with prefix_errors(f"not the weights of '{name}'", RuntimeError, describe=format_error):
        network, info = cls.from_pretrained(
            None, config=config, state_dict=weights, output_loading_info=True, **options
        )
    # a classifier has no normalisation after each stage, which starts as the identity
    needed = needed or [key for key in network.state_dict() if "hidden_states_norms" not in key]
    if missing := sorted(key for key in info["missing_keys"] if key in needed):
        raise ConfigError(f"not the weights of '{name}': no '{missing[0]}'.")
    network = network.float()
    # from_pretrained assigns its tensors, but only copied ones are safe from an outer init_cfg
    network.load_state_dict(network.state_dict())
    return network
