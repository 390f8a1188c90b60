"""Real mice for the rodent models: labelled, cut out, recoloured and put on other floors.

All recordings show dark mice under a static camera, so a mouse is what darkens the background.
"""

from collections.abc import Iterable, Mapping, Sequence
from pathlib import Path
from typing import Any, NamedTuple

import cv2
import numpy as np
from recordings import Array, read_labels
from rodent_sets import (
    ABSENT,
    CROP_SIZE,
    FRAME_SIZE,
    LENGTH_IN_CROP,
    LENGTH_IN_FRAME,
    TRUNK,
    Example,
)

from components.data.media.frame import Frame
from components.data.media.images import read_image
from components.data.media.resize import resize_by_halving
from components.data.media.video import VideoReader
from components.data.synthetic.cameras import random_camera, record
from components.data.synthetic.noise import Rng, log_uniform, random_direction, smooth_noise
from components.data.synthetic.rodents import apparatus
from components.data.synthetic.rodents.arenas import FLOORS, draw_arena, random_arena
from components.data.synthetic.rodents.body import EAR_POINT_AHEAD, KEYPOINT_NAMES
from components.data.synthetic.rodents.drawing import paste
from components.data.synthetic.rodents.scenes import CROP_JITTER, IMPLANT_SHARE
from registry.data.loader import evenly_spaced
from zoo.tracking.distillation.adaptation import SelfLabeller

NECK, TAIL_BASE = KEYPOINT_NAMES.index("neck"), KEYPOINT_NAMES.index("tail_base")
EARS = slice(1, 3)
NUM_FRAMES = 250  # of each recording
MAX_LENGTH = 64  # pixels; frames with longer mice are reduced, so that warping does not alias
UNCHANGED_SHARE = 0.3  # of the examples keep their own floor and colour
NEIGHBOUR_SHARE = 0.5  # of the others get a second mouse, if they get apparatus
MAX_LABEL_DISTANCE = 0.12  # body lengths from a person's label, for the model's pose to count


class RealFrame(NamedTuple):
    """An image (H, W, 3), its mice's opacity (H, W), keypoints (N, J, 2), and their body length."""

    image: Array
    opacity: Array
    xy: Array
    length: float


Recordings = Sequence[Sequence[RealFrame]]


