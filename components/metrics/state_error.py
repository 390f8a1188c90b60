"""Distance of forecast landmarks from those of the true frames."""

from typing import Any

from components.metrics._base import (
    UNITS,
    context_length,
    isotropic_scales,
    item_names,
    offset_lengths,
    to_numpy,
)
from components.ops.stats.aggregate import aggregate_steps
from registry.contract import Batch, Outputs, need
from registry.roles import METRICS
from registry.type_aliases import Array


@METRICS.register_module("metrics/state_error")
class StateError:
    """Mean Euclidean distance of forecast landmarks from those detected in the true frames.

    A value per time step is also reported; the baseline keeps the landmarks of the last context
    frame.

    Source: none
    """

    reads = ("states", "true_states")
    _tallies = ("scores", "names")

    def __init__(self) -> None:
        self.scores: list[Array] = []
        self.names: list[str] = []
        self.num_context: int | None = None

    def update(self, outputs: Outputs, batch: Batch) -> None:
        """Add a batch."""
        predicted, target = need(outputs, "states"), need(outputs, "true_states")
        offsets = to_numpy(predicted[..., :2]) - to_numpy(target[..., :2])
        distance = offset_lengths(offsets, 100 * isotropic_scales(batch))
        self.scores.append(distance.mean(axis=-1))
        self.num_context = context_length(batch, predicted.shape[1])
        self.names += item_names(batch, len(predicted))

    def compute(self) -> dict[str, Any]:
        """Return metric, unit, value, interval, n, and further statistics under ``extra``."""
        row = aggregate_steps(self.scores, self.names, self.num_context)
        return {"metric": "state_error", "unit": UNITS["image"], **row}
