"""Scores on the validation set during training, and the checkpoint that scored best."""

from typing import Any

import torch
from mmengine.hooks import Hook
from torch import distributed as dist

from registry.errors import ConfigError
from registry.evaluation.batch_loop import make_predictor, score_predictors
from registry.evaluation.evaluator import build_split_metrics
from registry.field_checks import drop_unscorable
from registry.io.checkpoint import keep_rng_state
from registry.roles import HOOKS


@HOOKS.register_module("hooks/validation")
class Validation(Hook):  # type: ignore[misc]
    """Compute the metrics on ``data.val`` at intervals; the first of them selects ``best.pth``.

    The lowest score is the best, or the highest if the metric says ``higher_is_better``. The test
    split is never used here.

    Args:
        every: iterations between evaluations; 0 for never.

    Source: none
    """

    def __init__(self, *, every: int) -> None:
        self.every = every
        self.best = float("inf")

    @keep_rng_state()
    def before_train(self, runner: Any) -> None:
        """Find the best score so far."""
        self.job = job = runner.job
        if job.data.val is None:
            self.every = 0
        if not self.every or runner.rank != 0:
            return
        self.metrics, notes = build_split_metrics(job.cfg, job.datasets, "val")
        notes += drop_unscorable(self.metrics, job.module.pipeline)
        if not self.metrics:
            raise ConfigError(f"train.evaluate_every: {'; '.join(notes)}.")
        protocol, metric = next(iter(self.metrics.items()))
        self.sign = -1 if metric.higher_is_better else 1
        # a resumed run must beat its best score from before the checkpoint
        key = f"val_{protocol}"
        scores = [self.sign * record[key] for record in job.progress.records if key in record]
        self.best = min(scores, default=self.best)

    def after_train_iter(
        self, runner: Any, batch_idx: int, data_batch: Any = None, outputs: Any = None
    ) -> None:
        """Evaluate when due."""
        iteration = batch_idx + 1
        if not self.every or (iteration % self.every and iteration != runner.max_iters):
            return
        runner.call_hook("before_val")
        runner.call_hook("before_val_epoch")
        scores = [self._evaluate(iteration) if runner.rank == 0 else {}]
        if runner.distributed and self.job.setup.runner_settings.get("custom_hooks"):
            dist.broadcast_object_list(scores, device=torch.device("cpu"))
        runner.call_hook("after_val_epoch", metrics=scores[0])
        runner.call_hook("after_val")

    @keep_rng_state()
    def _evaluate(self, iteration: int) -> dict[str, float]:
        """Log and return the scores by protocol, and save the weights if they are the best."""
        job, pipeline = self.job, self.job.evaluated()
        was_training = pipeline.training
        device = next(pipeline.parameters()).device
        predictors = {"trained": make_predictor(pipeline, self.metrics)}
        scored = score_predictors(predictors, self.metrics, job.datasets, "val", job.cfg, device)
        pipeline.train(was_training)
        results = {name: metric.compute() for name, metric in scored["trained"].items()}
        values = {f"val_{name}": row["value"] for name, row in results.items()}
        job.progress.record({"iteration": iteration, **values})
        score = self.sign * next(iter(results.values()))["value"]
        text = ", ".join(f"{k} {v['value']:.3f} {v['unit']}" for k, v in results.items())
        job.progress.say(f"validation at {iteration}: {text}")
        if score < self.best:
            self.best = score
            # Weights only: resuming needs the state of all processes, and only the first is here.
            self.job.save_weights(iteration, "best.pth")
        return {name: row["value"] for name, row in results.items()}
