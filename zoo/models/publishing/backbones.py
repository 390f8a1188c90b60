"""Finding the tensors of a model that its package can leave to a pretrained backbone on the Hub.

The model is compared with the files in the Hub client's cache, where training or loading has put
them; saving never downloads.
"""

import logging
from collections.abc import Collection, Iterator, Mapping
from dataclasses import dataclass
from pathlib import Path
from typing import Any

import torch
from torch import Tensor, nn

from components.layers.pretrained.backbone import HUB_FILENAME, read_backbone_weights
from registry.io import folders
from zoo.models.metadata import pretrained_backbones
from zoo.package.schema import BackboneReference, get_references, is_repo_id

log = logging.getLogger("keypoint_zoo")

TIMM_PREFIX = "backbone.model."  # where a component keeps timm's network
# of a backbone's values; below it, a few tensors that fine-tuning left alone would cost a download
MIN_UNCHANGED_SHARE = 0.5


@dataclass(frozen=True, slots=True)
class _Source:
    """The file on the Hub that a part started from."""

    part: str
    repo_id: str
    revision: str | None
    filename: str = HUB_FILENAME
    sha256: str | None = None  # if a package states it


def find_references(
    model: nn.Module, cfg: Mapping[str, Any] | None, keys: Collection[str], *, warn: bool = True
) -> tuple[list[BackboneReference], set[str]]:
    """Return references to a model's unchanged backbones, and the state-dict keys they replace.

    Args:
        model: a pipeline; one from ``zoo.load`` knows the references of its package.
        cfg: the resolved config that it was trained with, or None.
        keys: of the state dict that a package needs; other parts are ignored.
        warn: log why a frozen backbone from the Hub gets no reference.
    """
    state = {key: value for key, value in model.state_dict().items() if key in keys}
    parameters = dict(model.named_parameters())
    references: dict[str, BackboneReference] = {}
    problems: dict[str, str] = {}
    replaced: set[str] = set()
    for source in _iter_sources(model, cfg):
        prefix = _find_prefix(source.part, state)
        if prefix is None or prefix in references:
            continue
        backbone = {key: value for key, value in state.items() if key.startswith(prefix)}
        file, sha256 = _find_cached(source, getattr(model, "cache_dir", None))
        unchanged = _find_unchanged(backbone, prefix, file) if file else []
        if file and _count(backbone, unchanged) > MIN_UNCHANGED_SHARE * _count(backbone, backbone):
            replaced.update(unchanged)
            references[prefix] = BackboneReference(
                part=source.part,
                prefix=prefix,
                parameters=_count(backbone, [key for key in unchanged if key in parameters]),
                repo_id=source.repo_id,
                revision=file.parent.name,
                filename=source.filename,
                size=file.stat().st_size,
                sha256=sha256,
            )
        elif not any(parameters[key].requires_grad for key in backbone if key in parameters):
            problems[prefix] = _describe_problem(source, cached=file is not None)
    for prefix, problem in problems.items():
        if warn and prefix not in references:
            log.warning("%s", problem)
    return list(references.values()), replaced


def _iter_sources(model: nn.Module, cfg: Mapping[str, Any] | None) -> Iterator[_Source]:
    if (package := getattr(model, "package", None)) is not None:
        for ref in get_references(package.config):
            yield _Source(ref.part, ref.repo_id, ref.revision, ref.filename, ref.sha256)
    for row in pretrained_backbones(cfg) if cfg is not None else ():
        repo_id, _, revision = row.get("hub_id", "").partition("@")
        if is_repo_id(repo_id):
            yield _Source(row["part"], repo_id, revision or None)


def _find_prefix(part: str, keys: Collection[str]) -> str | None:
    """Return the prefix of timm's network in a part; ``train.init`` may name a piece of either."""
    start = "" if part == "pipeline" else f"{part}."
    splits = (key.partition(TIMM_PREFIX) for key in keys if key.startswith(start))
    return min((head + found for head, found, _ in splits if found), key=len, default=None)


def _find_cached(source: _Source, cache_dir: str | Path | None) -> tuple[Path | None, str]:
    """Return the cached file of a source and its sha256; None if it is missing or another file."""
    from zoo.hub.cache import find_file

    file = find_file(source.repo_id, source.revision, source.filename, cache_dir)
    sha256 = folders.sha256(file) if file else ""
    return (file if source.sha256 in (None, sha256) else None), sha256


def _find_unchanged(backbone: Mapping[str, Tensor], prefix: str, file: Path) -> list[str]:
    """Return the keys of the tensors that loading the file would restore exactly."""
    from safetensors import SafetensorError

    try:
        pretrained = {prefix + key: value for key, value in read_backbone_weights(file).items()}
    except SafetensorError:  # a damaged cache must not keep a model from being saved
        return []
    return [
        key
        for key, value in backbone.items()
        if key in pretrained
        and pretrained[key].element_size() <= value.element_size()
        and torch.equal(pretrained[key].to(value.dtype), value.cpu())
    ]


def _count(tensors: Mapping[str, Tensor], keys: Collection[str]) -> int:
    return sum(tensors[key].numel() for key in keys)


def _describe_problem(source: _Source, cached: bool) -> str:
    embedded = f"The package embeds the backbone of '{source.part}'"
    if cached:
        return f"{embedded}: it differs from the cached {source.filename} of {source.repo_id}."
    revision = f" --revision {source.revision}" if source.revision else ""
    return (
        f"{embedded}: {source.repo_id} is not in the Hub cache. For a package that refers to it, "
        f"run `hf download {source.repo_id} {source.filename}{revision}` and save it again."
    )
