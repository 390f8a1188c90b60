"""The part of a job that is fixed before the first step."""

from collections.abc import Mapping
from dataclasses import dataclass
from pathlib import Path
from typing import Any

from registry.config.sections import Data, Train
from registry.data.feature_cache import FeatureCache
from registry.data.loader import LazyDatasets
from registry.framing import Framing


@dataclass(frozen=True, slots=True, eq=False, kw_only=True)
class JobSetup:
    """The config, the folders and the data of a run.

    No field is ever reassigned. ``datasets`` and ``feature_cache`` are caches, which fill as the
    run uses them.

    Attributes:
        cfg: the resolved config, with the credits of its initial weights.
        work_dir: the folder that receives all files of the run.
        init_root: the folder that holds the runs named in ``train.init``.
        resume: the checkpoint to continue from; None for a new run.
        settings: the config's section ``train``. Its ``batch_size`` is the batch of this process.
        data: the config's section ``data``.
        runner_settings: the config's mmengine keys that take effect, such as ``optim_wrapper``.
        datasets: returns the dataset of a split, and builds it on the first call.
        framing: how the training frames are cropped and resized; see :mod:`registry.framing`.
        feature_cache: the cache for the outputs of frozen backbones.
        scored: whether at least one metric can be computed on the test data.
        left_out: one line for each skipped metric, with the reason.
        init_notes: log lines on layers that ``train.init`` does not initialise, on settings that
            differ from those of the resumed checkpoint, and on the precision of frozen networks.
    """

    cfg: Mapping[str, Any]
    work_dir: Path
    init_root: Path
    resume: Path | None
    settings: Train
    data: Data
    runner_settings: Mapping[str, Any]
    datasets: LazyDatasets
    framing: Framing
    feature_cache: FeatureCache
    scored: bool
    left_out: tuple[str, ...]
    init_notes: tuple[str, ...]
