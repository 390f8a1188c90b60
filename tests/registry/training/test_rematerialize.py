"""What training does not keep, and instance norm, against plain torch."""

from __future__ import annotations

import copy
import os
import platform
import subprocess
import sys
import weakref

import pytest
import torch
from torch import nn
from torch.nn import functional as F
from torch.utils.checkpoint import checkpoint

from components.layers.instance_norm import InstanceNorm
from registry.runtime.allocator import TUNABLES
from registry.training.rematerialize import Rematerializer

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


def passed(net, x, device, run=None):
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
    given = network(NORMS[norm](), *AFTER[after]())
    (expected, before), (found, kept) = passed(*given, "cuda"), passed(*given, "cpu")
    torch.testing.assert_close(found, expected, rtol=1e-12, atol=1e-12)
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
    given = network(*middle())
    (expected, _), (found, kept) = passed(*given, "cuda"), passed(*given, "cpu")
    torch.testing.assert_close(found, expected, rtol=0, atol=0)
    assert kept


@pytest.mark.parametrize("norm", NORMS)
def test_a_norm_inside_a_checkpoint_is_left_to_it(norm):
    def run(net, x):
        return net[-1](checkpoint(net[:-1], x, use_reentrant=False))

    given = network(NORMS[norm](), nn.ReLU())
    (expected, _), (found, kept) = (passed(*given, device, run) for device in ("cuda", "cpu"))
    torch.testing.assert_close(found, expected, rtol=0, atol=0)
    assert kept


def test_a_compiled_network_is_left_alone():
    net, x = network(nn.BatchNorm2d(4), nn.ReLU(), InstanceNorm(4), nn.ReLU())
    with Rematerializer().forward("cpu"):
        total = torch.compile(net, backend="aot_eager", fullgraph=True)(x).sin().sum()
    found, expected = (torch.autograd.grad(each, x) for each in (total, net(x).sin().sum()))
    torch.testing.assert_close(found, expected)


@pytest.mark.parametrize("enough", [False, True])
def test_sparing_ends_where_there_is_little_to_spare(enough, monkeypatch):
    size = 3 * 4 * 6 * 6 * 8
    monkeypatch.setattr("registry.training.rematerialize.WORTH", size if enough else size + 1)
    sparing, (net, x) = Rematerializer(), network(nn.BatchNorm2d(4), nn.ReLU())
    for images in (x, x[:1]):
        with sparing.forward("cpu"):
            net(images)
    assert sparing.spared == READS_THE_GRAPH * (size // 3 if enough else size)


def test_overwriting_what_is_needed_is_still_an_error():
    x = torch.ones(3, requires_grad=True)
    with Rematerializer().forward("cpu"):
        total = x.exp().add_(1).sum()
    with pytest.raises(RuntimeError, match=r"shape \(3,\) .* modified by an inplace operation"):
        total.backward()


@pytest.mark.parametrize("affine", [False, True])
@pytest.mark.parametrize("layout", [torch.contiguous_format, torch.channels_last])
@pytest.mark.parametrize("images", [1, 3])
@pytest.mark.parametrize(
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
    given = [x.requires_grad_(), *norm.parameters()]
    found, exact = norm(x), F.group_norm(x.double(), 5, *(p.double() for p in given[1:]))
    assert found.dtype == dtype
    assert found.is_contiguous(memory_format=layout)
    ours = found, *torch.autograd.grad(found, given, grad)
    theirs = exact, *torch.autograd.grad(exact, given, grad.double())
    for one, other in zip(ours, theirs, strict=True):
        assert (one - other).abs().max() < tolerance * other.abs().max()


def test_instance_norm_has_gradients_of_gradients():
    norm = InstanceNorm(2, affine=True).double()
    x = torch.randn(2, 2, 3, 3, dtype=torch.float64, requires_grad=True)
    assert torch.autograd.gradgradcheck(lambda x, *_: norm(x), (x, norm.weight, norm.bias))


@pytest.mark.parametrize(
    ("command", "own", "starts"),
    [("train", None, [None, TUNABLES]), ("train", "", [""]), ("list", None, [None])],
)
def test_training_starts_once_more_with_the_allocator_set(command, own, starts):
    code = (
        "import os, sys; from zoo.cli import main; "
        "print(os.getpid(), repr(os.environ.get('GLIBC_TUNABLES')), file=sys.stderr); main()"
    )
    environment = {k: v for k, v in os.environ.items() if k != "GLIBC_TUNABLES"}
    environment |= {} if own is None else {"GLIBC_TUNABLES": own}
    words = [sys.executable, "-c", code, command, "--help"]
    done = subprocess.run(words, env=environment, capture_output=True, text=True, check=True)
    numbers, values = zip(*(line.split() for line in done.stderr.splitlines()))
    assert list(values) == list(map(repr, starts if platform.libc_ver()[0] == "glibc" else [own]))
    assert len(set(numbers)) == 1
    assert done.stdout.count(f"keypoint-zoo {command} [") == 1
