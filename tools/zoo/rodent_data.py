"""Write the data of the recipe named_rodent_v2, and of its first stage named_rodent.

    python tools/zoo/rodent_data.py [--limit N]

This writes data/rodents and data/rodents_v2: generated rodents, in the second folder among the
apparatus of labs, and real mice. These are left out unless make_entry.py has copied their
recordings to data/rodents_v2. In each stage, the model before it labels them, and is first trained
in runs/ for that.
"""

import argparse
import csv
import shutil
from collections import defaultdict
from functools import partial
from pathlib import Path

import numpy as np
import rodent_sets as sets
from recordings import Array
from rodent_cutouts import complete_labels, label_video, real_background, real_crop, real_frame
from rodent_sets import Draw, generate_background, generate_crop, generate_frame

import zoo
from zoo.tracking.training.recipe_training import train_recipe

DATA, DATA_V2 = Path("data/rodents"), Path("data/rodents_v2")
NUM_CROPS, NUM_FRAMES = 30_000, 8000  # generated for the labeller
# Of XMWell's recordings. The animal of the two others, 2_D1 and 2_D3, serves to make choices.
RECORDINGS = ("1_D1", "1_D3", "3_D1", "3_D3", "4_D3", "5_D3", "7_D1", "7_D3", "8_D1", "9_D1")


def write_rodent_data(limit: int | None = None) -> None:
    """Write the sets of both stages, or what they lack, with at most ``limit`` images a part."""
    has_recordings = (DATA_V2 / "arena.mp4").is_file()
    if not has_recordings:
        print(f"{DATA_V2} has no recordings, so the sets have no real mice.")
    _write_first_stage(limit, has_recordings)
    _write_second_stage(limit, has_recordings)


def _train(recipe: str) -> zoo.Model:
    train_recipe(recipe, run := Path("runs", recipe), resume="auto")
    return zoo.load(run)


def _write_first_stage(limit: int | None, has_recordings: bool) -> None:
    """Write the sets of ``rodent_labeller`` and ``named_rodent``."""

    def part(draw: Draw, start: int, count: int) -> tuple[Draw, range]:
        return draw, range(start, start + count)[:limit]

    _write_held_out(DATA, generate_crop, limit)
    crops, frames = DATA / "generated_crops", DATA / "generated_frames"
    empty = part(generate_background, 0, 2000)
    sets.write_crops(crops, generated=part(generate_crop, 0, NUM_CROPS), backgrounds=empty)
    sets.write_frames(frames, generated=part(generate_frame, 0, NUM_FRAMES))
    for first, mixed in ((crops, DATA / "crops"), (frames, DATA / "frames")):
        if not mixed.exists():  # a copy, since the labeller's data must stay as they are
            shutil.copytree(first, mixed.with_suffix(".partial"), dirs_exist_ok=True).rename(mixed)
    sets.write_frames(
        DATA / "frames",
        more=part(generate_frame, NUM_FRAMES, 5000),
        # the detector tends to take a hood for a whole animal
        hooded=part(partial(generate_frame, coat="hooded"), 2 * NUM_FRAMES, 2000),
    )
    sets.write_crops(
        DATA / "crops",
        more=part(generate_crop, 4 * NUM_CROPS, 8000),
        hooded=part(partial(generate_crop, coat="hooded"), 5 * NUM_CROPS, 2000),
    )
    if not has_recordings:
        return
    model = _train("rodent_labeller")
    recordings = [
        label_video(model, DATA_V2 / "arena.mp4", 1, stop=7500),
        label_video(model, DATA_V2 / "cage.mp4", 2),
    ]
    sets.write_frames(DATA / "frames", real=part(partial(real_frame, recordings), 0, 3000))
    sets.write_crops(
        DATA / "crops",
        real=part(partial(real_crop, recordings), 0, 7000),
        real_backgrounds=part(partial(real_background, recordings), 0, 1000),
    )


def _write_second_stage(limit: int | None, has_recordings: bool) -> None:
    """Write the sets of ``named_rodent_v2``."""

    def part(draw: Draw, number: int, count: int) -> tuple[Draw, range]:
        start = (10 + number) * 100_000  # no other part, and no set of the first stage, has these
        return draw, range(start, start + count)[:limit]

    rig_crop, rig, empty = (
        partial(draw, apparatus=True)
        for draw in (generate_crop, generate_frame, sets.generate_empty_frame)
    )
    _write_held_out(DATA_V2, rig_crop, limit)
    sets.write_frames(DATA_V2 / "presence", rigs=part(rig, 7, 300), empty=part(empty, 7, 300))
    sets.write_frames(
        DATA_V2 / "frames",
        plain=part(generate_frame, 0, 2500),
        rigs=part(rig, 1, 8000),
        empty=part(empty, 2, 1200),
    )
    sets.write_crops(
        DATA_V2 / "crops",
        plain=part(generate_crop, 0, 3000),
        rigs=part(rig_crop, 1, 13_000),
        black=part(partial(rig_crop, coat="black"), 8, 9000),  # as in most labs
        bedding=part(partial(rig_crop, floor="bedding", coat="black"), 2, 5000),
        backgrounds=part(partial(generate_background, apparatus=True), 3, 2500),
    )
    if not has_recordings:
        return
    model = _train("named_rodent")
    videos = [
        label_video(model, DATA_V2 / "arena.mp4", 1, stop=7500, faces={}),  # no ears show
        label_video(model, DATA_V2 / "cage.mp4", 2, faces=_read_faces(DATA_V2 / "cage.csv")),
    ]
    # Each of the three labs gets a third of the examples.
    lab = [complete_labels(model, DATA_V2 / "xmwell", name) for name in RECORDINGS]
    real = [*videos * len(lab), *lab]
    sets.write_frames(
        DATA_V2 / "frames",
        real=part(partial(real_frame, real), 3, 1000),
        real_rigs=part(partial(real_frame, real, has_rig=True), 4, 3000),
    )
    sets.write_crops(
        DATA_V2 / "crops",
        real=part(partial(real_crop, real), 4, 3000),
        real_rigs=part(partial(real_crop, real, has_rig=True), 5, 9000),
        real_backgrounds=part(partial(real_background, real), 6, 1000),
    )


def _write_held_out(data: Path, draw: Draw, limit: int | None = None) -> None:
    """Write the crops that calibrate a model and those that score it, at most ``limit`` of each."""
    for name, part, count in (("calibration", 1, 320), ("fit", 2, 500), ("test", 3, 500)):
        numbers = range(part * NUM_CROPS, part * NUM_CROPS + count)
        sets.write_crops(data / name, generated=(draw, numbers[:limit]))


def _read_faces(file: Path) -> dict[int, Array]:
    """Return the snouts and ears (N, 3, 2) of each frame in the Talmo Lab's table."""
    faces = defaultdict(list)
    with file.open(encoding="utf-8", newline="") as stream:
        for row in csv.DictReader(stream):
            cells = [row[f"{name}_{axis}"] for name in ("nose", "earL", "earR") for axis in "xy"]
            if all(cells):
                faces[int(Path(row["file"]).name)].append(np.array(cells, float).reshape(3, 2))
    return {number: np.stack(each) for number, each in faces.items()}


if __name__ == "__main__":
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--limit", metavar="N", type=int, help="images of each kind, for a trial")
    write_rodent_data(parser.parse_args().limit)