def label_video(
    model: Any,
    video: Path,
    count: int,
    stop: int | None = None,
    faces: Mapping[int, Array] | None = None,
) -> list[RealFrame]:
    """Return those frames before ``stop`` in which the model is sure of all ``count`` mice.

    ``faces`` has, by frame number, the snout and the centres of both ears (N, 3, 2). If it is
    given, a mouse has only the ears that it gets from there, since the model guesses its own.
    """
    reader = VideoReader(video)
    numbers = evenly_spaced(stop or len(reader), NUM_FRAMES)
    images = list(reader.pick(numbers))
    labeller = SelfLabeller(model, [Frame(image) for image in images[:: NUM_FRAMES // 6]])
    found = [(image, labeller(Frame(image))) for image in images]
    poses = []
    for number, (image, labels) in zip(numbers, found):
        if len(xy := labels.xy.copy()) == count and np.isfinite(xy[:, TRUNK]).all():
            if faces is not None:
                for pose in xy:
                    pose[EARS] = _find_ears(pose, faces.get(number, ()))
            poses.append((image, xy))
    return _to_frames(poses, images[::5])


def _find_ears(pose: Array, faces: Iterable[Array]) -> Array | float:
    """Return the ears' keypoints (2, 2) of the face that has this pose's snout, or NaN."""
    length = np.linalg.norm(pose[0] - pose[TAIL_BASE])
    for face in faces:
        if np.linalg.norm(face[0] - pose[0]) < MAX_LABEL_DISTANCE * length:
            ahead = face[0] - face[EARS].mean(axis=0)
            ears: Array = face[EARS] + EAR_POINT_AHEAD * length * ahead / np.linalg.norm(ahead)
            return ears
    return np.nan


def complete_labels(model: Any, folder: Path, recording: str) -> list[RealFrame]:
    """Return the frames of a recording of XMWell's open field, with the model's further points.

    Its labels.csv has the nose, the head and the tail base. The model's points are taken where it
    agrees with the first and the last. The ears are moved so that the head lies between them.
    """
    _, files, labels = read_labels(folder / "labels.csv")
    rows = [row for row, file in enumerate(files) if Path(file).name.startswith(f"{recording}__")]
    images = [read_image(folder / files[row]) for row in rows]
    labeller, poses = SelfLabeller(model, [Frame(image) for image in images]), []
    limit = MAX_LABEL_DISTANCE * np.linalg.norm(labels[rows, 0] - labels[rows, 2], axis=1).max()
    for image, (nose, head, tail) in zip(images, labels[rows]):
        xy = np.full((1, len(KEYPOINT_NAMES), 2), np.nan)
        for found in labeller(Frame(image)).xy[:1]:
            if (np.linalg.norm(found[[0, TAIL_BASE]] - (nose, tail), axis=1) < limit).all():
                xy[0] = found
        xy[0, [0, TAIL_BASE]] = nose, tail
        centers = xy[0, EARS] + head - xy[0, EARS].mean(axis=0)
        xy[0, EARS] = _find_ears(xy[0], [np.vstack((nose, centers))])
        if np.isnan(xy[0, TRUNK]).any():
            xy[0, TRUNK] = 0.45 * head + 0.55 * tail
        poses.append((image, xy))
    return _to_frames(poses, images)


def _to_frames(poses: Sequence[tuple[Array, Array]], images: Sequence[Array]) -> list[RealFrame]:
    """Reduce images with their poses (N, J, 2), and cut them out of the background of `images`."""
    every = np.concatenate([xy for _, xy in poses])
    length = np.nanpercentile(np.linalg.norm(every[:, 0] - every[:, TAIL_BASE], axis=1), 80)
    scale = min(MAX_LENGTH / float(length), 1)
    width, height = (round(scale * side) for side in images[0].shape[1::-1])
    greys = [resize_by_halving(image, width, height).mean(axis=2) for image in images]
    background, frames = np.percentile(greys, 80, axis=0), []
    for image, xy in poses:
        image, xy = resize_by_halving(image, width, height), scale * (xy + 0.5) - 0.5
        opacity = _cut_out(image, background, xy, scale * length)
        frames.append(RealFrame(image, opacity, xy, scale * float(length)))
    return frames


def _cut_out(image: Array, background: Array, poses: Array, length: float) -> Array:
    near = np.zeros(background.shape, np.uint8)
    for xy in poses:
        for points, width in ((xy[[0, NECK, TRUNK, TAIL_BASE]], 0.7), (xy[TAIL_BASE:], 0.2)):
            line = np.rint(points[np.isfinite(points[:, 0])]).astype(np.int32)
            if len(line):
                cv2.polylines(near, [line], False, (1,), round(width * length))
    darkness = 1 - image.mean(axis=2) / background.clip(1)
    opacity: Array = (near * ((darkness - 0.15) / 0.3).clip(0, 1)).astype(np.float32)
    return opacity


def real_crop(recordings: Recordings, index: int, has_rig: bool = False) -> Example:
    """Return a crop around the trunk of a real mouse; a rig brings neighbours and apparatus."""
    rng = np.random.default_rng((2, index))
    place = CROP_SIZE * (0.5 + CROP_JITTER * rng.normal(size=2).clip(-2, 2))
    return _draw(rng, recordings, CROP_SIZE, log_uniform(rng, *LENGTH_IN_CROP), place, has_rig)


def real_background(recordings: Recordings, index: int) -> Example:
    """Return a crop of a real frame whose centre is far from all mice."""
    rng = np.random.default_rng((5, index))
    frames = recordings[rng.integers(len(recordings))]
    frame = frames[rng.integers(len(frames))]
    centers = rng.uniform(0, frame.image.shape[1::-1], (32, 2))
    distances = np.linalg.norm(centers[:, None] - frame.xy[:, TRUNK], axis=-1).min(axis=1)
    center, length = centers[(distances > frame.length).argmax()], log_uniform(rng, 44, 110)
    affine = cv2.getRotationMatrix2D((0, 0), rng.uniform(0, 360), length / frame.length)
    affine[:, 2] = CROP_SIZE / 2 - affine[:, :2] @ center
    image = cv2.warpAffine(frame.image, affine, (CROP_SIZE,) * 2, borderMode=cv2.BORDER_REPLICATE)
    return Example(image, ABSENT, np.array([length]))


def real_frame(recordings: Recordings, index: int, has_rig: bool = False) -> Example:
    """Return a wider view, with a real mouse anywhere in it."""
    rng = np.random.default_rng((3, index))
    place = rng.uniform(0, FRAME_SIZE, 2)
    return _draw(rng, recordings, FRAME_SIZE, log_uniform(rng, *LENGTH_IN_FRAME), place, has_rig)


def _draw(
    rng: Rng, recordings: Recordings, size: int, length: float, place: Array, has_rig: bool
) -> Example:
    frames = recordings[rng.integers(len(recordings))]
    image, opacity, xy = _place(rng, frames, size, length, place)
    if rng.random() > UNCHANGED_SHARE and opacity.max() > 0.9:
        if has_rig and len(xy) == 1 and rng.random() < NEIGHBOUR_SHARE:
            step = rng.uniform(0.4, 0.95) * length * random_direction(rng)
            beside = place + np.array([step.real, step.imag])
            other, cover, points = _place(rng, frames, size, length, beside)
            shown = (cover if rng.random() < 0.5 else cover * (1 - opacity))[..., None]
            image = (image + shown * (other.astype(np.float32) - image)).astype(np.uint8)
            opacity, xy = np.maximum(opacity, cover), np.concatenate((xy, points))
        image = _paste(rng, image, opacity, length, xy[0] if has_rig else None)
    return Example(image, xy, np.full(len(xy), length))


def _place(
    rng: Rng, frames: Sequence[RealFrame], size: int, length: float, place: Array
) -> tuple[Array, Array, Array]:
    """Return image, opacity and poses of one of the frames, turned, with a trunk at `place`."""
    frame = frames[rng.integers(len(frames))]
    xy, scale = rng.permutation(frame.xy), length / frame.length
    affine = cv2.getRotationMatrix2D((0, 0), rng.uniform(0, 360), scale)
    affine[:, 2] = place - affine[:, :2] @ xy[0, TRUNK]
    image, opacity = (
        cv2.warpAffine(
            cv2.GaussianBlur(layer, (0, 0), 0.4 / scale) if scale < 0.7 else layer,
            affine,
            (size, size),
            borderMode=cv2.BORDER_REPLICATE,
        )
        for layer in (frame.image, frame.opacity)
    )
    return image, opacity, xy @ affine[:, :2].T + affine[:, 2]


def _paste(rng: Rng, image: Array, opacity: Array, length: float, wearer: Array | None) -> Array:
    """Return the mice in another coat, on a generated floor, as a generated camera sees them.

    With the pose (J, 2) of a `wearer` of implants, there is also apparatus.
    """
    # the minimum keeps the light floor out of the mouse's rim
    grey = cv2.erode(image.mean(axis=2, dtype=np.float32), np.ones((2, 2), np.uint8)) + 12
    shading = (grey / np.median(grey[opacity > 0.9])).clip(0.4, 2.5)[..., None]
    # Ears, paws and tail are paler than dark fur, and darker than white fur.
    white = rng.uniform(0.7, 0.97) * shading ** rng.uniform(-0.35, 0.15)
    tint = np.array([1, 0.77, 0.55]) ** (rng.random() < 0.35)
    dark = log_uniform(rng, 0.06, 0.55) * tint * shading ** rng.uniform(0.3, 1)
    patches = (4 * smooth_noise(rng, opacity.shape, 0.3 * length) + 0.5).clip(0, 1)[..., None]
    whiteness = (0, 0, 1, 1, patches)[rng.integers(5)]
    fur = whiteness * white + (1 - whiteness) * dark

    axis = (np.arange(len(image)) - len(image) / 2) / length
    half_sides = rng.uniform(1.5, 5, 2)
    offset = complex(*rng.uniform(-1, 1, 2) * (half_sides.min() - 0.6) * 0.8)
    z = (axis + 1j * axis[:, None] + offset).astype(np.complex64)
    arena = random_arena(rng, *half_sides, random_direction(rng))
    kind = rng.choice(list(FLOORS), p=np.array([*FLOORS.values()]) / sum(FLOORS.values()))
    floor, _ = draw_arena(rng, arena, kind, float(fur[opacity > 0.9].mean()), z, length)
    if wearer is not None:
        apparatus.draw_walls(rng, floor, arena.distance(z), length)
    shift = np.column_stack((np.eye(2), 0.06 * length * rng.normal(size=2)))
    shadow = cv2.GaussianBlur(cv2.warpAffine(opacity, shift, opacity.shape), (0, 0), 0.04 * length)
    floor = floor * (1 - rng.uniform(0, 0.5) * shadow[..., None])
    scene = (floor + opacity[..., None] * (fur - floor)).astype(np.float32)
    scene = cv2.cvtColor(scene, cv2.COLOR_RGB2RGBA)
    if wearer is not None:
        _add_apparatus(rng, scene, wearer, length)
    return record(random_camera(rng, length, enlarges=False), scene, rng)


def _add_apparatus(rng: Rng, scene: Array, wearer: Array, length: float) -> None:
    sprites = list(apparatus.draw_covers(rng, scene.shape[1::-1], length))
    snout, neck = (complex(*wearer[index]) for index in (0, NECK))
    if rng.random() < IMPLANT_SHARE and abs(snout - neck) > 1:
        crown, facing = 0.35 * snout + 0.65 * neck, (snout - neck) / abs(snout - neck)
        implant, middle = apparatus.random_implant(rng), complex(*scene.shape[1::-1]) / 2
        sprites += apparatus.draw_implant(implant, crown, facing, middle, length)
    for sprite in sprites:
        paste(scene, sprite)
