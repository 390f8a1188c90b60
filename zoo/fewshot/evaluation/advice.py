"""What would improve the model of a ``fit``, and how fast its models are."""

from __future__ import annotations

from collections.abc import Sequence
from pathlib import Path
from typing import Literal

from components.visualization.curves import plot_curves
from components.visualization.images import write_png
from registry.runtime.device import select_device
from registry.type_aliases import Array
from zoo.fewshot.evaluation.batch_predict import to_batch
from zoo.fewshot.planning.schedule import StageScores
from zoo.fewshot.planning.timing import time_call
from zoo.inference.chain.pose import video_options
from zoo.models.load import load

CURVE_FILE = "learning_curve.png"
GAP_EXPONENT = 0.5  # the gap between held-out and training error ~ labels ** -exponent
UNDERFIT_RATIO = 0.75  # of the training error to the held-out one; above it, training limits


def share_with_twice_the_labels(entry: StageScores) -> float:
    """Return the share of the held-out error that twice the labels should leave.

    More labels close only the gap to the training error, in which the labels' own noise is too.
    """
    fitted = min(entry.training_error / max(entry.error, 1e-9), 1)
    return float(fitted + (1 - fitted) * 2**-GAP_EXPONENT)


def limiting_factor(entry: StageScores) -> Literal["labels", "minutes"]:
    """Return "minutes" if the model is hardly better on its training frames than on others."""
    return "minutes" if entry.training_error > UNDERFIT_RATIO * entry.error else "labels"


def draw_learning_curve(history: Sequence[StageScores], out: Path) -> None:
    """Write `CURVE_FILE`: the errors after each stage against the minutes."""
    names = {"error": "held-out", "small_error": "held-out, small", "training_error": "training"}
    lines = {
        name: [(each.minutes, getattr(each, key)) for each in history]
        for key, name in names.items()
    }
    title = "error in % of the crop's side after each stage"
    write_png(out / CURVE_FILE, plot_curves(lines, title, across="minutes"))


def crops_per_second(folder: Path, images: Sequence[Array]) -> float:
    """Return how many of these crops (S, S, 3) uint8 a saved model predicts per second here."""
    model = load(folder, device=str(select_device()))
    assert model.preprocess is not None
    if getattr(model, "feature_encoder", None) is not None and select_device().type == "cpu":
        images = images[:1]  # a batch is no faster, and would take seconds
    batch = to_batch([model.preprocess.fitted(image)[0] for image in images])
    return len(batch) / time_call(lambda: model.predict(batch, **video_options(model)))
