"""The sections of ``tools/benchmark.py``: each compares variants with a reference."""

import tempfile
from collections.abc import Iterator
from pathlib import Path

import torch

from components.layers.conv import conv3x3, upsampled_conv3x3
from registry.runtime.allocator import keep_freed_memory
from tools.benchmarks.io_variants import (
    NUM_PAIRS,
    frame_pair_variants,
    package_variants,
    startup_variants,
)
from tools.benchmarks.model_variants import (
    NUM_ANIMATED_FRAMES,
    animation_variants,
    backbone_variants,
    prediction_variants,
    train_step_variants,
)
from tools.benchmarks.op_variants import (
    convolution_variants,
    gaussian_variants,
    moment_variants,
    motion_variants,
    norm_variants,
    skeleton_variants,
    spline_variants,
)
from tools.benchmarks.timing import Setup, Timing, Variants, time_variants

PAPER_CONFIGS = {
    "KeypointGAN": "keypointgan_h36m",
    "factorized": "factorized_bbc",
    "FOMM": "fomm_vox",
}

Groups = Iterator[tuple[str, Variants]]


def measure(what: str, rounds: int, setup: Setup) -> Iterator[tuple[str, dict[str, Timing]]]:
    """Yield the title of each group of variants, and what each variant costs.

    Args:
        what: a key of ``SECTIONS``, or ``all``.
        rounds: how often each variant runs, after two untimed runs.
        setup: device, batch size and optional variants.
    """
    torch.manual_seed(0)
    keep_freed_memory()  # as in training; the reference variants benefit too
    for section in SECTIONS if what == "all" else (what,):
        for title, variants in SECTIONS[section](setup):
            yield title, time_variants(variants, rounds, setup.device)


def benchmark_ops(setup: Setup) -> Groups:
    """Yield the special operations of the papers, each beside a reference implementation."""
    device = setup.device
    passes = "forward and backward"
    for limbs in (30, 67):
        yield (
            f"skeleton of {limbs} limbs, 128 px, batch 16, {passes}",
            skeleton_variants(device, limbs),
        )
    yield f"40 Gaussian maps, 128 px, batch 16, {passes}", gaussian_variants(device, setup.compile)
    yield f"mean and covariance of 40 maps, 64 px, batch 16, {passes}", moment_variants(device)
    yield "thin-plate warp, 16 images of 128 px, 100 control points", spline_variants(device)
    yield f"11 motions of 16 images of 64 px, {passes}", motion_variants(device)
    yield f"instance norm between convolutions, {passes}", norm_variants(device)
    for title, convolve, size in (("", conv3x3, 32), ("upsampling and ", upsampled_conv3x3, 16)):
        variants = convolution_variants(device, convolve, size)
        yield f"{title}3x3 convolution, 256 channels, 32 px, batch 4, {passes}", variants


def benchmark_training(setup: Setup) -> Groups:
    """Yield training steps of the published networks."""
    batch_size = setup.batch or 4
    for title, name in PAPER_CONFIGS.items():
        yield (
            f"{title} full size, 128 px, batch {batch_size}, training step",
            train_step_variants(setup, name, batch_size),
        )


def benchmark_inference(setup: Setup) -> Groups:
    """Yield landmark detection and animation with the published networks, and a backbone."""
    batch_size = setup.batch or 8
    for title, name in PAPER_CONFIGS.items():
        yield (
            f"{title} full size, 128 px, batch {batch_size}, landmarks",
            prediction_variants(setup, name, batch_size),
        )
    yield (
        f"FOMM full size, {NUM_ANIMATED_FRAMES} frames of 256 px animated",
        animation_variants(setup.device),
    )
    yield (
        f"DINOv2-small, 224 px, batch {batch_size}, features",
        backbone_variants(setup.device, batch_size),
    )


def benchmark_loading(setup: Setup) -> Groups:
    """Yield the time to import the library and to load a package."""
    yield "a fresh interpreter", startup_variants()
    with tempfile.TemporaryDirectory() as folder:
        yield "an entry of 200 MB from disk", package_variants(Path(folder))


def benchmark_data(setup: Setup) -> Groups:
    """Yield the ways to read pairs of frames."""
    with tempfile.TemporaryDirectory() as folder:
        yield (
            f"{NUM_PAIRS} random pairs of frames, 128 px, one process",
            frame_pair_variants(Path(folder)),
        )


SECTIONS = {
    "ops": benchmark_ops,
    "train": benchmark_training,
    "infer": benchmark_inference,
    "zoo": benchmark_loading,
    "data": benchmark_data,
}
