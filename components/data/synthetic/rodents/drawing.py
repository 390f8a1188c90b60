"""Draw a posed rodent as a sprite, and lay sprites, shadows and reflections on an image."""

import math
from typing import NamedTuple

import cv2
import numpy as np

from components.data.media.resize import overlap_slices
from components.data.synthetic.noise import to_fixed_point
from components.data.synthetic.rodents.body import TAIL_SEGMENTS, Body
from components.data.synthetic.rodents.coats import FUR_ORIGIN, TEXELS, Coat
from registry.type_aliases import Array

SURFACE_SAMPLES = 44  # per body length; the surface is smooth, so it is interpolated between them
BLEND_HEIGHT = 0.018  # body lengths over which neighbouring spheres merge
_CIRCLE = np.exp(2j * np.pi * np.arange(10) / 10)
_SQUARE = np.array([[1, 1], [1, -1], [-1, -1], [-1, 1]])


class Light(NamedTuple):
    """The lamp of an arena."""

    direction: complex  # towards it, per unit of height
    contrast: float  # 0 for flat silhouettes, as with light from below
    shadow: float  # its darkness, 0 to 1
    softness: float  # of the shadow, in body lengths


class Sprite(NamedTuple):
    """An image (h, w, 4) float32 whose colours are multiplied by its opacity, and its place."""

    pixels: Array
    left: int
    top: int


class Canvas:
    """A sprite around some points, on which flat shapes are drawn enlarged, for smooth edges."""

    def __init__(self, points: Array, margin: float, zoom: int) -> None:
        self.left, self.top, width, height = _bounds(points, margin)
        self._zoom, self._size = zoom, (width, height)
        self._pixels = np.zeros((height * zoom, width * zoom, 4), np.uint8)

    def fill(self, outlines: Array, colours: Array, opacity: float | Array = 1.0) -> None:
        """Fill convex outlines (n, corners) with colours (n, 3) or (3,)."""
        rgba = np.ones((len(outlines), 4))
        rgba[:, :3] = np.minimum(colours, 1)
        rgba *= 255 * np.reshape(opacity, (-1, 1))
        enlarged = (outlines - complex(self.left - 0.5, self.top - 0.5)) * self._zoom - (0.5 + 0.5j)
        for corners, colour in zip(to_fixed_point(enlarged), rgba.tolist()):
            cv2.fillConvexPoly(self._pixels, corners, colour, shift=4)

    def stroke(
        self, line: Array, radii: Array | float, colours: Array, opacity: float | Array = 1.0
    ) -> None:
        """Draw a line through points (n,), with radii at these and colours between them."""
        tangent = np.concatenate(
            (line[1:2] - line[:1], line[2:] - line[:-2], line[-1:] - line[-2:-1])
        )
        # OpenCV fills the pixels on an outline too
        normal = 1j * np.exp(1j * np.angle(tangent)) * np.maximum(radii - 0.5 / self._zoom, 0)
        left, right = line - normal, line + normal
        self.fill(np.stack((left[:-1], left[1:], right[1:], right[:-1]), 1), colours, opacity)

    def finish(self) -> Sprite:
        """Return what was drawn."""
        pixels = cv2.resize(self._pixels, self._size, interpolation=cv2.INTER_AREA)
        return Sprite(pixels * np.float32(1 / 255), self.left, self.top)


def _bounds(points: Array, margin: float) -> tuple[int, int, int, int]:
    """Return left, top, width and height of the pixels around complex points."""
    left, top = math.floor(points.real.min() - margin), math.floor(points.imag.min() - margin)
    right, bottom = math.ceil(points.real.max() + margin), math.ceil(points.imag.max() + margin)
    return left, top, right - left + 1, bottom - top + 1


