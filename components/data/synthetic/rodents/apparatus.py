"""What a lab adds to generated rodents: implants with cables, shelters, and the rig around them.

Positions are complex pixels, and `unit` is the number of pixels per body length.
"""

from collections.abc import Iterator
from typing import NamedTuple

import cv2
import numpy as np

from components.data.synthetic.noise import (
    Rng,
    colourize,
    log_uniform,
    random_direction,
    random_tint,
    smooth_noise,
)
from components.data.synthetic.rodents.body import Build
from components.data.synthetic.rodents.coats import Coat
from components.data.synthetic.rodents.drawing import Canvas, Sprite
from registry.type_aliases import Array

_CIRCLE = np.exp(2j * np.pi * np.arange(20) / 20)
_CORNERS = np.array([1 + 1j, 1 - 1j, -1 - 1j, -1 + 1j])
_SKIN = np.array([1, 0.75, 0.65])
_STEPS = np.arange(29)[:, None] / 28
_BEZIER = np.array([1, 3, 3, 1]) * _STEPS ** np.arange(4) * (1 - _STEPS) ** np.arange(4)[::-1]


class Implant(NamedTuple):
    """A microscope or a drive on the head; lengths are in body lengths."""

    colours: Array  # (4, 3): of the cement, the device, its top and the cable
    base: float  # the radius of the cement
    width: float
    reach: complex  # from the crown to the device's top, ahead + i * to the right
    cable_width: float  # 0 without a cable
    anchor: complex  # where the cable hangs from, relative to the middle of the arena
    slack: complex


def random_implant(rng: Rng) -> Implant:
    """Return an implant that covers from a part of the head to all of it."""
    dark, pale = _colour(rng, 0.03, 0.3), _colour(rng, 0.5, 1)
    colours = [(dark, pale, _colour(rng, 0.05, 0.9))[kind] for kind in rng.integers(3, size=4)]
    return Implant(
        colours=np.stack(colours),
        base=rng.uniform(0.04, 0.085),
        width=rng.uniform(0.04, 0.15),
        reach=complex(rng.normal(0.08, 0.1), rng.normal(0, 0.07)),
        cable_width=log_uniform(rng, 0.008, 0.04) * (rng.random() < 0.88),
        anchor=log_uniform(rng, 0.3, 6) * random_direction(rng),
        slack=rng.uniform(0, 1.2) * random_direction(rng),
    )


def draw_implant(
    implant: Implant, crown: complex, facing: complex, middle: complex, unit: float
) -> Iterator[Sprite]:
    """Yield the device and its cable, on a head that points along `facing`, of length 1."""
    cement, device, lid, cable = implant.colours
    top, half = crown + unit * facing * implant.reach, unit * facing * implant.width / 2
    canvas = Canvas(np.array([crown, top]), 0.15 * unit, 2)
    canvas.fill(crown + unit * implant.base * _CIRCLE[None], cement)
    shaft = np.linspace(crown, top, 7)[:, None] + 0.75 * half * _CORNERS
    canvas.fill(shaft, np.stack((0.6 * device, 0.8 * device, device, lid, device, lid, device)))
    canvas.fill(top + half * np.stack((_CORNERS, 0.5 * _CORNERS + 0.2)), np.stack((device, lid)))
    yield canvas.finish()
    if implant.cable_width:
        anchor, slack = middle + unit * implant.anchor, unit * implant.slack
        line = _BEZIER @ np.array([top, top + facing * slack, (top + anchor) / 2 + slack, anchor])
        yield _stroke(line, unit * implant.cable_width / 2, cable, 0.9)


def vary_build(rng: Rng, build: Build) -> Build:
    """Return a build whose head is as short as a lowered one looks, or as long as a raised one.

    A network then has to see the ears, where it would otherwise guess them from the snout.
    """
    return build._replace(
        head_length=build.head_length * log_uniform(rng, 0.6, 1.5),
        ear_radius=build.ear_radius * rng.uniform(0.9, 1.25),
    )


def vary_coat(rng: Rng, coat: Coat, kind: str) -> Coat:
    """Return a coat without its headstage: ``plain``, ``ruffled``, or as a bare ``silhouette``."""
    coat, fur = coat._replace(headstage=None, cable=None), coat.fur.copy()
    if kind == "ruffled":
        tufts = smooth_noise(rng, fur.shape, rng.uniform(2, 5), rng.uniform(4, 12))
        fur[..., :3] *= np.exp(rng.uniform(0.1, 0.4) * tufts)[..., None]
        fur[..., 3] = rng.uniform(1, 3) * tufts
    elif kind == "silhouette" and coat.brightness < 0.3:  # as a camera exposes for a bright floor
        factor = rng.uniform(0.15, 0.6)
        fur[..., :3] *= factor
        dimmed = {part: factor * getattr(coat, part) for part in ("ears", "ear_hollows", "nose")}
        coat = coat._replace(**dimmed, brightness=factor * coat.brightness, sheen=0.1 * coat.sheen)
    if coat.brightness < 0.3 and rng.random() < 0.65:  # thin ears let the floor's light through
        ears = coat.ears + log_uniform(rng, 0.05, 0.4) * _SKIN ** rng.uniform(0, 1.5)
        coat = coat._replace(ears=ears * rng.uniform(0.5, 1), ear_hollows=ears)
    return coat._replace(fur=fur)


