"""The surface of one figure, as coloured points that lie closer together than pixels."""

import math
import string
from typing import NamedTuple

import cv2
import numpy as np

from components.data.synthetic.figures.skeleton import LEFT, RIGHT, Layer, Limb, Skeleton
from components.data.synthetic.noise import Rng, random_tint, smooth_noise
from registry.type_aliases import Array

POINTS_PER_PIXEL = 1.5  # along each direction; a turned square grid needs the root of 2
SWATCH_SIZE = 64
FOLD_SIZE = 0.025  # of the figure's size


class Surface(NamedTuple):
    """The points of a limb at rest, relative to the joint with which it turns."""

    joint: int
    points: Array  # (N, 3) float32
    normals: Array  # (N, 3)
    colours: Array  # (N, 4): RGB, and how much the point shines


Figure = list[Surface]  # an individual


class _Garment(NamedTuple):
    patches: dict[int, Array]
    swatches: tuple[Array, Array]  # (S, S, 4) for wide limbs, such as a trunk, and for the others
    thickness: float


def random_proportions(skeleton: Skeleton, rng: Rng) -> Array:
    """Return the joints (J, 3) at rest that :func:`random_figure` draws first."""
    rest = skeleton.rest.copy()
    stretch = _symmetric(skeleton.names, 0.04, rng)
    for joint, parent in enumerate(skeleton.parents[1:], 1):
        rest[joint] = rest[parent] + stretch[joint] * (skeleton.rest[joint] - skeleton.rest[parent])
    return rest


def random_figure(skeleton: Skeleton, scale: float, rng: Rng) -> Figure:
    """Return a figure with proportions, a build and clothes of its own.

    Args:
        skeleton: the species.
        scale: the most pixels per unit of length at which it will be drawn.
        rng: the source of all choices.
    """
    rest = random_proportions(skeleton, rng)
    girths = rng.uniform(0.85, 1.15) * _symmetric([limb.name for limb in skeleton.limbs], 0.04, rng)
    garments, team = [], [_random_colour(rng) for _ in range(3)]
    for layer in skeleton.layers:
        garment = _random_garment(layer, team, rng)
        if rng.random() < layer.probability:
            garments.append(garment)
    widest = max(limb.widths.max() for limb in skeleton.limbs)
    surfaces = []
    for index, (limb, girth) in enumerate(zip(skeleton.limbs, girths)):
        if limb.probability < 1 and rng.random() >= limb.probability:
            continue
        kind = int(limb.widths.max() < 0.7 * widest)
        worn = [
            (g.patches[index], g.swatches[kind], g.thickness)
            for g in garments
            if index in g.patches
        ]
        density = POINTS_PER_PIXEL * scale
        surfaces.append(_tube(limb, rest, girth, worn, density, FOLD_SIZE * skeleton.size, rng))
    return surfaces


def _symmetric(names: list[str] | tuple[str, ...], deviation: float, rng: Rng) -> Array:
    """Return factors around 1, the same for the left and the right one of a name."""
    plain = [name.removeprefix(LEFT).removeprefix(RIGHT) for name in names]
    factors: Array = np.exp(deviation * rng.standard_normal(len(names)))
    return factors[[plain.index(name) for name in plain]]


def _random_colour(rng: Rng) -> Array:
    """Return RGB (3,); half of all cloth is nearly white or nearly black."""
    kind, colour = rng.random(), rng.random(3) ** 1.5
    if kind < 0.5:
        brightness = rng.uniform(0.75, 1) if kind < 0.25 else rng.uniform(0.04, 0.2)
        return brightness * random_tint(rng, 0.04)
    return colour + rng.uniform(0, 0.6) * (colour.mean() - colour)


