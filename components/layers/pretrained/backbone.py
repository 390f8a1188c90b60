"""Backbones of timm, torchvision and transformers, with their own weights or those of a file."""

import os
import re
from collections.abc import Mapping, Sequence
from pathlib import Path
from typing import Any

import torch
from torch import Tensor, nn
from torch.overrides import TorchFunctionMode

from components.layers.pretrained.transformers_backbone import TransformersBackbone, model_file
from registry.errors import ConfigError, MissingWeightsError, did_you_mean, prefix_errors
from registry.image_size import ImageSize
from registry.io.downloads import fetch_hub_size, hub_file
from registry.io.external_weights import read_weights
from registry.io.hub_models import split_revision
from registry.legacy_weights import is_legacy_file

HUB_PREFIX = "hf:"
HUB_FILENAME = "model.safetensors"
OTHER_LIBRARIES = ("torchvision", "transformers")
# as their model cards state them; timm knows those of its own weights
HUB_LICENSES = {
    **{f"facebook/dinov2-{size}": "apache-2.0" for size in ("small", "base", "large", "giant")},
    "timm/resnet18.a1_in1k": "apache-2.0",
    "timm/mobilenetv4_conv_small.e2400_r224_in1k": "apache-2.0",
}
# pattern -> replacement, from the names of transformers' Dinov2Model to those of timm
DINOV2_NAMES = {
    r"^embeddings\.cls_token": "cls_token",
    r"^embeddings\.register_tokens": "reg_token",
    r"^embeddings\.position_embeddings": "pos_embed",
    r"^embeddings\.patch_embeddings\.projection": "patch_embed.proj",
    r"^encoder\.layer": "blocks",
    r"^layernorm": "norm",
    r"attention\.attention": "attn",
    r"attention\.output\.dense": "attn.proj",
    r"layer_scale(\d)\.lambda1": r"ls\1.gamma",
}
RANDOM_FILLS = ("kaiming_uniform_", "uniform_", "normal_", "erfinv_")
STATE_DICT_KEYS = ("state_dict_ema", "model_ema", "state_dict", "model")  # in timm's order


def load_backbone(
    name: str,
    weights: str,
    image_size: ImageSize | None = None,
    layers: Sequence[int] | None = None,
) -> nn.Module:
    """Return a backbone; called with images, it returns a list of (B, C, h, w), finest first.

    The ``model`` of a backbone of timm is timm's network, with timm's parameter names.

    Args:
        name: model name in timm, ``torchvision:MODEL[.WEIGHTS]``, or
            ``transformers:OWNER/REPO[@REVISION]``.
        weights: ``timm``, ``torchvision`` or ``transformers`` for that library's pretrained ones;
            ``hf:OWNER/REPO[@REVISION]`` for the ``model.safetensors`` of a Hub repository; a file;
            or ``random``. For timm's layouts, see :func:`read_backbone_weights`.
        image_size: size of the images for a transformer; None for a convolutional network.
        layers: indices of the blocks or stages to return, after the network's final normalisation
            where that applies; later ones are removed. None: timm's default ones, as they are.

    Raises:
        ConfigError: the model does not exist, or its weights are unavailable or do not fit.
    """
    library, _, model_name = name.partition(":")
    if library in OTHER_LIBRARIES:
        with torch.inference_mode(False):  # it finds its unused parameters by their gradients
            return _load_other_backbone(library, model_name, weights, layers)

    import timm  # slow to import

    # pretrained names include their tags: vit_small_patch16_224.dino
    available = timm.list_models(pretrained="." in name)
    if name not in available:
        raise ConfigError(
            f"timm {timm.__version__} has no model '{name}'.{did_you_mean(name, available)}"
        )
    options: dict[str, Any] = {} if image_size is None else {"img_size": image_size}
    if weights == "random":
        return _create_model(name, layers, options)
    if weights == "timm":
        try:
            _check_hub_reachable(name)
            return _create_model(name, layers, {**options, "pretrained": True})
        except ConfigError:
            raise
        except Exception as error:  # whatever the download's HTTP library raises
            raise MissingWeightsError(
                f"cannot download the weights of timm's '{name}': {type(error).__name__}: {error}. "
                "Download them elsewhere and pass the file as weights=, or train from scratch "
                "with weights='random'."
            ) from error
    state = read_backbone_weights(_find_weights_file("timm", name, weights))
    file_keys = set(state)
    options |= {"pretrained": True, "pretrained_cfg_overlay": {"state_dict": state}}
    problem = f"{weights}: not the weights of timm's '{name}'"
    with prefix_errors(problem, RuntimeError), SkipRandomInit():  # if a shape differs
        backbone: Any = _create_model(name, layers, options)
    # timm loads features non-strictly: tensors missing from the file would stay random
    missing = [key for key in backbone.model.state_dict() if key not in file_keys]
    if missing:
        raise ConfigError(f"{problem}: no '{missing[0]}'.")
    return backbone


