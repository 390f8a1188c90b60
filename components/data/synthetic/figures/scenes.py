"""A clip of figures: who is in it, how they move, and the camera that sees them."""

import math
from collections.abc import Callable
from dataclasses import dataclass
from functools import cached_property
from typing import NamedTuple

import cv2
import numpy as np
from scipy.spatial.transform import Rotation

from components.data.synthetic.cameras import Camera, record
from components.data.synthetic.clips import SceneFrame
from components.data.synthetic.figures.drawing import Placed, random_light, rasterize, shade
from components.data.synthetic.figures.posing import forward_kinematics, interpolate, random_pose
from components.data.synthetic.figures.skeleton import Skeleton
from components.data.synthetic.figures.surfaces import Figure, random_figure, random_proportions
from components.data.synthetic.noise import Rng, log_uniform, random_tint, smooth_noise
from registry.type_aliases import Array

FRAMES_PER_POSE = 20  # in a clip, a figure moves from one drawn pose to the next
USUAL_VIEW_SHARE = (
    0.55  # of the figures are seen from about `azimuth`, and the others from any side
)
TUMBLING_SHARE = 0.08  # of the figures are at any angle, also upside down
STUDIO_ANGLES = (10, 4, 2)  # standard deviations of yaw, pitch and roll, in degrees
THING_SHARE, PADDED_SHARE = 0.35, 0.4  # of the scenes have a thing; of the crops have padding
PHOTO_SHARE = 0.6  # of the backdrops, if there are photographs


@dataclass(frozen=True)
class Setting:
    """What all scenes of a dataset share; ``datasets/figures`` describes the fields."""

    skeleton: Skeleton
    recorded: Array | None  # (N, J, 3), from `retarget`
    photo: Callable[[Rng], Array] | None
    size: tuple[int, int]
    frames: int
    is_crop: bool
    figure_size: tuple[float, float]
    figures: tuple[int, int]
    azimuth: float
    lying: float = 0.0
    is_studio: bool = False
    framed: tuple[int, ...] = ()  # joints; none for the keypoints
    plain: float = 0.0


class _Actor(NamedTuple):
    poses: list[Array]  # each (J, 3)
    view: Array  # (3, 3), from the figure's frame to the image's
    scale: float
    places: Array  # (poses, 3) of the centre of its keypoints


