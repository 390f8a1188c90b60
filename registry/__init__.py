"""The public API for plugins, tools and notebooks. Importing it does not load torch."""

from __future__ import annotations

import sys
from collections.abc import Mapping
from pathlib import Path
from typing import TYPE_CHECKING, Any

from registry.advice import public_function
from registry.build import build
from registry.config import load_config
from registry.errors import ConfigError, explain_system_libraries
from registry.findings import Finding, KeypointZooWarning
from registry.roles import (
    BOTTLENECKS,
    COMPOSITORS,
    CRITICS,
    DATASETS,
    DECODERS,
    DETECTORS,
    ENCODERS,
    HOOKS,
    LOSSES,
    METRICS,
    MOTIONS,
    PIPELINES,
    PREDICTORS,
    PRIORS,
    RASTERIZERS,
    READERS,
    ROLES,
    TRACKERS,
    TRANSFORMS,
    WARPS,
)

if TYPE_CHECKING:
    from mmengine.config import Config

    from registry.training.initial_weights import FindWeights
    from registry.training.job import Job

__all__ = [
    "BOTTLENECKS",
    "COMPOSITORS",
    "CRITICS",
    "DATASETS",
    "DECODERS",
    "DETECTORS",
    "ENCODERS",
    "HOOKS",
    "LOSSES",
    "METRICS",
    "MOTIONS",
    "PIPELINES",
    "PREDICTORS",
    "PRIORS",
    "RASTERIZERS",
    "READERS",
    "ROLES",
    "TRACKERS",
    "TRANSFORMS",
    "WARPS",
    "ConfigError",
    "Finding",
    "KeypointZooWarning",
    "build",
    "check",
    "load_config",
    "train",
]


@public_function
@explain_system_libraries()
def train(
    cfg: Mapping[str, Any] | Config | str | Path,
    work_dir: str | Path | None = None,
    *,
    resume: bool | str | Path | None = None,
    launcher: str = "none",
    device: str | None = None,
    find_weights: FindWeights | None = None,
) -> Job:
    """Train a config, evaluate it, write its figures and print the summary.

    See :func:`registry.training.runner.train_and_evaluate` for the arguments.

    Example:
        >>> job = train("keypointgan_puppets")  # doctest: +SKIP
        >>> job.rows[0]["value"], job.work_dir  # doctest: +SKIP
    """
    from registry.training.resume_settings import with_run_settings
    from registry.training.runner import train_and_evaluate
    from registry.training.work_dir import default_work_dir, parse_resume

    if resume:
        loaded = load_config(cfg)
        work_dir = Path(work_dir or default_work_dir(loaded))
        resumed = with_run_settings(loaded, work_dir, parse_resume(resume))
        cfg = cfg if resumed is loaded else resumed
    job = train_and_evaluate(
        cfg, work_dir, resume=resume, launcher=launcher, device=device, find_weights=find_weights
    )
    sys.stdout.write(f"{job.summary}\n" if job.summary else "")
    return job


@explain_system_libraries()
def check(name: str, /, **arguments: Any) -> Any:
    """Run the component tests on one registered name and return a report of those that passed.

    See :func:`registry.testing.checks.check`.
    """
    from registry.testing.checks import check as check_component

    return check_component(name, **arguments)
