"""``zoo.prediction.predict`` of releases 0.1.0 and 0.2.0, which wrote files."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from pathlib import Path

from zoo.inference.predict import PredictionResult, predict_to_files


def predict(
    ref: str | Path,
    inputs: Sequence[str | Path],
    out: str | Path,
    *,
    batch_size: int = 16,
    formats: Sequence[str] = (),
    smooth: int = 0,
    sure: float = 0.0,
    crop: bool = False,
    video: bool = True,
    amp: bool = False,
    launcher: str = "none",
) -> Iterator[PredictionResult]:
    """Call :func:`zoo.inference.predict.predict_to_files`, whose ``min_score`` is ``sure``."""
    return predict_to_files(
        ref,
        inputs,
        out,
        batch_size=batch_size,
        formats=formats,
        smooth=smooth,
        min_score=sure,
        crop=crop,
        video=video,
        amp=amp,
        launcher=launcher,
    )
