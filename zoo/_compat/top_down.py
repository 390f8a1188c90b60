"""Pipelines and detectors that were written before their present protocols were declared."""

from __future__ import annotations

import inspect
from collections.abc import Sequence
from functools import cached_property
from typing import Any

import numpy as np
from numpy.typing import NDArray

from components._compat.centernet import ReleasedCenterNet
from components.ops.stats.calibration import UNCALIBRATED
from registry.instances import Detections

OPTIONS = frozenset({"guides", "tta_skip_confidence"})


def undeclared_members(pipeline_class: Any) -> dict[str, Any]:
    """Return the members that 0.4.0 inferred, as far as a pipeline does not declare them."""
    members: dict[str, Any] = {}
    if _is_nearer(pipeline_class, "predict", "predict_options"):
        names = inspect.signature(pipeline_class.predict).parameters
        members["predict_options"] = OPTIONS.intersection(names)
    if not hasattr(pipeline_class, "calibrated"):
        members["calibrated"] = cached_property(
            lambda model: tuple(getattr(model, "calibration", UNCALIBRATED)) != UNCALIBRATED
        )
    return members


def with_find_instances(detector: Any) -> Any:
    """Return a detector as it is, or an adapter if its work is in the ``detect`` of 0.3.0."""
    cls = type(detector)
    overrides = issubclass(cls, ReleasedCenterNet) and _is_nearer(cls, "detect", "find_instances")
    is_released = overrides or not hasattr(detector, "find_instances")
    return _FrameByFrame(detector) if is_released else detector


class _FrameByFrame:
    """Adapts ``detect(frame, min_score, zoom)``, which returns rows of x, y, side and score."""

    def __init__(self, detector: Any) -> None:
        self._detector = detector

    def __getattr__(self, name: str) -> Any:
        return getattr(object.__getattribute__(self, "_detector"), name)

    def find_instances(
        self, frames: Sequence[NDArray[np.uint8]], min_score: float, zoom: float
    ) -> list[Detections]:
        found = (self._detector.detect(frame, min_score, zoom) for frame in frames)
        tables = (np.asarray(rows, np.float32).reshape(-1, 4) for rows in found)
        return [Detections(rows[:, :2], rows[:, 2], rows[:, 3]) for rows in tables]


def _is_nearer(cls: type, name: str, other: str) -> bool:
    """Return whether a class defines a member further down its bases than it defines another."""
    owner = next((base for base in cls.__mro__ if vars(base).keys() & {name, other}), None)
    return owner is not None and other not in vars(owner)
