"""Recorded and generated motion of people, as the joints that a detector would find in a clip."""

from pathlib import Path
from typing import Any

import numpy as np

from components.data.synthetic.arguments import check_choices, check_minima, check_range
from components.data.synthetic.noise import Rng, log_uniform
from registry.data.map_style import MapStyleDataset
from registry.roles import DATASETS
from registry.type_aliases import Array
from zoo.tracking.people.anatomy import (
    ANKLES,
    ELBOWS,
    HEAD_TOP,
    HIPS,
    JOINTS,
    KNEES,
    NECK,
    SHOULDERS,
    WRISTS,
)

NAME = "datasets/motions"
FILE_RATE = 30.0  # poses per second
TEST_PREFIX = "test_"
TEMPO = (0.7, 1.4)  # range of the factor by which a recording is played faster
FAST_SPEED = 1.5  # metres per second; a clip of this speed is drawn twice as often, being rarer
MAX_STANDING_SPEED, MIN_STANDING_HEIGHT = 0.15, 0.95  # the second of the clip's usual height
RESTING_SHARE = 0.2  # of the standing people do not gesture
SIDE_VIEW_SHARE, FRONT_VIEW_SHARE, VIEW_NOISE = 0.55, 0.5, 0.3  # the last in radians
PITCH = (0.05, 0.08)  # mean and standard deviation of the camera's, in radians
STRETCH_NOISE = 0.06  # standard deviation of the factor of a person's width
ENTERING_DISTANCES = (0.1, 1.0)  # from the neck to the picture's side, in metres
ERROR_DEGREES_OF_FREEDOM = 5  # of the t distribution of a detector's errors
USUAL_HEIGHT_PERCENTILE = 90
DISTANCES = (4.0, 20.0)  # of the camera, in metres
METRES_PER_UNIT = 1.5  # so an image that is 2 high shows 3 metres
WAIST_UP_SHARE, SHORT_SHARE, ENTERING_SHARE = 0.15, 0.6, 0.3
MIN_SEEN = 2  # poses of a short context
HEAD_SHARE = 0.55  # of the way from the neck to the top of the head lies its middle
LIMB_NOISE = 2.0  # times that of the other joints
CONFUSED_SHARE = 0.2  # of the joints of limbs, at most, are found on their partner
LOST_SHARE, LOST_ERROR = 0.05, 0.3  # and so many are found about so many metres away
EXCHANGED_SHARE = 0.3  # of the windows name the legs the other way round than the arms
PAIRS, LEGS = np.array([ANKLES, KNEES, WRISTS, ELBOWS]), np.array([ANKLES, KNEES, HIPS])
SIDES = np.array([*PAIRS, HIPS, SHOULDERS])
UPPER_ARM, FOREARM = 0.29, 0.26  # metres
# Each gesture swings between two poses of an arm. A pose is the elevation from hanging and the
# azimuth from the side towards the front, in degrees, of the upper arm and then of the forearm.
# The period is in seconds, and the share is that of the gestures in which the arms alternate.
GESTURES = (
    # first pose, second pose, range of the period, alternating share
    ((25, 10, 35, 15), (150, 10, 205, 10), (1.0, 2.8), 0.05),  # waving with whole arms
    ((5, 20, -25, -25), (155, 10, 225, 10), (1.3, 3.0), 0.0),  # the same with crossing hands
    ((75, 10, 120, 15), (140, 10, 200, 10), (0.6, 2.0), 0.1),  # waving overhead
    ((45, 10, 50, 10), (160, 15, 220, 15), (1.0, 2.4), 0.0),  # the same from half way up
    ((60, 30, 140, 20), (65, 35, 195, 20), (0.4, 1.0), 0.3),  # waving from the elbow
    ((55, 15, 85, 20), (55, 85, 95, 115), (0.6, 1.8), 0.0),  # clapping widely
    ((45, 10, 70, 15), (15, 60, 70, 130), (0.6, 1.8), 0.0),  # the same before the belly
    ((20, 40, 100, 75), (25, 70, 105, 125), (0.3, 0.9), 0.0),  # clapping
    ((20, 50, 135, 100), (85, 90, 95, 95), (0.5, 1.5), 0.9),  # boxing
)
POSE_NOISE_DEG = 14
FREE_SHARE = 0.15  # of the gestures swing between any two of these poses
ONE_ARM_SHARE = 0.15
PHASE_NOISE = 0.12  # radians of the phase's random walk in a second
LAG_NOISE = 0.1  # radians between the phases of the arms
# Ranges of the exponent of a swing. Above 1, an arm rests at its first pose, as between punches.
EXPONENTS, ALTERNATING_EXPONENTS = (0.7, 1.4), (0.7, 2.0)


