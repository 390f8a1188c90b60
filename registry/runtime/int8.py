"""Linear layers and convolutions in eight bits, with the kernels of oneDNN that torch ships.

These operators take plain integer tensors, unlike the deprecated ones of ``torch.ao``. A layer is
converted in milliseconds and without calibration images, so nothing is stored on the disk.
Results repeat only on one installation: other CPUs and versions of torch round differently, which
changes the features of a deep network by several per cent.
"""

from functools import cache
from typing import Any

import torch
from torch import Tensor, nn

NUM_STEPS = 254  # of a range; the last value is spare, since its zero point is rounded
INTEGER_OFFSET = 1.5 * 2**23  # added to a float32, it rounds that into the lowest bits
MAX_WEIGHT = 127
MIN_SCALE = 1e-12  # of a range that is empty
POINTWISE = ((1, 1), (0, 0), (1, 1), 1)  # stride, padding, dilation and groups
PROBE_CHANNELS = 64
PROBE_TOLERANCE = 0.02  # relative; an overflow causes 0.5


def quantize_weight(weight: Tensor) -> tuple[Tensor, Tensor]:
    """Return a weight (D, C, ...) in int8, and the scale (D,) of each output channel.

    Without VNNI, a CPU adds the products of two neighbouring input channels in 16 bits. So their
    sum must fit into int8 too. CPUs with VNNI get the same weights.
    """
    weight = weight.detach()
    largest = weight.flatten(1).abs().amax(dim=1)
    if weight.shape[1] % 2:  # which weights are neighbours then depends on the kernel
        largest = 2 * largest
    else:
        pairs = weight[:, 0::2] + weight[:, 1::2]
        largest = largest.maximum(pairs.flatten(1).abs().amax(dim=1))
    scale = (largest / MAX_WEIGHT).clamp_min(MIN_SCALE)
    steps = weight / scale.view(-1, *[1] * (weight.ndim - 1))
    return steps.round_().to(torch.int8).contiguous(), scale


def to_uint8(
    x: Tensor, gain: Tensor | float, zero_point: Tensor | int = 0, inplace: bool = False
) -> Tensor:
    """Round ``gain * x + zero_point``, which must lie in [0, 255]; x is in float32.

    torch's own cast from floats takes longer, and rounds down. ``inplace`` overwrites x.
    """
    offset = zero_point + INTEGER_OFFSET
    out = x if inplace else None
    if isinstance(gain, Tensor):
        shifted = torch.mul(x, gain, out=out).add_(offset)
    else:
        shifted = torch.add(x.new_tensor(offset), x, alpha=gain, out=out)
    return shifted.view(torch.int32).byte()


class Int8Conv:
    """A convolution of maps in uint8, with zero padding and one group.

    Args:
        weight, bias: (D, C, k, k) and (D,), in float32.
        like: gives stride, padding and dilation; None for those of a linear layer.
    """

    def __init__(self, weight: Tensor, bias: Tensor | None, like: nn.Conv2d | None = None) -> None:
        self.weight, self.scale = quantize_weight(weight)
        self.geometry = POINTWISE if like is None else (like.stride, like.padding, like.dilation, 1)
        self.packed: dict[Any, Tensor] = {}
        self.zero_points = torch.zeros_like(self.scale, dtype=torch.long)
        self.weight_sums = self.weight.flatten(1).sum(dim=1, dtype=torch.float32) * self.scale
        self.bias = torch.zeros_like(self.scale) if bias is None else bias.detach()

    def __call__(self, x: Tensor, step: float = 1.0, zero_point: int = 0) -> Tensor:
        """Convolve the maps ``step * (x - zero_point)``, (B, C, H, W) -> (B, D, h, w)."""
        bias = self.bias
        # The kernels are slower with a zero point, which only padding needs.
        if zero_point and self.geometry == POINTWISE:
            bias = bias.sub(self.weight_sums, alpha=step * zero_point)
            zero_point = 0
        maps: Tensor = torch.ops.onednn.qconv2d_pointwise.default(
            *(x.contiguous(memory_format=torch.channels_last), step, zero_point),
            *(self._pack(x.shape, zero_point), self.scale, self.zero_points, bias),
            *self.geometry,
            *(1.0, 0, torch.float32, "none", [], ""),
        )
        return maps

    def _pack(self, shape: torch.Size, zero_point: int) -> Tensor:
        """Return the weight in the layout of the kernel that oneDNN chooses for such an input.

        In any other layout, each call would reorder it, which can take 50 times as long as the
        convolution. A model has one image size, so only the sizes of its batches add layouts.
        """
        key = (shape, zero_point != 0)
        if key not in self.packed:
            self.packed[key] = torch.ops.onednn.qconv_prepack(
                self.weight, self.scale, 1.0, zero_point, *self.geometry, shape
            )
        return self.packed[key]

    def of_floats(self, x: Tensor, inplace: bool = False) -> Tensor:
        """Convolve maps in float32, which are quantized by their common range."""
        low, high = map(float, x.movedim(1, -1).aminmax())
        step = max((max(high, 0) - min(low, 0)) / NUM_STEPS, MIN_SCALE)
        # Zero must stay exact, since most outputs of an activation function lie there.
        zero_point = round(-low / step) if low < 0 else 0
        return self(to_uint8(x, 1 / step, zero_point, inplace), step, zero_point)


