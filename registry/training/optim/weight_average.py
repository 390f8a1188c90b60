"""``train.ema``: the exponential moving average of a pipeline's weights."""

from __future__ import annotations

import torch
from torch import nn
from torch.optim.swa_utils import AveragedModel, get_ema_multi_avg_fn


class WeightAverage(AveragedModel):
    """torch's average, except that it does not copy its count to the GPU, which waits for that.

    Args:
        model: it is copied to ``module``.
        decay: the share of the average that an update keeps.
    """

    def __init__(self, model: nn.Module, decay: float) -> None:
        super().__init__(model)
        self._blend = get_ema_multi_avg_fn(decay)  # type: ignore[no-untyped-call]

    @torch.no_grad()
    def update_parameters(self, model: nn.Module) -> None:
        """Move the average towards the parameters, or start it there; buffers are copied."""
        copied = list(zip(self.module.buffers(), model.buffers(), strict=True))
        averages, parameters = list(self.module.parameters()), list(model.parameters())
        if self.n_averaged:
            self._blend(averages, parameters, None)
        else:
            copied += zip(averages, parameters, strict=True)
        for average, value in copied:
            average.copy_(value)
        self.n_averaged += 1
