"""Inductor's gradients are the eager ones where the forward pass updates buffers."""

import copy

import pytest
import torch
from torch import nn

from components.layers.spectral_norm import spectral_norm
from registry.training.compilation import compile_step


class Updating(nn.Module):
    """It reads one buffer before its update, and two after theirs."""

    def __init__(self):
        super().__init__()
        self.conv = spectral_norm(nn.Conv2d(4, 4, 3))
        self.register_buffer("running", torch.ones(()))

    def forward(self, images):
        error, before = self.conv(images).square().mean(), self.running.clone()
        self.running.lerp_(error.detach(), 0.5)
        return error * before


@pytest.mark.slow
def test_the_backward_pass_sees_the_buffers_of_its_forward_pass():
    torch.manual_seed(0)
    eager, images = Updating().double(), torch.rand(2, 4, 8, 8).double()
    other = copy.deepcopy(eager)
    compiled = compile_step(other, cuda_graphs=False, fullgraph=True)
    for _ in range(2):
        eager(images).backward()
        compiled(images).backward()
    torch.compiler.reset()
    found, expected = ([each.grad for each in module.parameters()] for module in (other, eager))
    torch.testing.assert_close(found, expected)
    torch.testing.assert_close(other.state_dict(), eager.state_dict())
