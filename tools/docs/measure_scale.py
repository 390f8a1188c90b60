"""Measure how time and memory grow up to the 800,000 and 90,000 frames of Human3.6M.

Usage: python tools/docs/measure_scale.py [--fractions 0.1 1] [--image-size 16] [TASK ...]

Each task runs in a fresh process on one thread, which Linux allows 4 GB of data. The dataset is
datasets/simple_h36m on empty files in the official layout; its frames are generated, not decoded.
"""

import argparse
import json
import os
import sys
import tempfile
import time
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import cv2
import numpy as np
import torch
from torch import Tensor, nn

import registry
from components.datasets.simple_h36m import JOINT_NAMES, MASK_DIR, SimpleH36M
from registry.build import build_model
from registry.config.sections import parse_section
from registry.contract import Batch, Encoding
from registry.data.digests import digest_training_data
from registry.data.feature_cache import FeatureCache
from registry.data.loader import LazyDatasets, SeededDataset
from registry.evaluation.evaluator import evaluate
from registry.evaluation.leakage import LeakageDetector
from registry.evaluation.prediction_cache import PredictionCache
from registry.runtime.allocator import peak_memory
from registry.type_aliases import Array
from tools.benchmarks.processes import Checkout
from zoo.training.rehearsal import estimate_growth

FIT_FRAMES = 800_000
TEST_FRAMES = 90_000
MEMORY_CAP = 4 * 10**9
SEQUENCES = [f"{activity}.{take}" for activity in SimpleH36M.activities for take in range(8)]
NUM_POSES = 2003
NUM_LANDMARKS = 16
BATCH_SIZE = 64


