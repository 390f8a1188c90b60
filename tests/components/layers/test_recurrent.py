"""Recurrent layers compute in float32 under autocast."""

import pytest
import torch
from torch import nn

from components.layers import recurrent


@pytest.mark.parametrize("name", ["LSTM", "GRU"])
def test_autocast_does_not_change_the_result(name):
    torch.manual_seed(0)
    ours, theirs = getattr(recurrent, name)(4, 8), getattr(nn, name)(4, 8)
    ours.load_state_dict(theirs.state_dict())
    sequence = torch.rand(5, 2, 4).bfloat16()  # as a linear layer gives it under autocast
    with torch.autocast("cpu", torch.bfloat16):
        outputs = ours(sequence)[0]
    assert outputs.equal(theirs(sequence.float())[0])
