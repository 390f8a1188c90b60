"""Benchmark variants of single operations: each optimized one beside a reference."""

from collections.abc import Callable, Sequence
from dataclasses import replace
from typing import Any

import torch
from torch import Tensor, nn

from components.layers.conv import shortcuts
from components.layers.instance_norm import InstanceNorm
from components.motions.dense_motion import local_motions
from components.ops.gaussians import draw_gaussians, moments
from components.ops.grid import plane
from components.ops.segments import nearest_squared_distance
from components.ops.tps import Spline, control_grid
from components.ops.warp import warp
from registry.contract import Landmarks
from tools.benchmarks.timing import Variants


def convolution_variants(device: str, convolve: Callable[..., Tensor], size: int) -> Variants:
    """Return a convolution without and with the fast paths of ``components.layers.conv``."""
    inputs = [
        torch.randn(shape, device=device).contiguous(memory_format=torch.channels_last)
        for shape in ((4, 256, size, size), (256, 256, 3, 3))
    ]
    step = make_backward_step(inputs, convolve)
    return {
        "torch's": shortcuts(False)(step),
        "fewer multiplications (ours)": shortcuts(True)(step),
    }


def make_backward_step(
    tensors: Sequence[Tensor], function: Callable[..., Any]
) -> Callable[[], tuple[Tensor, ...]]:
    """Return a step that runs ``function`` forward and backward, returning output and gradients."""

    def step() -> tuple[Tensor, ...]:
        inputs = [tensor.clone().requires_grad_() for tensor in tensors]
        output = function(*inputs)
        output.backward(output.detach())  # a loss would add its own time and memory
        return output.detach(), *(tensor.grad for tensor in inputs if tensor.grad is not None)

    return step


def skeleton_variants(device: str, num_limbs: int) -> Variants:
    """Return ways to draw a skeleton."""
    points = torch.rand(16, num_limbs + 1, 2, device=device) * 2 - 1
    edges = [(i, i + 1) for i in range(num_limbs)]

    def intensity(squared_distance: Tensor) -> Tensor:
        return torch.exp(-(squared_distance + 1e-6).sqrt() / 0.04)

    def reference(xy: Tensor) -> Tensor:
        limb = xy.diff(dim=1)[:, :, None, None]
        offset = plane(128, 128, like=xy) - xy[:, :-1, None, None]  # (B, E, H, W, 2)
        along = ((offset * limb).sum(dim=-1) / limb.square().sum(dim=-1)).clamp(0, 1)
        return intensity((offset - along[..., None] * limb).square().sum(dim=-1)).amax(dim=1)

    return {
        "all limbs, then the largest": make_backward_step([points], reference),
        "nearest limb only (ours)": make_backward_step(
            [points], lambda xy: intensity(nearest_squared_distance(xy, edges, 128, 128))
        ),
    }


def gaussian_variants(device: str, compiled: bool) -> Variants:
    """Return ways to draw Gaussians."""
    points = torch.rand(16, 40, 2, device=device) * 2 - 1
    factors = 0.3 * torch.eye(2, device=device) + 0.05 * torch.randn(16, 40, 2, 2, device=device)

    def reference(xy: Tensor, factor: Tensor) -> Tensor:
        offset = plane(128, 128, like=xy) - xy[:, :, None, None]  # (B, K, H, W, 2)
        inverse = torch.linalg.inv(factor @ factor.mT)[:, :, None, None]
        distance: Tensor = (offset[..., None, :] @ inverse @ offset[..., None])[..., 0, 0]
        return 1 / (1 + distance)

    def optimized(xy: Tensor, factor: Tensor) -> Tensor:
        return draw_gaussians(xy, factor @ factor.mT, 128, 128)

    variants: dict[str, Any] = {
        "vectors times inverse matrices": reference,
        "explicit inverse (ours)": optimized,
    }
    if compiled:
        variants["the same, compiled"] = torch.compile(optimized)
        make_backward_step(
            [points, factors], variants["the same, compiled"]
        )()  # not while operations are counted
    return {
        name: make_backward_step([points, factors], function) for name, function in variants.items()
    }


