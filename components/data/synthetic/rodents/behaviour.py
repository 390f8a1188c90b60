"""How generated rodents move: bouts of walking, sniffing, turning, rearing and grooming."""

import cmath
import math
from collections.abc import Sequence

import numpy as np

from components.data.synthetic.noise import Rng, random_direction
from components.data.synthetic.rodents.arenas import Arena
from components.data.synthetic.rodents.body import Pose

FPS = 30
WALL_GAP = 0.24  # body lengths from the middle of a trunk to the wall, at least
ANIMAL_GAP = 0.3  # the same to the middle of another trunk
STRIDE = 0.75  # body lengths per cycle of the legs
# Per bout: its share, then the ranges of its seconds, of the speed in body lengths per second, and
# of stretch, rear, bend and head_pitch of `Pose`.
BOUTS = {
    "walk": (0.42, (0.7, 2.5), (0.7, 2.8), (0.92, 1.15), (0, 0), (-0.3, 0.3), (-0.4, 0.1)),
    "sniff": (0.2, (0.4, 1.6), (0, 0.15), (0.7, 1.22), (0, 0.25), (-1, 1), (-0.7, 0.5)),
    "turn": (0.16, (0.3, 0.8), (0.2, 0.6), (0.75, 1), (0, 0.15), (-2.1, 2.1), (-0.6, 0.2)),
    "rear": (0.1, (0.6, 1.6), (0, 0), (0.8, 1.1), (0.6, 1.3), (-0.6, 0.6), (-0.1, 0.9)),
    "groom": (0.12, (0.8, 2.5), (0, 0), (0.55, 0.75), (0, 0.6), (-1.6, 1.6), (-1.1, -0.3)),
}
_SHARES = np.cumsum([share for share, *_ in BOUTS.values()])
_RANGES = np.array([ranges for _, *ranges in BOUTS.values()], float)
# Deviation and seconds of what drifts: the head's yaw and roll, the ears, and four tail angles.
_DRIFT = np.array([0.36, 0.22, 0.35, 0.3, 0.45, 0.55, 0.55])
_DRIFT_KEPT = np.exp(-1 / (FPS * np.array([0.4, 0.6, 1.5, 1.2, 1.2, 1.0, 0.8])))


