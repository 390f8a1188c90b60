"""The anatomy of a rodent: from a few angles to a chain of spheres, ears, paws and a tail.

Positions on the floor are complex numbers x + iy with y downwards, as in an image, so the left of
an animal that heads along h is -ih. Lengths are in body lengths: from the snout to the base of the
tail of a walking animal.

The colours of a rodent: its fur, its bare skin, and what an experimenter has put on it.
"""

import cmath
import math
from typing import NamedTuple

import cv2
import numpy as np

from components.data.synthetic.noise import Rng, colourize, log_uniform, random_tint, smooth_noise
from registry.type_aliases import Array

COATS = {"black": 0.3, "grey": 0.1, "brown": 0.15, "white": 0.25, "hooded": 0.12, "piebald": 0.08}
# The fur's texture spans -0.1 to 1.1 body lengths from the base of the tail, and 0.3 to each side.
TEXELS, FUR_ORIGIN = 80, 0.1 + 0.3j  # per body length; where the base of the tail lies
_SHAPE = (48, 96)
_ACROSS, _ALONG = (np.indices(_SHAPE, np.float32) / TEXELS) - np.array([[[0.3]], [[0.1]]], "f")
_PINK = np.array([0.86, 0.63, 0.6], np.float32)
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


class Coat(NamedTuple):
    """The look of one animal; colours are RGB in [0, 1]."""

    fur: Array  # (h, w, 4) float32: colour, and the tufts that roughen the outline
    brightness: float  # of the fur, on average
    sheen: float
    ears: Array
    ear_hollows: Array
    nose: Array
    eyes: Array
    paws: Array
    tail: Array  # (2, 3): at its base and its tip
    tail_opacity: float  # at its tip; a thin, pale tail may vanish
    tail_marks: tuple[int, ...]  # segments with a ring of ink
    headstage: Array | None  # (2, 3): the colours of the cement and of the device
    headstage_size: complex  # half its length and width, in body lengths
    cable: Array | None  # its colour
    cable_width: float


def random_coat(rng: Rng, kind: str) -> Coat:
    """Return a coat of a kind in `COATS`."""
    white = rng.uniform(0.72, 0.97) * np.array([1, 0.98, rng.uniform(0.84, 1)], np.float32)
    black = log_uniform(rng, 0.04, 0.26) * np.array([rng.uniform(1, 1.2), 1, 1], np.float32)
    brown = rng.uniform(0.25, 0.68) * np.array([1, 0.77, rng.uniform(0.45, 0.65)], np.float32)
    grey = rng.uniform(0.25, 0.6) * random_tint(rng, 0.03)
    patch = black if rng.random() < 0.7 else brown
    colour = {"black": black, "grey": grey, "brown": brown, "white": white}.get(kind, patch)
    blobs = smooth_noise(rng, _SHAPE, 12)
    # the flanks of many animals are paler than the back
    pale = np.clip(5 * np.abs(_ACROSS) - 0.4, 0, 1) * rng.uniform(-0.15, 0.25)
    if kind == "hooded":  # a dark head and shoulders, and a stripe along the back
        hood = _ALONG - rng.uniform(0.52, 0.7)
        stripe = rng.uniform(-0.02, 0.06) - np.abs(_ACROSS)
        pale = 0.5 - 50 * (np.maximum(hood, stripe) + 0.018 * blobs)
    elif kind == "piebald":
        pale = 4 * (smooth_noise(rng, _SHAPE, rng.uniform(12, 30)) + rng.uniform(-0.5, 0.8))
    elif rng.random() < 0.08:  # a shaved or dyed spot
        spot = np.hypot(_ALONG - rng.uniform(0.15, 0.7), _ACROSS - rng.uniform(-0.08, 0.08))
        pale = 40 * (rng.uniform(0.03, 0.08) - spot + 0.01 * blobs)
        white = black if kind == "white" else _PINK * rng.uniform(0.5, 1)
    pale = np.clip(pale, 0, 1)
    tufts = smooth_noise(rng, _SHAPE, rng.uniform(1, 2), rng.uniform(2.5, 7))
    roughness = rng.uniform(0.015, 0.05) + (1 - pale) * rng.uniform(0, 0.1) * (kind != "white")
    grain = 1 + roughness * (tufts + 0.6 * blobs)
    fur = colourize(grain * (1 - pale), colour) + colourize(grain * pale, white)

    def skin(low: float, high: float) -> Array:
        pinkness = rng.uniform(0.6, 1) if kind == "white" else rng.uniform(low, high) ** 2
        return (colour + pinkness * (_PINK - colour)) * rng.uniform(0.75, 1.1)

    ears, tail = skin(0, 0.8), skin(0.1, 1)
    has_headstage = rng.random() < 0.16
    cement = (_PINK, white, black)[rng.integers(3)]
    device = log_uniform(rng, 0.05, 0.9) * random_tint(rng, 0.35)
    cable = log_uniform(rng, 0.04, 0.9) * random_tint(rng, 0.25)
    return Coat(
        fur=cv2.merge([fur, tufts * rng.uniform(0.2, 1)]),
        brightness=float(fur[16:32, 16:80].mean()),
        sheen=rng.uniform(0.1, 0.5) ** 2,
        ears=ears,
        ear_hollows=ears * rng.uniform(0.55, 1.25 if kind == "white" else 1.9),
        nose=skin(0, 1),
        eyes=np.array([0.45, 0.1, 0.12] if kind == "white" else [0.02] * 3) * rng.uniform(0.4, 1.3),
        paws=skin(0.4, 1),
        tail=np.stack((tail, tail + rng.uniform(0, 0.5) * (_PINK - tail))),
        tail_opacity=min(rng.uniform(0.05, 2), 1),
        tail_marks=tuple(rng.integers(1, 7, rng.integers(1, 4) * (rng.random() < 0.12)).tolist()),
        headstage=np.stack((cement, device)) if has_headstage else None,
        headstage_size=complex(*rng.uniform(0.025, 0.075, 2)),
        cable=cable if has_headstage and rng.random() < 0.7 else None,
        cable_width=rng.uniform(0.008, 0.03),
    )
