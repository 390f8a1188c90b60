"""Estimate from a few scored frames how much memory the scoring of a whole dataset needs.

``tools/docs/measure_scale.py`` prints this estimate beside the memory that it measures.
"""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from typing import Any

import numpy as np

from components.data.media.image_spool import MAX_MEMORY_BYTES
from components.ops.stats.ridge import MAX_FIT_FRAMES
from registry.config.sections import parse_section
from registry.data.loader import LazyDatasets
from registry.errors import ConfigError
from registry.runtime.allocator import peak_memory
from registry.training.job import Job

# the frames that are assumed while a dataset is missing; those of Human3.6M for an unlisted one
HUMAN36M_FRAMES = {"fit": 800_000, "test": 90_000}
ASSUMED_FRAMES = {
    "datasets/bbc_pose": {"fit": 600_000, "test": 1000},
    "datasets/celeba": {"fit": 19_000, "test": 1000},
}
NUM_NETWORKS = 2  # each metric scores the trained and the untrained one
WORKING_COPIES = 3  # of a metric's arrays, while it computes its score
INDEX_BYTES = 500  # for each frame: its name, and its place in the datasets
BASELINE_BYTES = 30_000  # for each frame that the baselines learn from


def describe_scoring_memory(job: Job, cfg: Mapping[str, Any]) -> str:
    """Return a line on the memory that scoring ``cfg`` needs, given its finished rehearsal."""
    try:
        frames = _scored_frames(cfg, _count_frames(LazyDatasets(parse_section(cfg, "data"))))
    except (ConfigError, OSError):
        frames = {}
    verb = "has"
    if "test" not in frames:
        frames = _scored_frames(
            cfg, ASSUMED_FRAMES.get(cfg["data"]["test"]["type"], HUMAN36M_FRAMES)
        )
        verb = "is missing, and assumed to have"
    rehearsed = _scored_frames(job.cfg, _count_frames(job.datasets))
    growth = estimate_growth(job.metrics.values(), rehearsed, frames)
    counts = " and ".join(f"{count:,} {split} frames" for split, count in frames.items())
    peak = peak_memory()
    need = f"about {(peak + growth) / 1e9:.1f} GB of memory{'' if peak else ' beside the model'}"
    return f"scoring will need {need}; the dataset {verb} {counts}"


def estimate_growth(
    metrics: Iterable[Any], seen: Mapping[str, int], frames: Mapping[str, int]
) -> float:
    """Return the bytes that scoring needs for its frames, beside those of the model.

    Args:
        metrics: after they have scored some frames.
        seen: the numbers of these frames, under ``fit`` and ``test``.
        frames: the numbers of frames to estimate for.
    """
    sizes = []
    for metric in metrics:
        size = 0.0
        for name, value in vars(metric).items():
            split = "fit" if name.startswith("fit_") else "test"
            if isinstance(value, list) and seen.get(split):
                held = sum(each.nbytes for each in value if isinstance(each, np.ndarray))
                size += held * frames.get(split, 0) / seen[split]
        sizes.append(size)
    baselines = BASELINE_BYTES * min(frames.get("fit", 0), MAX_FIT_FRAMES)
    working = max(WORKING_COPIES * max(sizes), baselines)  # one is freed before the other begins
    images = MAX_MEMORY_BYTES * len(frames)  # at most; the baselines keep the rest on the disk
    return NUM_NETWORKS * sum(sizes) + working + images + INDEX_BYTES * sum(frames.values())


def _count_frames(datasets: LazyDatasets) -> dict[str, int]:
    return {name: len(datasets(name)) for name in ("fit", "test") if datasets(name) is not None}


def _scored_frames(cfg: Mapping[str, Any], frames: Mapping[str, int]) -> dict[str, int]:
    """Return how many of the frames of each split a config scores."""
    settings = parse_section(cfg, "evaluate")
    limits = {"fit": settings.fit_items, "test": settings.max_items}
    splits = [split for split in frames if cfg["data"].get(split)]
    return {split: min(frames[split], limits[split] or frames[split]) for split in splits}
