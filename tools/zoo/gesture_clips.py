"""Generated people who gesture: the unlabelled clips and unpaired poses of a KeypointGAN."""

import csv
from collections.abc import Mapping, Sequence
from pathlib import Path

import numpy as np
from PIL import Image

from components.datasets.figures import Figures
from registry import load_config
from registry.type_aliases import Array

SIDE = 192
NAMES = (
    *("head", "left_wrist", "right_wrist", "left_elbow", "right_elbow"),
    *("left_shoulder", "right_shoulder"),
)
ELBOWS, SHOULDERS = slice(3, 5), slice(5, 7)
HEAD_ENDS, NOSE_HEIGHT = ("skull", "head_top"), 0.2  # the head's point is as high as the nose
ELBOW_REACH = 0.08  # of an upper arm; people mark the tip of an elbow, and not its axis
FRAMES_PER_CLIP = 21  # from one pose to the next
FIRST_FRAMES, GAP = (3, 15), 3  # the figure rests before and after these
NUM_CLIPS, NUM_POSES, NUM_TEST_IMAGES = 400, 500, 50  # of each kind of figure


def write_gestures(raw: Path, out: Path) -> None:
    """Write clips/, which has no labels, poses.csv of other figures, and test/ with test.csv."""
    for kind, figures in enumerate(make_figures("train", NUM_CLIPS)):
        rng = np.random.default_rng(kind)
        for clip, (_, frames) in enumerate(figures.clip_ranges()):
            (folder := out / "clips" / f"{kind}_{clip:03d}").mkdir(parents=True)
            first = rng.integers(*FIRST_FRAMES)
            for t in (first, first + GAP):
                Image.fromarray(figures.image(frames[t])).save(folder / f"{t:02d}.png")

    poses = {}
    for kind, figures in enumerate(make_figures("prior", NUM_POSES)):
        for index in find_whole_poses(figures):
            poses[f"{kind}_{index}.png"] = read_pose(figures, index)
    write_table(out / "poses.csv", poses)

    labels = {}
    (out / "test").mkdir()
    for kind, figures in enumerate(make_figures("test", NUM_TEST_IMAGES)):
        for index in find_whole_poses(figures):
            file = f"{kind}_{index}.png"
            Image.fromarray(figures.image(index)).save(out / "test" / file)
            labels[file] = read_pose(figures, index)
    write_table(out / "test.csv", labels)


def make_figures(split: str, clips: int) -> Sequence[Figures]:
    """Return the figures that gesture in factorized_people.py, and some that are further away."""
    config = load_config("factorized_people")
    gestures, waist_up = config["gestures"], config["waist_up"]
    free_arms = gestures[:4]  # with the skeleton's own limits, arms also hang and are raised
    near, far = (0.6, 0.95), (0.48, 0.75)
    kinds = (
        ("varied_person", gestures, waist_up, near),
        ("person", gestures, waist_up, near),
        ("varied_person", config["close_gestures"], waist_up, near),
        ("varied_person", free_arms, waist_up, far),
        ("varied_person", gestures, ("head_top", "left_knee", "right_knee"), (0.72, 1.0)),
    )
    return [
        Figures(
            split=split,
            image_size=SIDE,
            clips=clips,
            frames_per_clip=FRAMES_PER_CLIP,
            skeleton=skeleton,
            keypoints=(*HEAD_ENDS, *NAMES[1:]),
            limits=limits,
            view="studio",
            framed=framed,
            figure_size=size,
            figures=(1, 1),
            plain=0.5,
            seed=seed,
        )
        for seed, (skeleton, limits, framed, size) in enumerate(kinds)
    ]


def find_whole_poses(figures: Figures) -> list[int]:
    """Return the middle frame of each clip, unless a joint is outside it."""
    middles = (frames[len(frames) // 2] for _, frames in figures.clip_ranges())
    return [index for index in middles if figures.keypoints(index) is not None]


def read_pose(figures: Figures, index: int) -> Array:
    """Return the joints (7, 2) of a frame, in pixels."""
    xy = figures.keypoints(index)
    assert xy is not None
    joints = np.vstack((xy[0] + NOSE_HEIGHT * (xy[1] - xy[0]), xy[2:]))
    joints[ELBOWS] += ELBOW_REACH * (joints[ELBOWS] - joints[SHOULDERS])
    return (joints + 1) * SIDE / 2 - 0.5


def write_table(file: Path, poses: Mapping[str, Array]) -> None:
    """Write a row for each pose."""
    with file.open("w", newline="", encoding="utf-8") as stream:
        table = csv.writer(stream)
        table.writerow(["file", *(f"{name}_{axis}" for name in NAMES for axis in "xy")])
        table.writerows([name, *xy.round(2).ravel()] for name, xy in poses.items())
