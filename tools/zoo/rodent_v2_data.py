"""Write the data of the config named_rodent_v2 to data/rodents_v2.

    python tools/zoo/rodent_v2_data.py [--limit N]

They are generated rodents among the apparatus of labs, and real mice that named-rodent labels. The
latter are left out unless make_entry.py has copied their recordings to that folder.
"""

from __future__ import annotations

import argparse
import csv
from collections import defaultdict
from functools import partial
from pathlib import Path

import numpy as np
from recordings import Array
from rodent_cutouts import (
    Recordings,
    complete_labels,
    label_video,
    real_background,
    real_crop,
    real_frame,
)
from rodent_data import describe_score
from rodent_sets import (
    Draw,
    generate_background,
    generate_crop,
    generate_empty_frame,
    generate_frame,
    write_crops,
    write_frames,
    write_held_out,
)

import zoo

DATA = Path("data/rodents_v2")
START = "named-rodent"
# Of XMWell's recordings. The animal of the two others, 2_D1 and 2_D3, serves to make choices.
RECORDINGS = ("1_D1", "1_D3", "3_D1", "3_D3", "4_D3", "5_D3", "7_D1", "7_D3", "8_D1", "9_D1")

_generate_rig_crop = partial(generate_crop, apparatus=True)


def _read_faces(file: Path) -> dict[int, Array]:
    """Return the snouts and ears (N, 3, 2) of each frame in the Talmo Lab's table."""
    faces = defaultdict(list)
    with file.open(encoding="utf-8", newline="") as stream:
        for row in csv.DictReader(stream):
            cells = [row[f"{name}_{axis}"] for name in ("nose", "earL", "earR") for axis in "xy"]
            if all(cells):
                faces[int(Path(row["file"]).name)].append(np.array(cells, float).reshape(3, 2))
    return {number: np.stack(each) for number, each in faces.items()}


def _label_real_mice() -> Recordings:
    model = zoo.load(START)
    videos = [
        label_video(model, DATA / "arena.mp4", 1, stop=7500, faces={}),  # its ears cannot be seen
        label_video(model, DATA / "cage.mp4", 2, faces=_read_faces(DATA / "cage.csv")),
    ]
    # Each of the three labs gets a third of the examples.
    lab = [complete_labels(model, DATA / "xmwell", name) for name in RECORDINGS]
    return [*videos * len(lab), *lab]


def write_rodent_v2_data(limit: int | None = None) -> None:
    """Write the sets, or the parts that are still missing, with at most ``limit`` images each."""

    def part(draw: Draw, number: int, count: int) -> tuple[Draw, range]:
        start = (10 + number) * 100_000  # no other part, and no set of the first model, has these
        return draw, range(start, start + count)[:limit]

    write_held_out(DATA, _generate_rig_crop, limit)
    rig, empty = (partial(draw, apparatus=True) for draw in (generate_frame, generate_empty_frame))
    write_frames(DATA / "presence", rigs=part(rig, 7, 300), empty=part(empty, 7, 300))
    write_frames(
        DATA / "frames",
        plain=part(generate_frame, 0, 2500),
        rigs=part(rig, 1, 8000),
        empty=part(empty, 2, 1200),
    )
    write_crops(
        DATA / "crops",
        plain=part(generate_crop, 0, 3000),
        rigs=part(_generate_rig_crop, 1, 13_000),
        black=part(partial(_generate_rig_crop, coat="black"), 8, 9000),  # as in most labs
        bedding=part(partial(_generate_rig_crop, floor="bedding", coat="black"), 2, 5000),
        backgrounds=part(partial(generate_background, apparatus=True), 3, 2500),
    )
    if not (DATA / "arena.mp4").is_file():
        print(f"{DATA} has no recordings, so the sets have no real mice.")
        return
    real = _label_real_mice()
    write_frames(
        DATA / "frames",
        real=part(partial(real_frame, real), 3, 1000),
        real_rigs=part(partial(real_frame, real, has_rig=True), 4, 3000),
    )
    write_crops(
        DATA / "crops",
        real=part(partial(real_crop, real), 4, 3000),
        real_rigs=part(partial(real_crop, real, has_rig=True), 5, 9000),
        real_backgrounds=part(partial(real_background, real), 6, 1000),
    )


def describe_rodent_v2(run: Path) -> str:
    """Return what the card says of a run's scores in other labs."""
    return (
        "**It is tested in other labs**, whose frames it never learned from. One is DeepLabCut's "
        f"open field, with 58 labelled frames. {describe_score(run, DATA)} The manual's page "
        '"Rodents in other labs" adds pairs on bedding, and a mouse with a microscope.'
    )


if __name__ == "__main__":
    parser = argparse.ArgumentParser(
        description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter
    )
    parser.add_argument(
        "--limit", metavar="N", type=int, help="images of each kind, for a trial in a spare folder"
    )
    write_rodent_v2_data(parser.parse_args().limit)