def draw_walls(rng: Rng, image: Array, distance: Array, unit: float) -> None:
    """Add the edges of a clear cage, or a glaring wall in a dark room, to a floor (H, W, 3).

    `distance` (H, W) is that beyond the foot of the wall, in body lengths.
    """
    if rng.random() < 0.2:
        start = rng.uniform(0, 0.5)
        beyond = np.clip((distance - start) * unit / 2, 0, 1)
        room = np.clip((distance - start - rng.uniform(0.2, 0.9)) * rng.uniform(3, 20), 0, 1)
        image *= cv2.merge([(1 + rng.uniform(0, 2) * beyond) * (1 - 0.95 * room)] * 3)
    for _ in range(rng.integers(5)):
        half = max(log_uniform(rng, 0.008, 0.05), 0.5 / unit)
        line = np.clip((half - np.abs(distance - rng.uniform(-0.25, 1.8))) * unit + 0.5, 0, 1)
        line *= np.clip(rng.uniform(0, 1.5) + smooth_noise(rng, line.shape, unit), 0, 1)
        image += colourize(line, np.ones(3)) * (_colour(rng, 0.03, 1) - image)


def draw_things(rng: Rng, size: tuple[int, int], unit: float) -> Iterator[Sprite]:
    """Yield things that lie in an image of this size, many of them as dark and large as a body."""
    for _ in range(min(rng.poisson(0.12 * size[0] * size[1] / unit**2), 6)):
        place, along = _place(rng, size), unit * random_direction(rng)
        colour, kind = _colour(rng, 0.03, 0.3 if rng.random() < 0.6 else 1), rng.integers(6)
        if kind == 0:  # a loose cable
            steps = along * (rng.normal(size=4) + 1j * rng.normal(size=4) + 0.5) * 0.6
            radius = unit * log_uniform(rng, 0.005, 0.04)
            yield _stroke(_BEZIER @ (place + np.cumsum(steps)), radius, colour, 1)
            continue
        if kind == 1:  # the rim of a dish
            ring = place + along * log_uniform(rng, 0.2, 1.5) * np.exp(2j * np.pi * _STEPS[:, 0])
            yield _stroke(ring, unit * rng.uniform(0.005, 0.03), colour, rng.uniform(0.3, 1))
            continue
        # A box or a disc. An oval could not be told from a rodent whose tail is too faint to see.
        outline, least = (_CORNERS, 0.2) if kind < 4 else (_CIRCLE, 0.9)
        outline = outline.real + 1j * log_uniform(rng, least, 1) * outline.imag
        outline *= along * rng.uniform(0.15, 0.6)
        canvas = Canvas(place + outline, 0.3 * unit, 2)
        canvas.fill(place + outline[None], colour)
        for _ in range(rng.integers(4)):  # a lid, a spout, a gleam
            offset = rng.uniform(0, 0.3) * rng.choice(outline)
            shade = colour * log_uniform(rng, 0.5, 4)
            canvas.fill(place + offset + rng.uniform(0.1, 0.8) * outline[None], shade, 1)
        sprite = canvas.finish()
        grain = smooth_noise(rng, sprite.pixels.shape, unit * log_uniform(rng, 0.03, 0.3))
        sprite.pixels[..., :3] *= np.exp(rng.uniform(0, 0.3) * grain)[..., None]
        yield sprite


def draw_covers(rng: Rng, size: tuple[int, int], unit: float) -> Iterator[Sprite]:
    """Yield what is above the animals: tinted shelters that they can be seen through, and bars."""
    area = min(size[0] * size[1] / unit**2, 20)
    for _ in range(rng.poisson(0.025 * area)):
        place, along = _place(rng, size), unit * random_direction(rng) * rng.uniform(0.4, 0.9)
        is_dome = rng.random() < 0.5
        outline = place + along * (_CIRCLE if is_dome else _CORNERS.real + 0.4j * _CORNERS.imag)
        colour = np.array([0.6, 0.08, 0.05]) if rng.random() < 0.5 else _colour(rng, 0.1, 1)
        canvas = Canvas(outline, 0.05 * unit + 1, 2)
        canvas.fill(outline[None], colour, rng.uniform(0.2, 0.55))
        for edge in zip(outline, np.roll(outline, 1)):
            canvas.stroke(np.array(edge), 0.015 * unit, colour * 0.7, 0.85)
        yield canvas.finish()
    for _ in range(rng.poisson(0.025 * area)):
        line = _place(rng, size) + unit * random_direction(rng) * rng.uniform(0.5, 3) * _CORNERS[:2]
        yield _stroke(line, unit * log_uniform(rng, 0.01, 0.05), _colour(rng, 0.03, 1), 1)


def _colour(rng: Rng, low: float, high: float) -> Array:
    return log_uniform(rng, low, high) * random_tint(rng, rng.uniform(0, 0.45) ** 2)


def _place(rng: Rng, size: tuple[int, int]) -> complex:
    return complex(*rng.uniform(0, size))


def _stroke(line: Array, radius: float, colour: Array, opacity: float) -> Sprite:
    canvas = Canvas(line, radius + 1, 2)
    canvas.stroke(line, max(radius, 0.35), colour, opacity)
    return canvas.finish()
