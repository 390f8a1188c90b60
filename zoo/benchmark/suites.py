"""What ``keypoint-zoo benchmark`` measures: our way of doing things, each beside a plain one."""

from __future__ import annotations

import subprocess
import sys
import tempfile
from collections.abc import Callable, Iterator, Sequence
from contextlib import nullcontext
from dataclasses import dataclass, replace
from functools import partial
from pathlib import Path
from typing import Any

import cv2
import numpy as np
import safetensors.torch
import torch
from PIL import Image
from torch import Tensor, nn

from components.data.media.video import write_video
from components.data.store.writer import prepare
from components.datasets.frames import Frames
from components.datasets.puppets import Puppets
from components.encoders.image_to_skeleton import Merge
from components.layers.conv import conv3x3, shortcuts, upsampled_conv3x3
from components.layers.instance_norm import InstanceNorm
from components.motions.dense_motion import local_motions
from components.ops.gaussians import draw_gaussians, moments
from components.ops.grid import plane
from components.ops.segments import nearest_squared_distance
from components.ops.tps import Spline, control_grid
from components.ops.warp import warp
from components.readers.images import Images
from registry import build, load_config
from registry.contract import Batch, Landmarks, Outputs
from registry.runtime.allocator import keep_freed_memory
from registry.training.activation_checkpoint import enable_checkpointing
from registry.training.rematerialize import Rematerializer
from zoo.benchmark.timing import Timing, Variants, time_variants
from zoo.models.load import build_architecture, load
from zoo.models.save import save
from zoo.models.verify import verify
from zoo.package.reader import open_package

PAIRS = 200
FRAMES = 4
PAPERS = {"KeypointGAN": "keypointgan_h36m", "factorized": "factorized_bbc", "FOMM": "fomm_vox"}
PLAIN = "torch's layers, channels first"
# how the official implementations compute the layers that we have rewritten
PLAINLY: dict[type, Callable[..., Tensor]] = {
    InstanceNorm: nn.InstanceNorm2d.forward,
    Merge: lambda conv, x, skip, up: nn.Conv2d.forward(conv, torch.cat((up(x), skip), dim=1)),
}

Groups = Iterator[tuple[str, Variants]]


@dataclass(frozen=True, slots=True)
class Setup:
    """What to measure on.

    Attributes:
        device: ``cpu`` or ``cuda``.
        batch: images at a time; None for 4 in training and 8 in finding landmarks.
        bfloat16: also run the networks under autocast.
        compile: also time maps and landmarks under ``torch.compile``, which needs a compiler.
    """

    device: str
    batch: int | None = None
    bfloat16: bool = False
    compile: bool = False


def measure(what: str, rounds: int, setup: Setup) -> Iterator[tuple[str, dict[str, Timing]]]:
    """Yield the title of each group of variants, and what each variant costs.

    Args:
        what: a key of ``SECTIONS``, or ``all``.
        rounds: how often each variant runs, after two times that are not timed.
        setup: what to measure on.
    """
    torch.manual_seed(0)
    keep_freed_memory()  # as in training; the plain ways gain by it, too
    for section in SECTIONS if what == "all" else (what,):
        for title, variants in SECTIONS[section](setup):
            yield title, time_variants(variants, rounds, setup.device)


def benchmark_ops(setup: Setup) -> Groups:
    """Yield the special operations of the papers, each beside a plain way to write it."""
    device, both = setup.device, "forward and backward"
    for limbs in (30, 67):
        yield f"skeleton of {limbs} limbs, 128 px, batch 16, {both}", skeletons(device, limbs)
    yield f"40 Gaussian maps, 128 px, batch 16, {both}", gaussians(device, setup.compile)
    yield f"mean and covariance of 40 maps, 64 px, batch 16, {both}", means(device)
    yield "thin-plate warp, 16 images of 128 px, 100 control points", splines(device)
    yield f"11 motions of 16 images of 64 px, {both}", motions(device)
    yield f"instance norm between convolutions, {both}", norms(device)
    for title, convolve, side in (("", conv3x3, 32), ("upsampling and ", upsampled_conv3x3, 16)):
        variants = convolutions(device, convolve, side)
        yield f"{title}3x3 convolution, 256 channels, 32 px, batch 4, {both}", variants


