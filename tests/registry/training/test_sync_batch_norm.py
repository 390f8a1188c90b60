"""Synchronised batch norm in two processes equals torch's batch norm on their joined batch."""

import copy
import sys

import pytest
import torch
from torch import distributed as dist
from torch import nn
from torch.utils._python_dispatch import TorchDispatchMode

from components.diagnostics.batch_notes import check_batch
from registry.config.sections import Train
from registry.training.sync_batch_norm import synchronize_batch_norm
from tests.support.runs import await_success, start_two_ranks

SHARES = (slice(0, 1), slice(1, 4))  # unequal, so that the counts matter
CHECK_IN_A_RANK = f"from {__name__} import check_all; check_all()"


def compare(layer, shape, *, dtype=torch.float64, offset=0.0, tolerance=1e-10, compiles=False):
    """Compare outputs, gradients and buffers with those of the plain layer in float64."""
    torch.manual_seed(0)
    for parameter in layer.parameters():
        nn.init.uniform_(parameter, 0.5, 1.5)
    plain = copy.deepcopy(layer).double()
    synchronize_batch_norm(layer.to(torch.promote_types(dtype, torch.float32)))
    assert layer.state_dict().keys() == plain.state_dict().keys()
    call = torch.compile(layer, backend="aot_eager", fullgraph=True) if compiles else layer
    own = SHARES[dist.get_rank()]
    layout = torch.channels_last if len(shape) == 4 else torch.contiguous_format

    def check(actual, expected):
        torch.testing.assert_close(
            actual, expected, rtol=tolerance, atol=tolerance, check_dtype=False
        )

    for _ in range(2):  # the second step finds running statistics
        whole = (torch.randn(shape) + offset).to(dtype).double().requires_grad_()
        upstream = torch.randn(shape).to(dtype)
        expected = plain(whole)
        expected.backward(upstream.double())
        x = whole.detach()[own].to(dtype).clone(memory_format=layout).requires_grad_()
        with torch.autocast("cpu", torch.bfloat16, enabled=dtype == torch.bfloat16):
            output = call(x)
        assert output.dtype == dtype
        assert output.is_contiguous(memory_format=layout)
        output.backward(upstream[own])
        check(output, expected[own])
        check(x.grad, whole.grad[own])
    for ours, theirs in zip(layer.parameters(), plain.parameters()):
        dist.all_reduce(ours.grad)
        check(ours.grad, theirs.grad)
    check(layer.state_dict(), plain.state_dict())
    if dist.get_rank() == 0 and layer.track_running_stats:  # evaluation needs no other process
        check(layer.eval()(x), plain.eval()(x.double()))


def check_all():
    from timm.layers import BatchNormAct2d

    dist.init_process_group("gloo")
    images = (4, 3, 5, 6)
    compare(nn.BatchNorm2d(3), images)
    compare(nn.BatchNorm1d(3, momentum=None), (4, 3))  # one process has a single value
    compare(nn.BatchNorm3d(3, affine=False, track_running_stats=False), (4, 3, 2, 2, 2))
    compare(BatchNormAct2d(3), images)
    # a sum of squares would be off by a tenth here
    compare(nn.BatchNorm2d(3), images, dtype=torch.float32, offset=1000.0, tolerance=3e-3)
    compare(nn.BatchNorm2d(3), images, dtype=torch.bfloat16, offset=10.0, tolerance=2e-2)
    compare(nn.BatchNorm2d(3), images, compiles=True)
    dist.destroy_process_group()


@pytest.mark.slow
def test_two_processes_equal_batch_norm_on_the_joined_batch():
    await_success(start_two_ranks([sys.executable, "-c", CHECK_IN_A_RANK]))


@pytest.fixture
def layer():
    dist.init_process_group("gloo", store=dist.HashStore(), rank=0, world_size=1)
    layer = nn.BatchNorm2d(3)
    synchronize_batch_norm(layer)
    yield layer
    dist.destroy_process_group()


def test_a_step_has_two_collectives_and_reads_no_number_on_the_host(layer):
    names = []

    class Record(TorchDispatchMode):
        def __torch_dispatch__(self, func, types, args=(), kwargs=None):
            names.append(func.overloadpacket.__name__)
            return func(*args, **(kwargs or {}))

    with Record():
        layer(torch.ones(2, 3, 4, 4, requires_grad=True)).sum().backward()
    assert names.count("allreduce_") == 2
    assert not {"_local_scalar_dense", "nonzero", "index", "masked_select"} & set(names)


def test_a_second_derivative_is_refused_instead_of_being_wrong(layer):
    x = torch.ones(2, 3, 4, 4, requires_grad=True)
    with pytest.raises(NotImplementedError, match="gradient penalty"):
        torch.autograd.grad(layer(x).sum(), x, create_graph=True)


@pytest.mark.slow
def test_a_layer_with_its_own_forward_keeps_it_and_the_run_says_so(layer):
    class Doubling(nn.BatchNorm2d):
        def forward(self, x):
            return 2 * super().forward(x)

    model, x = Doubling(3), torch.arange(24.0).view(2, 3, 2, 2)
    synchronize_batch_norm(model)
    torch.testing.assert_close(model(x), 2 * layer(x))
    settings = Train(iterations=1, lr=1.0, batch_size=2, sync_batch_norm=True)
    [note] = check_batch(settings, settings, 2, model)
    assert note.startswith("Doubling is not synchronised")
