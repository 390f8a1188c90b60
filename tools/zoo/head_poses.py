"""Unpaired poses of faces and cats, placed as the pictures of their data sets place a head.

Points are complex numbers x + iy with y down. Both functions return them in sides of the *head
square*, measured from its middle: FairFace's whole picture, or the square of Oxford's box.
"""

import csv
from pathlib import Path

import numpy as np
from scipy.spatial.transform import Rotation

from registry.type_aliases import Array

# FairFace is aligned by dlib, which puts the corners of the eyes and the base of the nose here.
ALIGNED_POINTS = (36, 39, 42, 45, 33)
ALIGNED_PLACES = np.array([-0.246, -0.104, 0.104, 0.246, 0]) + 1j * np.array(
    [-0.191, -0.181, -0.181, -0.191, 0.085]
)
ALIGNMENT_ERROR = 0.006  # of each of these points
HEAD_TURNS = (20.0, 9.0, 0.0)  # standard deviations of yaw, pitch and roll, in degrees
MEAN_PITCH, MAX_TURN = 2.0, 50.0
CAMERA_DISTANCE = (50.0, 200.0)  # centimetres
# Blend shapes of ICT's model by the start of their names: how often they act, and how much at most.
EXPRESSIONS = {
    ("mouthSmile", "cheekSquint"): (0.6, 1.0),
    ("jawOpen",): (0.35, 0.45),
    ("mouthUpperUp",): (0.4, 0.6),
    ("mouthLowerDown",): (0.4, 0.6),
    ("mouthPucker", "mouthFunnel"): (0.1, 0.4),
    ("eyeBlink",): (0.25, 0.9),
    ("eyeSquint",): (0.3, 0.7),
    ("browDown",): (0.2, 0.6),
    ("browInnerUp", "browOuterUp"): (0.2, 0.6),
}
JAW, BROWS = slice(0, 17), slice(17, 27)
# ICT's vertices lie elsewhere than iBUG's annotators put their points:
BROW_OFFSET = 0.6  # centimetres by which a brow is lower
JAW_TRIM = 0.02  # the share of its length by which the jaw's outline is shorter at each end
LIP_SHIFT = 0.3  # of their distance, by which these points are nearer to the middle of their lip
LIP_POINTS = [50, 52, 56, 58, 61, 63, 65, 67], [51, 51, 57, 57, 62, 62, 66, 66]

CAT_NAMES = (
    *("left_eye", "right_eye", "mouth"),
    *(f"{side}_ear_{number}" for side in ("left", "right") for number in (1, 2, 3)),
)
# AwA has one point at the base of an ear, and CAT two. In eye distances, for the picture's left:
OUTER_CORNER, INNER_CORNER = -0.29 + 0.29j, 0.36 - 0.16j
MOUTH_SHARE = 0.65  # of the way from the nose to the upper jaw
CHIN, CHEEK = 0.4j, -0.7 + 0.2j  # from the mouth and from the left eye; Oxford's box holds them
BOX_ERROR = 0.03
USUAL_CATS = 0.85  # the share of AwA's shapes that is kept; the others are profiles or slips


def draw_face_poses(model_file: Path, count: int, rng: np.random.Generator) -> Array:
    """Return the 68 points (count, 68) of random faces of ICT's model, seen from random sides."""
    model = np.load(model_file)
    names = model["expression_names"]
    amounts = np.zeros((count, len(names)))
    for starts, (share, most) in EXPRESSIONS.items():
        amount = (rng.random((count, 1)) < share) * rng.uniform(0, most, (count, 1))
        amounts[:, [name.startswith(starts) for name in names]] = amount
    identities = rng.normal(size=(count, len(model["identity"])))
    shapes = model["mean"] + np.tensordot(identities, model["identity"], 1)
    shapes += np.tensordot(amounts, model["expression"], 1)
    shapes[:, BROWS, 1] -= BROW_OFFSET
    beside, middle = LIP_POINTS
    shapes[:, beside] += LIP_SHIFT * (shapes[:, middle] - shapes[:, beside])

    angles = rng.normal((0, MEAN_PITCH, 0), HEAD_TURNS, (count, 3)).clip(-MAX_TURN, MAX_TURN)
    shapes[:, JAW] = _find_outline(shapes, np.radians(angles[:, :1]))
    shapes -= shapes[:, [27]]
    turned = shapes @ Rotation.from_euler("yxz", angles, degrees=True).as_matrix().mT
    magnification = 1 / (1 - turned[..., 2] / rng.uniform(*CAMERA_DISTANCE, (count, 1)))
    points = magnification * (turned[..., 0] - 1j * turned[..., 1])
    points[:, JAW] = list(map(_space_evenly, points[:, JAW]))

    own = points[:, ALIGNED_POINTS]
    places = ALIGNED_PLACES + ALIGNMENT_ERROR * _normal(rng, own.shape)
    middle, wanted_middle = own.mean(axis=1, keepdims=True), places.mean(axis=1, keepdims=True)
    own, places = own - middle, places - wanted_middle
    factors = np.vecdot(own, places) / np.vecdot(own, own)
    return np.asarray(factors[:, None] * (points - middle) + wanted_middle)