def benchmark_training(setup: Setup) -> Groups:
    """Yield training steps of the published networks."""
    size = setup.batch or 4
    for title, name in PAPERS.items():
        yield f"{title} full size, 128 px, batch {size}, training step", steps(setup, name, size)


def benchmark_inference(setup: Setup) -> Groups:
    """Yield what a finished model does."""
    size = setup.batch or 8
    for title, name in PAPERS.items():
        yield f"{title} full size, 128 px, batch {size}, landmarks", predictions(setup, name, size)
    yield f"FOMM full size, {FRAMES} frames of 256 px animated", animations(setup.device)


def benchmark_loading(setup: Setup) -> Groups:
    """Yield how long it takes until a model is ready."""
    yield "a fresh interpreter", interpreters()
    with tempfile.TemporaryDirectory() as folder:
        yield "an entry of 200 MB from disk", packages(Path(folder))


def benchmark_data(setup: Setup) -> Groups:
    """Yield the ways to read pairs of frames."""
    with tempfile.TemporaryDirectory() as folder:
        yield f"{PAIRS} random pairs of frames, 128 px, one process", pairs(Path(folder))


SECTIONS = {
    section.__name__: section
    for section in (
        benchmark_ops,
        benchmark_training,
        benchmark_inference,
        benchmark_loading,
        benchmark_data,
    )
}


def convolutions(device: str, convolve: Callable[..., Tensor], side: int) -> Variants:
    """Return a convolution without and with its shortcuts."""
    given = [
        torch.randn(shape, device=device).contiguous(memory_format=torch.channels_last)
        for shape in ((4, 256, side, side), (256, 256, 3, 3))
    ]
    step = backward(given, convolve)
    return {
        "torch's": shortcuts(False)(step),
        "fewer multiplications (ours)": shortcuts(True)(step),
    }


def backward(
    points: Sequence[Tensor], draw: Callable[..., Any]
) -> Callable[[], tuple[Tensor, ...]]:
    """Return a step that draws, goes back, and returns the result and its gradients."""

    def step() -> tuple[Tensor, ...]:
        given = [each.clone().requires_grad_() for each in points]
        drawn = draw(*given)
        drawn.backward(drawn.detach())  # a loss would add its own time and memory
        return drawn.detach(), *(each.grad for each in given if each.grad is not None)

    return step


def skeletons(device: str, limbs: int) -> Variants:
    """Return ways to draw a skeleton."""
    points = torch.rand(16, limbs + 1, 2, device=device) * 2 - 1
    edges = [(i, i + 1) for i in range(limbs)]

    def line(squared: Tensor) -> Tensor:
        return torch.exp(-(squared + 1e-6).sqrt() / 0.04)

    def plain(xy: Tensor) -> Tensor:
        limb = xy.diff(dim=1)[:, :, None, None]
        away = plane(128, 128, like=xy) - xy[:, :-1, None, None]  # (B, E, H, W, 2)
        along = ((away * limb).sum(dim=-1) / limb.square().sum(dim=-1)).clamp(0, 1)
        return line((away - along[..., None] * limb).square().sum(dim=-1)).amax(dim=1)

    return {
        "all limbs, then the largest": backward([points], plain),
        "nearest limb only (ours)": backward(
            [points], lambda xy: line(nearest_squared_distance(xy, edges, 128, 128))
        ),
    }


def gaussians(device: str, compiled: bool) -> Variants:
    """Return ways to draw Gaussians."""
    points = torch.rand(16, 40, 2, device=device) * 2 - 1
    turned = 0.3 * torch.eye(2, device=device) + 0.05 * torch.randn(16, 40, 2, 2, device=device)

    def plain(xy: Tensor, factor: Tensor) -> Tensor:
        away = plane(128, 128, like=xy) - xy[:, :, None, None]  # (B, K, H, W, 2)
        inverse = torch.linalg.inv(factor @ factor.mT)[:, :, None, None]
        distance: Tensor = (away[..., None, :] @ inverse @ away[..., None])[..., 0, 0]
        return 1 / (1 + distance)

    def ours(xy: Tensor, factor: Tensor) -> Tensor:
        return draw_gaussians(xy, factor @ factor.mT, 128, 128)

    ways: dict[str, Any] = {
        "vectors times inverse matrices": plain,
        "explicit inverse (ours)": ours,
    }
    if compiled:
        ways["the same, compiled"] = torch.compile(ours)
        backward([points, turned], ways["the same, compiled"])()  # not while operations are counted
    return {name: backward([points, turned], way) for name, way in ways.items()}