@DATASETS.register_module("datasets/motions")
class Motions(MapStyleDataset):
    """Windows of motion from random cameras, with the 15 joints of ``pipelines/articulated``.

    A window is a piece of a recording at a random tempo, or a person who stands and gestures. No
    image is drawn. The context may begin late, and may lack the legs.

    Shapes: ``weighted`` states (context + steps, 15, 3), with a confidence of 0 where none is seen.
    Raises: FileNotFoundError; ValueError for a wrong file or argument.

    Args:
        source: an .npz file of 30 poses a second, with ``pelvis_mm`` (N, 3), ``offsets_mm``
            (N, J, 3) from it with y up, the ``names`` (J,) of the joints, and each pose's ``clip``.
        split: "test" for the clips whose names begin with ``test_``, and "train" for the others.
        windows: number of items.
        context, steps: number of states that are seen, and that follow.
        frame_rate: states per second.
        gestures: the share of the windows in which a person stands, and mostly gestures.
        noise: the largest standard deviation of a detected joint, in metres. The error of the last
            seen pose stays in those that follow, since a picture is cut at the detected joints.
    """

    keypoint_names = JOINTS
    has_images = False

    def __init__(
        self,
        *,
        source: str,
        split: str = "train",
        windows: int = 100_000,
        context: int = 20,
        steps: int = 20,
        frame_rate: float = 25.0,
        gestures: float = 0.4,
        noise: float = 0.025,
    ) -> None:
        check_choices(NAME, split=(split, ("train", "test")))
        check_minima(NAME, windows=(windows, 1), context=(context, MIN_SEEN), steps=(steps, 1))
        check_range(NAME, "gestures", (gestures, gestures), 0, 1)
        self.source_files = [Path(source)]
        clips = read_motion(Path(source))
        self._clips = {
            n: c for n, c in clips.items() if n.startswith(TEST_PREFIX) == (split == "test")
        }
        if not self._clips:
            raise ValueError(
                f"{NAME}: '{source}' has no clip for the split '{split}'. The names of test clips "
                f"begin with {TEST_PREFIX}."
            )
        self._names = list(self._clips)
        speeds = [_measure_speeds(clip) for clip in self._clips.values()]
        weights = np.array([len(s) ** 0.5 * (1 + (s.mean() / FAST_SPEED) ** 2) for s in speeds])
        self._shares = weights / weights.sum()
        self._standing = np.concatenate([_find_standing(clip) for clip in self._clips.values()])
        if gestures and not len(self._standing):
            raise ValueError(f"{NAME}: nobody stands still in '{source}'. Set gestures=0.")
        self._windows, self._context = windows, context
        self._gestures, self._noise = gestures, noise
        self._times = np.arange(1 - context, steps + 1) / frame_rate

    def __len__(self) -> int:
        return self._windows

    def sample(self, index: int, rng: Rng) -> dict[str, Any]:
        """Return the states of a window, which ``rng`` chooses."""
        if rng.random() < self._gestures:
            name, joints = f"gesture_{index}", self._gesture(rng)
            is_recorded = np.ones(len(joints), bool)
        else:
            name = self._names[rng.choice(len(self._names), p=self._shares)]
            joints, is_recorded = self._replay(self._clips[name], rng)
        xy = _film(joints, self._context - 1, rng)
        confidence = is_recorded[:, None] * self._find_shown(xy, rng)
        if self._noise:
            xy, confidence = self._detect(xy, confidence, rng)
        states = np.dstack((xy / METRES_PER_UNIT, confidence)).astype(np.float32)
        return {"states": states, "name": f"{name}/{index:06d}"}

    def _replay(self, clip: Array, rng: Rng) -> tuple[Array, Array]:
        """Return the joints (T, 15, 3) of a window of a clip, and which poses (T,) it has."""
        places = self._times * FILE_RATE * log_uniform(rng, *TEMPO)
        earliest = -places[self._context - MIN_SEEN]
        places = places + rng.uniform(earliest, max(len(clip) - 1 - places[-1], earliest))
        is_recorded = (places >= 0) & (places <= len(clip) - 1)
        places = places.clip(0, len(clip) - 1)
        before, share = places.astype(int).clip(max=len(clip) - 2), places[:, None, None]
        share = share - before[:, None, None]
        return (1 - share) * clip[before] + share * clip[before + 1], is_recorded

    def _gesture(self, rng: Rng) -> Array:
        """Return the joints (T, 15, 3) of a person who stands, with x to their left."""
        pose = self._standing[rng.integers(len(self._standing))]
        joints = np.repeat(pose[None], len(self._times), axis=0)
        if rng.random() > RESTING_SHARE:
            arms = pose[SHOULDERS[::-1], None] + swing_arms(self._times, rng)
            joints[:, ELBOWS[::-1]], joints[:, WRISTS[::-1]] = arms[:, :, 0], arms[:, :, 1]
        return joints

    def _find_shown(self, xy: Array, rng: Rng) -> Array:
        """Return 1 for the joints (T, 15) that the clip shows, and 0 for the others."""
        shown = np.ones(xy.shape[:2])
        if rng.random() < WAIST_UP_SHARE:
            shown[:, [*ANKLES, *KNEES, *HIPS][: rng.choice((2, 4, 6))]] = 0
        if rng.random() < SHORT_SHARE:
            shown[: rng.integers(self._context - MIN_SEEN + 1)] = 0
        if rng.random() < ENTERING_SHARE:  # a side of the picture is behind the person
            x = xy[: self._context, :, 0]
            x = x * np.sign(x[-1, NECK] - x[0, NECK])
            shown[: self._context] *= x >= x[-1, NECK] - rng.uniform(*ENTERING_DISTANCES)
        return shown

    def _detect(self, xy: Array, confidence: Array, rng: Rng) -> tuple[Array, Array]:
        """Return joints (T, 15, 2) and confidences (T, 15) with the errors of a detector."""
        seen, level = xy[: self._context], rng.random()
        errors = level * self._noise * rng.standard_t(ERROR_DEGREES_OF_FREEDOM, seen.shape)
        errors[:, PAIRS] *= LIMB_NOISE
        is_confused = rng.random((len(seen) - 1, *SIDES.shape, 1)) < level**2 * CONFUSED_SHARE
        errors[:-1, SIDES] += is_confused * (seen[:-1, SIDES[:, ::-1]] - seen[:-1, SIDES])
        is_lost = rng.random((len(seen), *PAIRS.shape, 1)) < level * LOST_SHARE
        errors[:, PAIRS] += is_lost * rng.normal(0, LOST_ERROR, (len(seen), *PAIRS.shape, 2))
        rows = np.arange(len(xy)).clip(max=self._context - 1)
        sureness = 1 - rng.random() * rng.random(seen.shape[:2]) ** 2
        sureness = np.concatenate((sureness, np.ones((len(xy) - len(seen), len(JOINTS)))))
        order = np.arange(len(JOINTS))
        if rng.random() < EXCHANGED_SHARE:
            order[LEGS] = LEGS[:, ::-1]
        return (xy + errors[rows])[:, order], (confidence * sureness)[:, order]


