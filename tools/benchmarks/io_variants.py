"""Benchmark variants of input and output: reading frames, starting up, loading packages."""

import subprocess
import sys
from collections.abc import Callable
from functools import partial
from pathlib import Path
from typing import Any

import cv2
import numpy as np
import safetensors.torch
import torch
from PIL import Image

from components.data.media.video_writer import write_video
from components.data.store.writer import prepare
from components.datasets.frames import Frames
from components.datasets.puppets import Puppets
from components.readers.images import Images
from registry import build, load_config
from tools.benchmarks.timing import Variants
from zoo.models.architecture import build_architecture
from zoo.models.load import load
from zoo.models.publishing.save import save
from zoo.models.verify import verify
from zoo.package.reader import open_package

NUM_PAIRS = 200


def frame_pair_variants(folder: Path) -> Variants:
    """Return ways to read random pairs from clips of 300 frames, which are written first."""
    puppets = Puppets(image_size=128, clips=2, frames_per_clip=300)
    for name, frames in puppets.clip_ranges():
        images = [puppets.image(index) for index in frames]
        write_video(folder / "small" / f"{name}.mp4", images, 25)
        large: Any = (cv2.resize(frame, (640, 480)) for frame in images)
        write_video(folder / "large" / f"{name}.mp4", large, 25)
        (folder / "files" / name).mkdir(parents=True)
        for t, frame in enumerate(images):
            path = folder / "files" / name / f"{t:06d}.jpg"
            cv2.imwrite(
                str(path), cv2.cvtColor(frame, cv2.COLOR_RGB2BGR), [cv2.IMWRITE_JPEG_QUALITY, 95]
            )
    prepare(Images(raw=str(folder / "files")), folder / "set", origin={})

    def make_step(
        dataset: Any, load_image: Callable[[int], Any] | None = None
    ) -> Callable[[], None]:
        def step() -> None:
            rng = np.random.default_rng(0)
            for _ in range(NUM_PAIRS):
                index = int(rng.integers(len(dataset)))
                if load_image is None:
                    dataset.sample(index, rng)
                else:
                    load_image(index)
                    load_image(int(rng.integers(len(dataset))))

        return step

    files = sorted((folder / "files").rglob("*.jpg"))

    def load_with_pillow(number: int) -> Any:
        with Image.open(files[number]) as opened:
            return np.asarray(opened.convert("RGB"))

    options: dict[str, Any] = {"image_size": 128, "cache_mb": 0}
    videos = {size: Frames(root=str(folder / size), **options) for size in ("large", "small")}
    return {
        "seeking in mp4 of 640 x 480": make_step(videos["large"]),
        "seeking in mp4 of 128 x 128": make_step(videos["small"]),
        "JPEG files, Pillow": make_step(files, load_with_pillow),
        "JPEG files, datasets/frames": make_step(Frames(root=str(folder / "files"), **options)),
        "prepared set, datasets/frames": make_step(Frames(root=str(folder / "set"), **options)),
    }


def startup_variants() -> Variants:
    """Return starting Python, listing the zoo, and a first prediction."""
    predict = (
        "import zoo, torch; model = zoo.load('factorized-puppets', offline=True); "
        "model.predict(torch.rand(1, 3, 64, 64))"
    )
    programs = {
        "nothing": "pass",
        "import zoo; zoo.list()": "import zoo; zoo.list()",
        "import torch": "import torch",
        "load a bundled entry, predict": predict,
    }
    return {name: partial(_run_python, code) for name, code in programs.items()}


def _run_python(code: str) -> None:
    subprocess.run([sys.executable, "-c", code], check=True)


def package_variants(folder: Path) -> Variants:
    """Return loading a package, with and without its checks, and verifying it."""
    cfg = load_config("fomm_vox")
    # 50 million parameters
    cfg["model"]["encoder"]["max_width"] = cfg["model"]["motion"]["max_width"] = 1536
    model = build(cfg["model"]).eval()
    package_dir = save(model, folder / "large", name="large", license="apache-2.0", cfg=cfg)
    architecture = open_package(package_dir).config["architecture"]

    def unchecked() -> None:
        loaded = build_architecture(architecture, "large")
        loaded.load_state_dict(safetensors.torch.load_file(package_dir / "model.safetensors"))
        loaded.eval().to(memory_format=torch.channels_last)

    size_mb = (package_dir / "model.safetensors").stat().st_size / 1e6
    return {
        f"unchecked ({size_mb:.0f} MB)": unchecked,
        "zoo.load": partial(load, package_dir),
        "zoo.verify": partial(verify, package_dir),
    }
