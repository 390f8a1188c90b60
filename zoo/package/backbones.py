"""References to pretrained backbones, whose weights a package leaves on the Hub.

They are the ``backbones`` of a config.json of format 2. The tensors below a reference's prefix that
``model.safetensors`` lacks are those of the referenced file. This module needs no torch.
"""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass
from typing import Any


@dataclass(frozen=True, slots=True)
class BackboneReference:
    """A safetensors file on the Hub, and the part of a model that takes its weights from it."""

    part: str  # dotted path of the component in the model
    prefix: str  # of its state-dict keys, before timm's names
    parameters: int  # how many of the model's parameters come from the file
    repo_id: str
    revision: str  # a full commit
    filename: str
    size: int  # of the file, in bytes
    sha256: str

    @property
    def source(self) -> str:
        """The file, as messages name it: ``owner/name@commit/filename``."""
        return f"{self.repo_id}@{self.revision[:8]}/{self.filename}"


def get_references(config: Mapping[str, Any]) -> list[BackboneReference]:
    """Return the references of a checked config.json; none if the package holds all weights."""
    return [BackboneReference(**row) for row in config.get("backbones", ())]


def backbone_sizes(config: Mapping[str, Any]) -> dict[str, int]:
    """Return file on the Hub -> bytes, for the references of a checked config.json."""
    return {reference.source: reference.size for reference in get_references(config)}


def count_parameters(config: Mapping[str, Any]) -> int:
    """Return the number of parameters of a package's model, referenced ones included."""
    stored: int = config["weights"]["model.safetensors"]["parameters"]
    return stored + sum(reference.parameters for reference in get_references(config))
