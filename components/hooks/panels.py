"""Images of the model's intermediate results during training."""

from typing import Any

import torch
from mmengine.hooks import Hook

from components.visualization.images import write_png
from components.visualization.panels import draw_panel
from registry.data.loader import LazyDatasets, evenly_spaced, iter_batches, to_batch
from registry.io.checkpoint import keep_rng_state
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

    @keep_rng_state()
    def before_train(self, runner: Any) -> None:
        """Choose the frames once."""
        self.job = job = runner.job
        if runner.rank != 0 or not self.every or not self._load(job.module.pipeline, job.datasets):
            self.every = 0

    def try_drawing(self, pipeline: Any, datasets: LazyDatasets) -> None:
        """Draw a panel without writing it, for the trial step."""
        if self._load(pipeline, datasets):
            self._draw(pipeline)

    def _load(self, pipeline: Any, datasets: LazyDatasets) -> bool:
        """Load the frames; return whether there is anything to draw."""
        name = next((n for n in ("val", "test", "train") if not datasets.absence(n)), None)
        if name is None or not pipeline.infers:
            return False
        dataset = datasets(name)
        batches = iter_batches(dataset, evenly_spaced(len(dataset), self.rows), self.rows)
        self.arrays = next(iter(batches))
        return "target" in self.arrays  # for clips, the GIF at the end shows the forecast

    @torch.no_grad()
    @keep_rng_state()
    def _draw(self, pipeline: Any) -> tuple[Any, bool]:
        """Return the panel, and whether it shows rendered images."""
        batch = to_batch(self.arrays, next(pipeline.parameters()).device)
        was_training = pipeline.training
        pipeline.eval()
        predictions = pipeline.infer(batch)
        pipeline.train(was_training)
        panel = draw_panel(batch, predictions, pipeline.limbs(), pipeline.blank)
        return panel, predictions.render is not None

    def after_train_iter(
        self, runner: Any, batch_idx: int, data_batch: Any = None, outputs: Any = None
    ) -> None:
        """Write a panel when due."""
        iteration = batch_idx + 1
        if not self.every or (iteration % self.every and iteration != runner.max_iters):
            return
        panel, is_synthetic = self._draw(self.job.evaluated())
        file = self.job.work_dir / "panels" / f"{iteration:07d}.png"
        write_png(file, panel, synthetic=is_synthetic)
        self.job.dashboards.add_image("panel", panel, iteration)
