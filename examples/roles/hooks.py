"""A hook that records how the weights grow."""

from typing import Any

from mmengine.hooks import Hook
from torch.nn.utils import get_total_norm

from registry import HOOKS


@HOOKS.register_module("hooks/example/weight_norm")
class WeightNorm(Hook):
    """Append the iteration and the norm of the model's weights to weight_norm.csv of the run.

    Args:
        every: iterations between two rows; the last iteration always gets one.

    Shapes:
        all parameters of the pipeline -> one number
    """

    def __init__(self, *, every: int = 100) -> None:
        self.every = every

    def after_train_iter(
        self, runner: Any, batch_idx: int, data_batch: Any = None, outputs: Any = None
    ) -> None:
        """Write a row if one is due; ``outputs`` has the value of each loss by its name."""
        iteration = batch_idx + 1
        is_due = iteration % self.every == 0 or iteration == runner.max_iters
        if is_due and runner.rank == 0:  # each GPU's process calls its own hook
            norm = get_total_norm(runner.job.module.pipeline.parameters())
            with open(runner.job.work_dir / "weight_norm.csv", "a", encoding="utf-8") as file:
                file.write(f"{iteration},{norm.item()}\n")
