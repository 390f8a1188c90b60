"""Convolutions with fewer operations, and recomputed activations, against plain torch."""

import copy

import pytest
import torch
from torch.nn import functional as F
from torch.utils.flop_counter import FlopCounterMode

from components.layers import conv
from components.layers.conv import Conv2d, conv3x3, shortcuts, upsampled_conv3x3
from components.ops.backend.winograd import winograd
from registry.config.loader import load_config
from registry.contract import map_tensors
from registry.data.loader import to_batch
from registry.training.memory.activation_checkpoint import enable_checkpointing, iter_blocks
from tests.support.runs import write_config
from tools.benchmarks.step_server import StepServer


def plain(x, weight, bias):
    return F.conv2d(x, weight, bias, padding=1)


def plain_upsampled(x, weight, bias):
    return plain(x.repeat_interleave(2, 2).repeat_interleave(2, 3), weight, bias)


def inputs(shape, outputs=5, dtype=torch.float64):
    torch.manual_seed(0)
    shapes = shape, (outputs, shape[1], 3, 3), (outputs,)
    return [torch.randn(one, dtype=dtype, requires_grad=True) for one in shapes]


def with_gradients(function, given):
    result = function(*given)
    return result.detach(), *torch.autograd.grad(result.square().sum(), given)


@pytest.fixture
def always(monkeypatch):
    """Shortcuts on every CPU, also for narrow layers."""
    monkeypatch.setattr(conv, "MIN_WORK", 0)
    monkeypatch.setattr(conv, "MIN_CHANNELS", 0)
    with shortcuts(True):
        yield


# few pixels; no multiple of a tile; several images at once, and a rest; rows of one, and a rest
@pytest.mark.parametrize(
    "shape",
    [
        *((2, 3, 1, 1), (2, 3, 3, 5), (2, 3, 17, 20), (300, 3, 1, 2), (7, 3, 24, 32)),
        *((2, 3, 72, 132), (2, 3, 61, 131), (1, 3, 9, 1100)),
    ],
)
@pytest.mark.parametrize("ways", [(conv3x3, plain), (upsampled_conv3x3, plain_upsampled)])
def test_results_and_gradients_are_torchs(always, shape, ways):
    ours, theirs = (with_gradients(way, inputs(shape)) for way in ways)
    torch.testing.assert_close(ours, theirs, rtol=1e-10, atol=1e-9)


@pytest.mark.parametrize("wanted", [0, 1, 2])
def test_each_gradient_alone_is_torchs(wanted):
    given = [one.requires_grad_(i == wanted) for i, one in enumerate(inputs((2, 3, 50, 50)))]
    ours, theirs = (
        torch.autograd.grad(way(*given).relu_().square().sum(), given[wanted])
        for way in (winograd, plain)
    )
    torch.testing.assert_close(ours, theirs, rtol=1e-10, atol=1e-9)


def test_float32_loses_few_digits():
    given = inputs((2, 256, 16, 16), 128, torch.float32)
    exact = with_gradients(plain, [one.double() for one in given])
    for ours, theirs in zip(with_gradients(winograd, given), exact):
        assert (ours - theirs).abs().max() < 1e-5 * theirs.abs().max()


@pytest.mark.slow
@pytest.mark.parametrize("frozen", [False, True])
def test_gradients_have_gradients(frozen):
    x, weight, _ = inputs((1, 2, 4, 4), 2)
    assert torch.autograd.gradgradcheck(winograd, (x, weight.requires_grad_(not frozen)))


@pytest.mark.slow
def test_a_wide_layer_takes_a_third_of_the_operations_and_is_exported_as_a_convolution():
    layer, x = Conv2d(256, 256, 3, padding=1), torch.rand(1, 256, 32, 32)
    with shortcuts(True):
        with FlopCounterMode(display=False) as counter:
            layer(x)
        graph = torch.export.export(layer, (x,)).graph
    assert counter.get_total_flops() < 2 * 9 * 256**2 * 32**2 / 3
    assert [str(n.target) for n in graph.nodes if n.op == "call_function"] == [
        "aten.conv2d.default"
    ]


@pytest.fixture(params=["keypointgan", "factorized_bbc", "fomm_vox"])
def trained(request, tmp_path):
    """A narrow model of each paper in float64, and a batch."""
    cfg = tiny = load_config(write_config(tmp_path))
    if request.param != "keypointgan":
        narrow = {"losses.perceptual.weights": "random", "losses.perceptual.width": 2, "width": 2}
        side = 128 if request.param == "fomm_vox" else 32
        cfg = load_config(request.param, {**narrow, "image_size": side, "train.batch_size": 2})
        train = {**tiny["data"]["train"], "image_size": side}
        views = [t for t in cfg["data"]["transforms"] if t["type"] == "transforms/second_view"]
        cfg["data"] = {"train": train, "transforms": views}
    torch.manual_seed(0)
    steps = StepServer(cfg)
    trainee = steps.module.cpu().double()
    for value in trainee.parameters():  # zero biases put values on the kink of a ReLU
        value.detach().add_(1e-3 * torch.randn_like(value))
    batch = to_batch(next(steps.batches), torch.device("cpu"), trainee.transforms)
    return trainee, map_tensors(batch, lambda x: x.double() if x.is_floating_point() else x)


def step(trainee, batch):
    """Return loss, gradients and buffers after a pass, and the bytes kept for its way back."""
    kept = {}

    def keep(tensor):
        kept[tensor.data_ptr()] = tensor.nbytes
        return tensor.detach()

    torch.manual_seed(1)
    with torch.autograd.graph.saved_tensors_hooks(keep, lambda tensor: tensor):
        outputs = trainee.pipeline(batch)
    total = sum(loss(outputs, batch) for loss in trainee.losses.values())
    total.backward()
    gradients = torch.cat([p.grad.flatten() for p in trainee.parameters() if p.grad is not None])
    return (total, gradients / gradients.abs().max(), trainee.state_dict()), sum(kept.values())


@pytest.mark.slow
def test_a_whole_step_is_the_same_with_shortcuts_and_with_recomputation(always, trained):
    trainee, batch = trained
    with shortcuts(False):
        expected, before = step(copy.deepcopy(trainee), batch)
    assert list(iter_blocks(trainee.pipeline))
    enable_checkpointing(trainee.pipeline)
    found, after = step(copy.deepcopy(trainee), batch)
    torch.testing.assert_close(found, expected, rtol=1e-9, atol=1e-9)
    assert after < 0.7 * before


@pytest.mark.parametrize(("kernel", "stride"), [(1, 1), (1, 2), (3, 1)])
def test_converted_pointwise_convolutions_have_the_gradients_of_torch(kernel, stride):
    torch.manual_seed(0)
    layer = torch.nn.Conv2d(6, 5, kernel, stride)
    converted = copy.deepcopy(layer)
    conv.convert_pointwise_convs(converted)
    x, results = torch.randn(2, 6, 3, 4, requires_grad=True), []
    for each in (layer, converted):
        y = each(x)
        results.append((y, *torch.autograd.grad(y.square().sum(), (x, *each.parameters()))))
    torch.testing.assert_close(*results)