def read_motion(file: Path) -> dict[str, Array]:
    """Return the joints (T, 15, 3), in metres, of each clip that has several poses."""
    if not file.is_file():
        raise FileNotFoundError(f"{NAME}: there is no '{file}'. Name a file of motion as source.")
    try:
        with np.load(file) as arrays:
            columns = [arrays["names"].tolist().index(name) for name in JOINTS[:-1]]
            joints = (arrays["pelvis_mm"][:, None] + arrays["offsets_mm"][:, columns]) / 1000
            clips = arrays["clip"]
    except (KeyError, ValueError, TypeError, IndexError) as error:
        raise ValueError(
            f"{NAME}: '{file}' is no file of motion ({error}). It needs the arrays pelvis_mm, "
            f"offsets_mm, clip and names, with the joints {', '.join(JOINTS[:-1])}."
        ) from error
    head = joints[:, [NECK]] + HEAD_SHARE * (joints[:, [HEAD_TOP]] - joints[:, [NECK]])
    joints = np.concatenate((joints, head), axis=1)
    names, counts = np.unique(clips, return_counts=True)
    return {str(name): joints[clips == name] for name in names[counts > 1]}


def _measure_speeds(clip: Array) -> Array:
    """Return the speed (T,) of the hips, in metres per second."""
    hips = clip[:, HIPS].mean(axis=1)
    return FILE_RATE * np.linalg.norm(np.gradient(hips, axis=0), axis=-1)


