"""losses/perceptual on a backbone of timm, against torchvision's ResNet."""

import copy

import pytest
import timm
import torch
import torchvision
from safetensors import safe_open
from safetensors.torch import load_file
from torch.nn import functional as F

from components.losses.perceptual import Perceptual
from registry import ConfigError, build
from registry.contract import Batch, Outputs
from tests.support.pretrained import RESNET18, hub_file_or_skip


def perceptual(**arguments):
    defaults = dict(name="resnet10t", weights="random", taps=("layer1",), tap_weights=(1.0,))
    return build({"type": "losses/perceptual", **defaults, **arguments}, "loss")


def images(size=32):
    return torch.rand(2, 2, 3, size, size, generator=torch.Generator().manual_seed(0))


@pytest.mark.slow
def test_value_and_gradient_with_the_real_resnet_are_those_of_torchvision():
    theirs = torchvision.models.resnet18().eval()
    theirs.load_state_dict(load_file(hub_file_or_skip(RESNET18)))

    def features(image):
        pixels = torchvision.transforms.functional.normalize(
            image, (0.485, 0.456, 0.406), (0.229, 0.224, 0.225)
        )
        stem = theirs.bn1(theirs.conv1(pixels)).relu()
        first = theirs.layer1(theirs.maxpool(stem))
        return [0.2 * theirs.layer2(first), pixels, 0.2 * stem, 0.2 * first]

    render, target = images()
    render.requires_grad_()
    mask = torch.ones(2, 1, 32, 32)
    mask[0, :, 16:] = 0.25
    wanted = 0
    for tap_weight, a, b in zip((1, 2, 3, 4), features(render), features(target)):
        stride = 32 // a.shape[-1]
        wanted += 5 * tap_weight * (mask[..., ::stride, ::stride] * (a - b).abs()).mean()
    loss = perceptual(
        name="resnet18",
        weights=RESNET18,
        taps=("conv3_2", "input", "conv1_1", "layer1"),
        tap_weights=(1, 2, 3, 4),
        feature_scale=0.2,
        distance="l1",
        weight=5.0,
    ).train()
    batch = Batch(source=target, driving=target, target=target, weight=mask)
    found = loss(Outputs(render=render), batch)
    torch.testing.assert_close(found, wanted)
    torch.testing.assert_close(*(torch.autograd.grad(x, render)[0] for x in (found, wanted)))


def test_the_network_is_not_trained_or_saved_but_follows_the_loss():
    loss, (render, target) = perceptual(), images()
    before = loss.eval().compare(render, target)
    assert torch.equal(loss.train().compare(render, target), before)
    assert not loss.state_dict()
    assert not list(loss.parameters())
    doubled = copy.deepcopy(loss).double().compare(render.double(), target.double())
    assert doubled.item() == pytest.approx(before.item(), rel=1e-4)
    assert torch.equal(loss.compare(render, target), before)


def test_random_weights_do_not_depend_on_the_seed_or_change_it():
    values = []
    for seed in (1, 2):
        state = torch.manual_seed(seed).get_state()
        values.append(perceptual().compare(*images()))
        assert torch.equal(torch.get_rng_state(), state)
    assert values[0] == values[1] > 0


def test_a_transformer_sees_every_scale_at_its_size():
    loss = perceptual(name="vit_tiny_patch16_224", input_size=32, scales=(1, 0.5))
    render, target = images(48)
    for size in (16, 32):
        assert loss.features(F.interpolate(render, size))[0].shape == (2, 192, 2, 2)
    assert loss.compare(render, target) > 0 == loss.compare(target, target)


@pytest.mark.parametrize(
    ("arguments", "message"),
    [
        (dict(taps=("stem",)), "no tap 'stem' in timm's 'resnet10t'; use input, layer0"),
        (dict(name="resnet81"), "has no model 'resnet81'. Did you mean 'resnet18'"),
        (dict(weights="no.pth"), "no weights of timm's 'resnet10t' at 'no.pth'"),
        (dict(name=None, weights=RESNET18), "are for a model of timm; set name"),
    ],
)
def test_mistakes_are_named(arguments, message):
    with pytest.raises(ConfigError, match=message):
        perceptual(**arguments)


@pytest.mark.exhaustive
def test_the_vgg_of_the_hub_has_the_activations_of_timms_own():
    weights = "hf:timm/vgg16.tv_in1k"
    with safe_open(hub_file_or_skip(weights), "pt") as file:
        keys = [key for key in file.keys() if key.startswith("features.")]  # noqa: SIM118
        state = {key.removeprefix("features."): file.get_tensor(key) for key in keys}
    with torch.device("meta"):  # its classifier would take 0.5 GB
        vgg = timm.create_model("vgg16.tv_in1k")
    vgg.features.load_state_dict(state, assign=True)
    image = torch.rand(1, 3, 32, 32, generator=torch.Generator().manual_seed(0))
    mean, std = (torch.tensor(vgg.pretrained_cfg[key]).view(3, 1, 1) for key in ("mean", "std"))
    ends = {"conv1_2": 4, "conv2_2": 9, "conv3_2": 14, "conv4_2": 21, "conv5_2": 28}
    loss = Perceptual(weights=weights, backbone="vgg16", taps=list(ends), relu=True)
    for actual, end in zip(loss.features(image), ends.values(), strict=True):
        expected = vgg.features[:end]((image - mean) / std)
        torch.testing.assert_close(actual, expected, atol=1e-3, rtol=1e-3)
    with pytest.raises(ConfigError, match="Set backbone='vgg16'"):
        Perceptual(weights=weights, taps=["conv1_2"])