class _Animal:
    """The state of one animal, which eases towards the aims of its present bout."""

    def __init__(self, rng: Rng, position: complex) -> None:
        self.rng, self.position = rng, position
        self.heading, self.gait = rng.uniform(0, 2 * math.pi, 2).tolist()
        self._begin_bout()
        self.posture = self.aim.copy()  # speed, stretch, rear, bend, head_pitch
        self.drift_aim = _DRIFT * rng.standard_normal(len(_DRIFT))
        self.drift = self.drift_aim.copy()
        self.trail = np.full(4, -0.25 * self.posture[3])  # the tail lags behind a turn

    def _begin_bout(self) -> None:
        bout = np.searchsorted(_SHARES, self.rng.random() * _SHARES[-1])
        values = self.rng.uniform(*_RANGES[bout].T)
        self.frames_left, self.aim = FPS * values[0], values[1:]

    def step(self, arena: Arena, others: Sequence[complex]) -> None:
        """Advance by one frame."""
        self.frames_left -= 1
        if self.frames_left < 0:
            self._begin_bout()
        aim, facing = self.aim.copy(), cmath.exp(1j * self.heading)
        distance, outward = arena.nearest_wall(self.position + 0.6 * facing)
        bearing = cmath.phase(facing / outward)
        if distance > -0.25 and abs(bearing) < 1.5:  # turn to follow the wall
            side = self.posture[3] if abs(self.posture[3]) > 0.8 else bearing
            aim[3] = math.copysign(0.3 + 1.6 * math.cos(bearing), side)
            aim[0] = max(aim[0] * (1 - 0.7 * math.cos(bearing)), 0.4 * (distance > -0.05))
        elif others:  # approach the nearest animal, and pass it closely
            offset = min((other - self.position for other in others), key=abs) / facing
            pull = 0.4 if abs(offset) > 0.9 else -0.9 * (offset.real > 0)
            aim[3] += math.copysign(1, offset.imag) * pull * min(aim[0], 1)
        self.posture += 0.16 * (aim - self.posture)
        shocks = np.sqrt(1 - _DRIFT_KEPT**2) * _DRIFT * self.rng.standard_normal(len(_DRIFT))
        self.drift_aim = _DRIFT_KEPT * self.drift_aim + shocks
        self.drift += 0.25 * (self.drift_aim - self.drift)

        way = self.posture[0] / FPS
        turn = self.posture[3] * min(3.5 * way, 0.06 + way)
        self.heading += turn
        self.gait += 2 * math.pi * way / STRIDE
        self.trail -= turn * np.array([0.3, 0.7, 0.9, 1])
        self.trail *= 1 - (0.02 + way * np.array([5, 3, 2, 1.5]))
        self.position += way * facing
        for other in others:
            if 0 < (gap := abs(self.position - other)) < ANIMAL_GAP:
                self.position += 0.5 * (ANIMAL_GAP / gap - 1) * (self.position - other)
        self.position = _confine(arena, self.position)
        self.curl_tail(arena, 0.12)

    def curl_tail(self, arena: Arena, angle: float) -> None:
        """Bend the tail by at most an angle, if it would otherwise reach far up a wall."""
        pose = self.pose
        backwards = -cmath.exp(1j * (pose.heading - pose.bend / 2))
        tail = backwards * cmath.exp(1j * pose.tail[2])
        distance, outward = arena.nearest_wall(pose.position + 0.35 * backwards + 0.8 * tail)
        if distance > 0.1:
            away = math.copysign(min(distance - 0.1, angle), cmath.phase(tail / outward))
            self.trail += away * np.array([0.5, 1, 1.2, 1.2])

    @property
    def pose(self) -> Pose:
        """The present pose."""
        speed, stretch, rear, bend, pitch = self.posture.tolist()
        yaw, roll, fold = self.drift[:3].tolist()
        calm = 1 / (1 + 0.5 * speed)  # a running animal holds its head and tail straighter
        a, b, c, d = (self.trail + calm * np.cumsum(self.drift[3:]) * 1.3).tolist()
        return Pose(
            position=self.position,
            heading=self.heading,
            bend=bend,
            stretch=stretch,
            rear=rear,
            head_yaw=0.2 * bend + calm * yaw,
            head_pitch=pitch,
            head_roll=calm * roll,
            ear_fold=min(max(0.4 + fold, 0), 1),
            gait=self.gait,
            stride=min(0.35 + 0.5 * speed, 1),
            tail=(a, b, c, d),
        )


def _confine(arena: Arena, position: complex) -> complex:
    for _ in range(2):  # a corner has two walls
        distance, outward = arena.nearest_wall(position)
        if distance <= -WALL_GAP:
            break
        position -= (distance + WALL_GAP) * outward
    return position


def simulate(rng: Rng, arena: Arena, count: int, frames: int) -> list[list[Pose]]:
    """Return the poses of `count` animals in each frame; most begin near another one."""
    animals: list[_Animal] = []
    for _ in range(count):
        for _ in range(20):
            x, y = rng.uniform(-1, 1, 2).tolist()
            position = arena.turn * complex(x * arena.half_width, y * arena.half_height)
            if animals and rng.random() < 0.75:
                neighbour = animals[rng.integers(len(animals))].position
                position = neighbour + rng.uniform(ANIMAL_GAP, 1.1) * random_direction(rng)
            position = _confine(arena, position)
            if all(abs(position - other.position) >= ANIMAL_GAP for other in animals):
                break
        animal = _Animal(rng, position)
        distance, outward = arena.nearest_wall(position)
        if distance > -0.4 and rng.random() < 0.8:  # rodents run along walls
            animal.heading = cmath.phase(outward) + rng.choice((-1, 1)) * rng.uniform(1, 1.9)
        if distance > -1.1:
            animal.curl_tail(arena, 0.8)
        animals.append(animal)
    poses = [[animal.pose for animal in animals]]
    for _ in range(frames - 1):
        for animal in animals:
            animal.step(arena, [other.position for other in animals if other is not animal])
        poses.append([animal.pose for animal in animals])
    return poses