def _load_other_backbone(
    library: str, name: str, weights: str, layers: Sequence[int] | None
) -> nn.Module:
    is_file = weights not in (library, "random")
    state = _read_state_dict(_find_weights_file(library, name, weights)) if is_file else None
    if library == "torchvision":
        from components.layers.pretrained.torchvision_backbone import TorchvisionBackbone

        return TorchvisionBackbone(name, weights if state is None else state, layers)
    if weights == library:
        state = _read_state_dict(model_file(name, HUB_FILENAME))
    return TransformersBackbone(name, state, layers)


def _find_weights_file(library: str, name: str, weights: str) -> Path:
    repository = parse_hub_weights(weights)
    path = hub_file(*repository, HUB_FILENAME) if repository else Path(weights)
    if not path.is_file():
        raise MissingWeightsError(
            f"no weights of {library}'s '{name}' at '{path}'. Set weights= to '{library}' to "
            "download them, the path of a .safetensors or .pth file, or 'random' to train from "
            "scratch."
        )
    return path


def freeze_first(backbone: nn.Module, share: float) -> None:
    """Freeze this share of a backbone's parameters, from its input on, and unfreeze the others."""
    parameters = list(backbone.requires_grad_().parameters())
    remaining = share * sum(parameter.numel() for parameter in parameters)
    for parameter in parameters:
        if remaining > 0:
            parameter.requires_grad_(False)
        remaining -= parameter.numel()


def fixed_input_size(name: str) -> int | None:
    """Return the side of pretraining of a backbone that takes one size only, else None."""
    if name.partition(":")[0] in OTHER_LIBRARIES:
        return None

    import timm

    is_known = name in timm.list_models(pretrained="." in name)  # load_backbone reports others
    cfg: Any = timm.models.get_pretrained_cfg(name) if is_known else None
    return cfg.input_size[-1] if cfg and cfg.fixed_input_size else None


def parse_hub_weights(weights: str) -> tuple[str, str | None] | None:
    """Return repository and revision of ``hf:OWNER/REPO[@REVISION]``; None for other weights."""
    is_on_hub = weights.startswith(HUB_PREFIX)
    return split_revision(weights.removeprefix(HUB_PREFIX)) if is_on_hub else None


def read_backbone_weights(path: Path) -> dict[str, Tensor]:
    """Return the state dict in a file, with timm's names.

    The file is one of timm, or a DINOv2 of the transformers library (``facebook/dinov2-small``).

    Raises:
        ConfigError: the file is damaged, or holds more than tensors.
    """
    state = _read_state_dict(path)
    return _rename_dinov2(state) if "encoder.layer.0.layer_scale1.lambda1" in state else state


def _read_state_dict(path: Path) -> dict[str, Tensor]:
    import timm

    try:
        if is_legacy_file(path):  # which torch refuses from 2.16 on
            content = read_weights(path)
            nested = next(filter(None, map(content.get, STATE_DICT_KEYS)), content)
            return dict(timm.models.clean_state_dict(nested))
        return timm.models.load_state_dict(str(path), weights_only=True)
    except MemoryError, OSError:
        raise
    except Exception as error:  # of safetensors, pickle or torch, whose advice is to load unsafely
        raise ConfigError(
            f"cannot read '{path}' ({type(error).__name__}): it is damaged, or holds more than "
            "tensors. Download it again, as .safetensors if possible."
        ) from error


def _rename_dinov2(state: Mapping[str, Tensor]) -> dict[str, Tensor]:
    renamed = {}
    for key, tensor in state.items():
        for pattern, replacement in DINOV2_NAMES.items():
            key = re.sub(pattern, replacement, key)
        renamed[key] = tensor
    renamed.pop("embeddings.mask_token", None)  # only used in pretraining
    if "reg_token" in renamed:  # timm then has positions for the patches only
        positions = renamed["pos_embed"]
        renamed["cls_token"] = renamed["cls_token"] + positions[:, :1]
        renamed["pos_embed"] = positions[:, 1:]
    for key in [key for key in renamed if ".query." in key]:
        parts = [renamed.pop(key.replace("query", part)) for part in ("query", "key", "value")]
        renamed[key.replace("query", "qkv")] = torch.cat(parts)
    return renamed


