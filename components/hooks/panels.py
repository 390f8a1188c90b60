"""Images of the model's intermediate results during training."""

from __future__ import annotations

from typing import Any

from mmengine.hooks import Hook

from components.visualization.images import write_png
from components.visualization.panels import draw_panel
from registry.data.loader import evenly_spaced, iter_batches, to_batch
from registry.roles import HOOKS


@HOOKS.register_module("hooks/panels")
class Panels(Hook):  # type: ignore[misc]
    """Write ``panels/<iteration>.png``: source, driving, landmarks, pose, layers, render, titled.

    Args:
        every: iterations between panels; 0 for none.
        rows: number of frames, evenly spaced over the validation (else training) set.

    Source: none
    """

    def __init__(self, *, every: int, rows: int = 6) -> None:
        self.every, self.rows = every, rows

    def before_train(self, runner: Any) -> None:
        """Choose the frames once."""
        self.job = job = runner.job
        splits = ("val", "test", "train")
        name = next((n for n in splits if not job.datasets.absence(n)), None)
        drawable = name is not None and bool(job.module.pipeline.infers)
        if runner.rank != 0 or not self.every or not drawable:
            self.every = 0
            return
        dataset = job.datasets(name)
        self.arrays = next(
            iter(iter_batches(dataset, evenly_spaced(len(dataset), self.rows), self.rows))
        )
        if "target" not in self.arrays:  # clips: the GIF at the end shows the forecast
            self.every = 0

    def after_train_iter(
        self, runner: Any, batch_idx: int, data_batch: Any = None, outputs: Any = None
    ) -> None:
        """Write a panel when due."""
        iteration = batch_idx + 1
        if not self.every or (iteration % self.every and iteration != runner.max_iters):
            return
        pipeline = self.job.evaluated()
        batch = to_batch(self.arrays, next(pipeline.parameters()).device)
        was_training = pipeline.training
        pipeline.eval()
        predictions = pipeline.infer(batch)
        pipeline.train(was_training)
        panel = draw_panel(batch, predictions, pipeline.limbs(), pipeline.blank)
        file = self.job.work_dir / "panels" / f"{iteration:07d}.png"
        write_png(file, panel, synthetic=predictions.render is not None)
        self.job.dashboards.add_image("panel", panel, iteration)
