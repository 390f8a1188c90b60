"""One generated recording of rodents: an arena, its animals and their motion, and a camera."""

from collections.abc import Collection, Mapping, Sequence
from functools import cached_property

import cv2
import numpy as np

from components.data.synthetic.cameras import random_camera, record
from components.data.synthetic.clips import SceneFrame
from components.data.synthetic.noise import Rng, log_uniform, random_direction, smooth_noise
from components.data.synthetic.rodents import apparatus as rig
from components.data.synthetic.rodents.arenas import FLOORS, draw_arena, random_arena
from components.data.synthetic.rodents.behaviour import simulate
from components.data.synthetic.rodents.body import Body, pose_body, random_build
from components.data.synthetic.rodents.coats import COATS, Coat, random_coat
from components.data.synthetic.rodents.drawing import (
    Canvas,
    Light,
    Sprite,
    cast_shadow,
    draw_animal,
    overlap,
    paste,
    reflect,
)
from registry.type_aliases import Array

CROP_JITTER = 0.035  # deviation of a crop's centre from that of the animal, in sides of the crop
FURS = {"plain": 0.45, "silhouette": 0.3, "ruffled": 0.25}  # in a scene with apparatus
IMPLANT_SHARE = 0.35  # of such scenes
MIN_HALF_ARENA = 0.7  # body lengths