def means(device: str) -> Variants:
    """Return ways to read means and covariances from maps."""
    maps = torch.randn(16, 40, 64, 64, device=device)

    def plain(logits: Tensor) -> Tensor:
        prob = logits.exp() / logits.exp().sum(dim=(2, 3), keepdim=True)
        places = plane(64, 64, like=maps)
        mean = (prob[..., None] * places).sum(dim=(2, 3))
        away = places - mean[:, :, None, None]
        outer = away[..., :, None] * away[..., None, :]
        cov = (prob[..., None, None] * outer).sum(dim=(2, 3))
        return torch.cat((mean, cov.flatten(2)), dim=2)

    def ours(logits: Tensor) -> Tensor:
        mean, cov = moments(logits.flatten(2).softmax(dim=2).view_as(logits))
        return torch.cat((mean, cov.flatten(2)), dim=2)

    return {
        "one product for each number": backward([maps], plain),
        "sums along each axis first (ours)": backward([maps], ours),
    }


def splines(device: str) -> Variants:
    """Return ways to warp a batch with splines."""
    images = torch.rand(16, 3, 128, 128, device=device)
    weight = 0.005 * torch.randn(16, 100, 2, device=device)
    affine = torch.eye(2, 3, device=device).repeat(16, 1, 1)
    control = control_grid(10).to(device).expand_as(weight)

    def one_by_one() -> tuple[Tensor]:
        found = []
        for i in range(16):
            spline = Spline(control[:1], weight[i : i + 1], affine[i : i + 1])
            grid = spline(plane(128, 128, like=images).view(1, -1, 2)).view(1, 128, 128, 2)
            found.append(warp(images[i : i + 1], grid))
        return (torch.cat(found),)

    return {
        "one image at a time": one_by_one,
        "the whole batch (ours)": lambda: (
            warp(images, Spline(control, weight, affine).grid(128, 128)),
        ),
    }


def motions(device: str) -> Variants:
    """Return ways to warp a picture with several motions."""
    images = torch.rand(16, 3, 64, 64, device=device)
    points = [
        Landmarks(
            xy=torch.rand(16, 10, 2, device=device) * 2 - 1,
            affine=torch.eye(2, device=device) + 0.1 * torch.randn(16, 10, 2, 2, device=device),
        )
        for _ in range(2)
    ]

    def plain(xy: Tensor) -> Tensor:
        places = plane(64, 64, like=xy).expand(16, 1, -1, -1, -1)
        change = (points[1].affine @ torch.linalg.inv(points[0].affine))[:, :, None, None]
        turned = change @ (places - xy[:, :, None, None])[..., None]
        grids = torch.cat((places, points[1].xy[:, :, None, None] + turned[..., 0]), dim=1)
        moved = warp(images.repeat_interleave(11, dim=0), grids.flatten(0, 1))
        return moved.view(16, 11, 3, 64, 64)

    def ours(xy: Tensor) -> Tensor:
        grids = local_motions(replace(points[0], xy=xy), points[1], 64, 64, "half_pixel")
        return warp(images, grids.flatten(1, 2)).view(16, 3, 11, 64, 64).transpose(1, 2)

    return {
        "a matrix per pixel, source copied 11 times": backward([points[0].xy], plain),
        "grids stacked in height (ours)": backward([points[0].xy], ours),
    }


def norms(device: str) -> Variants:
    """Return ways to normalise maps whose channels come last in memory."""
    images = torch.rand(8, 64, 64, 64, device=device).contiguous(memory_format=torch.channels_last)

    def run(norm: nn.Module) -> Callable[[], Any]:
        convs = [nn.Conv2d(64, 64, 3, padding=1) for _ in range(2)]
        layers: Any = nn.Sequential(convs[0], norm, nn.ReLU(), convs[1])
        layers.to(device, memory_format=torch.channels_last)
        return lambda: layers(images).sum().backward()

    return {"torch's": run(nn.InstanceNorm2d(64)), "ours": run(InstanceNorm(64))}


