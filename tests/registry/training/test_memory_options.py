"""Activation checkpointing and sharding, as far as one process shows them."""

from copy import deepcopy

import torch
from torch import nn

from registry.training.memory.activation_checkpoint import enable_checkpointing


def test_a_checkpointed_block_runs_twice_and_keeps_gradients_and_statistics():
    torch.manual_seed(0)
    plain = nn.Sequential(nn.Sequential(nn.Conv2d(3, 4, 3), nn.BatchNorm2d(4), nn.Tanh()))
    checkpointed, calls = deepcopy(plain), []
    enable_checkpointing(checkpointed)
    checkpointed[0][0].register_forward_hook(lambda *_: calls.append("convolution"))
    images = torch.rand(2, 3, 8, 8)
    for network in (plain, checkpointed):
        network(images).square().sum().backward()
    assert len(calls) == 2
    torch.testing.assert_close(checkpointed.state_dict(), plain.state_dict())
    for actual, expected in zip(checkpointed.parameters(), plain.parameters(), strict=True):
        torch.testing.assert_close(actual.grad, expected.grad)


def test_state_that_is_not_sharded_passes_through_unchanged():
    from registry.training.memory import fsdp

    weight = torch.arange(4.0)
    assert fsdp.shard_like(weight, torch.zeros(4)) is weight
    gathered = fsdp.gather_state_dict({"weight": weight, "step": 3})
    assert gathered["weight"] is weight
    assert gathered["step"] == 3