class Scene:
    """One clip, which depends on its seed alone."""

    def __init__(self, seed: tuple[int, ...], setting: Setting) -> None:
        self._seed, self._setting, rng = seed, setting, np.random.default_rng((*seed, 0))
        self._framed = list(setting.framed or setting.skeleton.keypoints)
        self._actors = list[_Actor]()
        for _ in range(rng.integers(setting.figures[0], setting.figures[1] + 1)):
            self._actors.append(self._random_actor(rng))

    def points(self, frame: int) -> Array:
        """Return the keypoints (N, K, 2) in pixels, without drawing anything."""
        keypoints = list(self._setting.skeleton.keypoints)
        xy = [joints[keypoints, :2] for joints, _ in self._pose(frame)]
        return np.array(xy, np.float32).reshape(-1, len(keypoints), 2)

    def render(self, frame: int) -> SceneFrame:
        """Draw a frame."""
        setting, placed, rng = self._setting, self.place(frame), self._rng(2)
        skeleton, (width, height) = setting.skeleton, setting.size
        unit = self._actors[0].scale * skeleton.size if placed else min(setting.size) / 2
        layers, light = rasterize(placed, setting.size), random_light(rng)
        lit = _add_shadows(self._backdrop, placed, unit, rng)
        image = shade(layers, lit, light, unit)
        identities = layers.identities.copy()
        xy = self.points(frame)
        if rng.random() < THING_SHARE and placed and not setting.is_studio:
            joint, offset = rng.integers(len(skeleton.names)), unit * rng.normal(0, 0.05, 2)
            at = placed[0].joints[joint, :2] + offset
            identities[draw_thing(image, at, unit, int(rng.integers(2**32)))] = 0
        image = record(_random_camera(rng), image, self._rng(3, frame))
        is_photograph = setting.is_crop and setting.frames == 1 and not setting.is_studio
        if rng.random() < PADDED_SHARE and is_photograph and placed:
            _pad(image, identities, xy[0], unit * rng.uniform(0.06, 0.3, 2))

        columns, rows = np.moveaxis(np.rint(xy).astype(int), -1, 0)
        pixels = rows.clip(0, height - 1), columns.clip(0, width - 1)
        visible = (rows == pixels[0]) & (columns == pixels[1])
        for index, each in enumerate(placed):
            own = pixels[0][index], pixels[1][index]
            cover = (layers.depth[own] - each.joints[list(skeleton.keypoints), 2]) / each.scale
            is_covered = (cover > self._thicknesses) | (identities[own] != index + 1)
            visible[index] &= ~is_covered | (layers.identities[own] == 0)
        return SceneFrame(image, identities, xy, visible)

    def _rng(self, *purpose: int) -> Rng:
        return np.random.default_rng((*self._seed, *purpose))

    @cached_property
    def _backdrop(self) -> Array:
        if (rng := self._rng(5)).random() < self._setting.plain:
            return plain_backdrop(self._setting.size, rng)
        return random_backdrop(self._setting.size, self._setting.photo, self._rng(4))

    @cached_property
    def _figures(self) -> list[Figure]:
        setting = self._setting
        return [
            random_figure(setting.skeleton, actor.scale, self._rng(1, index))
            for index, actor in enumerate(self._actors)
        ]

    @cached_property
    def _thicknesses(self) -> Array:
        """How far (K,) each keypoint may lie below the surface without being hidden."""
        skeleton = self._setting.skeleton
        reach = np.zeros(len(skeleton.names))
        for limb in skeleton.limbs:
            np.maximum.at(reach, list(limb.joints), max(*limb.widths, *limb.depths))
        return (0.6 * reach + 0.02 * skeleton.size)[list(skeleton.keypoints)]

    def _random_actor(self, rng: Rng) -> _Actor:
        setting, skeleton = self._setting, self._setting.skeleton
        count = 1 if setting.frames == 1 else 2 + (setting.frames - 1) // FRAMES_PER_POSE
        poses = [random_pose(skeleton, setting.recorded, rng) for _ in range(count)]
        yaw = rng.choice((-1, 1)) * rng.normal(setting.azimuth, 40)
        yaw = yaw if rng.random() < USUAL_VIEW_SHARE else np.float64(rng.uniform(-180, 180))
        roll = rng.normal(0, 100 if rng.random() < TUMBLING_SHARE else 9)
        turn = Rotation.from_euler("yxz", (yaw, rng.normal(6, 11), roll), degrees=True)
        if setting.is_studio:
            angles = rng.normal((setting.azimuth, 0, 0), STUDIO_ANGLES)
            turn = Rotation.from_euler("yxz", angles, degrees=True)
        if setting.lying and rng.random() < setting.lying:
            turn = _lie_down(rng)
        view, size = np.diag((1, -1, 1)) @ turn.as_matrix(), np.array(setting.size)
        shown = [forward_kinematics(skeleton, skeleton.rest, pose)[0] @ view.T for pose in poses]
        extent = max(np.ptp(joints[self._framed, :2], axis=0).max() for joints in shown)
        if self._actors:  # beside the first one, and mostly behind it
            scale = self._actors[0].scale * log_uniform(rng, 0.55, 1.1)
            unit = self._actors[0].scale * skeleton.size
            depth = unit * (0.3 if rng.random() < 0.1 else -0.3) * (1 + len(self._actors))
            offset = (
                unit * rng.choice((-1, 1)) * rng.uniform(0.25, 0.65),
                unit * rng.normal(-0.05, 0.1),
            )
            start = self._actors[0].places[0] + (*offset, depth)
        else:
            extent = max(extent, 0.4 * skeleton.size)
            scale = size.min() * log_uniform(rng, *setting.figure_size) / extent
            start = np.append(size * rng.normal(0.5, 0.025, 2) - 0.5, 0)
        if not setting.is_crop and (not self._actors or rng.random() < 0.6):
            margin = np.minimum(0.3 * scale * skeleton.size, size / 2)
            start[:2] = rng.uniform(margin, size - margin)
        steps = rng.normal(0, (0.02, 0.01, 0) if setting.is_crop else (0.2, 0.03, 0), (count, 3))
        places = start + scale * skeleton.size * (
            steps if setting.is_crop else steps.cumsum(0) - steps[0]
        )
        return _Actor(poses, view, scale, places)

    def place(self, frame: int) -> list[Placed]:
        """Return the figures of a frame, with their surfaces and their joints in 3D."""
        parts = zip(self._figures, self._pose(frame), self._actors)
        return [Placed(figure, *posed, actor.scale) for figure, posed, actor in parts]

    def _pose(self, frame: int) -> list[tuple[Array, Array]]:
        """Return the joints and rotations of each figure, without making its surfaces."""
        skeleton, (key, step) = self._setting.skeleton, divmod(frame, FRAMES_PER_POSE)
        share, placed = (1 - math.cos(math.pi * step / FRAMES_PER_POSE)) / 2, []
        for index, actor in enumerate(self._actors):
            pose, place = actor.poses[key], actor.places[key]
            if step:
                pose = interpolate(pose, actor.poses[key + 1], share)
                place = place + share * (actor.places[key + 1] - place)
            rest = random_proportions(skeleton, self._rng(1, index))
            joints, rotations = forward_kinematics(skeleton, rest, pose)
            joints = actor.scale * joints @ actor.view.T
            named = joints[self._framed]
            joints += place - (named.min(axis=0) + named.max(axis=0)) / 2
            placed.append((joints, actor.view @ rotations))
        return placed


