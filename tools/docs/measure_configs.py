"""Score shipped configs at their defaults, with several seeds.

    python tools/docs/measure_configs.py puppets [--seeds N] [--work DIR] [--record]
    python tools/docs/measure_configs.py faces MTFL [--configs ...] [the same options]

The first trains KeypointGAN on generated figures. The second trains the objectives of eight papers
on AFLW's faces. It takes MTFL in the official layout, and prepares it in data/mtfl. Repeating a
command keeps the finished runs.
"""

import argparse
from collections.abc import Mapping
from pathlib import Path
from statistics import fmean

from face_errors import HOG_BASELINE, score_hog
from score_records import choose_work_folder, report, summarize

import registry
import zoo

FACE_METHODS = ("factorized", "lorenz", "zhang", "sanchez", "autolink", "dve", "imm", "thewlis")
FACE_CONFIGS = tuple(
    f"{method}_photos_crops" if method == "factorized" else f"{method}_photos"
    for method in FACE_METHODS
)
FACE_DATA = "discovery_aflw"  # the config that has the splits and the protocol
FACE_SIZE = 64  # as these configs see them
BASELINES = {"predict_mean": "mean pose", "ridge_pixels": "ridge on pixels"}


def measure(
    config: str,
    benchmark: str,
    args: argparse.Namespace,
    data: str | None = None,
    more_baselines: Mapping[str, float] | None = None,
) -> None:
    """Train a config with each seed, and report the first of its scores."""
    rows = []
    for seed in range(args.seeds):
        folder = args.work / f"{config}_{seed}" / "run"  # its stages go beside it
        run = zoo.train(config, data, work_dir=folder, options={"train.seed": seed}, resume=True)
        rows.append(zoo.evaluate(run)[0])
    baselines = {name: rows[0]["baselines"][key] for key, name in BASELINES.items()}
    score = summarize(
        benchmark,
        [row["value"] for row in rows],
        decimals=2,
        start=fmean(row["baselines"]["start"] for row in rows),
        baselines=baselines | dict(more_baselines or {}),
    )
    report(config.replace("_", "-"), [score], record=args.record)


def measure_faces(args: argparse.Namespace) -> None:
    """Score each config on AFLW."""
    zoo.prepare(args.root, "data/mtfl", reader="mtfl")
    data = registry.load_config(FACE_DATA, {"image_size": FACE_SIZE})["data"]
    hog = score_hog(registry.build(data["fit"]), registry.build(data["test"]))
    for config in args.configs:
        measure(config, "aflw", args, FACE_DATA, {HOG_BASELINE: hog})


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__.splitlines()[0])
    tasks = parser.add_subparsers(dest="task", required=True)
    puppets, faces = tasks.add_parser("puppets"), tasks.add_parser("faces")
    faces.add_argument("root", metavar="MTFL")
    faces.add_argument("--configs", nargs="+", choices=FACE_CONFIGS, default=FACE_CONFIGS)
    for task, seeds in ((puppets, 3), (faces, 2)):
        task.add_argument("--seeds", type=int, default=seeds)
        task.add_argument("--work", type=Path, default=Path("work_dirs/configs"))
        task.add_argument("--record", action="store_true", help="store them in zoo/index.json")
    args = parser.parse_args()
    args.work = choose_work_folder(args.work, getattr(args, "root", ""))

    if args.task == "faces":
        measure_faces(args)
    else:
        measure("keypointgan_puppets", "puppets-named", args)


if __name__ == "__main__":
    main()
