"""Repeat table 2 of Dundar, Shih et al. with small networks: do a background and a mask help?

    python tools/docs/measure_mafl.py CELEBA [--variants ...] [--seeds N] [--work DIR] [--record]

CELEBA is in the official layout. Three variants are factorized_mafl without its additions, and the
fourth is that config itself. All take equally many steps. The paired intervals resample both the
seeds and the test faces. Repeating the command keeps the finished runs.
"""

import argparse
from collections.abc import Mapping
from itertools import combinations
from pathlib import Path
from typing import Any

import numpy as np
import torch
from face_errors import HOG_BASELINE, face_errors, read_faces, score_hog
from score_records import choose_work_folder, report, summarize, without_training

import registry
import zoo
from registry.type_aliases import Array

COMMAND = "python tools/docs/measure_mafl.py CELEBA"
CONFIG = "factorized_mafl"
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
VARIANTS = {  # the options of each, and what its record calls it
    "baseline": (PAPERS_METHOD | {"model.compositor": None}, "the paper's baseline"),
    "no_mask": (
        PAPERS_METHOD | {"model.compositor.use_mask": False},
        "the paper's objective without the mask",
    ),
    "factorized": (PAPERS_METHOD, "the paper's objective"),
    "ours": ({}, ""),
}
BATCH_SIZE = 64
NUM_RESAMPLES = 10_000


def build_faces(options: Mapping[str, Any]) -> list[Any]:
    """Return the datasets to fit the regression on and to score, with the crop of these options."""
    data = registry.load_config(CONFIG, options)["data"]
    return [registry.build(data[split]) for split in ("fit", "test")]


@torch.no_grad()
def find_points(model: torch.nn.Module, dataset: Any) -> tuple[Array, Array]:
    """Return landmarks (N, 2 K) and labels (N, 5, 2), from the crop's top left corner."""
    images, labels = read_faces(dataset)
    batches = torch.from_numpy(images).movedim(-1, 1).split(BATCH_SIZE)
    landmarks = torch.cat([model(batch / 255) for batch in batches])
    return landmarks.flatten(1).double().numpy() + 1, labels + 1


def train_and_score(options: Mapping[str, Any], folder: Path) -> Array:
    """Return the error (N,) of each test face after the paper's regression."""
    model = zoo.load(zoo.train(CONFIG, work_dir=folder, options=options, resume=True))
    fit, test = build_faces(options)
    landmarks, labels = find_points(model, fit)
    weights = np.linalg.lstsq(landmarks, labels.reshape(len(labels), -1), rcond=None)[0]
    landmarks, labels = find_points(model, test)
    return face_errors(landmarks @ weights, labels)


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
    parser.add_argument("--variants", nargs="+", choices=VARIANTS, default=list(VARIANTS))
    parser.add_argument("--iterations", type=int, default=3000)
    parser.add_argument("--seeds", type=int, default=3)
    parser.add_argument("--work", type=Path, default=Path("work_dirs/mafl"))
    parser.add_argument("--record", action="store_true", help="store the scores in zoo/index.json")
    args = parser.parse_args()
    args.work = choose_work_folder(args.work, Path(args.root).resolve(), args.iterations)

    errors, scores = {}, []
    for name in args.variants:
        changes, setting = VARIANTS[name]
        options = changes | {"root": args.root, "train.iterations": args.iterations}
        by_seed = [
            train_and_score(options | {"train.seed": seed}, args.work / f"{name}_{seed}")
            for seed in range(args.seeds)
        ]
        errors[name] = np.stack(by_seed)
        start = train_and_score(options | without_training(CONFIG), args.work / f"{name}_start")
        crop = "the paper's crop" if setting else "our closer crop"
        baselines = {f"{HOG_BASELINE} of {crop}": score_hog(*build_faces(options))}
        runs = errors[name].mean(axis=1)
        score = summarize("mafl", runs, decimals=2, start=start.mean(), baselines=baselines)
        score["pretrained"] = "ResNet-18 in the losses"
        score["command"] = f"{COMMAND} --variants {name} --seeds {args.seeds}"
        scores.append(score | {"setting": setting, "kind": "small"} if setting else score)
    report("factorized-mafl", scores, record=args.record)
    for first, second in combinations(errors, 2):
        differences = errors[second] - errors[first]
        low, high = bootstrap_interval(differences)
        print(f"{second} - {first}: {differences.mean():+.2f} ({low:+.2f} to {high:+.2f})")


if __name__ == "__main__":
    main()