def _random_garment(layer: Layer, team: list[Array], rng: Rng) -> _Garment:
    if layer.colours is None:  # the garments of one figure often match
        drawn = team[rng.integers(len(team))] if rng.random() < 0.7 else _random_colour(rng)
    else:
        place, steps = rng.uniform(0, len(layer.colours) - 1), range(len(layer.colours))
        drawn = np.array([np.interp(place, steps, channel) for channel in layer.colours.T])
        drawn *= random_tint(rng, 0.03)
    thickness = layer.thickness[0] + np.ptp(layer.thickness) * rng.random() ** 1.5
    shine = rng.uniform(0, 0.08 if thickness else 0.3)
    plain = np.empty((SWATCH_SIZE, SWATCH_SIZE, 4), np.float32)
    plain[:] = (*drawn, shine)
    swatches = plain, plain
    if rng.random() < layer.patterned:
        swatches = _add_pattern(plain, (*team[rng.integers(len(team))].tolist(), shine), rng)
    cut, longer = layer.covers[rng.integers(len(layer.covers))], rng.normal(0, 2 * thickness)
    patches = {}
    for limb, rows in cut.items():
        is_hem = (rows[:, :2] > 0) & (rows[:, :2] < 1)
        patches[limb] = np.hstack((rows[:, :2] + is_hem * (-longer, longer), rows[:, 2:]))
    return _Garment(patches, swatches, thickness)


