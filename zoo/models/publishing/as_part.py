"""A trained model as a part of the config of another model."""

from __future__ import annotations

import os
from pathlib import Path
from typing import Any

from zoo.models.architecture import get_architecture
from zoo.models.metadata import nested_backbones
from zoo.models.runs import open_run
from zoo.package.reader import Package


def describe_as_part(
    ref: str | Path, package: Package | None, part: str
) -> tuple[dict[str, Any], dict[str, Any]]:
    """Return the config node of a trained model, and the entries that the outer config needs.

    Args:
        ref: the model, as for ``zoo.load``.
        package: its package; None if it is a run.
        part: the argument of the outer pipeline that takes it.
    """
    run_cfg = {} if package else open_run(os.fspath(ref).removeprefix("dir:")).config
    architecture = package.config["architecture"] if package else get_architecture(run_cfg)
    outer = {
        "plugins": run_cfg.get("plugins", []),
        "pretrained_backbones": nested_backbones(part, package, run_cfg),
    }
    return {"type": architecture["type"], **architecture["args"]}, outer
