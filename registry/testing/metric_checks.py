"""Checks of metrics."""

from __future__ import annotations

import json
import math
from typing import Any

from torch import Tensor

from registry.testing.assertions import (
    map_floats,
    require,
    tensors_equal,
)
from registry.testing.example_inputs import BATCH_SIZE, Example


def check_metric(metric: Any, name: str) -> None:
    """Check that a metric leaves its inputs unchanged and returns a row of ``metrics.json``."""
    example = Example({"num_landmarks": 68}, metric)  # covers any keypoint index in use
    for step in ("fit",) * metric.fits + ("update", "update"):
        outputs, batch = example.outputs(), example.batch()
        original = map_floats((outputs, batch), Tensor.clone)
        getattr(metric, step)(outputs, batch)
        require(
            tensors_equal(original, (outputs, batch)), f"{name}: {step} changes its inputs in place"
        )
    row = metric.compute()
    missing = {"metric", "unit", "value", "interval", "n"} - set(row)
    require(not missing, f"{name}: compute must also return {', '.join(sorted(missing))}")
    json.dumps(row)
    low, high = row["interval"]
    require(
        math.isfinite(row["value"]) and low <= high and 0 < row["n"] <= 2 * BATCH_SIZE,
        f"{name}: compute must return a finite value, an interval and a count, not {row}",
    )
