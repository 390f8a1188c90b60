"""The public recordings of the bundled entries: source, licence, credit, preparation and split.

Each lies in a folder of its own below RECORDINGS, with the licence of its repository as
LICENSE.txt. The docstring of its function says what else the folder holds. Tables of labels have
the columns ``file,NAME_x,NAME_y,...``, in pixels.
"""

from __future__ import annotations

import csv
import shutil
from collections.abc import Callable, Sequence
from dataclasses import dataclass
from pathlib import Path
from typing import Any

import numpy as np
from gesture_clips import write_gestures
from numpy.typing import NDArray
from PIL import Image

from components.data.formats import detect_format
from components.data.media.video import VideoReader
from zoo.cli import main as keypoint_zoo

Array = NDArray[Any]

MODEL_LABELS = Path(__file__).absolute().with_name("labels")
TRAIN_FRAMES = 700  # of the treadmill's 994 and the worm's 1000; the rest is the test
TEST_CLIP_LENGTH = 29  # the treadmill's test is ten such clips
LABELLED_FIT_FRAMES = 45  # of the treadmill's 60, as for named-treadmill
WORM_SIZE = 128
WORM_ROTATIONS = 36  # of each pose of the prior, and of its mirror image


@dataclass(frozen=True, kw_only=True)
class Recording:
    """A public recording.

    Attributes:
        folder: its folder below RECORDINGS.
        source: repository, path and commit.
        licence: SPDX identifier.
        credit: who recorded and labelled it.
        prepare: writes the data that configs read, from its folder into an empty one.
        other_notices: further licence files that the card quotes, below RECORDINGS.
        terms: what the card says about the licence, if the source has no LICENSE.txt.
    """

    folder: str
    source: str
    licence: str
    credit: str
    prepare: Callable[[Path, Path], None]
    other_notices: tuple[str, ...] = ()
    terms: str = ""


def prepare_treadmill(raw: Path, out: Path) -> None:
    """Split videos/test_vid.mp4, and the frames of CollectedData.csv with the labels of the paws.

    The folder is that of the repository, with the first 60 of its labelled frames.
    """
    frames = list(VideoReader(raw / "videos/test_vid.mp4"))
    write_frames(frames, range(TRAIN_FRAMES), out / "train/video")
    for start in range(TRAIN_FRAMES, len(frames) - TEST_CLIP_LENGTH + 1, TEST_CLIP_LENGTH):
        write_frames(frames, range(start, start + TEST_CLIP_LENGTH), out / f"test/{start}")
    names, files, xy = read_labels(raw / "CollectedData.csv")
    paws = [j for j, name in enumerate(names) if name.startswith("paw")]
    splits = {"fit": slice(LABELLED_FIT_FRAMES), "test": slice(LABELLED_FIT_FRAMES, None)}
    for split, rows in splits.items():
        copies = copy_images(raw, files[rows], out / f"labelled_{split}")
        paw_names = [names[j] for j in paws]
        write_labels(out / f"labelled_{split}.csv", paw_names, copies, xy[rows][:, paws])


