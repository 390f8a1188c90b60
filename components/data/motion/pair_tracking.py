"""Follow two points that look alike, such as the hooves of a pair of legs, by their momentum.

Neither features nor the optical flow say which leg is which after they have overlapped. But a leg
that passes keeps its speed, whereas a hand that claps stops. So each point has a Kalman filter of
its position and velocity, and a beam search finds the best way to share out each frame's peaks.

Legend: T keyframes, M peaks of each, B hypotheses, A assignments. Coordinates are in [-1, 1].
"""

from itertools import product
from typing import NamedTuple

import numpy as np

from registry.type_aliases import Array

PEAK_DEVIATION = 0.02  # of a peak from its point
SHARED_DEVIATION = 0.04  # the same, if both points give one peak
MIN_ACCELERATION = 0.02  # per keyframe; below it, the noise of the peaks would count as motion
START_SPEED = 3.0  # the deviation of an unknown velocity, in accelerations
DEGREES_OF_FREEDOM = 4.0  # of the errors' Student distribution, since a hoof lands abruptly
MIN_SEPARATION = 0.08  # from which a point is on one side of the other
BEAM_WIDTH = 60
HIDDEN_VARIANCE = 1e6  # of a measurement that says nothing

# Costs are negative logarithms of likelihoods.
HIDDEN_COST = 3.0
PASSING_COST = 0.7  # so that points that have stopped side by side go back the way they came
FORBIDDEN = 1e5

# Shares of the usual greatest distance of two points, at which they are apart and have met.
APART_SHARE, MET_SHARE = 0.5, 0.3
USUAL_QUANTILE = 0.9


class Peaks(NamedTuple):
    """The places (T, M, 2) that a pair may take.

    Attributes:
        xy: the places.
        rewards: (T, M), earned once if any point takes a peak.
        costs: (T, 2, M + 1), of each point for taking a peak, and in the last column none.
    """

    xy: Array
    rewards: Array
    costs: Array


class _Filters(NamedTuple):
    """Both points' positions and velocities (..., 2, 2), and their covariances (..., 2)."""

    xy: Array
    velocity: Array
    xy_variance: Array
    covariance: Array
    velocity_variance: Array

    def predict(self, acceleration: float) -> _Filters:
        noise = acceleration**2
        return _Filters(
            self.xy + self.velocity,
            self.velocity,
            self.xy_variance + 2 * self.covariance + self.velocity_variance + noise / 4,
            self.covariance + self.velocity_variance + noise / 2,
            self.velocity_variance + noise,
        )

    def update(self, measured: Array, variance: Array) -> tuple[_Filters, Array]:
        """Return the filters (B, A) after each of some measurements (A, 2, 2), and their costs."""
        xy, velocity, xy_variance, covariance, velocity_variance = (each[:, None] for each in self)
        error = measured - xy
        spread = xy_variance + variance
        surprise = np.square(error).sum(axis=-1) / spread / DEGREES_OF_FREEDOM
        costs = (DEGREES_OF_FREEDOM + 2) / 2 * np.log1p(surprise) + np.log(spread)
        # After a surprise, the filter trusts its prediction less.
        widening = np.maximum((1 + surprise) / (1 + 2 / DEGREES_OF_FREEDOM), 1)
        xy_variance, covariance = widening * xy_variance, widening * covariance
        gain = xy_variance / (xy_variance + variance)
        velocity_gain = covariance / (xy_variance + variance)
        updated = _Filters(
            xy + gain[..., None] * error,
            velocity + velocity_gain[..., None] * error,
            (1 - gain) * xy_variance,
            (1 - gain) * covariance,
            widening * velocity_variance - velocity_gain * covariance,
        )
        return updated, costs