class Scene:
    """A clip that a seed determines. Nothing is drawn until a frame is asked for.

    Args:
        seed: of all random choices.
        size: width and height of the frames.
        frames: their number.
        body_length: range of the animals' length, in pixels.
        animals: the least and the most animals.
        follow: the keypoints of the first animal on which each frame is centred; None for a fixed
            view of the whole arena.
        coat, floor: one of `COATS` and of `FLOORS`; None for any.
        apparatus: add the parts of a rig, shelters, and in some scenes large implants.
    """

    def __init__(
        self,
        seed: Sequence[int],
        size: tuple[int, int],
        frames: int,
        body_length: tuple[float, float],
        animals: tuple[int, int],
        follow: Sequence[int] | None = None,
        coat: str | None = None,
        floor: str | None = None,
        apparatus: bool = False,
    ) -> None:
        self._has_apparatus = apparatus
        self._seed, self._size, self._coat, self._floor = tuple(seed), size, coat, floor
        rng = self._rng(0)
        unit = self._unit = log_uniform(rng, *body_length)
        count = int(rng.integers(animals[0], animals[1] + 1))
        if rng.random() < 0.3:  # most recordings are of few animals
            count = animals[0]
        if follow is None:
            half_sides = np.array(size) / (2 * unit) * rng.uniform(0.72, 1.0)
            turn = complex(np.exp(0.03j * rng.standard_normal()))
        else:
            half_sides, turn = rng.uniform(1.2, 4, 2), random_direction(rng)
        half_width, half_height = np.maximum(half_sides, MIN_HALF_ARENA).tolist()
        self._arena = random_arena(rng, half_width, half_height, turn)
        is_rat = rng.random() < 0.35
        self._builds = [random_build(rng, is_rat) for _ in range(count)]
        if apparatus:
            varied = self._rng(7)
            self._builds = [rig.vary_build(varied, build) for build in self._builds]
        self._order = rng.permutation(count).tolist()  # from the lowest to the topmost
        self._tilt = random_direction(rng) * rng.uniform(0, 0.75) ** 2
        self._perspective = rng.uniform(0, 0.4) / max(half_width, half_height)
        self._camera = random_camera(rng, unit, enlarges=follow is not None)
        self._light = Light(
            direction=random_direction(rng) * rng.uniform(0, 1.1),
            contrast=rng.uniform(0.1, 0.75),
            shadow=max(rng.uniform(-0.15, 0.55), 0),
            softness=log_uniform(rng, 0.015, 0.09),
        )
        self._cable_anchors = [random_direction(rng) for _ in range(count)]
        self._poses = simulate(self._rng(1), self._arena, count, frames)

        # the pixel of the arena at which each frame begins
        centers = np.zeros(frames, complex)
        if follow is not None:
            points = np.stack([self._body(t, 0, 0j).keypoints[list(follow)] for t in range(frames)])
            x, y = (
                (each.min(axis=1) + each.max(axis=1)) / 2 for each in (points.real, points.imag)
            )
            centers = (
                x + 1j * y + CROP_JITTER * min(size) * complex(*rng.normal(size=2).clip(-2, 2))
            )
        self._origins = np.round(centers - complex(*size) / 2)

    def _rng(self, *stream: int) -> Rng:
        return np.random.default_rng((*self._seed, *stream))

    def _body(self, frame: int, animal: int, origin: complex) -> Body:
        pose = self._poses[frame][animal]
        lean = self._tilt + self._perspective * pose.position
        return pose_body(self._builds[animal], pose, self._unit, lean, origin)

    def _bodies(self, frame: int) -> list[Body]:
        origin = complex(self._origins[frame])
        return [self._body(frame, animal, origin) for animal in range(len(self._builds))]

    def points(self, frame: int) -> Array:
        """Return `SceneFrame.xy` without drawing the frame."""
        return _to_xy(self._bodies(frame))

    @property
    def body_lengths(self) -> Array:
        """The length (N,) of each animal when it walks, from snout to tail base, in pixels."""
        return self._unit * np.array([build.size for build in self._builds])

    @cached_property
    def _coats(self) -> list[Coat]:
        rng = self._rng(2)
        usual = _choose(rng, COATS)  # cage mates are mostly of one strain
        kinds = [usual if rng.random() < 0.75 else _choose(rng, COATS) for _ in self._builds]
        coats = [random_coat(rng, self._coat or kind) for kind in kinds]
        if not self._has_apparatus:
            return coats
        if rng.random() < 0.5:  # then nothing but their outlines tells them apart
            coats = coats[:1] * len(coats)
        fur = _choose(rng, FURS)
        return [rig.vary_coat(rng, coat, fur) for coat in coats]

    @cached_property
    def _implants(self) -> dict[int, rig.Implant]:
        rng = self._rng(5)
        is_worn = self._has_apparatus and rng.random() < IMPLANT_SHARE
        wearers = [i for i in range(len(self._builds)) if is_worn and (not i or rng.random() < 0.4)]
        return {index: rig.random_implant(rng) for index in wearers}

    @cached_property
    def _covers(self) -> list[Sprite]:
        size = self._backdrop[1].shape[1::-1]
        return list(rig.draw_covers(self._rng(6), size, self._unit)) if self._has_apparatus else []

    @cached_property
    def _backdrop(self) -> tuple[complex, Array, Array | None, Array]:
        """The part of the arena that any frame shows: its origin, image, gloss and lighting."""
        rng, origins = self._rng(3), self._origins
        corner = complex(origins.real.min(), origins.imag.min())
        width, height = (
            int(np.ptp(a)) + b for a, b in zip((origins.real, origins.imag), self._size)
        )
        x = (np.arange(width, dtype=np.float32) + corner.real) / self._unit
        y = (np.arange(height, dtype=np.float32) + corner.imag) / self._unit
        z = (x + 1j * y[:, None]).astype(np.complex64)
        floor = self._floor or _choose(rng, FLOORS)
        image, gloss = draw_arena(rng, self._arena, floor, self._coats[0].brightness, z, self._unit)
        patches = smooth_noise(rng, z.shape, self._unit * rng.uniform(1.5, 5))
        if rng.random() < 0.12:  # the edge of a shadow
            patches = np.clip(patches * rng.uniform(3, 15), -2, 0.5)
        vignette = rng.uniform(0, 0.35) / max(self._arena.half_width, self._arena.half_height) ** 2
        falloff = 1 + vignette * (x**2 + y[:, None] ** 2)
        lighting = np.exp(rng.uniform(0, 0.17) * patches) / falloff
        # cameras expose a dark scene for longer
        brightest = max(float(image[::4, ::4].mean()), self._coats[0].brightness)
        lighting *= max(rng.uniform(0.3, 0.75) / (brightest * float(lighting.mean())), 1)
        if self._has_apparatus:
            rig.draw_walls(rng, image, self._arena.distance(z), self._unit)
        image = cv2.cvtColor(image, cv2.COLOR_RGB2RGBA)
        if self._has_apparatus:
            for thing in rig.draw_things(rng, (width, height), self._unit):
                paste(image, thing)
        return corner, image, gloss, lighting

    def render(self, frame: int, absent: Collection[int] = ()) -> SceneFrame:
        """Draw a frame without the `absent` animals, whose keypoints are NaN."""
        (width, height), origin = self._size, complex(self._origins[frame])
        corner, backdrop, gloss, lighting = self._backdrop
        left, top = int((origin - corner).real), int((origin - corner).imag)
        window = np.s_[top : top + height, left : left + width]
        image, identities = backdrop[window].copy(), np.zeros((height, width), np.uint8)
        bodies = self._bodies(frame)
        xy = _to_xy(bodies)
        visible = np.asarray(((xy >= -0.5) & (xy < (width - 0.5, height - 0.5))).all(axis=2))
        visible[list(absent)] = False
        sprites = {}
        for index in (index for index in self._order if index not in absent):
            body, pose = bodies[index], self._poses[frame][index]
            offset = body.keypoints - complex(width, height) / 2
            gaps = np.maximum(np.abs(offset.real) - width / 2, np.abs(offset.imag) - height / 2)
            if gaps.min() > 0.5 * body.length:
                continue
            sprites[index], in_view = draw_animal(body, self._coats[index], self._light)
            visible[index] &= in_view
            distance, outward = self._arena.nearest_wall(pose.position)
            if gloss is not None and distance > -1.2:
                foot = (pose.position - distance * outward) * self._unit - origin
                reflect(image, sprites[index], foot, outward, gloss[window])
        columns, rows = np.rint(xy).clip(0, (width - 1, height - 1)).astype(int).transpose(2, 0, 1)
        for index, sprite in sprites.items():
            if self._light.shadow:
                cast_shadow(image, sprite, self._light, bodies[index].length)
            paste(image, sprite)
            region, pixels = overlap(identities, sprite)
            region[pixels[..., 3] > 0.4] = index + 1
        for position, index in enumerate(self._order):
            covering = np.array(self._order[position + 1 :]) + 1
            topmost = identities[rows[index], columns[index], None]
            visible[index] &= (topmost != covering).all(axis=1)
        for index in sprites:
            if (colour := self._coats[index].cable) is not None:
                paste(image, self._draw_cable(frame, index, bodies[index], colour))
        for cover in self._covers:
            paste(image, cover._replace(left=cover.left - left, top=cover.top - top))
        for index in sorted(sprites.keys() & self._implants.keys()):
            body = bodies[index]
            facing = complex(np.exp(1j * np.angle(body.keypoints[0] - body.keypoints[3])))
            implant = self._implants[index]
            for sprite in rig.draw_implant(implant, body.crown, facing, -origin, body.length):
                paste(image, sprite)
        xy[list(absent)] = np.nan
        image *= cv2.merge([lighting[window]] * 4)
        return SceneFrame(record(self._camera, image, self._rng(4, frame)), identities, xy, visible)

    def _draw_cable(self, frame: int, index: int, body: Body, colour: Array) -> Sprite:
        """Return a cable that rises from the headstage in an arc, and leaves the image."""
        width, height = self._size
        direction, pose = self._cable_anchors[index], self._poses[frame][index]
        t = np.arange(25) / 24
        slack = 0.5 * body.length * np.exp(1j * pose.heading) * (1 - np.exp(-8 * t))
        line = body.crown + slack + direction * np.hypot(width, height) * t**2
        # only as far as the first point beyond the image
        is_beyond = np.abs(line.real / width - 0.5) > 0.5
        is_beyond |= np.abs(line.imag / height - 0.5) > 0.5
        line = line[: max(len(line) - int((~is_beyond[::-1]).argmax()) + 1, 3)]
        radius = self._coats[index].cable_width * body.length / 2
        canvas = Canvas(line, radius + 1, 2)
        canvas.stroke(line, radius, colour, 0.9)
        return canvas.finish()


def _choose(rng: Rng, shares: Mapping[str, float]) -> str:
    bounds = np.cumsum(list(shares.values()))
    return list(shares)[np.searchsorted(bounds, rng.random() * bounds[-1])]


def _to_xy(bodies: Sequence[Body]) -> Array:
    points = np.stack([body.keypoints for body in bodies])
    return np.stack((points.real, points.imag), axis=2).astype(np.float32)
