"""Make ``named-person-v2``: ``named-person`` goes on with people who lie, sit or are cut off.

The three networks are trained by the configs in tools/zoo/configs.
"""

from __future__ import annotations

from collections.abc import Sequence
from functools import partial
from pathlib import Path

import numpy as np
import torch
from generated_sets import write_crops, write_frames
from generated_training import assemble_ensemble, train_run
from person_sets import (
    DATA,
    MIN_POINT_SCORE,
    SIZE,
    SUBJECT,
    Posture,
    crop_around,
    cut_crop,
    generate_background,
    generate_cluttered,
    generate_crop,
    generate_frame,
    real_frame,
    sample_video,
)
from person_training import ENSEMBLE, evaluate_on_crops
from recordings import Array

import zoo
from zoo.inference.chain.detection import TopDown
from zoo.inference.chain.loop import Chain
from zoo.inference.chain.pose import PoseEstimator
from zoo.recordings.frame import Frame

START, CONFIGS = "named-person", Path(__file__).absolute().with_name("configs")
CROPS, FRAMES, LABELS = DATA / "v2_crops", DATA / "v2_frames", DATA / "v2_labels.npz"
LEARNED_SUBJECTS = "subject[12]_*"  # of the four people at home; the others serve to score it
LYING, SOME_LYING = Posture(lying=1.0, close_ups=0.1), Posture(lying=0.6)
SEATED = Posture(poses=DATA / "seated.npz", close_ups=0.15)
WAIST_UP = Posture(close_ups=1.0, shown=(0.3, 0.6))
SURE_SCORE = 0.6  # of a real pose that needs no turned views, and of a joint that is learned
MIN_REAL_SCORE = 0.35  # of a real pose that is used at all
REAL_ZOOM = 0.7  # the size of the people in the videos
THRESHOLDS = {  # see registry/thresholds.py
    # The detector scores real people lower than its predecessor does, but clutter far lower.
    "min_expected_score": 0.12,
    "min_instance_score": 0.15,
    "min_presence": 0.15,
    "high_instance_score": 0.35,
    # These make a video several times as fast.
    "min_relative_score": 0.6,
    "measured_zoom_ratio": 0.8,  # too small a zoom finds many parts of a person
    "flow_interval": 8,
    "zoom_frame_interval": 32,
}

Labelled = tuple[Array, Array]  # a real frame, and its person's keypoints with scores (14, 3)


def _numbers(part: int, count: int) -> range:
    """Return numbers of images that no other part, and no set of the first model, has drawn."""
    return range(start := 20_000 + 5000 * part, start + count)


def _write_seated_poses() -> None:
    """Write the recorded poses with the thighs forward, and the shins from hanging to level."""
    data, rng = np.load(DATA / "poses.npz"), np.random.default_rng(0)
    joints, at = data["joints"].astype(float), data["names"].tolist().index
    left = joints[:, at("left_hip")] - joints[:, at("right_hip")]
    left /= np.linalg.norm(left, axis=1, keepdims=True)
    forward, bend = np.cross(left, (0, 1, 0)), rng.uniform(-0.4, 1.4, (len(joints), 1))
    for side, outward in (("left", left), ("right", -left)):
        spread, lift = rng.normal((0.2, 0), 0.2, (len(joints), 2)).T[..., None]
        knee = joints[:, at(f"{side}_hip")] + 0.4 * (forward + spread * outward + lift * (0, 1, 0))
        shin = np.sin(bend) * forward - np.cos(bend) * (0, 1, 0)
        joints[:, at(f"{side}_knee")], joints[:, at(f"{side}_ankle")] = knee, knee + 0.4 * shin
    np.savez(SEATED.poses, joints=joints, names=data["names"])


def _turn(image: Array, points: Array, quarters: int) -> Labelled:
    """Return an image and its points (K, 3) after some quarter turns against the clock."""
    for _ in range(quarters % 4):
        x, y, score = points.T
        image, points = np.rot90(image), np.column_stack((y, image.shape[1] - 1 - x, score))
    return np.ascontiguousarray(image), points


def _label(chain: Chain, image: Array) -> Array:
    """Return the clearest pose (14, 3) of a frame. One who lies is found in a turned frame."""
    best = np.zeros((len(SUBJECT.keypoint_names), 3))
    for quarters in (0, 1, -1):
        view = np.rot90(image, quarters).copy()
        for points in chain.step([Frame(view)]).estimates[0].peaks[:, :, 0]:
            best = max(best, _turn(view, points, -quarters)[1], key=lambda each: each[:, 2].mean())
        if best[:, 2].mean() > SURE_SCORE:
            break
    return best