def _find_outline(shapes: Array, yaw: Array) -> Array:
    """Return the jaw (N, 17, 3) as it is labelled: on the far side, that is the cheek's outline.

    Each cheek is taken for a quarter of an ellipse, from its point of the jaw to the eyes' depth.
    """
    x, y, z = np.moveaxis(shapes[:, JAW], -1, 0)
    depth = np.maximum(shapes[:, [39, 42], 2].mean(axis=1, keepdims=True) - z, 0)
    tangent = np.arctan2(depth * np.abs(np.tan(yaw)), np.abs(x)) * (x * yaw > 0)
    return np.stack((x * np.cos(tangent), y, z + depth * np.sin(tangent)), axis=-1)


def _space_evenly(jaw: Array) -> Array:
    """Return the points (17,) of an outline at equal distances on either side of the chin."""
    lengths = np.cumulative_sum(np.abs(np.diff(jaw)), include_initial=True)
    ends = lengths[-1] * JAW_TRIM, lengths[len(jaw) // 2], lengths[-1] * (1 - JAW_TRIM)
    return np.interp(np.interp(np.linspace(0, 2, len(jaw)), range(3), ends), lengths, jaw)


def read_cat_poses(table: Path, copies: int, rng: np.random.Generator) -> Array:
    """Return the points (N, 9) of `CAT_NAMES` for AwA's heads, each in several boxes."""
    with table.open(encoding="utf-8", newline="") as file:
        rows = [row for row in csv.DictReader(file) if row["upper_jaw_x"]]

    def read(name: str) -> Array:
        return np.array([complex(float(row[f"{name}_x"]), float(row[f"{name}_y"])) for row in rows])

    # AwA names the animal's own sides, and CAT those of the picture.
    left, right = read("right_eye"), read("left_eye")
    unit, nose = right - left, read("nose")
    mouth = nose + MOUTH_SHARE * (read("upper_jaw") - nose)
    left_base, right_base = read("right_earbase"), read("left_earbase")
    columns = (
        *(left, right, mouth),
        *(left_base + unit * OUTER_CORNER, read("right_earend"), left_base + unit * INNER_CORNER),
        right_base - unit * np.conj(INNER_CORNER),
        read("left_earend"),
        right_base - unit * np.conj(OUTER_CORNER),
        *(mouth + unit * CHIN, left + unit * CHEEK, right - unit * np.conj(CHEEK)),
    )
    points = np.column_stack(columns)
    shapes = (points - left[:, None]) / unit[:, None]
    oddness = np.abs(shapes - np.median(shapes, axis=0)).mean(axis=1)
    points = np.repeat(points[oddness < np.quantile(oddness, USUAL_CATS)], copies, axis=0)

    xy = np.stack((points.real, points.imag), axis=-1)
    low, high = xy.min(axis=1, keepdims=True), xy.max(axis=1, keepdims=True)
    boxed = ((xy - (low + high) / 2) / (high - low).max(axis=2, keepdims=True)) @ (1, 1j)
    factors, shifts = BOX_ERROR * _normal(rng, (2, len(boxed), 1))
    return np.asarray(((1 + factors) * boxed + shifts)[:, : len(CAT_NAMES)])


def _normal(rng: np.random.Generator, shape: tuple[int, ...]) -> Array:
    return np.asarray(rng.normal(size=(*shape, 2)) @ (1, 1j))
