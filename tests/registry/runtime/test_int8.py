"""Layers in eight bits against torch's layers in float32."""

import pytest
import torch
from torch import nn

from registry.runtime.int8 import Int8Conv, Int8Linear, has_int8_kernels, quantize_weight, to_uint8

needs_kernels = pytest.mark.skipif(not has_int8_kernels(), reason="this CPU has no int8 kernels")


@pytest.fixture(autouse=True)
def seeded():
    torch.manual_seed(0)
    with torch.no_grad():
        yield


def error(found, expected):
    return float((found - expected).norm() / expected.norm())


def test_values_are_rounded_to_the_nearest_step():
    values = torch.rand(1000)
    assert torch.equal(to_uint8(values, 200.0, 50), (200 * values + 50).round().byte())
    gains = torch.rand(1000) * 255
    assert torch.equal(to_uint8(values, gains), (gains * values).round().byte())


@pytest.mark.parametrize("channels", [3, 8])
def test_two_neighbouring_products_fit_into_16_bits(channels):
    weight = torch.randn(5, channels, 3, 3).abs()
    steps, scale = quantize_weight(weight)
    assert (steps * scale.view(-1, 1, 1, 1) - weight).abs().max() <= scale.max() / 2 + 1e-6
    is_even = channels % 2 == 0
    pairs = steps[:, 0::2].int() + steps[:, 1::2] if is_even else 2 * steps.int()
    assert 255 * pairs.abs().max() < 2**15


@needs_kernels
@pytest.mark.parametrize(("inputs", "outputs"), [(64, 128), (128, 64)])
def test_a_linear_layer_takes_any_number_of_tokens(inputs, outputs):
    layer = nn.Linear(inputs, outputs)
    quantized = Int8Linear(layer.weight, layer.bias)
    for shape in (1, 17), (3, 40), (1, 17):
        tokens = torch.randn(*shape, inputs)
        assert error(quantized(tokens), layer(tokens)) < 0.03


@needs_kernels
def test_one_large_token_does_not_blur_the_others_in_a_layer_that_narrows():
    layer = nn.Linear(128, 32)
    tokens = torch.randn(1, 9, 128)
    tokens[0, 0] *= 1000
    assert error(Int8Linear(layer.weight, layer.bias)(tokens)[0, 1:], layer(tokens)[0, 1:]) < 0.03


@needs_kernels
@pytest.mark.parametrize("stride", [1, 2])
def test_a_convolution_pads_with_zeros_whatever_the_sign_of_its_maps(stride):
    layer = nn.Conv2d(32, 16, 3, stride, padding=1)
    quantized = Int8Conv(layer.weight, layer.bias, layer)
    for maps in torch.randn(2, 32, 4, 6), torch.rand(2, 32, 4, 6), -torch.rand(1, 32, 5, 5):
        assert error(quantized.of_floats(maps), layer(maps)) < 0.03


@needs_kernels
def test_weights_are_packed_once_for_the_shape_of_their_input(monkeypatch):
    pack, shapes = torch.ops.onednn.qconv_prepack, []

    def record(*arguments):
        shapes.append(tuple(arguments[-1]))
        return pack(*arguments)

    monkeypatch.setattr(torch.ops.onednn, "qconv_prepack", record)
    quantized = Int8Linear(torch.randn(128, 64), None)
    for length in 257, 101, 257:
        quantized(torch.randn(1, length, 64))
    assert shapes == [(1, 64, 1, 257), (1, 64, 1, 101)]
