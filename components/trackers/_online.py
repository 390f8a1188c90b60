"""Keep each animal in its row from frame to frame, without looking ahead."""

from __future__ import annotations

import numpy as np

from registry.assignment import match
from registry.type_aliases import Array

MAX_COASTING_FRAMES = 4  # for which a lost animal is expected to keep its velocity
VELOCITY_GAIN = 0.5  # the share of the newest step
GAP_COST = 0.1  # per such frame; a link that costs 1 or more is not made


class OnlineLinker:
    """Assigns the poses of each frame to rows, by where each row's animal is expected.

    Args:
        num_individuals: the number of rows; a lost animal is then picked up wherever it reappears.
            If None, a newcomer takes a row that has been empty for long, or a new one.
        memory: the number of frames for which a row then waits for its animal.
    """

    def __init__(self, num_individuals: int | None, memory: int) -> None:
        self.num_individuals, self.memory = num_individuals, memory
        self._poses: list[Array] = []  # (K, 2), as last seen
        self._velocities: list[Array] = []  # (2,) in pixels per frame
        self._gaps = np.zeros(0, int)  # frames since then

    def assign(self, poses: Array, body_lengths: Array) -> Array:
        """Return the rows (M,) of the next frame's poses (M, K, 2); lengths (M,) are in pixels."""
        self._gaps += 1
        rows = np.full(len(poses), -1)
        if len(poses) and self._poses:
            found, known = match(self._costs(poses, body_lengths), 1)
            rows[found] = known
        for pose, row in zip(poses[rows >= 0], rows[rows >= 0]):
            step = np.median(pose - self._poses[row], axis=0) / self._gaps[row]
            self._velocities[row] += VELOCITY_GAIN * (step - self._velocities[row])
            self._poses[row], self._gaps[row] = pose, 0
        for index in np.flatnonzero(rows < 0):
            rows[index] = self._admit(poses[index])
        return rows

    def _costs(self, poses: Array, body_lengths: Array) -> Array:
        """Return the costs (M, N) of links: squared distances in body lengths, and gaps."""
        coasting = self._gaps.clip(max=MAX_COASTING_FRAMES)
        expected = np.stack(self._poses) + (np.stack(self._velocities) * coasting[:, None])[:, None]
        distances = np.linalg.norm(poses[:, None] - expected, axis=-1).mean(axis=-1)
        # One that was lost reaches farther, but must not take the animal of a row beside it.
        costs: Array = (distances / body_lengths[:, None]) ** 2 / coasting
        costs += GAP_COST * (coasting - 1)
        return costs

    def _admit(self, pose: Array) -> int:
        """Give a pose that continues none the nearest free row, or a new one."""
        if self.num_individuals is None:
            free = np.flatnonzero(self._gaps > self.memory)
        else:  # rows that were never used come first
            free = np.flatnonzero((self._gaps > 0) & (len(self._poses) == self.num_individuals))
        if len(free):
            row = int(min(free, key=lambda row: float(np.linalg.norm(self._poses[row] - pose))))
            self._poses[row], self._velocities[row], self._gaps[row] = pose, np.zeros(2), 0
            return row
        self._poses.append(pose)
        self._velocities.append(np.zeros(2))
        self._gaps = np.append(self._gaps, 0)
        return len(self._poses) - 1
