"""The 15 joints of a person, in pixels of a square picture."""

import numpy as np

SIDE = 400
OTHER_SIDE = [5, 4, 3, 2, 1, 0, 11, 10, 9, 8, 7, 6, 12, 13, 14]


def stand(arms=0.2, stride=0.0, legs=1.0, trunk=1.0, metre=100, at=(200, 340)):
    """Return the joints (15, 2) of somebody who faces the camera; angles are from the vertical."""
    xy = np.zeros((15, 2))
    xy[12:] = np.array([(0, 0), (0, -0.24), (0, -0.13)]) - (0, 0.55 * trunk)
    for side, (hip, knee, ankle, shoulder, elbow, wrist) in (
        (-1, (2, 1, 0, 8, 7, 6)),
        (1, (3, 4, 5, 9, 10, 11)),
    ):
        arm, leg = (np.array([side * np.sin(angle), np.cos(angle)]) for angle in (arms, stride))
        xy[hip], xy[shoulder] = (0.1 * side, 0), (0.175 * side, -0.48 * trunk)
        xy[knee], xy[ankle] = xy[hip] + np.outer((0.43, 0.85), legs * leg)
        xy[elbow], xy[wrist] = xy[shoulder] + np.outer((0.29, 0.54), arm)
    return metre * (xy - (0, xy[0, 1])) + at


def wave(**options):
    return np.array([stand(arms, **options) for arms in np.linspace(0.2, 2.6, 20)])


def walk():
    strides = 0.3 * np.abs(np.sin(np.linspace(0, 2 * np.pi, 25)))
    return np.array([stand(stride=each, at=(140 + 5 * t, 340)) for t, each in enumerate(strides)])