def _lie_down(rng: Rng) -> Rotation:
    """Return the view of a figure on its back, front or side, mostly lying across the image."""
    on_floor = Rotation.from_euler("yz", (rng.uniform(-180, 180), 90), degrees=True)
    heading, pitch = rng.normal(rng.choice((0, 180)), 35), rng.uniform(0, 35)
    return Rotation.from_euler("yxz", (heading, pitch, rng.normal(0, 5)), degrees=True) * on_floor


def _random_camera(rng: Rng) -> Camera:
    colours = np.diag(random_tint(rng, 0.04))
    grey = 1.0 if rng.random() < 0.06 else rng.uniform(-0.1, 0.3)
    return Camera(
        colours=np.column_stack(((1 - grey) * colours + grey / 3, np.zeros(3))),
        black=rng.uniform(0, 0.25) ** 2,
        gamma=log_uniform(rng, 0.8, 1.35),
        blur=log_uniform(rng, 0.5, 1.0),
        resolution=min(rng.uniform(0.5, 1.1), 1),
        noise=log_uniform(rng, 0.003, 0.03),
        quality=int(rng.integers(50, 95)),
    )


def _add_shadows(backdrop: Array, figures: list[Placed], unit: float, rng: Rng) -> Array:
    """Return the backdrop with a dark patch on the ground below each figure."""
    shadow = np.zeros(backdrop.shape[:2], np.float32)
    (length, depth), strength = rng.uniform((0.2, 0.03), (0.8, 0.1)), rng.uniform(-0.3, 0.6)
    for each in figures:
        centre = float(each.joints[:, 0].mean()), float(each.joints[:, 1].max())
        cv2.ellipse(shadow, (centre, (unit * length, unit * depth), 0.0), max(strength, 0), -1)
    return backdrop * (1 - cv2.GaussianBlur(shadow, (0, 0), unit / 70))[..., None]


def _pad(image: Array, identities: Array, xy: Array, margins: Array) -> None:
    """Repeat a column on both sides of a figure, as in a crop that reaches beyond its frame."""
    columns = np.rint((xy[:, 0].min() - margins[0], xy[:, 0].max() + margins[1]))
    left, right = columns.clip(0, image.shape[1] - 1).astype(int)
    image[:, :left], image[:, right:] = image[:, left, None], image[:, right, None]
    identities[:, :left] = identities[:, right + 1 :] = 0


def random_backdrop(size: tuple[int, int], photo: Callable[[Rng], Array] | None, rng: Rng) -> Array:
    """Return an image (H, W, 4) float32 of this width and height; the last channel is not used.

    Args:
        size: width and height.
        photo: returns any photograph (H, W, 3) uint8. Only a small part of it is used, so that a
            figure in it is not shown whole. None for drawn backdrops alone.
        rng: the source of all choices.
    """
    if photo is None or rng.random() > PHOTO_SHARE:
        image = _draw_place(size, rng)
    else:
        image = _enlarged_part(photo(rng), size, rng)
        if rng.random() < 0.5:  # another ground
            horizon = int(size[1] * rng.uniform(0.3, 0.85))
            image[horizon:] = _enlarged_part(photo(rng), size, rng)[horizon:]
    return cv2.cvtColor(image, cv2.COLOR_RGB2RGBA).astype(np.float32) / 255