def _find_standing(clip: Array) -> Array:
    """Return the upright and resting poses (N, 15, 3) of a clip, turned so that x is their left."""
    heights = clip[:, NECK, 1] - clip[:, ANKLES, 1].max(axis=1)
    is_upright = heights > MIN_STANDING_HEIGHT * np.percentile(heights, USUAL_HEIGHT_PERCENTILE)
    poses = clip[is_upright & (_measure_speeds(clip) < MAX_STANDING_SPEED)]
    left = poses[:, SHOULDERS[1]] - poses[:, SHOULDERS[0]]
    return _turn(poses, -np.arctan2(left[:, 2], left[:, 0])[:, None])


def _turn(points: Array, angle: Array | float) -> Array:
    """Turn points (..., 3) about the vertical, from x towards z."""
    x, y, z = np.moveaxis(points, -1, 0)
    cosine, sine = np.cos(angle), np.sin(angle)
    return np.stack((cosine * x - sine * z, y, sine * x + cosine * z), axis=-1)


def _film(joints: Array, now: int, rng: Rng) -> Array:
    """Return joints (T, 15, 2) as a random camera sees them, in metres at the pose ``now``."""
    joints = joints - joints[now, HIPS].mean(axis=0)
    left = joints[now, SHOULDERS[1]] - joints[now, SHOULDERS[0]]
    yaw = rng.uniform(-np.pi, np.pi)
    if rng.random() < SIDE_VIEW_SHARE:
        yaw = rng.normal(rng.choice((-1, 1)) * np.pi / 2, VIEW_NOISE)
    elif rng.random() < FRONT_VIEW_SHARE:
        yaw = rng.normal(0, VIEW_NOISE)
    x, y, z = np.moveaxis(_turn(joints, yaw - np.arctan2(left[2], left[0])), -1, 0)
    pitch, distance = rng.normal(*PITCH), log_uniform(rng, *DISTANCES)
    y, z = y - pitch * z, z + pitch * y
    nearness = distance / np.maximum(distance - z, 1)
    stretch = rng.normal(1, STRETCH_NOISE) * rng.choice((-1, 1))  # the mirror image moves as well
    return np.stack((stretch * x * nearness, -y * nearness), axis=-1)


def swing_arms(times: Array, rng: Rng) -> Array:
    """Return elbow and wrist (T, 2, 2, 3) of the left and the right arm at times (T,) in seconds.

    They are in metres from the shoulder, with x to the person's left, y up and z forward.
    """
    first, second, periods, alternating = GESTURES[rng.integers(len(GESTURES))]
    if rng.random() < FREE_SHARE:
        second = GESTURES[rng.integers(len(GESTURES))][rng.integers(2)]  # type: ignore[assignment]
    ends = np.radians(rng.normal((first, second), POSE_NOISE_DEG))

    drift = PHASE_NOISE * np.sqrt(np.diff(times, prepend=times[0]))
    phase = 2 * np.pi * (times / log_uniform(rng, *periods) + rng.random())
    phase = phase + np.cumsum(drift * rng.standard_normal(len(times)))
    lag = np.pi * (rng.random() < alternating) + rng.normal(0, LAG_NOISE)
    phases = phase[:, None] + (0, lag)
    exponents = ALTERNATING_EXPONENTS if alternating > 0.5 else EXPONENTS
    shares = ((1 - np.cos(phases)) / 2) ** log_uniform(rng, *exponents)
    if rng.random() < ONE_ARM_SHARE:
        shares[:, rng.integers(2)] = 0

    angles = (ends[0] + shares[..., None] * (ends[1] - ends[0])).reshape(-1, 2, 2, 2)
    elevation, azimuth = np.moveaxis(angles, -1, 0)
    outward = np.sin(elevation) * np.cos(azimuth) * ((1,), (-1,))
    directions = np.stack((outward, -np.cos(elevation), np.sin(elevation) * np.sin(azimuth)), -1)
    return np.cumsum(directions * ((UPPER_ARM,), (FOREARM,)), axis=2)