def describe_backbone(name: str, weights: str) -> dict[str, Any]:
    """Return ``name``, ``license`` and ``hub_id`` of a backbone's weights, as far as known.

    A local file can hold any weights of the architecture; it is recorded as ``file``.
    """
    import timm

    library, _, model_name = name.partition(":")
    if weights == library == "transformers":
        if Path(model_name).is_dir():
            return {"name": library, "file": Path(model_name).resolve().name}
        weights = HUB_PREFIX + model_name
    if repository := parse_hub_weights(weights):
        repo_id = repository[0]
        hub_id = "@".join(filter(None, repository))
        return {"name": repo_id, "license": HUB_LICENSES.get(repo_id), "hub_id": hub_id}
    if library in OTHER_LIBRARIES:
        file = None if weights == library else Path(weights).name
        return {"name": f"{library}/{model_name}", "file": file}
    cfg: Any = timm.models.get_pretrained_cfg(name)
    tag = getattr(cfg, "tag", None)
    return {
        "name": f"timm/{name.partition('.')[0]}.{tag}" if tag else f"timm/{name}",
        "license": getattr(cfg, "license", None),
        "hub_id": getattr(cfg, "hf_hub_id", None) if weights == "timm" else None,
        "file": None if weights == "timm" else Path(weights).name,
    }


def _check_hub_reachable(name: str) -> None:
    """Raise the connection error if uncached weights would come from an unreachable Hub.

    timm's own download retries each of several file names, which takes minutes.
    """
    import timm
    from huggingface_hub import hf_hub_url, try_to_load_from_cache

    cfg: Any = timm.models.get_pretrained_cfg(name)
    if cfg is None or not cfg.hf_hub_id or os.environ.get("TIMM_USE_OLD_CACHE", "0") != "0":
        return
    repo_id, _, revision = cfg.hf_hub_id.partition("@")
    files = [cfg.hf_hub_filename or "pytorch_model.bin"]
    files += ["model.safetensors", "open_clip_model.safetensors"]  # timm prefers these
    cached = (try_to_load_from_cache(repo_id, file, revision=revision or None) for file in files)
    if any(isinstance(path, str) for path in cached):
        return
    try:
        fetch_hub_size(hf_hub_url(repo_id, "config.json"))
    except Exception as error:
        if getattr(error, "response", None) is None:  # an HTTP status is timm's to handle
            raise


def _create_model(name: str, layers: Sequence[int] | None, options: dict[str, Any]) -> nn.Module:
    import timm

    problem = f"timm's '{name}' does not accept these arguments"
    with prefix_errors(problem, TypeError, advice="Set image_size for transformers only."):
        if layers is None:
            # the getter returns (B, C, h, w) for every architecture and keeps the model's names
            return timm.create_model(name, features_only=True, feature_cls="getter", **options)
        model = _create_whole_model(name, options)
    return _Intermediates(model, layers)


def _create_whole_model(name: str, options: dict[str, Any]) -> nn.Module:
    """Return timm's network; its weights may lack the classifier, if its family allows that."""
    import timm

    try:
        return timm.create_model(name, pretrained_strict=False, **options)
    except TypeError as error:
        if "pretrained_strict" not in str(error):  # MobileNets and EfficientNets set it themselves
            raise
        return timm.create_model(name, **options)


class SkipRandomInit(TorchFunctionMode):
    """Leaves parameters at 0 that a file will fill; drawing them takes longer than reading it."""

    def __torch_function__(self, func: Any, types: Any, args: Any = (), kwargs: Any = None) -> Any:
        kwargs = kwargs or {}
        tensor = args[0] if args else kwargs.get("tensor")
        if isinstance(tensor, nn.Parameter) and getattr(func, "__name__", "") in RANDOM_FILLS:
            return nn.init.zeros_(tensor)
        return func(*args, **kwargs)


class _Intermediates(nn.Module):
    """Like timm's ``features_only``, which cannot apply the network's final normalisation."""

    def __init__(self, model: Any, layers: Sequence[int]) -> None:
        super().__init__()
        self.model, self.pretrained_cfg = model, model.pretrained_cfg
        if not hasattr(model, "forward_intermediates"):
            raise ConfigError(f"timm's {type(model).__name__} does not return its layers' outputs.")
        feature_channels = [stage["num_chs"] for stage in model.feature_info]
        try:
            self.layers = model.prune_intermediate_layers(sorted(layers), prune_norm=False)
        except AssertionError as error:
            raise ConfigError(f"the backbone has no layers {tuple(layers)}: {error}.") from error
        self._channels = [feature_channels[index] for index in self.layers]
        self.out_channels = sum(self._channels)

    def channels(self) -> list[int]:
        """Return the channels of each returned layer."""
        return list(self._channels)

    def forward(self, image: Tensor) -> list[Tensor]:
        return self.model.forward_intermediates(
            image, self.layers, norm=True, stop_early=True, intermediates_only=True
        )
