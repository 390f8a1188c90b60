"""Recomputation of activations, and instance norm, compared with plain torch."""

from __future__ import annotations

import copy
import weakref

import pytest
import torch
from torch import nn
from torch.nn import functional as F
from torch.utils.checkpoint import checkpoint

from components.layers.instance_norm import InstanceNorm
from registry import load_config
from registry.contract import Outputs
from registry.training.job import Job
from registry.training.memory.rematerialize import Rematerializer
from registry.training.step import TrainModule
from tests.support.cases import for_each
from tests.support.runs import write_config

READS_THE_GRAPH = hasattr(torch._C._autograd.SavedTensor, "data")  # torch 2.6 does not
NORMS = {
    "batch": lambda: nn.BatchNorm2d(4),
    "instance": lambda: InstanceNorm(4),
    "affine instance": lambda: InstanceNorm(4, affine=True),
}
AFTER = {
    "nothing": lambda: [],
    "relu": lambda: [nn.ReLU(inplace=True)],
    "leaky": lambda: [nn.LeakyReLU(0.3)],
    "doubled": lambda: [nn.ReLU(), nn.Upsample(scale_factor=2, mode="bilinear")],
    "resized": lambda: [nn.ReLU(), nn.Upsample(size=(9, 7), mode="bilinear", align_corners=True)],
}


def network(*middle):
    torch.manual_seed(0)
    net = nn.Sequential(nn.Conv2d(3, 4, 3), *middle, nn.Conv2d(4, 2, 3)).double()
    for value in net.parameters():
        nn.init.normal_(value)
    return net, torch.randn(3, 3, 8, 8, dtype=torch.float64, requires_grad=True)


def run_passes(net, x, device, run=None):
    """Return gradients, second gradients and buffers; and whether the last input was kept."""
    net, seen = copy.deepcopy(net), []
    net[-1].register_forward_pre_hook(lambda _, x: seen.append(weakref.ref(x[0].untyped_storage())))
    with Rematerializer().forward(device):
        total = (run(net, x) if run else net(x)).sin().sum()
    kept = seen[0]() is not None
    first = torch.autograd.grad(total, x, create_graph=True)[0]
    (total + first.square().sum()).backward()
    return (first, [p.grad for p in net.parameters()], net.state_dict()), kept


@pytest.mark.parametrize("after", AFTER)
@pytest.mark.parametrize("norm", NORMS)
def test_what_follows_a_norm_is_not_kept_and_gradients_stay_the_same(norm, after):
    inputs = network(NORMS[norm](), *AFTER[after]())
    (expected, before), (actual, kept) = run_passes(*inputs, "cuda"), run_passes(*inputs, "cpu")
    torch.testing.assert_close(actual, expected, rtol=1e-12, atol=1e-12)
    assert before
    assert kept is not READS_THE_GRAPH


@pytest.mark.parametrize(
    "middle",
    [
        lambda: [nn.ReLU()],
        lambda: [nn.BatchNorm2d(4).eval(), nn.ReLU()],
        lambda: [nn.BatchNorm2d(4, affine=False), nn.ReLU()],
        lambda: [nn.BatchNorm2d(4), nn.Hardtanh(inplace=True), nn.ReLU()],
    ],
)
def test_what_has_no_recipe_is_kept(middle):
    inputs = network(*middle())
    (expected, _), (actual, kept) = run_passes(*inputs, "cuda"), run_passes(*inputs, "cpu")
    torch.testing.assert_close(actual, expected, rtol=0, atol=0)
    assert kept


@pytest.mark.parametrize("norm", NORMS)
def test_a_norm_inside_a_checkpoint_is_left_to_it(norm):
    def run(net, x):
        return net[-1](checkpoint(net[:-1], x, use_reentrant=False))

    inputs = network(NORMS[norm](), nn.ReLU())
    (expected, _), (actual, kept) = (run_passes(*inputs, device, run) for device in ("cuda", "cpu"))
    torch.testing.assert_close(actual, expected, rtol=0, atol=0)
    assert kept


@pytest.mark.slow
def test_a_compiled_network_is_left_alone():
    net, x = network(nn.BatchNorm2d(4), nn.ReLU(), InstanceNorm(4), nn.ReLU())
    with Rematerializer().forward("cpu"):
        total = torch.compile(net, backend="aot_eager", fullgraph=True)(x).sin().sum()
    actual, expected = (torch.autograd.grad(each, x) for each in (total, net(x).sin().sum()))
    torch.testing.assert_close(actual, expected)


