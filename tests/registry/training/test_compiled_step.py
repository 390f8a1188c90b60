"""The steps of the three papers, narrowed: compiled as one graph, and under autocast."""

import copy

import pytest
import torch
import torch._inductor.config
from torch import nn

from registry import load_config
from registry.build import build, build_model
from registry.runtime.modules import to_channels_last
from registry.testing.network_checks import map_floats
from registry.training.step import TrainModule
from tests.support.cases import sweep

PAPERS = ["keypointgan_h36m", "factorized_bbc", "fomm_vox"]
EXHAUSTIVE = [pytest.mark.slow, pytest.mark.exhaustive]
BATCH_SIZE = 2
NARROW = {"width": 4, "losses.perceptual.weights": "random", "losses.perceptual.width": 4}
# the least that the critic's scales and the hourglasses take; the pool is full in the second step
OPTIONS = {
    "keypointgan_h36m": {"image_size": 96, "critic_width": 4, "model.prior.history": 3},
    "factorized_bbc": {"image_size": 64},
    "fomm_vox": {"image_size": 128},
}
# Tracing takes a time in proportion to the layers, and further scales and taps only repeat these.
SHALLOW = {"image_size": 64, "model.prior.critic.scales": 2}
SHALLOW |= {"losses.perceptual.taps": ("input", "conv1_2", "conv2_2")}


@pytest.fixture(autouse=True)
def fresh_compiler():
    yield
    torch.compiler.reset()


def build_step(name, options=()):
    """Return the module that is trained, and a collated batch for it."""
    cfg = load_config(name, NARROW | OPTIONS[name] | dict(options))
    torch.manual_seed(0)
    transforms = build(list(cfg["data"].get("transforms", ())), "data.transforms", "transforms")
    module = TrainModule(build_model(cfg), build(cfg["losses"], "losses", "losses"), transforms)
    side = cfg["image_size"]
    smooth = torch.nn.functional.interpolate(
        torch.rand(2 * BATCH_SIZE, 3, 8, 8), side, mode="bilinear"
    )
    source, target = (255 * smooth).byte().movedim(1, -1).contiguous().chunk(2)
    arrays = {"source": source, "target": target, "seed": torch.arange(BATCH_SIZE)}
    arrays["poses"] = torch.rand(BATCH_SIZE, cfg["num_landmarks"], 2) - 0.5
    return to_channels_last(module).train(), arrays


def drop_repeated_layers(module):
    """Remove each convolution, with its norm and ReLU, that keeps the shape of the one before."""
    for layers in [each for each in module.modules() if type(each) is nn.Sequential]:
        original = list(layers)
        for start in reversed(range(1, len(original) - 2)):
            conv, _, last = original[start : start + 3]
            is_block = isinstance(conv, nn.Conv2d) and isinstance(last, nn.ReLU)
            if is_block and conv.in_channels == conv.out_channels and conv.stride == (1, 1):
                del layers[start : start + 3]


def take_steps(module, arrays, count):
    """Return the gradients of the last of some passes, which only change the buffers."""
    torch.manual_seed(1)
    for _ in range(count):
        module.zero_grad()
        module.parse_losses(module(**arrays))[0].backward()
    return {name: p.grad for name, p in module.named_parameters() if p.grad is not None}


class ToFloat64:
    """A last transform, so that the comparison is not blurred by rounding."""

    copies = 1

    def __call__(self, batch, seeds):
        return map_floats(batch, torch.Tensor.double)


@pytest.mark.parametrize("name", sweep(PAPERS, slow=["keypointgan_h36m"]))
@pytest.mark.parametrize("backend", ["aot_eager", pytest.param("inductor", marks=EXHAUSTIVE)])
@torch._inductor.config.patch(fallback_random=True)  # the pool then draws as it does eagerly
def test_a_step_is_one_graph_with_the_eager_gradients(name, backend):
    """``aot_eager`` traces both passes as Inductor does, but spares minutes of compiling C++."""
    is_shallow = (name, backend) == ("keypointgan_h36m", "aot_eager")
    eager, arrays = build_step(name, SHALLOW if is_shallow else ())
    if is_shallow:
        drop_repeated_layers(eager.pipeline)
    eager.double().transforms.append(ToFloat64())
    compiled = copy.deepcopy(eager)
    compiled.compile_losses(cuda_graphs=False, fullgraph=True, backend=backend)
    expected = take_steps(eager, arrays, 3)
    with torch._dynamo.config.patch(error_on_recompile=True):
        found = take_steps(compiled, arrays, 3)
    scale = max(gradient.abs().max() for gradient in expected.values())
    tolerance = 1e-5 if backend == "inductor" else 1e-8  # its kernels round float32 parts otherwise
    torch.testing.assert_close(found, expected, rtol=1e-6, atol=tolerance * scale)
    torch.testing.assert_close(compiled.state_dict(), eager.state_dict())


@pytest.mark.slow
@pytest.mark.parametrize("name", PAPERS)
def test_autocast_reaches_the_vgg_and_keeps_the_first_loss(name, monkeypatch):
    exact, arrays = build_step(name)
    mixed = copy.deepcopy(exact)
    loss, dtypes = mixed.losses["perceptual"], set()

    def features(image, compute=loss.features):
        maps = compute(image)
        dtypes.update(each.dtype for tap, each in zip(loss.taps, maps) if tap != "input")
        return maps

    monkeypatch.setattr(loss, "features", features)
    with torch.no_grad():
        expected = exact(**arrays)
        with torch.autocast("cpu", torch.bfloat16):
            found = mixed(**arrays)
    assert dtypes == {torch.bfloat16}
    assert {value.dtype for value in found.values()} == {torch.float32}
    total = mixed.parse_losses(found)[0].item()
    assert total == pytest.approx(exact.parse_losses(expected)[0].item(), rel=0.02)
    # a loss that is divided by its running mean is the same at first, whatever the VGG gives
    for key in found.keys() & {"loss_perceptual", "undivided_perceptual"}:
        assert found[key].item() == pytest.approx(expected[key].item(), rel=0.02)