def draw_animal(body: Body, coat: Coat, light: Light) -> tuple[Sprite, Array]:
    """Return an animal, and for each keypoint (J,) whether its own body leaves it in view."""
    length = body.length
    zoom = 4 if length < 40 else 2
    extent = np.concatenate([body.centers + body.radii * side for side in (1, -1, 1j, -1j)])
    upper = np.concatenate((extent, body.ears.ravel(), body.crown + 0.12 * length * _CIRCLE))
    below = Canvas(np.concatenate((upper, body.tail, body.paws.ravel())), 0.04 * length + 1, zoom)
    hip, heel, toes = body.paws.T
    leg_colour = coat.fur[24, 32, :3] * (1 - 0.5 * light.contrast)
    leg = 0.03j * length * np.exp(1j * np.angle(heel - hip))
    below.fill(np.stack((hip + 2 * leg, heel + leg, heel - leg, hip - 2 * leg), 1), leg_colour)
    ovals = _CIRCLE.real * 0.6 + _CIRCLE.imag * 0.22j
    below.fill((heel + toes)[:, None] / 2 + (toes - heel)[:, None] * ovals, coat.paws)
    along = (np.arange(TAIL_SEGMENTS) / (TAIL_SEGMENTS - 1))[:, None]
    colours = coat.tail[0] + along * (coat.tail[1] - coat.tail[0])
    colours[0] = (colours[0] + leg_colour) / 2
    colours[list(coat.tail_marks)] *= 0.25
    opacity = 1 + (coat.tail_opacity - 1) * along
    below.stroke(body.tail, body.tail_radii, colours * (1 - 0.35 * light.contrast), opacity)
    ridge = body.tail + 0.4 * light.direction * body.tail_radii
    if length >= 40:
        below.stroke(ridge, 0.45 * body.tail_radii, colours, opacity)

    # how far the surface lies above the snout, the ears and the eyes
    face = np.concatenate((body.keypoints[:3], body.eyes))
    inside = body.radii**2 - np.abs(face[:, None] - body.centers) ** 2
    surface = np.where(inside > 0, body.heights + np.sqrt(np.abs(inside)), -np.inf).max(axis=1)
    in_view = surface - body.face_heights < length * np.array([0.12, 0.06, 0.06, 0.035, 0.035])
    above = Canvas(upper, 1, zoom)
    above.fill(body.eyes[in_view[3:], None] + 0.013 * length * _CIRCLE, coat.eyes)
    if in_view[0]:
        above.fill(body.keypoints[:1, None] + 0.012 * length * _CIRCLE, coat.nose, 0.8)
    for rim, center, is_in_view in zip(body.ears, body.ears.mean(axis=1), in_view[1:3]):
        hollow = center + 0.62 * (rim - center) + 0.12 * (body.crown - center)
        colours = np.stack((coat.ears, coat.ear_hollows))
        (above if is_in_view else below).fill(np.stack((rim, hollow)), colours)
    if coat.headstage is not None:
        size = coat.headstage_size
        facing = length * np.exp(1j * np.angle(body.keypoints[0] - body.keypoints[3]))
        above.fill(body.crown + 0.055 * length * _CIRCLE[None], coat.headstage[0])
        box = facing * (_SQUARE @ np.array([size.real, 1j * size.imag]))
        above.fill(body.crown + np.stack((box, 0.5 * box)), coat.headstage[1] * [[1], [0.6]])

    sprite = below.finish()
    for layer in (_draw_fur(body, coat, light, extent), above.finish()):
        paste(
            sprite.pixels, layer._replace(left=layer.left - sprite.left, top=layer.top - sprite.top)
        )
    tail_in_view = (np.abs(body.keypoints[6:, None] - body.centers) > body.radii).all(axis=1)
    return sprite, np.concatenate((in_view[:3], [True] * 3, tail_in_view))


