"""The data of ``named_rodent``: generated rodents, and real mice that a first model labels."""

from __future__ import annotations

import shutil
from functools import partial
from pathlib import Path

from rodent_cutouts import label_video, real_background, real_crop, real_frame
from rodent_scores import score
from rodent_sets import (
    NUM_CROPS,
    generate_background,
    generate_crop,
    generate_frame,
    write_crops,
    write_frames,
    write_held_out,
)

import zoo
from zoo.training.recipe_training import train_recipe

DATA, NUM_FRAMES = Path("data/rodents"), 8000


def write_rodent_data() -> None:
    """Write the sets, or the parts that are still missing."""
    write_held_out(DATA, generate_crop)
    write_crops(
        DATA / "generated_crops",
        generated=(generate_crop, range(NUM_CROPS)),
        backgrounds=(generate_background, range(2000)),
    )
    write_frames(DATA / "generated_frames", generated=(generate_frame, range(NUM_FRAMES)))
    train_recipe("rodent_labeller", labeller := Path("runs/rodent_labeller"), resume="auto")
    for name in ("crops", "frames"):  # copies, since the labeller's data must stay as they are
        if not (DATA / name).exists():
            copy = DATA / f"{name}.partial"
            shutil.copytree(DATA / f"generated_{name}", copy, dirs_exist_ok=True).rename(
                DATA / name
            )
    _add_real_mice(zoo.load(labeller))


def _add_real_mice(model: zoo.Model) -> None:
    """Add real mice with the labels of a model to both sets, and more generated rodents."""
    recordings = [
        label_video(model, DATA / "arena.mp4", 1, stop=7500),
        label_video(model, DATA / "cage.mp4", 2),
    ]
    write_frames(
        DATA / "frames",
        more=(generate_frame, range(NUM_FRAMES, NUM_FRAMES + 5000)),
        # the detector tends to take a hood for a whole animal
        hooded=(
            partial(generate_frame, coat="hooded"),
            range(2 * NUM_FRAMES, 2 * NUM_FRAMES + 2000),
        ),
        real=(partial(real_frame, recordings), range(3000)),
    )
    write_crops(
        DATA / "crops",
        more=(generate_crop, range(4 * NUM_CROPS, 4 * NUM_CROPS + 8000)),
        hooded=(partial(generate_crop, coat="hooded"), range(5 * NUM_CROPS, 5 * NUM_CROPS + 2000)),
        real=(partial(real_crop, recordings), range(7000)),
        real_backgrounds=(partial(real_background, recordings), range(1000)),
    )


def describe_rodent(run: Path) -> str:
    """Return what the card says of a run's scores in another lab."""
    return (
        "**It is tested in another lab**, on the 58 labelled frames of DeepLabCut's mouse in an "
        f"open field, which it never learned from. {describe_score(run, DATA)} The place of the "
        "ears' points was chosen after looking at these frames."
    )


def describe_score(run: Path, data: Path) -> str:
    """Return a sentence with the scores of a run in DeepLabCut's open field."""
    scores = score(zoo.load(run), data / "open_field")
    listed = ", ".join(f"{value:.2f} {variant}" for variant, value in scores.items())
    return (
        "The share of snouts, ears and tail bases within a tenth of the body's length is "
        f"{listed} (`tools/zoo/rodent_scores.py`)."
    )
