"""The baseline of every forecast: repeat the last frame that the model was given."""

from collections.abc import Mapping
from dataclasses import dataclass
from typing import Any

from registry.contract import Batch, Outputs
from registry.data.loader import sample_fixed
from registry.protocols import BatchPredictor, Metric
from registry.signatures import find_method

NAME = "copy_last"


@dataclass(frozen=True, slots=True)
class CopyLast:
    """Predicts no motion after the first ``num_given`` frames of a clip (B, T, 3, H, W)."""

    num_given: int

    def __call__(self, batch: Batch) -> Outputs:
        if batch.frames is None:
            return Outputs()
        length = batch.frames.shape[1]
        num_given = min(self.num_given, length - 1)
        last = batch.frames[:, num_given - 1 : num_given]
        return Outputs(frames=last.expand(-1, length - num_given, -1, -1, -1))


def can_score(metric: Metric, predictor: BatchPredictor) -> bool:
    """Return whether a predictor gives what a metric reads; that baseline has only frames."""
    if not isinstance(predictor, CopyLast):
        return True
    fields = [field for field in metric.reads if not field.startswith("batch.")]
    return bool(fields) and all("frames" in field.split("|") for field in fields)


def with_last_frame(
    baselines: Mapping[str, BatchPredictor], pipeline: Any, dataset: Any
) -> dict[str, BatchPredictor]:
    """Return a pipeline's baselines, and this one if it forecasts the clips of a dataset."""
    has_it = any(name.replace(" ", "_") == NAME for name in baselines)
    forecasts = find_method(pipeline, "forecast")
    if has_it or not forecasts or len(sample_fixed(dataset, 0).get("frames", ())) < 2:
        return dict(baselines)
    return {NAME: CopyLast(max(pipeline.frames, 1)), **baselines}
