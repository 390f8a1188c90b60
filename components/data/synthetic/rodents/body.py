"""The anatomy of a rodent: from a few angles to a chain of spheres, ears, paws and a tail.

Positions on the floor are complex numbers x + iy with y downwards, as in an image, so the left of
an animal that heads along h is -ih. Lengths are in body lengths: from the snout to the base of the
tail of a walking animal.
"""

import cmath
import math
from typing import NamedTuple

import numpy as np

from components.data.synthetic.noise import Rng
from registry.type_aliases import Array

KEYPOINT_NAMES = (
    *("snout", "left_ear", "right_ear", "neck", "trunk", "tail_base"),
    *("tail_1", "tail_2", "tail_3", "tail_tip"),
)
EDGES = ((0, 1), (0, 2), (1, 3), (2, 3), (3, 4), (4, 5), (5, 6), (6, 7), (7, 8), (8, 9))
TAIL_SEGMENTS = 16
# Some labs label an ear's centre and others its front edge, so its keypoint lies between them.
EAR_POINT_AHEAD = 0.02

# Spheres of the trunk by their distance from the base of the tail, and of the head from the neck.
_TRUNK_AT = np.arange(15) * 0.047 + 0.042
_TRUNK_RADII = np.interp(
    _TRUNK_AT,
    (0.04, 0.1, 0.2, 0.3, 0.42, 0.55, 0.63, 0.7),
    (0.04, 0.095, 0.16, 0.182, 0.176, 0.15, 0.132, 0.112),
)
_HEAD_AT = np.array([0.05, 0.09, 0.13, 0.165, 0.2, 0.228, 0.255, 0.278])
_HEAD_RADII = np.array([0.108, 0.104, 0.094, 0.08, 0.064, 0.05, 0.036, 0.023])
_HIP, _MIDDLE, _SHOULDER = 4, 7, 12  # spheres of the trunk
_LIMBS = np.array([_HIP, _HIP, _SHOULDER, _SHOULDER])
_LIMB_SIDES = np.array([1, -1, 1, -1])  # left is 1
_LIMB_PHASES = np.array([0, np.pi, np.pi, 0])  # a trot
_ALONG_TAIL = (np.arange(TAIL_SEGMENTS) + 0.5) / TAIL_SEGMENTS
_RIM = np.arange(14) * (2 * np.pi / 14)


class Build(NamedTuple):
    """The proportions of one animal; all but the radii and the tail's length are factors near 1."""

    size: float
    girth: float
    shoulders: float
    head_length: float
    head_width: float
    ear_radius: float
    ear_spread: float  # radians from the top of the head
    tail_length: float
    tail_radius: float
    leg_spread: float


class Pose(NamedTuple):
    """The posture of one animal at one moment; angles are in radians, clockwise in the image."""

    position: complex  # of the middle of the trunk
    heading: float
    bend: float  # of the spine, from the rump to the neck
    stretch: float  # 0.55 is hunched, 1.2 stretched
    rear: float  # elevation of the chest
    head_yaw: float
    head_pitch: float  # upwards
    head_roll: float
    ear_fold: float  # 0 upright, 1 laid back
    gait: float  # phase of the steps
    stride: float  # 0 at rest, 1 in a run
    tail: tuple[float, float, float, float]  # its direction at four places, relative to the rump


class Body(NamedTuple):
    """A posed animal as the camera sees it, in pixels; S spheres make up its trunk and head."""

    length: float
    centers: Array  # (S,) complex
    heights: Array  # (S,)
    radii: Array  # (S,)
    forward: Array  # (S,) complex, of length 1
    coat_at: Array  # (S,) complex: the place in the coat, along the body + i * to its right
    ears: Array  # (2, n) complex outlines
    eyes: Array  # (2,) complex
    crown: complex  # the top of the head
    paws: Array  # (4, 3) complex: hip or shoulder, heel and toes
    tail: Array  # (TAIL_SEGMENTS + 1,) complex
    tail_radii: Array
    keypoints: Array  # (J,) complex
    face_heights: Array  # (5,) of the snout, the ears and the eyes


def random_build(rng: Rng, is_rat: bool) -> Build:
    """Return the proportions of a mouse, or of a rat: smaller ears and head, a thicker tail."""
    mouse = ((0.88, 0.85, 0.85, 0.9, 0.88, 0.048, 0.75, 0.7, 0.013, 0.8),
             (1.12, 1.28, 1.18, 1.08, 1.22, 0.075, 1.15, 1.05, 0.026, 1.15))  # fmt: skip
    rat = ((0.88, 0.78, 0.9, 0.78, 0.78, 0.032, 0.85, 0.7, 0.02, 0.75),
           (1.12, 1.12, 1.15, 0.98, 1.02, 0.048, 1.2, 0.98, 0.032, 1.05))  # fmt: skip
    return Build(*rng.uniform(*(rat if is_rat else mouse)).tolist())