def _draw_fur(body: Body, coat: Coat, light: Light, extent: Array) -> Sprite:
    """Return the trunk and the head: the shaded, furry surface of the body's spheres."""
    left, top, width, height = _bounds(extent, 0.02 * body.length + 1)
    reduction = max(body.length / SURFACE_SAMPLES, 1)
    columns, rows = math.ceil(width / reduction), math.ceil(height / reduction)
    # in body lengths, from the corner of the sprite
    x = ((np.arange(columns, dtype=np.float32) + 0.5) * (width / columns) - 0.5) / body.length
    y = ((np.arange(rows, dtype=np.float32) + 0.5) * (height / rows) - 0.5) / body.length
    centers = ((body.centers - complex(left, top)) / body.length).astype(np.complex64)
    radii, heights = (
        (each / body.length).astype(np.float32)[:, None, None]
        for each in (body.radii, body.heights)
    )
    stacked = centers[:, None, None]
    squared = (x - stacked.real) ** 2 + (y[:, None] - stacked.imag) ** 2
    depth = radii - np.sqrt(squared)
    surface = heights + np.sqrt(np.maximum(radii**2 - squared, 0)) + 12 * np.minimum(depth, 0)
    weights = np.exp(np.maximum((surface - surface.max(axis=0)) * (1 / BLEND_HEIGHT), -20))

    # On one sphere, the normal and the place in the coat are linear in the position z.
    slope, turn = 1 / radii.ravel(), body.forward.conj()
    terms = np.stack((slope, -slope * centers, turn, body.coat_at - turn * centers), 1)
    flat = weights.reshape(len(centers), -1)
    mixed = (flat.T @ terms.astype(np.complex64).view(np.float32)) / flat.sum(axis=0)[:, None]
    a, b, c, d = mixed.view(np.complex64).reshape(rows, columns, 4).transpose(2, 0, 1)
    z = x + 1j * y[:, None]
    normal, place = a * z + b, (c * z + d + FUR_ORIGIN) * TEXELS
    upward = np.sqrt(np.maximum(1 - normal.real**2 - normal.imag**2, 0.02))
    lit = (normal * light.direction.conjugate()).real + upward
    lit = np.clip(lit / math.hypot(1, abs(light.direction)), 0, 1)
    fields = [place.real, place.imag, depth.max(axis=0), lit]
    u, v, depth, lit = (
        np.asarray(cv2.resize(each.astype(np.float32), (width, height)), np.float32)
        for each in fields
    )

    zoom = math.ceil(body.length / TEXELS)  # so that no texel is larger than a pixel
    fur = cv2.resize(coat.fur, None, fx=zoom, fy=zoom)
    column, row = (
        np.minimum(np.maximum(zoom * each, 0), side - 1).astype(np.intp)
        for each, side in zip((u, v), fur.shape[1::-1])
    )
    *colour, tufts = cv2.split(fur.reshape(-1, 4).take(row * fur.shape[1] + column, axis=0))
    edge = 1 + 0.012 * body.length  # in pixels
    opacity = np.clip((depth + 0.005 * tufts) * (body.length / edge) + 0.5, 0, 1)
    shading = opacity * (1 + light.contrast * (lit - 0.95))
    sheen = opacity * (coat.sheen * light.contrast) * np.square(lit * lit) * (1 + 0.25 * tufts)
    return Sprite(cv2.merge([*(each * shading + sheen for each in colour), opacity]), left, top)


def overlap(image: Array, sprite: Sprite) -> tuple[Array, Array]:
    """Return views of an image and of a sprite where they overlap; they may be empty."""
    height, width = sprite.pixels.shape[:2]
    outer, inner = overlap_slices((sprite.left, sprite.top, width, height), image)
    return image[outer], sprite.pixels[inner]


def paste(image: Array, sprite: Sprite) -> None:
    """Lay a sprite over an image (H, W, 4) float32."""
    region, pixels = overlap(image, sprite)
    if region.size:
        region *= cv2.merge([1 - pixels[..., 3]] * 4)
        region += pixels


def cast_shadow(image: Array, sprite: Sprite, light: Light, length: float) -> None:
    """Darken an image (H, W, 4) where the shadow of an animal of this length falls."""
    reach = max(round(light.softness * length), 1)
    opacity = cv2.copyMakeBorder(sprite.pixels[..., 3], *(2 * reach,) * 4, cv2.BORDER_CONSTANT)
    for _ in range(2):
        opacity = cv2.blur(opacity, (2 * reach + 1,) * 2)
    offset = -0.1 * length * light.direction - 2 * reach * (1 + 1j)
    shadow = Sprite(opacity, sprite.left + round(offset.real), sprite.top + round(offset.imag))
    region, opacity = overlap(image, shadow)
    if region.size:
        region *= cv2.merge([1 - light.shadow * opacity] * 4)


def reflect(image: Array, sprite: Sprite, point: complex, normal: complex, gloss: Array) -> None:
    """Add the mirror image of a sprite in the wall through a point, as strong as gloss (H, W)."""
    height, width = sprite.pixels.shape[:2]
    turn = -normal * normal  # the mirror maps z to turn * conj(z) + shift
    shift = point + turn * (complex(sprite.left, sprite.top) - point).conjugate()
    corners = turn * np.array([0, width, -1j * height, width - 1j * height]) + shift
    left, top, *size = _bounds(corners, 0)
    shift -= complex(left, top)
    matrix = np.array([[turn.real, turn.imag, shift.real], [turn.imag, -turn.real, shift.imag]])
    mirrored = Sprite(cv2.blur(cv2.warpAffine(sprite.pixels, matrix, size), (3, 3)), left, top)
    strength, pixels = overlap(gloss, mirrored)
    if pixels.size:
        pixels *= cv2.merge([strength] * 4)
        paste(image, mirrored)