@pytest.mark.parametrize("enough", [False, True])
def test_recomputation_stops_if_it_saves_little_memory(enough, monkeypatch):
    size = 3 * 4 * 6 * 6 * 8
    monkeypatch.setattr(
        "registry.training.memory.rematerialize.MIN_SAVED_BYTES", size if enough else size + 1
    )
    rematerializer, (net, x) = Rematerializer(), network(nn.BatchNorm2d(4), nn.ReLU())
    for images in (x, x[:1]):
        with rematerializer.forward("cpu"):
            net(images)
    assert rematerializer.saved_bytes == READS_THE_GRAPH * (size // 3 if enough else size)


def test_overwriting_what_is_needed_is_still_an_error():
    x = torch.ones(3, requires_grad=True)
    with Rematerializer().forward("cpu"):
        total = x.exp().add_(1).sum()
    with pytest.raises(RuntimeError, match=r"shape \(3,\) .* modified by an inplace operation"):
        total.backward()


@for_each("affine", [False, True])
@for_each("layout", [torch.contiguous_format, torch.channels_last])
@for_each("images", [1, 3])
@for_each(
    ("dtype", "tolerance"), [(torch.float64, 1e-12), (torch.float32, 1e-5), (torch.bfloat16, 1e-2)]
)
def test_instance_norm_is_group_norm_with_a_group_for_each_channel(
    dtype, tolerance, images, layout, affine
):
    torch.manual_seed(0)
    norm = InstanceNorm(5, affine=affine).to(torch.promote_types(dtype, torch.float32))
    for value in norm.parameters():
        nn.init.normal_(value)
    x, grad = torch.randn(2, images, 5, 12, 9).to(dtype)
    x, grad = (each.contiguous(memory_format=layout) for each in (x + 10, grad))
    inputs = [x.requires_grad_(), *norm.parameters()]
    actual, exact = norm(x), F.group_norm(x.double(), 5, *(p.double() for p in inputs[1:]))
    assert actual.dtype == dtype
    assert actual.is_contiguous(memory_format=layout)
    ours = actual, *torch.autograd.grad(actual, inputs, grad)
    theirs = exact, *torch.autograd.grad(exact, inputs, grad.double())
    for one, other in zip(ours, theirs, strict=True):
        assert (one - other).abs().max() < tolerance * other.abs().max()


def test_instance_norm_has_gradients_of_gradients():
    norm = InstanceNorm(2, affine=True).double()
    x = torch.randn(2, 2, 3, 3, dtype=torch.float64, requires_grad=True)
    assert torch.autograd.gradgradcheck(lambda x, *_: norm(x), (x, norm.weight, norm.bias))


class SquaredGradient(nn.Module):
    """A plugin's pipeline that calls ``torch.func.grad``: it renders d/dx (w x^2) = 2 w x."""

    def __init__(self):
        super().__init__()
        self.weight = nn.Parameter(torch.tensor(3.0))

    def forward(self, batch):
        gradient = torch.func.grad(lambda x: (self.weight * x.square()).sum())
        return Outputs(render=gradient(batch.target))


class MeanRender(nn.Module):
    def forward(self, outputs, batch):
        return outputs.render.mean()


def test_a_pipeline_may_use_torch_func_by_default():
    white = torch.full((1, 2, 2, 3), 255, dtype=torch.uint8)
    module = TrainModule(SquaredGradient(), {"mean": MeanRender()}, [])
    loss = module(target=white)["loss_mean"]
    loss.backward()
    assert (loss.item(), module.pipeline.weight.grad.item()) == pytest.approx((6.0, 2.0))
    module = TrainModule(SquaredGradient(), {"mean": MeanRender()}, [], rematerialize=True)
    with pytest.raises(RuntimeError, match="saved tensor hooks"):
        module(target=white)


@pytest.mark.slow
@pytest.mark.parametrize("checkpointing", [False, True])
def test_only_checkpointing_turns_recomputation_on(checkpointing, tmp_path):
    cfg = load_config(
        write_config(tmp_path), {"train.checkpointing": checkpointing, "evaluate": {}}
    )
    module = Job(cfg, tmp_path / "work").module
    assert (module.rematerializer is not None) is checkpointing