def published(
    device: str, layout: torch.memory_format, name: str, size: int
) -> tuple[Any, Callable[[Outputs], Any], Batch]:
    """Return pipeline, loss and batch of a full-size config."""
    torch.manual_seed(0)
    cfg = load_config(name, {"losses.perceptual.weights": "random"})
    pipeline = build(cfg["model"], "model").to(device, memory_format=layout)
    for layer in pipeline.modules() if layout == torch.contiguous_format else ():
        if type(layer) in PLAINLY:
            layer.forward = partial(PLAINLY[type(layer)], layer)
    losses: Any = nn.ModuleDict(build(cfg["losses"], "losses"))
    losses.to(device, memory_format=layout)
    image = torch.rand(size, 3, 128, 128, device=device).contiguous(memory_format=layout)
    poses = torch.rand(size, 32, 2, device=device) * 2 - 1
    batch = Batch(source=image, driving=image, target=image, poses=poses)
    for transform in cfg["data"].get("transforms", ()):
        if transform["type"] == "transforms/second_view":
            batch = build(transform, "transform")(batch, torch.arange(size, device=device))
    return pipeline, lambda outputs: sum(loss(outputs, batch) for loss in losses.values()), batch


def steps(setup: Setup, name: str, size: int) -> Variants:
    """Return ways to take a training step."""

    def variant(
        layout: torch.memory_format, amp: bool = False, again: bool = False
    ) -> Callable[[], Any]:
        pipeline, total, batch = published(setup.device, layout, name, size)
        if again:
            enable_checkpointing(pipeline)
        groups = [{"params": list(group)} for group in pipeline.parameter_groups().values()]
        adam = torch.optim.Adam(groups, lr=2e-4, fused=True)
        for value in pipeline.parameters():  # Adam's moments are not part of a step's memory
            value.grad = torch.zeros_like(value)
        adam.step()
        adam.zero_grad()
        sparing = Rematerializer()

        def step() -> None:
            plain = layout == torch.contiguous_format
            spared = nullcontext() if plain else sparing.forward(setup.device)
            with torch.autocast(setup.device, torch.bfloat16, enabled=amp), spared:
                outputs = pipeline(batch)
            total(outputs).backward()
            adam.step()
            adam.zero_grad()

        return step

    found = {
        PLAIN: shortcuts(False)(variant(torch.contiguous_format)),
        "default": variant(torch.channels_last),
        "train.checkpointing": variant(torch.channels_last, again=True),
    }
    if setup.bfloat16:
        found["bfloat16 (train.amp)"] = variant(torch.channels_last, amp=True)
    return found


def predictions(setup: Setup, name: str, size: int) -> Variants:
    """Return ways to find landmarks."""

    def variant(
        layout: torch.memory_format, amp: bool = False, compiled: bool = False
    ) -> Callable[[], Any]:
        pipeline, _, batch = published(setup.device, layout, name, size)
        pipeline.eval()
        if compiled:
            for part in (pipeline.encoder, pipeline.bottleneck):
                part.compile()
            pipeline.predict(batch.driving)  # not while operations are counted

        def step() -> tuple[Tensor]:
            with torch.autocast(setup.device, torch.bfloat16, enabled=amp):
                return (pipeline.predict(batch.driving).landmarks.xy.float(),)

        return step

    found = {
        PLAIN: shortcuts(False)(variant(torch.contiguous_format)),
        "default": variant(torch.channels_last),
    }
    if setup.bfloat16:
        found["bfloat16 (--amp)"] = variant(torch.channels_last, amp=True)
    if setup.compile:
        found["compiled"] = variant(torch.channels_last, compiled=True)
    return found