def label_real_frames() -> list[Labelled]:
    """Return the frames of the videos with a clear person; they are stored, as that is slow."""
    if not LABELS.is_file():
        model, images = zoo.load(START), sample_video(DATA / "visitors.mp4", 30)
        for file in sorted((DATA / "homes").glob(LEARNED_SUBJECTS)):
            images += sample_video(file, 9)
        chain = Chain(TopDown.of_model(model, 1), PoseEstimator(model), zoom=REAL_ZOOM)
        pairs = [(image, _label(chain, image)) for image in images]
        clear = (pair for pair in pairs if pair[1][:, 2].mean() > MIN_REAL_SCORE)
        np.savez(LABELS, *(array for pair in clear for array in pair))
    arrays = list(np.load(LABELS).values())
    return list(zip(arrays[::2], arrays[1::2]))


def _real_crop(real: Sequence[Labelled], index: int) -> tuple[Array, Array]:
    """Return the crop of a real person, mostly turned on a side; unsure joints are NaN."""
    rng = np.random.default_rng((6, index))
    image, points = _turn(*real[index % len(real)], rng.choice((-1, 0, 1)))
    xy = np.where(points[:, 2:] > MIN_POINT_SCORE, points[:, :2], np.nan)
    crop, xy = cut_crop(image, xy, rng)
    return crop, np.where(points[:, 2:] > SURE_SCORE, xy, np.nan)


def _with_crop(image: Array, points: Array) -> tuple[Array, Array]:
    inside = points[points[:, 2] > MIN_POINT_SCORE, :2].clip(0, image.shape[1::-1])
    return image, np.array([crop_around(inside)])


def write_frame_set(real: Sequence[Labelled]) -> None:
    """Write the detector's frames, or those that are still missing."""
    lying = [pair for pair in real if np.greater(*np.ptp(pair[1][:, :2], axis=0))]
    rooms = [_with_crop(*pair) for pair in (*real, *lying * 2)]  # since these are few
    write_frames(
        FRAMES,
        plain=(partial(generate_frame, posture=SOME_LYING), _numbers(0, 150)),
        cluttered=(partial(generate_cluttered, posture=SOME_LYING), _numbers(1, 350)),
        seated=(partial(generate_cluttered, posture=SEATED), _numbers(2, 60)),
        waist_up=(partial(generate_frame, posture=WAIST_UP), _numbers(3, 80)),
        real=(partial(real_frame, rooms, posture=SOME_LYING), _numbers(4, 450)),
        turned=(lambda i: _with_crop(*_turn(*real[i // 2], 1 + 2 * i)), range(2 * len(real))),
    )


def write_crop_set(real: Sequence[Labelled]) -> None:
    """Write the crops, or those that are still missing."""
    write_crops(
        CROPS,
        SUBJECT,
        SIZE,
        plain=(generate_crop, _numbers(0, 900)),
        lying=(partial(generate_crop, posture=LYING), _numbers(1, 800)),
        seated=(partial(generate_crop, posture=SEATED), _numbers(2, 200)),
        waist_up=(partial(generate_crop, posture=WAIST_UP), _numbers(3, 150)),
        empty=(generate_background, _numbers(4, 70)),
        real=(partial(_real_crop, real), range(2 * len(real))),
    )


def _write_start() -> None:
    """Write each network of the first model as a checkpoint that ``train.init`` can name."""
    (folder := Path("runs/start")).mkdir(parents=True, exist_ok=True)
    for name, part in zoo.load(START).named_children():
        prefix = "pipeline.detector." if name == "instance_detector" else "pipeline.encoder."
        if not (file := folder / f"{name}.pth").is_file():
            torch.save({"model": part.state_dict(prefix=prefix)}, file)


def train(network: str) -> Path:
    """Train ``head``, ``small`` or ``detector``, or resume it."""
    return train_run(str(CONFIGS / f"person_v2_{network}.py"), f"person_v2_{network}", {})


def assemble(out: Path) -> Path:
    """Train the three networks, and write a run that has them all."""
    parts = {
        "instance_detector": (train("detector"), "detector"),
        "feature_encoder": (train("head"), "encoder"),
    }
    crops = [generate_crop(i, Posture(lying=0.2)) for i in _numbers(5, 100)]
    arguments = ENSEMBLE | {"predict_thresholds": ENSEMBLE["predict_thresholds"] | THRESHOLDS}
    return assemble_ensemble(train("small"), parts, arguments, crops, out)


def make_person_v2(name: str) -> Path:
    """Return the finished run of the entry, with its scores; the same call resumes."""
    _write_seated_poses()
    _write_start()
    write_frame_set(real := label_real_frames())
    write_crop_set(real)
    evaluate_on_crops(run := assemble(Path("runs", name)), 100)
    return run