def moment_variants(device: str) -> Variants:
    """Return ways to compute the means and covariances of heatmaps."""
    maps = torch.randn(16, 40, 64, 64, device=device)

    def reference(logits: Tensor) -> Tensor:
        prob = logits.exp() / logits.exp().sum(dim=(2, 3), keepdim=True)
        coordinates = plane(64, 64, like=maps)
        mean = (prob[..., None] * coordinates).sum(dim=(2, 3))
        offset = coordinates - mean[:, :, None, None]
        outer = offset[..., :, None] * offset[..., None, :]
        cov = (prob[..., None, None] * outer).sum(dim=(2, 3))
        return torch.cat((mean, cov.flatten(2)), dim=2)

    def optimized(logits: Tensor) -> Tensor:
        mean, cov = moments(logits.flatten(2).softmax(dim=2).view_as(logits))
        return torch.cat((mean, cov.flatten(2)), dim=2)

    return {
        "one product for each number": make_backward_step([maps], reference),
        "sums along each axis first (ours)": make_backward_step([maps], optimized),
    }


def spline_variants(device: str) -> Variants:
    """Return ways to warp a batch with splines."""
    images = torch.rand(16, 3, 128, 128, device=device)
    weight = 0.005 * torch.randn(16, 100, 2, device=device)
    affine = torch.eye(2, 3, device=device).repeat(16, 1, 1)
    control = control_grid(10).to(device).expand_as(weight)

    def per_image() -> tuple[Tensor]:
        warped = []
        for i in range(16):
            spline = Spline(control[:1], weight[i : i + 1], affine[i : i + 1])
            grid = spline(plane(128, 128, like=images).view(1, -1, 2)).view(1, 128, 128, 2)
            warped.append(warp(images[i : i + 1], grid))
        return (torch.cat(warped),)

    return {
        "one image at a time": per_image,
        "the whole batch (ours)": lambda: (
            warp(images, Spline(control, weight, affine).grid(128, 128)),
        ),
    }


def motion_variants(device: str) -> Variants:
    """Return ways to warp an image with several local motions."""
    images = torch.rand(16, 3, 64, 64, device=device)
    landmarks = [
        Landmarks(
            xy=torch.rand(16, 10, 2, device=device) * 2 - 1,
            affine=torch.eye(2, device=device) + 0.1 * torch.randn(16, 10, 2, 2, device=device),
        )
        for _ in range(2)
    ]

    def reference(xy: Tensor) -> Tensor:
        coordinates = plane(64, 64, like=xy).expand(16, 1, -1, -1, -1)
        jacobian = (landmarks[1].affine @ torch.linalg.inv(landmarks[0].affine))[:, :, None, None]
        offset = jacobian @ (coordinates - xy[:, :, None, None])[..., None]
        grids = torch.cat((coordinates, landmarks[1].xy[:, :, None, None] + offset[..., 0]), dim=1)
        warped = warp(images.repeat_interleave(11, dim=0), grids.flatten(0, 1))
        return warped.view(16, 11, 3, 64, 64)

    def optimized(xy: Tensor) -> Tensor:
        grids = local_motions(replace(landmarks[0], xy=xy), landmarks[1], 64, 64, "half_pixel")
        return warp(images, grids.flatten(1, 2)).view(16, 3, 11, 64, 64).transpose(1, 2)

    return {
        "a matrix per pixel, source copied 11 times": make_backward_step(
            [landmarks[0].xy], reference
        ),
        "grids stacked in height (ours)": make_backward_step([landmarks[0].xy], optimized),
    }


def norm_variants(device: str) -> Variants:
    """Return ways to instance-normalise feature maps in the channels-last layout."""
    images = torch.rand(8, 64, 64, 64, device=device).contiguous(memory_format=torch.channels_last)

    def make_step(norm: nn.Module) -> Callable[[], Any]:
        convs = [nn.Conv2d(64, 64, 3, padding=1) for _ in range(2)]
        layers: Any = nn.Sequential(convs[0], norm, nn.ReLU(), convs[1])
        layers.to(device, memory_format=torch.channels_last)
        return lambda: layers(images).sum().backward()

    return {"torch's": make_step(nn.InstanceNorm2d(64)), "ours": make_step(InstanceNorm(64))}