def animations(device: str) -> Variants:
    """Return ways to animate a picture by the frames of a clip."""
    plain, pipeline = (
        published(device, layout, "fomm_vox", 1)[0].eval()
        for layout in (torch.contiguous_format, torch.channels_last)
    )
    frames = torch.rand(FRAMES, 3, 256, 256, device=device)
    image = frames[:1].contiguous(memory_format=torch.channels_last)

    @shortcuts(False)
    def one_by_one() -> tuple[Tensor]:
        return (torch.cat([plain.reconstruct(frames[:1], frame[None]) for frame in frames]),)

    def source_once() -> tuple[Tensor]:
        move = pipeline.animator(image[0])
        return (torch.cat([move(frame[None]) for frame in frames]),)

    return {
        f"{PLAIN}, source read for each frame": one_by_one,
        "default": source_once,
    }


def pairs(folder: Path) -> Variants:
    """Return ways to read random pairs from clips of 300 frames, which are written first."""
    puppets = Puppets(image_size=128, clips=2, frames_per_clip=300)
    for name, frames in puppets.clip_ranges():
        images = [puppets.image(number) for number in frames]
        write_video(folder / "small" / f"{name}.mp4", images, 25)
        large: Any = (cv2.resize(image, (640, 480)) for image in images)
        write_video(folder / "large" / f"{name}.mp4", large, 25)
        (folder / "files" / name).mkdir(parents=True)
        for t, image in enumerate(images):
            path = folder / "files" / name / f"{t:06d}.jpg"
            cv2.imwrite(str(path), cv2.cvtColor(image, cv2.COLOR_RGB2BGR), [1, 95])
    prepare(Images(raw=str(folder / "files")), folder / "set", origin={})

    def read(dataset: Any, image: Callable[[int], Any] | None = None) -> Callable[[], None]:
        def step() -> None:
            rng = np.random.default_rng(0)
            for _ in range(PAIRS):
                index = int(rng.integers(len(dataset)))
                if image is None:
                    dataset.sample(index, rng)
                else:
                    image(index), image(int(rng.integers(len(dataset))))

        return step

    files = sorted((folder / "files").rglob("*.jpg"))

    def pil(number: int) -> Any:
        with Image.open(files[number]) as picture:
            return np.asarray(picture.convert("RGB"))

    options: dict[str, Any] = {"image_size": 128, "cache_mb": 0}
    videos = {size: Frames(root=str(folder / size), **options) for size in ("large", "small")}
    return {
        "seeking in mp4 of 640 x 480": read(videos["large"]),
        "seeking in mp4 of 128 x 128": read(videos["small"]),
        "JPEG files, Pillow": read(files, pil),
        "JPEG files, datasets/frames": read(Frames(root=str(folder / "files"), **options)),
        "prepared set, datasets/frames": read(Frames(root=str(folder / "set"), **options)),
    }


def interpreters() -> Variants:
    """Return starting Python, listing the zoo, and a first prediction."""
    predict = (
        "import zoo, torch; model = zoo.load('factorized-puppets', offline=True); "
        "model.predict(torch.rand(1, 3, 64, 64))"
    )
    codes = {
        "nothing": "pass",
        "import zoo; zoo.list()": "import zoo; zoo.list()",
        "import torch": "import torch",
        "load a bundled entry, predict": predict,
    }
    return {name: partial(_interpret, code) for name, code in codes.items()}


def _interpret(code: str) -> None:
    subprocess.run([sys.executable, "-c", code], check=True)


def packages(folder: Path) -> Variants:
    """Return loading a package, with and without its checks, and verifying it."""
    cfg = load_config("fomm_vox")
    # 50 million numbers
    cfg["model"]["encoder"]["max_width"] = cfg["model"]["motion"]["max_width"] = 1536
    model = build(cfg["model"]).eval()
    entry = save(model, folder / "large", name="large", license="apache-2.0", cfg=cfg)
    architecture = open_package(entry).config["architecture"]

    def unchecked() -> None:
        made = build_architecture(architecture, "large")
        made.load_state_dict(safetensors.torch.load_file(entry / "model.safetensors"))
        made.eval().to(memory_format=torch.channels_last)

    size = (entry / "model.safetensors").stat().st_size / 1e6
    return {
        f"unchecked ({size:.0f} MB)": unchecked,
        "zoo.load": partial(load, entry),
        "zoo.verify": partial(verify, entry),
    }