@registry.DATASETS.register_module("datasets/scale/h36m")
class GeneratedH36M(SimpleH36M):
    """Shows one of `NUM_POSES` discs, with the joints around it, in place of each file."""

    def __init__(self, *, root: str, split: str, role: str, image_size: int) -> None:
        super().__init__(root=root, split=split, role=role, sample_window=(0, 0), sampling="frame")
        offsets = np.random.default_rng(0).uniform(-0.3, 0.3, (len(JOINT_NAMES), 2))
        centres = np.random.default_rng(int(split == "test")).uniform(-0.6, 0.6, (NUM_POSES, 2))
        self.poses = (centres[:, None] + offsets).astype(np.float32)
        self.masks = np.zeros((NUM_POSES, image_size, image_size), np.uint8)
        for mask, centre in zip(self.masks, (centres + 1) / 2 * image_size):
            cv2.circle(mask, centre.astype(int).tolist(), image_size // 8, (1,), cv2.FILLED)

    def keypoints(self, index: int) -> Array:
        return self.poses[hash(self._items[index]) % NUM_POSES]

    def _load_frame(self, sequence: int, position: int) -> tuple[Array, Array, Array]:
        mask = self.masks[hash((sequence, position)) % NUM_POSES]
        return cv2.cvtColor(255 * mask, cv2.COLOR_GRAY2RGB), mask, np.array(mask.shape, np.float32)


@registry.ENCODERS.register_module("encoders/scale/tiny")
class TinyEncoder(nn.Module):
    """One convolution, which gives heatmaps of 4 x 4 pixels."""

    def __init__(self, *, image_size: int) -> None:
        super().__init__()
        self.conv = nn.Conv2d(3, NUM_LANDMARKS, image_size // 4, stride=image_size // 4)

    def forward(self, image: Tensor) -> Encoding:
        return Encoding(maps=self.conv(image))


def write_layout(root: Path, fraction: float) -> None:
    """Write one folder of empty frames for each split, and link all sequences to it."""
    counts = {SimpleH36M.train_subjects: FIT_FRAMES, SimpleH36M.test_subjects: TEST_FRAMES}
    for subjects, count in counts.items():
        frames = root / f"frames_{count}"
        frames.mkdir()
        for number in range(round(fraction * count / len(subjects) / len(SEQUENCES))):
            for suffix in (".jpg", ".png", ".mat"):
                (frames / f"{number}{suffix}").touch()
        for subject in subjects:
            for kind in ("WithBackground", MASK_DIR, "Landmarks"):
                (root / subject / kind).mkdir(parents=True)
                for sequence in SEQUENCES:
                    (root / subject / kind / sequence).symlink_to(frames)


def make_config(root: Path, image_size: int, protocol: str) -> dict[str, Any]:
    """Return a tiny model with the metrics of the config ``protocol``."""
    frames = {"type": "datasets/scale/h36m", "root": str(root), "image_size": image_size}
    train = {**frames, "split": "train", "role": "all"}
    return {
        "model": {
            "type": "pipelines/detector",
            "encoder": {"type": "encoders/scale/tiny", "image_size": image_size},
            "bottleneck": {"type": "bottlenecks/gaussian"},
        },
        "data": {
            "train": train,
            "fit": train,
            "prior": {**train, "role": "prior"},
            "test": {**train, "split": "test"},
        },
        "train": {},
        "evaluate": registry.load_config(protocol)["evaluate"],
    }


def iter_noise(count: int, image_size: int) -> Iterator[Batch]:
    """Yield about ``count`` different images, the same at every call."""
    generator = torch.Generator().manual_seed(0)
    for _ in range(count // BATCH_SIZE):
        images = torch.rand(BATCH_SIZE, 3, image_size, image_size, generator=generator)
        yield Batch(driving=images)


class Tasks:
    """What is measured. All tasks but the first begin with open datasets."""

    names = ("opening", "prior", "leakage", "landmark_cache", "feature_cache", "scoring")

    def __init__(self, cfg: dict[str, Any]) -> None:
        self.cfg = cfg
        self.image_size = cfg["data"]["test"]["image_size"]
        self.datasets = LazyDatasets(parse_section(cfg, "data"))
        torch.manual_seed(0)
        self.model = build_model(cfg).eval()
        self.idle_bytes = peak_memory()

    def opening(self) -> None:
        for split in self.cfg["data"]:
            self.datasets(split)
        digest_training_data(self.datasets, Path())

    def prior(self) -> None:
        poses = SeededDataset(None, self.datasets("prior"), None, seed=0)
        for index in range(len(self.datasets("prior"))):
            poses[index]

    def leakage(self) -> None:
        detector = LeakageDetector(self.cfg, self.datasets)
        for split, add in (("fit", detector.fit), ("test", detector.update)):
            for batch in iter_noise(len(self.datasets(split)), self.image_size):
                add(batch)
        detector.warnings("last")

    def landmark_cache(self) -> None:
        def predict(batch: Batch) -> Any:
            return self.model.predict(batch.driving)

        for _ in ("write", "read"):
            cache = PredictionCache(predict, self.model, self.cfg["model"], Path("landmarks"))
            for batch in iter_noise(len(self.datasets("fit")), self.image_size):
                cache(batch)

    def feature_cache(self) -> None:
        count = len(self.datasets("test"))  # it writes a file for each frame
        os.environ["KEYPOINT_ZOO_FEATURE_CACHE"] = "features"
        cache = FeatureCache()
        for _ in ("write", "read"):
            for batch in iter_noise(count, self.image_size):
                assert batch.driving is not None
                cache(self.model.encoder.conv, "0", batch.driving)

    def scoring(self) -> None:
        metrics: dict[str, Any] = {}
        for row in evaluate(self.model, self.cfg, "last", self.datasets, metrics):
            print(row["protocol"], row["value"], row["baselines"])
        frames = {split: len(self.datasets(split)) for split in ("fit", "test")}
        estimate = self.idle_bytes + estimate_growth(metrics.values(), frames, frames)
        print(f"frames: {frames}; --rehearse would state {estimate / 1e9:.2f} GB")


def run_task(task: str, cfg: dict[str, Any]) -> None:
    """Do a task under the cap, and print its CPU seconds as the last line."""
    import resource  # which Windows lacks

    resource.setrlimit(resource.RLIMIT_DATA, (MEMORY_CAP, MEMORY_CAP))
    tasks = Tasks(cfg)
    if task != "opening":
        tasks.opening()
    start = time.process_time()
    getattr(tasks, task)()
    print(time.process_time() - start)


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("tasks", nargs="*", metavar="TASK", help=", ".join(Tasks.names))
    parser.add_argument("--fractions", nargs="+", type=float, default=[0.1, 1.0])
    parser.add_argument("--image-size", type=int, default=16)
    parser.add_argument("--protocol", default="factorized_h36m", help="config with the metrics")
    args = parser.parse_args()
    script = Path(__file__).resolve()
    checkout = Checkout(script.parents[2], threads=1)
    for task in args.tasks or Tasks.names:
        for fraction in args.fractions:
            with tempfile.TemporaryDirectory() as root:
                write_layout(Path(root), fraction)
                cfg = make_config(Path(root), args.image_size, args.protocol)
                finished = checkout.run(script, "--task", task, stdin=json.dumps(cfg))
            *lines, seconds = finished.stdout.splitlines()
            cost = f"{float(seconds):.1f} CPU s, {finished.mib * 2**20 / 1e9:.2f} GB"
            print(f"{task}, {fraction:g} of the frames: {cost}", *lines, sep="\n  ", flush=True)


if __name__ == "__main__":
    if sys.argv[1:2] == ["--task"]:
        run_task(sys.argv[2], json.load(sys.stdin))
    else:
        main()
