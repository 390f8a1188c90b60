"""The images that the models of people learn from: crops with keypoints, and frames with boxes."""

from collections.abc import Sequence
from functools import cache
from pathlib import Path
from typing import NamedTuple

import cv2
import numpy as np
from generated_sets import Subject
from recordings import Array

import zoo
from components.data.media.resize import fit_image, resize_by_halving
from components.data.media.video import VideoReader
from components.data.synthetic.clips import SceneFrame
from components.data.synthetic.figures.scenes import random_backdrop
from components.data.synthetic.figures.skeleton import read_skeleton
from components.data.synthetic.noise import smooth_noise
from components.datasets.figures import Figures
from registry.data.loader import evenly_spaced

DATA = Path("data/mocap")
_PERSON = read_skeleton("person")
SUBJECT = Subject("figures", _PERSON.keypoint_names, _PERSON.edges, _PERSON.flip_pairs)
SIZE = 256  # of crops and frames, in pixels
FILLED_SHARE = 0.74  # of a crop's side by the keypoints that the frame shows
MIN_KEYPOINTS = 4  # within the frame, for a figure to count
NUM_DISTRACTORS = 300
MIN_POSE_SCORE, MIN_POINT_SCORE = 0.5, 0.15  # of a real person, and of a joint within the crop
# The place of a keypoint that a crop does not show. It teaches a low score.
ABSENT = -2.0 * SIZE


class Posture(NamedTuple):
    """How the figures of a set are posed and framed."""

    poses: Path = DATA / "poses.npz"
    lying: float = 0.0  # share of the figures
    close_ups: float = 0.25  # share of the images that lack the lower part of the figure
    shown: tuple[float, float] = (0.4, 0.95)  # how much of the figure's height those show


USUAL = Posture()


@cache
def _figures(view: str, least: float, most: float, count: int, posture: Posture = USUAL) -> Figures:
    return Figures(
        image_size=SIZE,
        poses=str(posture.poses),
        lying=posture.lying,
        view=view,
        figure_size=(least, most),
        figures=(1, count),
        seed=count,
    )


def generate_crop(index: int, posture: Posture = USUAL) -> tuple[Array, Array]:
    """Return a crop as a detector would cut it, and the keypoints (14, 2) of its figure."""
    rng = np.random.default_rng((0, index))
    frame = _figures("crop", 0.6, 0.9, 2, posture).render(index)
    image, xy = frame.image, frame.xy[0]
    if rng.random() < posture.close_ups:
        image = _cut_below(image, xy, posture, rng)
    return cut_crop(image, xy, rng)


def cut_crop(image: Array, xy: Array, rng: np.random.Generator) -> tuple[Array, Array]:
    """Return a crop around keypoints (14, 2), and their places in it; NaN stays NaN."""
    is_shown = _is_inside(xy, image)
    x, y, side = crop_around(xy[is_shown] if is_shown.sum() >= MIN_KEYPOINTS else xy)
    side = round(side * np.exp(rng.normal(0, 0.1)))
    corner = np.rint(np.array([x, y]) + side * (rng.normal(0, 0.04, 2) - 0.5)).astype(int)
    crop, _ = fit_image(image, SIZE, "stretch", (*corner, side, side), cv2.BORDER_REPLICATE)
    is_kept = is_shown[:, None] | np.isnan(xy)
    return crop, np.where(is_kept, (xy - corner + 0.5) * SIZE / side - 0.5, ABSENT)


def generate_background(index: int) -> tuple[Array, Array]:
    """Return a crop without a figure, and absent keypoints."""
    image = random_backdrop((SIZE, SIZE), None, np.random.default_rng((1, index)))
    return (255 * image[..., :3]).round().astype(np.uint8), np.full((14, 2), ABSENT)


def generate_frame(index: int, posture: Posture = USUAL) -> tuple[Array, Array]:
    """Return a frame with up to four figures, and their crops (N, 3)."""
    rng = np.random.default_rng((2, index))
    frame = _figures("frame", 0.2, 0.75, 4, posture).render(index)
    image = frame.image
    if rng.random() < posture.close_ups:
        image = _cut_below(image, frame.xy[0], posture, rng)
    return image, _crops_of(frame, image)


def generate_cluttered(index: int, posture: Posture = USUAL) -> tuple[Array, Array]:
    """Return a frame in which things that are no people lie behind the figures, and their crops."""
    rng = np.random.default_rng((3, index))
    frame = _figures("frame", 0.2, 0.75, 3, posture).render(index)
    image = frame.image.copy()
    for _ in range(rng.integers(2, 12)):
        _paste(image, *_distractor(int(rng.integers(NUM_DISTRACTORS))), rng)
    image[frame.identities > 0] = frame.image[frame.identities > 0]
    return image, _crops_of(frame, image)


