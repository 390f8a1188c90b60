"""Benchmark variants of whole models: training steps, landmark detection and animation."""

from collections.abc import Callable
from functools import partial
from typing import Any

import torch
from torch import Tensor, nn

from components.encoders.image_to_skeleton import Merge
from components.layers.conv import shortcuts
from components.layers.instance_norm import InstanceNorm
from registry import build, load_config
from registry.contract import Batch, Outputs
from registry.runtime.precision import EXACT, convert_network, list_precisions
from registry.training.memory.activation_checkpoint import enable_checkpointing
from tools.benchmarks.timing import Setup, Variants

NUM_ANIMATED_FRAMES = 4
REFERENCE_VARIANT = "torch's layers, channels first"
# how the official implementations compute the layers that this library optimizes
REFERENCE_FORWARDS: dict[type, Callable[..., Tensor]] = {
    InstanceNorm: nn.InstanceNorm2d.forward,
    Merge: lambda conv, x, skip, up: nn.Conv2d.forward(conv, torch.cat((up(x), skip), dim=1)),
}


def build_published_model(
    device: str, layout: torch.memory_format, name: str, batch_size: int
) -> tuple[Any, Callable[[Outputs], Any], Batch]:
    """Return pipeline, loss and batch of a full-size config."""
    torch.manual_seed(0)
    cfg = load_config(name, {"losses.perceptual.weights": "random"})
    pipeline = build(cfg["model"], "model").to(device, memory_format=layout)
    for layer in pipeline.modules() if layout == torch.contiguous_format else ():
        if type(layer) in REFERENCE_FORWARDS:
            layer.forward = partial(REFERENCE_FORWARDS[type(layer)], layer)
    losses: Any = nn.ModuleDict(build(cfg["losses"], "losses"))
    losses.to(device, memory_format=layout)
    image = torch.rand(batch_size, 3, 128, 128, device=device).contiguous(memory_format=layout)
    poses = torch.rand(batch_size, 32, 2, device=device) * 2 - 1
    batch = Batch(source=image, driving=image, target=image, poses=poses)
    for transform in cfg["data"].get("transforms", ()):
        if transform["type"] == "transforms/second_view":
            batch = build(transform, "transform")(batch, torch.arange(batch_size, device=device))
    return pipeline, lambda outputs: sum(loss(outputs, batch) for loss in losses.values()), batch


def train_step_variants(setup: Setup, name: str, batch_size: int) -> Variants:
    """Return ways to take a training step."""

    def make_step(
        layout: torch.memory_format, amp: bool = False, checkpointing: bool = False
    ) -> Callable[[], Any]:
        pipeline, compute_loss, batch = build_published_model(
            setup.device, layout, name, batch_size
        )
        if checkpointing:
            enable_checkpointing(pipeline)
        groups = [{"params": list(group)} for group in pipeline.parameter_groups().values()]
        adam = torch.optim.Adam(groups, lr=2e-4, fused=True)
        for parameter in pipeline.parameters():  # Adam's moments are not part of a step's memory
            parameter.grad = torch.zeros_like(parameter)
        adam.step()
        adam.zero_grad()

        def step() -> None:
            with torch.autocast(setup.device, torch.bfloat16, enabled=amp):
                outputs = pipeline(batch)
            compute_loss(outputs).backward()
            adam.step()
            adam.zero_grad()

        return step

    variants = {
        REFERENCE_VARIANT: shortcuts(False)(make_step(torch.contiguous_format)),
        "default": make_step(torch.channels_last),
        "train.checkpointing": make_step(torch.channels_last, checkpointing=True),
    }
    if setup.bfloat16:
        variants["bfloat16 (train.amp)"] = make_step(torch.channels_last, amp=True)
    return variants


def prediction_variants(setup: Setup, name: str, batch_size: int) -> Variants:
    """Return ways to find landmarks."""

    def make_step(
        layout: torch.memory_format, amp: bool = False, compiled: bool = False
    ) -> Callable[[], Any]:
        pipeline, _, batch = build_published_model(setup.device, layout, name, batch_size)
        pipeline.eval()
        if compiled:
            for part in (pipeline.encoder, pipeline.bottleneck):
                part.compile()
            pipeline.predict(batch.driving)  # not while operations are counted

        def step() -> tuple[Tensor]:
            with torch.autocast(setup.device, torch.bfloat16, enabled=amp):
                return (pipeline.predict(batch.driving).landmarks.xy.float(),)

        return step

    variants = {
        REFERENCE_VARIANT: shortcuts(False)(make_step(torch.contiguous_format)),
        "default": make_step(torch.channels_last),
    }
    if setup.bfloat16:
        variants["bfloat16 (--amp)"] = make_step(torch.channels_last, amp=True)
    if setup.compile:
        variants["compiled"] = make_step(torch.channels_last, compiled=True)
    return variants


def backbone_variants(device: str, batch_size: int) -> Variants:
    """Return the precisions in which a device can run DINOv2; its weights are random."""
    encoder = build({"type": "encoders/pretrained", "weights": "random"}).eval().to(device)
    images = torch.rand(batch_size, 3, encoder.input_size, encoder.input_size, device=device)
    variants: Variants = {EXACT: partial(encoder, images)}
    for precision in list_precisions(torch.device(device)):
        if converted := convert_network(encoder, precision):
            variants[precision] = partial(converted, images)
    return variants


def animation_variants(device: str) -> Variants:
    """Return ways to animate an image with the frames of a clip."""
    reference, pipeline = (
        build_published_model(device, layout, "fomm_vox", 1)[0].eval()
        for layout in (torch.contiguous_format, torch.channels_last)
    )
    frames = torch.rand(NUM_ANIMATED_FRAMES, 3, 256, 256, device=device)
    image = frames[:1].contiguous(memory_format=torch.channels_last)

    @shortcuts(False)
    def per_frame() -> tuple[Tensor]:
        return (torch.cat([reference.reconstruct(frames[:1], frame[None]) for frame in frames]),)

    def source_once() -> tuple[Tensor]:
        animate = pipeline.animator(image[0])
        return (torch.cat([animate(frame[None]) for frame in frames]),)

    return {
        f"{REFERENCE_VARIANT}, source read for each frame": per_frame,
        "default": source_once,
    }
