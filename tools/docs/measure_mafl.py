"""Repeat table 2 of Dundar, Shih et al. with small networks: do a background and a mask help?

    python tools/docs/measure_mafl.py CELEBA [--iterations N] [--seeds N] [--work DIR]

CELEBA is in the official layout. Three variants of factorized_mafl without its additions are
trained at equal steps. The paired intervals resample both the seeds and the test faces. Repeating
the command keeps the finished runs.
"""

from __future__ import annotations

import argparse
from itertools import pairwise
from pathlib import Path

import numpy as np
import torch
from torch.utils.data import DataLoader

import zoo
from components.datasets.celeba import CelebA
from registry.type_aliases import Array

PAPERS_METHOD = {
    "face_box": None,
    "model.encoder.final_strength": 0.0,
    "losses.templates": None,
    "losses.equivariance": None,
    "losses.concentration": None,
    "data.transforms": [
        {"type": "transforms/tps_pair", "source_warp": {"type": "warps/tps_uniform"}},
        {"type": "transforms/color_jitter"},
    ],
}
VARIANTS = {
    "baseline": {"model.compositor": None},
    "no_mask": {"model.compositor.use_mask": False},
    "factorized": {},
}
IMAGE_SIZE = 64
BATCH_SIZE = 64
NUM_RESAMPLES = 10_000


@torch.no_grad()
def find_points(model: torch.nn.Module, root: str, split: str) -> tuple[Array, Array]:
    """Return landmarks (N, 2 K) and labels (N, 10) of a split, from the crop's top left corner."""
    landmarks, labels = [], []
    for batch in DataLoader(CelebA(root=root, split=split, image_size=IMAGE_SIZE), BATCH_SIZE):
        landmarks.append(model(batch["target"].permute(0, 3, 1, 2) / 255))
        labels.append(batch["keypoints"])
    found, truth = (torch.cat(each).flatten(1).double().numpy() + 1 for each in (landmarks, labels))
    return found, truth


def measure_errors(model: torch.nn.Module, root: str) -> Array:
    """Return the error (N,) of each test face after the regression, in % of its eye distance."""
    weights = np.linalg.lstsq(*find_points(model, root, "mafl_train"), rcond=None)[0]
    landmarks, labels = find_points(model, root, "mafl_test")
    offsets = (landmarks @ weights - labels).reshape(len(labels), -1, 2)
    eye_distances = np.linalg.norm(labels[:, :2] - labels[:, 2:4], axis=-1)
    return 100 * np.linalg.norm(offsets, axis=-1).mean(axis=1) / eye_distances


def bootstrap_interval(differences: Array) -> Array:
    """Return the 95 % interval of the mean of differences (seeds, faces)."""
    rng = np.random.default_rng(0)
    means = []
    for _ in range(NUM_RESAMPLES):
        seeds, faces = (rng.integers(count, size=count) for count in differences.shape)
        means.append(differences[np.ix_(seeds, faces)].mean())
    return np.percentile(means, (2.5, 97.5))


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__.splitlines()[0])
    parser.add_argument("root", metavar="CELEBA")
    parser.add_argument("--iterations", type=int, default=3000)
    parser.add_argument("--seeds", type=int, default=3)
    parser.add_argument("--work", type=Path, default=Path("work_dirs/mafl"))
    args = parser.parse_args()

    common = PAPERS_METHOD | {"root": args.root, "train.iterations": args.iterations}
    errors = {}
    for name, changes in VARIANTS.items():
        by_seed = []
        for seed in range(args.seeds):
            options = common | changes | {"train.seed": seed}
            folder = args.work / f"{name}_{seed}"
            run = zoo.train("factorized_mafl", work_dir=folder, options=options, resume=True)
            by_seed.append(measure_errors(zoo.load(run), args.root))
        errors[name] = np.stack(by_seed)
    for name, values in errors.items():
        print(f"{name}: {values.mean():.2f}; by seed {values.mean(axis=1).round(2)}")
    for first, second in [*pairwise(errors), ("baseline", "factorized")]:
        differences = errors[second] - errors[first]
        low, high = bootstrap_interval(differences)
        print(f"{second} - {first}: {differences.mean():+.2f} ({low:+.2f} to {high:+.2f})")


if __name__ == "__main__":
    main()