def sample_video(video: Path, count: int) -> list[Array]:
    """Return evenly spaced frames, as wide as those of a set."""
    frames = (reader := VideoReader(video)).pick(evenly_spaced(len(reader), count))
    return [resize_by_halving(each, SIZE, SIZE * len(each) // each.shape[1]) for each in frames]


def label_videos(model: zoo.Model, videos: Sequence[Path], count: int) -> list[tuple[Array, Array]]:
    """Try some frames of each video; return those with one clear person, and its crop (1, 3)."""
    images = [image for video in videos for image in sample_video(video, count)]
    tracks = zoo.predict(model, images, num_individuals=1)
    return [
        (image, np.array([crop_around(xy[(scores > MIN_POINT_SCORE) & _is_inside(xy, image)])]))
        for image, xy, scores in zip(images, tracks.xy[:, 0], tracks.scores[:, 0])
        if scores.mean() > MIN_POSE_SCORE
    ]


def real_frame(
    frames: Sequence[tuple[Array, Array]], index: int, posture: Posture = USUAL
) -> tuple[Array, Array]:
    """Return a frame of :func:`label_videos` with figures beside the person, and all crops."""
    rng = np.random.default_rng((4, index))
    image, crops = frames[rng.integers(len(frames))]
    frame = _figures("frame", 0.2, 0.5, 1, posture).render(index)
    added = _crops_of(frame, image)
    if not len(added) or abs(added[0, 0] - crops[0, 0]) < 0.4 * crops[0, 2]:
        return image, crops
    is_figure = frame.identities[: len(image), :, None] > 0
    return np.where(is_figure, frame.image[: len(image)], image), np.vstack((crops, added))


def crop_around(xy: Array) -> tuple[float, float, float]:
    """Return centre x, centre y and side of the crop of some keypoints (N, 2)."""
    x, y = (xy.min(axis=0) + xy.max(axis=0)) / 2
    return float(x), float(y), max(float(np.ptp(xy, axis=0).max()) / FILLED_SHARE, 8.0)


def _crops_of(frame: SceneFrame, image: Array) -> Array:
    crops = [
        crop_around(xy[is_shown])
        for xy, visible in zip(frame.xy, frame.visible)
        if (is_shown := _is_inside(xy, image)).sum() >= MIN_KEYPOINTS and visible[is_shown].any()
    ]
    return np.reshape(crops, (-1, 3))


@cache
def _distractor(index: int) -> tuple[Array, Array]:
    """Return image and mask of a horse, or of a blot that is made of a figure's shuffled parts."""
    rng = np.random.default_rng((5, index))
    skeleton = "person" if index % 4 else "horse"
    frame = Figures(image_size=SIZE // 2, skeleton=skeleton, figures=(1, 1), seed=9).render(index)
    image, mask = frame.image.copy(), (frame.identities > 0).astype(np.uint8)
    if skeleton == "horse":
        return image, mask
    for _ in range(rng.integers(8, 40)):
        _paste(image, frame.image, mask, rng)
    radii = np.hypot(*np.indices(mask.shape) - len(mask) / 2) / len(mask)
    noise = smooth_noise(rng, mask.shape, rng.uniform(6, 40))
    return image, (radii + 0.12 * noise < 0.3).astype(np.uint8)


def _paste(image: Array, thing: Array, mask: Array, rng: np.random.Generator) -> None:
    """Paste a thing at any place, angle, size and aspect."""
    linear = cv2.getRotationMatrix2D((0, 0), rng.uniform(0, 360), rng.uniform(0.3, 1.3))[:, :2]
    linear[0] *= rng.uniform(0.5, 1)
    size = image.shape[1::-1]
    affine = np.column_stack((linear, rng.uniform(0, size) - linear.sum(axis=1) * len(thing) / 2))
    is_covered = cv2.warpAffine(mask, affine, size) > 0
    image[is_covered] = cv2.warpAffine(thing, affine, size)[is_covered]


def _cut_below(image: Array, xy: Array, posture: Posture, rng: np.random.Generator) -> Array:
    """End an image above a figure's lowest keypoint, as a camera that is close to a person does."""
    bottom = xy[:, 1].min() + rng.uniform(*posture.shown) * np.ptp(xy[:, 1])
    return image[: max(round(float(bottom)), len(image) // 3)]


def _is_inside(xy: Array, image: Array) -> Array:
    inside: Array = ((xy >= -0.5) & (xy <= np.array(image.shape[1::-1]) - 0.5)).all(axis=1)
    return inside