class Int8Linear:
    """A linear layer as a convolution, whose kernel is faster than that for matrices with AVX2.

    A layer that narrows quantizes each token by its own range: it follows a transformer's
    activation function, where a few tokens are far larger than the rest.

    Args:
        weight, bias: (D, C) and (D,), in float32.
        inplace: overwrite the input. A second tensor of its size would not fit the CPU's cache.

    Shapes:
        (..., C) -> (..., D), in float32
    """

    def __init__(self, weight: Tensor, bias: Tensor | None, inplace: bool = False) -> None:
        self.by_token = weight.shape[1] > weight.shape[0]
        self.bias = None if bias is None else bias.detach()
        self.inplace = inplace
        self.conv = Int8Conv(weight[..., None, None], None if self.by_token else self.bias)

    def __call__(self, x: Tensor) -> Tensor:
        tokens = x.reshape(1, 1, -1, x.shape[-1])
        if self.by_token:
            products = self._by_token(tokens)
        else:
            products = self.conv.of_floats(tokens.movedim(-1, 1), self.inplace).movedim(1, -1)
        return products.reshape(*x.shape[:-1], -1)

    def _by_token(self, tokens: Tensor) -> Tensor:
        low = tokens.amin(dim=-1, keepdim=True).clamp_max_(0)
        high = tokens.amax(dim=-1, keepdim=True).clamp_min_(MIN_SCALE)
        gain = NUM_STEPS / (high - low)
        zero_point = (low * gain).neg_().round_()
        steps = to_uint8(tokens, gain, zero_point, self.inplace)
        products = self.conv(steps.movedim(-1, 1)).movedim(1, -1)
        products[0, 0].addmm_(zero_point[0, 0], self.conv.weight_sums[None], alpha=-1)
        products.mul_(1 / gain)
        return products if self.bias is None else products.add_(self.bias)


@cache
def has_int8_kernels() -> bool:
    """Return whether this CPU has AVX2 or more, and torch's kernels compute correctly on it."""
    if not torch.backends.cpu.get_cpu_capability().startswith("AVX"):
        return False
    with torch.random.fork_rng(devices=[]), torch.no_grad(), torch.autocast("cpu", enabled=False):
        linear = nn.Linear(PROBE_CHANNELS, PROBE_CHANNELS, bias=False, device="cpu").float()
        conv = nn.Conv2d(PROBE_CHANNELS, PROBE_CHANNELS, 3, bias=False, device="cpu").float()
        for layer in (linear, conv):  # these overflow if a kernel pairs any other channels
            layer.weight[:, 0::2] = 1
            layer.weight[:, 1::2] = 0
        maps = conv.weight.new_ones(1, PROBE_CHANNELS, 8, 8)
        tokens = maps.movedim(1, -1)
        try:
            results = [
                (Int8Linear(linear.weight, None)(tokens), linear(tokens)),
                (Int8Conv(conv.weight, None, conv).of_floats(maps), conv(maps)),
            ]
        except AttributeError, RuntimeError:  # a build without oneDNN, or with other operators
            return False
    return all(found.allclose(expected, rtol=PROBE_TOLERANCE) for found, expected in results)