def pose_body(build: Build, pose: Pose, unit: float, lean: complex, origin: complex = 0j) -> Body:
    """Return the animal in an image.

    Args:
        build, pose: the animal.
        unit: pixels per body length.
        lean: by how much a point is displaced per unit of its height, if the view is oblique.
        origin: the pixel of the arena at which the image begins.
    """
    along = np.arange(len(_TRUNK_AT)) / (len(_TRUNK_AT) - 1)
    radii = _TRUNK_RADII * (1 + (build.girth * pose.stretch**-0.35 - 1) * (1 - 0.6 * along**2))
    radii *= 1 + (build.shoulders - 1) * along
    forward = np.exp(1j * (pose.heading + pose.bend * (along - 0.5)))
    pitch = pose.rear * np.clip(3 * along - 0.5, 0, 1)
    step = 0.047 * pose.stretch
    centers = np.cumsum(step * np.cos(pitch) * forward)
    centers -= centers[_MIDDLE]
    heights = radii + np.cumsum(step * np.sin(pitch))

    # The head is rigid. Each of its axes is a direction on the floor and a rise.
    facing = forward[-1] * cmath.exp(1j * pose.head_yaw)
    cos, sin = math.cos(pose.head_pitch), math.sin(pose.head_pitch)
    ahead, level_up = np.array([facing * cos, sin]), np.array([-facing * sin, cos])
    level_left = np.array([-1j * facing, 0])
    cos, sin = math.cos(pose.head_roll), math.sin(pose.head_roll)
    left, up = cos * level_left + sin * level_up, cos * level_up - sin * level_left
    neck = np.array([centers[-1], heights[-1] + 0.02])
    head = neck + (_HEAD_AT * build.head_length)[:, None] * ahead
    sides, width = np.array([[1], [-1]]), build.head_width
    snout = neck + (0.278 * build.head_length + 0.012) * ahead
    eyes = neck + 0.175 * build.head_length * ahead + width * (0.052 * sides * left + 0.05 * up)
    outward = math.sin(build.ear_spread) * sides * left + math.cos(build.ear_spread) * up
    ears = neck + (0.075 * build.head_length - 0.03 * pose.ear_fold) * ahead
    ears = ears + (0.098 * width + build.ear_radius * (0.6 - 0.5 * pose.ear_fold)) * outward
    # an ear is a disc that opens forwards and outwards, and turns to the side when it is laid back
    turn = 0.55 + 0.8 * pose.ear_fold
    around = math.cos(build.ear_spread) * sides * left - math.sin(build.ear_spread) * up
    across = math.cos(turn) * around - math.sin(turn) * ahead
    rims = ears[:, None] + build.ear_radius * (
        np.cos(_RIM)[:, None] * (outward - 0.3 * pose.ear_fold * ahead)[:, None]
        + 0.9 * np.sin(_RIM)[:, None] * across[:, None]
    )

    swing = pose.stride * np.sin(pose.gait + _LIMB_PHASES)
    is_hind, limb_radii = _LIMBS == _HIP, radii[_LIMBS]
    sideways = -1j * _LIMB_SIDES * limb_radii
    limbs = centers[_LIMBS] + forward[_LIMBS] * (0.42 * sideways + 0.035 * swing)
    limb_heights = heights[_LIMBS] - 0.3 * limb_radii
    heels = 0.68 * build.leg_spread * sideways + 0.11 * swing + 0.03 * pose.rear * ~is_hind
    toes = heels + np.where(is_hind, 0.1, 0.06) * np.exp(-0.55j * _LIMB_SIDES)
    paws = centers[_LIMBS, None] + forward[_LIMBS, None] * np.stack((0 * heels, heels, toes), 1)
    paws += lean * (heights[_LIMBS] - limb_radii)[:, None]

    def project(points: Array) -> Array:
        return points[..., 0] + lean * points[..., 1].real

    trunk = centers + lean * heights
    # the tail begins where it leaves the outline, which a hunched rump moves backwards
    offsets = (trunk[:_MIDDLE] - trunk[0]) / -forward[0]
    reach = radii[:_MIDDLE] ** 2 - offsets.imag**2
    exit_at = (offsets.real + np.sqrt(np.abs(reach)))[reach > 0].max()
    angles = np.interp(_ALONG_TAIL, (0, 0.15, 0.4, 0.7, 1), (0, *pose.tail))
    angles[1:-1] = (angles[:-2] + angles[1:-1] + angles[2:]) / 3
    steps = np.exp(1j * angles) * (build.tail_length / TAIL_SEGMENTS)
    tail = trunk[0] - forward[0] * np.cumsum(np.concatenate(([exit_at - 0.012], steps)))
    taper = 1 - 0.72 * np.arange(TAIL_SEGMENTS + 1) / TAIL_SEGMENTS

    scale, shift = unit * build.size, unit * pose.position - origin
    all_heights = np.concatenate((heights, head[:, 1].real, limb_heights))
    all_radii = np.concatenate((radii, _HEAD_RADII * width, 0.66 * limb_radii))
    all_radii *= 1 + 0.25 * np.maximum(all_heights - 0.2, 0)  # nearer to the camera
    face = np.concatenate((snout[None], ears + EAR_POINT_AHEAD * ahead, eyes))
    keypoints = (project(face[:3]), trunk[[-1, _MIDDLE]], tail[:: TAIL_SEGMENTS // 4])
    limbs_at = _TRUNK_AT[_LIMBS] + 0.42 * sideways
    return Body(
        length=scale,
        centers=shift + scale * np.concatenate((trunk, project(head), limbs + lean * limb_heights)),
        heights=scale * all_heights,
        radii=scale * all_radii,
        forward=np.concatenate((forward, np.full(len(head), facing), forward[_LIMBS])),
        coat_at=np.concatenate((_TRUNK_AT, _TRUNK_AT[-1] + _HEAD_AT, limbs_at)),
        ears=shift + scale * project(rims),
        eyes=shift + scale * project(eyes),
        crown=shift + scale * complex(project(neck + 0.11 * ahead + 0.12 * up)),
        paws=shift + scale * paws,
        tail=shift + scale * tail,
        tail_radii=scale * build.tail_radius * taper,
        keypoints=shift + scale * np.concatenate(keypoints),
        face_heights=scale * face[:, 1].real,
    )