def prepare_worm(raw: Path, out: Path) -> None:
    """Split video.mp4 and labels.csv, and make a prior from the first half of the training part.

    video.mp4 is the repository's 1000 images, each centred on 128 x 128 pixels of its border's
    grey. labels.csv has 7 of the 52 points of the centre line, evenly spaced, for every third frame
    that has one; its files are named by their frame number.
    """
    frames = list(VideoReader(raw / "video.mp4"))
    names, files, xy = read_labels(raw / "labels.csv")
    numbers = np.array([int(Path(file).stem) for file in files])
    for split, span in (("train", range(TRAIN_FRAMES)), ("test", range(TRAIN_FRAMES, len(frames)))):
        write_frames(frames, span, out / split / "video")
        rows = np.isin(numbers, span)
        images = [f"video/{number:05d}.png" for number in numbers[rows]]
        write_labels(out / f"{split}.csv", names, images, start_at_upper_left(xy[rows]))
    poses = start_at_upper_left(rotate_and_mirror(xy[numbers < TRAIN_FRAMES // 2]))
    write_labels(out / "poses.csv", names, [f"{k}.png" for k in range(len(poses))], poses)


def prepare_bees(raw: Path, out: Path) -> None:
    """Split images/DAY/*.jpg and labels.csv; the test is the authors' validation day, v170624.

    The images are 277 squares of 480 pixels, reduced to 320, around bees that have all five points
    and no other bee's centre within 170 pixels: at most 60 a day, each up to 20 pixels off centre.
    """
    names, files, xy = read_labels(raw / "labels.csv")
    is_test = np.array([Path(file).parent.name == "v170624" for file in files])
    for split, rows in (("train", ~is_test), ("test", is_test)):
        copies = copy_images(raw, files[rows], out / split)
        write_labels(out / f"{split}.csv", names, copies, xy[rows])


def prepare_mouse_arena(raw: Path, out: Path) -> None:
    """Crop video.mp4, the repository's file, to the mouse; labels/mouse_top.csv labels it.

    Configs split the video into halves.
    """
    arguments = [str(raw / "video.mp4"), "--out", str(out), "--size", "128", "--workers", "0"]
    labels = f"annotations={MODEL_LABELS / 'mouse_top.csv'}"
    if status := keypoint_zoo(["prepare", "video", *arguments, "--set", labels]):
        raise SystemExit(status)


# by the folder that configs expect below data/
RECORDINGS = {
    "treadmill": Recording(
        folder="mouse_treadmill",
        source="github.com/paninski-lab/lightning-pose, "
        "`data/mirror-mouse-example` at f54c4778ad1c",
        licence="MIT",
        credit="the example of Lightning Pose (Dan Biderman, Matthew Whiteway, Liam Paninski), "
        "with its manual labels",
        prepare=prepare_treadmill,
    ),
    "worm": Recording(
        folder="worm_pseudo",
        source="github.com/iteal/wormpose_data, `datasets/sample_data` at 3667721534fc",
        licence="BSD-3-Clause",
        credit="the sample of WormPose (Okinawa Institute of Science and Technology), with its "
        "centre lines, which appear to be a tracker's",
        prepare=prepare_worm,
    ),
    "bees": Recording(
        folder="bee_hive",
        source="github.com/piperod/beepose, `data/raw/bee` at dd7733224fe6",
        licence="BSD-3-Clause",
        credit="the data of BeePose (Ivan Felipe Rodriguez), labelled by I. Rodriguez, J. Chan and "
        "R. Megret",
        prepare=prepare_bees,
    ),
    "mouse_arena": Recording(
        folder="video_mouse_tracktor",
        source="github.com/vivekhsridhar/tracktor, `videos/mouse_video.mp4` at 3a2537aada17",
        licence="MIT",
        credit="an example video of Tracktor (Vivek Hari Sridhar), model-labelled for this project",
        prepare=prepare_mouse_arena,
    ),
    "gestures": Recording(
        folder="",
        source="`datasets/figures`, as `tools/zoo/gesture_clips.py` draws them",
        licence="Apache-2.0",
        credit="generated by this project",
        prepare=write_gestures,
        terms="They contain no recorded image or pose.",
    ),
    "figures": Recording(
        folder="",
        source="`datasets/figures`, in poses within the joint limits of the config",
        licence="Apache-2.0",
        credit="generated by this project",
        prepare=lambda raw, out: None,
        terms="They contain no recorded image or pose.",
    ),
}


def read_labels(file: Path) -> tuple[tuple[str, ...], Array, Array]:
    """Return keypoint names, files (N,) and points (N, J, 2), NaN where missing."""
    labels = detect_format.read_labels(file)
    return labels.names, np.array(labels.files), labels.xy


def write_labels(file: Path, names: Sequence[str], images: Sequence[str], xy: Array) -> None:
    with file.open("w", newline="", encoding="utf-8") as stream:
        writer = csv.writer(stream)
        writer.writerow(["file", *(f"{name}_{axis}" for name in names for axis in "xy")])
        for image, points in zip(images, xy, strict=True):
            writer.writerow([image, *("" if np.isnan(v) else f"{v:.2f}" for v in points.flat)])


def write_frames(frames: Sequence[Array], numbers: range, folder: Path) -> None:
    folder.mkdir(parents=True)
    for number in numbers:
        Image.fromarray(frames[number]).save(folder / f"{number:05d}.png", compress_level=1)


def copy_images(raw: Path, files: Array, folder: Path) -> list[str]:
    """Copy images with their innermost folder, which is their clip; return the new names."""
    names = ["/".join(Path(file).parts[-2:]) for file in files]
    for file, name in zip(files, names):
        (folder / name).parent.mkdir(parents=True, exist_ok=True)
        shutil.copyfile(raw / file, folder / name)
    return names


def rotate_and_mirror(xy: Array) -> Array:
    """Return worms (N, J, 2) and their mirror images in every heading, about the image centre."""
    centre = (WORM_SIZE - 1) / 2
    points = (xy - centre) @ np.array([1, 1j])
    headings = np.exp(2j * np.pi * np.arange(WORM_ROTATIONS) / WORM_ROTATIONS)
    rotated = np.concatenate([z * heading for z in (points, points.conj()) for heading in headings])
    return np.stack([rotated.real, rotated.imag], axis=-1) + centre


def start_at_upper_left(xy: Array) -> Array:
    """Reverse the chains (N, J, 2) whose last point has a smaller x + y than their first."""
    reverse = xy[:, -1].sum(axis=-1) < xy[:, 0].sum(axis=-1)
    return np.where(reverse[:, None, None], xy[:, ::-1], xy)
