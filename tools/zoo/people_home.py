"""Make the people-home entries: the CPU configs of two papers, on clips that allow shipping.

They learn from real people at home and from generated figures, and are scored on JHMDB.
"""

from __future__ import annotations

import csv
from collections.abc import Iterator, Sequence
from itertools import islice
from pathlib import Path

import cv2
import numpy as np
from PIL import Image
from recordings import Array, read_labels, write_frames, write_labels

import zoo
from components.data.media.resize import fit_image
from components.data.media.video import VideoReader
from components.datasets.figures import Figures
from registry import load_config
from registry.training.runner import train_and_evaluate

DATA = Path("data/people_home")
PARTS = ("shoulder", "elbow", "wrist", "hip", "knee", "ankle")
JOINTS = tuple(f"{side}_{part}" for part in PARTS for side in ("left", "right"))
SIZE = 256  # pixels
MARGIN = 1.35  # the side of a clip, in extents of all its poses
CLIP_SECONDS, FRAMES_PER_CLIP = 2, 12
MIN_POSE_SCORE = 0.6  # of named-person, which only says where to cut
NUM_GENERATED_CLIPS = 100


def prepare_people_home(raw: Path, out: Path) -> None:
    """Cut clips around people, and project the motion capture.

    The folders are those that ``named_recordings.prepare_mocap`` describes.
    """
    videos = [raw.parent / "video_people_intel/video.mp4"]
    videos += sorted((raw.parent / "people_falls/videos").glob("*.mp4"))
    model = zoo.load("named-person")
    for video in videos:
        for number, clip in enumerate(_cut_clips(model, video)):
            write_frames(clip, range(len(clip)), out / f"train/{video.stem}_{number:02d}")
    figures = Figures(
        clips=NUM_GENERATED_CLIPS,
        frames_per_clip=FRAMES_PER_CLIP,
        poses=str(raw / "poses.npz"),
        figures=(1, 1),
        figure_size=(0.55, 0.8),
    )
    for number, (_, indices) in enumerate(figures.clip_ranges()):
        clip = [figures.image(index) for index in indices]
        write_frames(clip, range(len(clip)), out / f"train/generated_{number:03d}")
    _write_prior(raw / "poses.npz", out / "poses.csv")
    for split, name in (("train", "fit"), ("test", "test")):
        _write_labelled(raw.parent / "people_jhmdb", split, out / name)


def _cut_clips(model: zoo.Model, video: Path) -> Iterator[list[Array]]:
    """Yield those stretches of a video that show a whole person who is not lying."""
    reader = VideoReader(video)
    step = max(round(CLIP_SECONDS * (reader.native_fps or 30) / FRAMES_PER_CLIP), 1)
    frames = iter(reader.pick(range(0, len(reader), step)))
    while len(clip := list(islice(frames, FRAMES_PER_CLIP))) == FRAMES_PER_CLIP:
        tracks = zoo.predict(model, [clip[0], clip[-1]], num_individuals=1)
        if tracks.xy.size and (tracks.scores.mean(axis=2) > MIN_POSE_SCORE).all():
            width, height = np.ptp(tracks.xy[:, 0], axis=1).T
            if (height > width).all():
                yield [_cut(frame, _window(tracks.xy[:, 0])) for frame in clip]


def _window(poses: Array) -> tuple[int, int, int, int]:
    """Return left, top, width and height of the square around some poses (N, J, 2)."""
    low, high = np.nanmin(poses, axis=(0, 1)), np.nanmax(poses, axis=(0, 1))
    side = round(MARGIN * float((high - low).max()))
    left, top = np.rint((low + high - side) / 2).astype(int).tolist()
    return left, top, side, side


def _cut(frame: Array, window: tuple[int, int, int, int]) -> Array:
    return fit_image(frame, SIZE, "stretch", window, cv2.BORDER_REPLICATE)[0]


def _write_prior(mocap: Path, file: Path) -> None:
    """Write the 3D poses as seen from random sides, at the sizes and places of people in clips."""
    data, rng, names = np.load(mocap), np.random.default_rng(0), (*JOINTS, "head_top")
    x, up, z = data["joints"][:, _columns(data["names"].tolist(), names)].astype(float).T
    azimuth = rng.uniform(0, 2 * np.pi, x.shape[1])
    xy = np.stack((x * np.cos(azimuth) + z * np.sin(azimuth), -up)).T
    low, high = xy.min(axis=1, keepdims=True), xy.max(axis=1, keepdims=True)
    scale = rng.uniform(0.6, 0.8, (len(xy), 1, 1)) / (high - low).max(axis=2, keepdims=True)
    placed = SIZE * (scale * (xy - (low + high) / 2) + rng.normal(0.5, 0.03, (len(xy), 1, 2)))
    write_labels(file, names, [f"{number}.png" for number in range(len(xy))], placed)


def _write_labelled(jhmdb: Path, split: str, out: Path) -> None:
    """Write the labelled frames of a split's clips into a folder, and their table beside it."""
    names, files, xy = read_labels(jhmdb / "labels.csv")
    with (jhmdb / "clips.csv").open(encoding="utf-8", newline="") as stream:
        videos = [Path(row["file"]) for row in csv.DictReader(stream) if row["split"] == split]
    images, poses = [], []
    for video in videos:
        rows = np.flatnonzero(np.char.startswith(files, f"{video.stem}/"))
        numbers, window = [int(Path(file).name) for file in files[rows]], _window(xy[rows])
        (out / video.stem).mkdir(parents=True)
        for number, frame in zip(numbers, VideoReader(jhmdb / video).pick(numbers)):
            images.append(f"{video.stem}/{number:03d}.png")
            Image.fromarray(_cut(frame, window)).save(out / images[-1])
        poses.append((xy[rows] - window[:2] + 0.5) * SIZE / window[2] - 0.5)
    joints = np.concatenate(poses)[:, _columns(names, JOINTS)]
    write_labels(out.with_suffix(".csv"), JOINTS, images, joints)


def _columns(names: Sequence[str], wanted: Sequence[str]) -> list[int]:
    return [names.index(name) for name in wanted]


def train_people_home(config: str, name: str) -> Path:
    """Train and evaluate a config for JHMDB on these clips instead, or resume it."""
    options: dict[str, object] = {
        "data.train.root": str(DATA / "train"),
        "data.train.pair_range": (2, FRAMES_PER_CLIP),
    }
    for split in ("fit", "test"):
        options[f"data.{split}.root"] = str(DATA / split)
        options[f"data.{split}.annotations"] = str(DATA / f"{split}.csv")
    if "prior" in load_config(config)["data"]:
        options["data.prior.source"] = str(DATA / "poses.csv")
    cfg = load_config(config, options)
    return train_and_evaluate(cfg, Path("runs", name), resume="auto").work_dir