def track_pair(
    peaks: Peaks, axis: Array, acceleration: float, passing_cost: float = PASSING_COST
) -> Array:
    """Return the likeliest places (T, 2, 2) of two points; NaN where one is hidden.

    Args:
        peaks: of consecutive keyframes.
        axis: (2,), the unit vector along which the points swing.
        acceleration: the usual change of a velocity from one keyframe to the next.
        passing_cost: for each time that the points change sides.

    Source: none. Related: multiple hypothesis tracking (Reid, 1979)
    """
    count = peaks.rewards.shape[1]
    assignments = np.array(list(product(range(count + 1), repeat=2)))
    is_hidden = assignments == count
    is_shared = assignments[:, 0] == assignments[:, 1]
    are_distinct = ~is_shared & ~is_hidden.any(axis=1)
    variance = np.where(is_shared, SHARED_DEVIATION, PEAK_DEVIATION)[:, None] ** 2
    variance = np.where(is_hidden, HIDDEN_VARIANCE, variance)
    least_cost = np.log(acceleration**2 + PEAK_DEVIATION**2)

    zeros, ones = np.zeros((1, 2, 2)), np.ones((1, 2))
    filters = _Filters(zeros, zeros, ones, 0 * ones, (START_SPEED * acceleration) ** 2 * ones)
    totals, sides, last = np.zeros(1), np.zeros(1), np.zeros(1, int)
    steps = []
    for xy, rewards, costs in zip(*peaks):
        measured = np.vstack((xy, (0, 0)))[assignments]
        earned = np.append(rewards, 0)[assignments]
        own_costs = costs[(0, 1), assignments].sum(axis=1)
        own_costs -= np.where(is_shared, earned[:, 0], earned.sum(axis=1))
        updated, motion_costs = filters.predict(acceleration).update(measured, variance)
        motion_costs = np.where(is_hidden, HIDDEN_COST, motion_costs - least_cost).sum(axis=-1)
        lead = (updated.xy[..., 0, :] - updated.xy[..., 1, :]) @ axis
        is_apart = are_distinct & (np.abs(lead) > MIN_SEPARATION)
        new_sides = np.where(is_apart, np.sign(lead), sides[:, None])
        has_passed = new_sides * sides[:, None] < 0
        new_totals = totals[:, None] + own_costs + motion_costs + passing_cost * has_passed

        parents, last = _prune(new_totals, last, new_sides)
        filters = _Filters(*(each[parents, last] for each in updated))
        totals, sides = new_totals[parents, last], new_sides[parents, last]
        places = np.where(is_shared[last, None, None], filters.xy, measured[last])
        steps.append((parents, np.where(is_hidden[last, :, None], np.nan, places)))

    best, path = 0, []
    for parents, places in reversed(steps):
        path.append(places[best])
        best = parents[best]
    return np.stack(path[::-1])


def _prune(totals: Array, last: Array, sides: Array) -> tuple[Array, Array]:
    """Return row and column of the best totals (B, A) that differ in their last two steps."""
    count = totals.shape[1]
    keys = 2 * (count * last[:, None] + np.arange(count)) + (sides > 0)
    order = np.argsort(totals, axis=None, kind="stable")
    firsts = np.unique(keys.ravel()[order], return_index=True)[1]
    return np.divmod(order[np.sort(firsts)[:BEAM_WIDTH]], count)


def measure_swing(xy: Array) -> tuple[Array, float]:
    """Return the ``axis`` and the ``acceleration`` of `track_pair` for rough tracks (T, 2, 2)."""
    offsets = np.nan_to_num(xy[:, 0] - xy[:, 1])
    axis = np.linalg.eigh(offsets.T @ offsets)[1][:, -1]
    # A limb reverses its velocity within a few keyframes.
    speeds = np.ma.masked_invalid(np.linalg.norm(np.diff(xy, axis=0), axis=-1))
    return axis, max(MIN_ACCELERATION, float(np.ma.median(speeds)) if speeds.count() else 0)


def count_meetings(xy: Array, axis: Array) -> tuple[int, int]:
    """Return how often two points (T, 2, 2) come together and part again, and how often pass."""
    lead = (xy[:, 0] - xy[:, 1]) @ axis
    lead = lead[np.isfinite(lead)]
    if not len(lead):
        return 0, 0
    usual = max(np.quantile(np.abs(lead), USUAL_QUANTILE), MIN_SEPARATION / APART_SHARE)
    is_apart = np.abs(lead) > APART_SHARE * usual
    states = (np.sign(lead) * is_apart)[is_apart | (np.abs(lead) < MET_SHARE * usual)]
    sides = states[(np.diff(states, prepend=0) != 0) & (states != 0)]
    return max(len(sides) - 1, 0), int(np.count_nonzero(np.diff(sides)))
