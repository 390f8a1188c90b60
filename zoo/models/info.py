"""Describing an entry without loading its weights."""

import dataclasses
import logging
import os
from dataclasses import dataclass
from pathlib import Path
from typing import Any

from zoo.catalog.entry import Entry
from zoo.catalog.model_refs import Access
from zoo.errors import HubUnreachableError, NotCachedError, NoWeightsError
from zoo.models.locate import file_sizes, locate, resolve_weights
from zoo.package.schema import backbone_sizes, count_parameters

log = logging.getLogger("keypoint_zoo")


@dataclass(frozen=True, slots=True)
class ModelInfo:
    """What is known about an entry without loading it."""

    entry: Entry  # its row of the index
    # config.json; None if no weights are published
    config: dict[str, Any] | None = dataclasses.field(default=None, repr=False)
    files: dict[str, int] = dataclasses.field(default_factory=dict)  # file -> bytes
    parameters: int | None = None  # including those of referenced backbones
    flops: int | None = None  # of one prediction; a multiply-add counts as two
    digest: str | None = None
    path: Path | None = None
    commit: str | None = None
    missing: tuple[str, ...] = ()  # components that it needs and that are not installed
    # file on the Hub -> bytes, of the backbones that loading downloads besides ``files``
    backbones: dict[str, int] = dataclasses.field(default_factory=dict)


def info(ref: str | os.PathLike[str], **access: Any) -> ModelInfo:
    """Describe an entry; reads only its small files, never the weights.

    Args:
        ref: as for ``zoo.load``.
        **access: as for ``zoo.load``.

    Raises:
        ZooError: the entry does not exist, or its description is unavailable.
    """
    options = Access(**access)
    reference, entry = resolve_weights(ref, options)
    if entry is not None and entry.weights == "none" and entry.repo_id is None:
        return ModelInfo(entry)
    try:
        located = locate(ref, options, weights=False)
    except (NoWeightsError, NotCachedError, HubUnreachableError) as error:
        if entry is None or entry.weights != "none" or reference.revision is not None:
            raise
        # the row itself can be described without the namespace
        reason = error.__cause__ if isinstance(error, NoWeightsError) else error
        log.warning("No weights from hf:%s: %s", entry.repo_id, reason)
        return ModelInfo(entry._replace(repo_id=None))
    package, config = located.package, located.package.config
    from registry.plugins import find_plugin  # registry loads mmengine

    missing = [row["component"] for row in config["plugins"] if not find_plugin(row["component"])]
    weights = config["weights"]["model.safetensors"]
    return ModelInfo(
        entry=located.entry,
        config=config,
        files=file_sizes(package),
        parameters=count_parameters(config),
        flops=weights["flops"],
        digest=package.digest,
        path=package.root,
        commit=located.commit,
        missing=tuple(missing),
        backbones=backbone_sizes(config),
    )
