"""Recurrent layers that keep their precision under autocast.

On a GPU, autocast runs cuDNN's recurrent layers in float16 even if bfloat16 is asked for. Training
here has no loss scaling, so small gradients would become zero.
"""

from typing import Any

import torch
from torch import Tensor, nn


class LSTM(nn.LSTM):
    """``torch.nn.LSTM`` in the precision of its weights."""

    def forward(self, input: Tensor, hx: Any = None) -> Any:  # type: ignore[override]
        with torch.autocast(input.device.type, enabled=False):
            return super().forward(input.to(next(self.parameters()).dtype), hx)


class GRU(nn.GRU):
    """``torch.nn.GRU`` in the precision of its weights."""

    def forward(self, input: Tensor, hx: Any = None) -> Any:  # type: ignore[override]
        with torch.autocast(input.device.type, enabled=False):
            return super().forward(input.to(next(self.parameters()).dtype), hx)