def plain_backdrop(size: tuple[int, int], rng: Rng) -> Array:
    """Return a wall of one colour in uneven light, as `random_backdrop` would."""
    brightness = rng.uniform(-0.1, 1.15)  # so that some are black or white
    colour = brightness * random_tint(rng, rng.uniform(0, 0.5))
    light = 1 + rng.uniform(0, 0.15) * smooth_noise(rng, size[::-1], max(size) / 2)
    wall = (light[..., None] * np.append(colour, 1)).clip(0, 1)
    return np.asarray(wall, np.float32)


def draw_thing(image: Array, at: Array, unit: float, seed: int) -> Array:
    """Draw a ball, a stick or a board at a pixel (2,); return what it covers, (H, W) bool."""
    rng, mask = np.random.default_rng(seed), np.zeros(image.shape[:2], np.uint8)
    start, kind = np.rint(at).astype(int), rng.integers(3)
    end = np.rint(at + unit * rng.normal(0, 0.2 if kind == 1 else 0.05, 2) * (kind > 0)).astype(int)
    thickness = unit * (rng.uniform(0.008, 0.03) if kind == 1 else rng.uniform(0.04, 0.16))
    cv2.line(mask, start.tolist(), end.tolist(), 1, max(round(thickness), 1))
    covered: Array = mask > 0
    grain = 1 + 0.15 * smooth_noise(rng, mask.shape, unit * rng.uniform(0.02, 0.1))[covered]
    image[covered] = grain[:, None] * (*_dull_colour(rng) / 255, 0)
    return covered


def _enlarged_part(photo: Array, size: tuple[int, int], rng: Rng) -> Array:
    zoom = rng.uniform(0.15, 0.4) * min(photo.shape[1] / size[0], photo.shape[0] / size[1])
    width, height = (max(round(zoom * side), 1) for side in size)
    # near the borders, since the subject is mostly in the middle
    top, left = (
        round(rng.beta(0.25, 0.25) * n) for n in np.subtract(photo.shape[:2], (height, width))
    )
    part = photo[top : top + height, left : left + width]
    return cv2.resize(part, size, interpolation=cv2.INTER_CUBIC)


def _dull_colour(rng: Rng) -> Array:
    return 255 * (rng.uniform(0.1, 0.9) * random_tint(rng, rng.uniform(0, 0.5))).clip(0, 1)


def _draw_place(size: tuple[int, int], rng: Rng) -> Array:
    """Return a wall and a floor with boxes, lines and blotches, (H, W, 3) uint8."""
    width, height = size
    image, side = np.empty((height, width, 3), np.uint8), max(size)
    image[:] = _dull_colour(rng)
    horizon = int(height * rng.uniform(0.2, 0.9))
    for index in range(count := int(log_uniform(rng, 4, 120))):
        if index == count * 4 // 5:
            image[horizon:] = _dull_colour(rng)
        centre, kind, colour = rng.random(2) * size, rng.integers(4), _dull_colour(rng).tolist()
        extent = side * np.array([log_uniform(rng, 0.01, 1.2 / count**0.5) for _ in "xy"])
        first, last = (np.rint(centre + sign * extent).astype(int).tolist() for sign in (-1, 1))
        if kind < 2:
            cv2.rectangle(image, first, last, colour, int(rng.choice((-1, -1, 1, 3))))
        elif kind == 2:
            far = np.rint(centre + side * rng.normal(0, (0.5, 0.3))).astype(int).tolist()
            cv2.line(image, first, far, colour, int(rng.integers(1, 4)), cv2.LINE_AA)
        else:
            cv2.ellipse(image, (centre.tolist(), extent.tolist(), rng.uniform(0, 180)), colour, -1)
    grain = sum(
        rng.uniform(0, 0.12) * smooth_noise(rng, image.shape, cell)
        for cell in (2, side / 24, side / 3)
    )
    rough = cv2.convertScaleAbs(image * np.maximum(1 + grain, 0)[..., None])
    return cv2.GaussianBlur(rough, (0, 0), log_uniform(rng, 0.3, 2.5))
