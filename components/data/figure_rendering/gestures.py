"""Periodic gestures of a person's arms, such as waving, clapping and boxing, as joints in 3D."""

from __future__ import annotations

import numpy as np

from components.data.generated.noise import Rng, log_uniform
from registry.type_aliases import Array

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
    joints: Array = np.cumsum(directions * ((UPPER_ARM,), (FOREARM,)), axis=2)
    return joints