def _add_pattern(plain: Array, other: tuple[float, ...], rng: Rng) -> tuple[Array, Array]:
    """Return two swatches, whose rows go along a limb and whose columns go around it."""
    swatch, kind, size = plain.copy(), rng.integers(6), SWATCH_SIZE
    steps = np.arange(size)
    if kind == 0:
        swatch[steps // rng.integers(3, 16) % 2 == 0] = other
    elif kind == 1:
        swatch[:, steps // rng.integers(2, 6) % 2 == 0] = other
    elif kind == 2:  # a stripe down each side
        swatch[:, np.abs(steps % (size // 2) - size // 4 + 0.5) < rng.uniform(1, 6)] = other
    elif kind == 3:
        swatch[smooth_noise(rng, swatch.shape, rng.uniform(3, 24)) > rng.uniform(0, 1)] = other
    trunk = swatch.copy()
    if kind == 4:
        swatch[:] = other
    if rng.random() < 0.7:  # small letters on the front, and large ones on the back
        ink = (*_random_colour(rng).tolist(), 0.0)
        for column, count, height in ((size // 2, 5, 0.2), (0, rng.integers(1, 3), 0.6)):
            text = "".join(rng.choice(list(string.digits + string.ascii_uppercase), count))
            sheet = np.zeros((size // 2, size), np.uint8)
            font, height = cv2.FONT_HERSHEY_SIMPLEX, height * rng.uniform(0.6, 1.1)
            (width, _), _ = cv2.getTextSize(text, font, height, 1)
            place = (size - width) // 2, int(rng.integers(12, 22))
            cv2.putText(sheet, text, place, font, height, 255, 1 + (height > 0.45))
            trunk[np.roll(sheet.repeat(2, axis=0), column - size // 2, axis=1) > 127] = ink
    return trunk, swatch


def _tube(
    limb: Limb,
    rest: Array,
    girth: float,
    worn: list[tuple[Array, Array, float]],
    density: float,
    fold_size: float,
    rng: Rng,
) -> Surface:
    """Return the surface of a limb with the patches, swatch and thickness of each layer on it."""
    bone = rest[limb.joints[1]] - rest[limb.joints[0]]
    length = float(np.linalg.norm(bone))
    along, radii, shifts, shares = _profile(limb, length, girth, density)
    padding = max((thickness for _, _, thickness in worn), default=0.0)
    columns = max(math.ceil(2 * math.pi * (radii.max() + padding) * density), 6)
    angles = ((np.arange(columns) + 0.5) * 2 * math.pi / columns - math.pi).astype(np.float32)
    shape = len(along), columns
    colours, lift = np.full((*shape, 4), 0.5, np.float32), np.zeros(shape, np.float32)
    folds = smooth_noise(rng, shape, fold_size * density * rng.uniform(0.5, 2), fold_size * density)
    hems, degrees = shares[:, None] + 0.012 * folds, np.degrees(np.abs(angles))
    for patches, swatch, thickness in worn:
        covered = np.zeros(shape, bool)
        for start, stop, first, last in patches:
            is_inside = ((hems >= start) | (start <= 0)) & ((hems <= stop) | (stop >= 1))
            covered |= is_inside & (degrees >= first) & (degrees <= last)
        np.copyto(colours, cv2.resize(swatch, shape[::-1]), where=covered[..., None])
        np.maximum(lift, thickness, out=lift, where=covered)
    lift[:] = cv2.blur(lift, (3, 3))
    colours[..., :3] *= 1 + (folds * (0.02 + 0.07 * lift / max(padding, 1e-9)))[..., None]
    lift = lift * (1 + 0.3 * folds)

    # the axes of a cross-section: to the side, to the front, and along the limb
    axis = bone / length
    front = np.array([0.0, 0, 1] if abs(axis[2]) < 0.7 else [0.0, 1, 0])
    front -= axis * (front @ axis)
    front /= np.linalg.norm(front)
    frame = np.stack((np.cross(front, axis), front, axis)).astype(np.float32)
    sine, cosine = np.sin(angles), np.cos(angles)
    slope = np.gradient(radii.mean(axis=1)), np.gradient(along)
    outward, backward = (np.array(slope[::-1]) / np.hypot(*slope))[..., None]
    points = (
        (radii[:, :1] + lift * outward) * sine,
        (radii[:, 1:] + lift * outward) * cosine + shifts[:, None],
        along[:, None] - lift * backward,
    )
    steep = [density * 0.5 * change for change in np.gradient(lift)]
    flat = np.arctan2(radii[:, 1].max() * sine, radii[:, 0].max() * cosine) - steep[1].clip(-1, 1)
    normals = outward * np.sin(flat), outward * np.cos(flat), -backward - steep[0].clip(-1, 1)
    return Surface(
        limb.joints[0],
        np.stack(points, axis=-1).reshape(-1, 3) @ frame,
        np.stack(normals, axis=-1).reshape(-1, 3) @ frame,
        colours.reshape(-1, 4),
    )


def _profile(limb: Limb, length: float, girth: float, density: float) -> tuple[Array, ...]:
    """Return rings at even steps along a limb's outline, including its rounded ends.

    Returns:
        Their distances from the first joint (N,), half widths and depths (N, 2), shifts (N,), and
        their places (N,) from 0 to 1, in which the ends count as 0 and 1.
    """
    quarter = np.linspace(0, math.pi / 2, 6, endpoint=False)
    shares: Array = np.concatenate((0 * quarter, np.linspace(0, 1, 17), 0 * quarter + 1))
    widths, depths, shifts = (
        girth * np.interp(shares, np.linspace(0, 1, len(values)), values)
        for values in (limb.widths, limb.depths, limb.shifts)
    )
    radii = np.column_stack((widths, depths)) / 2
    along: Array = length * (limb.span[0] + shares * np.ptp(limb.span))
    for end, sign, angles in ((np.s_[:6], -1, quarter), (np.s_[-6:], 1, quarter[::-1])):
        along[end] += sign * 0.8 * radii[end].min() * np.cos(angles)
        radii[end] *= np.sin(angles)[:, None]
    steps = np.hypot(
        np.diff(along), np.abs(np.diff(radii, axis=0)).max(axis=1) + abs(np.diff(shifts))
    )
    way = np.concatenate(([0], steps.cumsum()))
    rings = np.linspace(0, way[-1], max(math.ceil(1.15 * way[-1] * density), 4))
    distances, width, depth, centres, places = (
        np.interp(rings, way, values).astype(np.float32)
        for values in (along, *radii.T, shifts, shares)
    )
    return distances, np.column_stack((width, depth)), centres, places
