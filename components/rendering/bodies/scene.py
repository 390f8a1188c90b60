"""What the frames of a clip say beside its joints: how the camera moves, and where it stands."""

from collections.abc import Iterable

import cv2
import numpy as np

from components.data.tracking.motion.camera import estimate_homography
from components.rendering.bodies.anatomy import ELBOWS, HEAD_CENTER, HIPS, KNEES, SHOULDERS
from registry.type_aliases import Array

VIEW_SIDE = 160  # pixels along the longer side of the copies that are compared
BOX_MARGIN = 0.15  # of a person's extent
MIN_BACKGROUND_SHARE = 0.05
MAX_ASPECT_RATIO = 1.02
MAX_SCENE_DIFFERENCE = 8.0  # grey levels, on average; another frame's noise and light are less
MAX_LOOK_DIFFERENCE = 25.0
LOOK_JOINTS = (SHOULDERS, HIPS, KNEES, ELBOWS, [HEAD_CENTER], [*SHOULDERS, *HIPS])


def survey_scene(
    frames: Iterable[Array], xy: Array, picture: Array, own_xy: Array
) -> tuple[Array, bool]:
    """Return the camera's motion, and whether a picture shows the clip's own place and person.

    Args:
        frames: (H, W, 3) uint8 RGB, of one size. Only small copies of two are kept at a time.
        xy: (T, 15, 2), the person's joints in their pixels; NaN where they are unknown.
        picture, own_xy: the picture, and the joints (15, 2) in its pixels.

    Returns:
        Affine maps (T - 1, 2, 3) of the background from each frame to the next; and that verdict.
    """
    own, own_factor = _shrink(picture)
    own_box, own_look = _draw_box(own, own_xy * own_factor), _describe(own, own_xy * own_factor)
    steps, last, is_own_scene = [], None, False
    for frame, joints in zip(frames, xy):
        view, factor = _shrink(frame)
        box = _draw_box(view, joints * factor)
        if last is not None:
            steps.append(_follow_background(*last, view, factor))
        last = view, box
        shapes = np.divide(view.shape[:2], own.shape[:2])
        if not is_own_scene and shapes.max() / shapes.min() <= MAX_ASPECT_RATIO:
            is_free = ~(own_box | (cv2.resize(box.astype(np.uint8), own.shape[1::-1]) > 0))
            difference = cv2.absdiff(cv2.resize(view, own.shape[1::-1]), own)[is_free]
            looks = np.abs(_describe(view, joints * factor) - own_look).mean(axis=1)
            is_own_scene = bool(
                is_free.mean() > MIN_BACKGROUND_SHARE
                and difference.mean() < MAX_SCENE_DIFFERENCE
                and np.isfinite(looks).any()
                and np.nanmedian(looks) < MAX_LOOK_DIFFERENCE
            )
    return np.reshape(steps, (-1, 2, 3)), is_own_scene


def _shrink(image: Array) -> tuple[Array, float]:
    factor = VIEW_SIDE / max(image.shape[:2])
    size = [max(round(factor * side), 1) for side in image.shape[1::-1]]
    step = max(int(0.25 / factor), 1)  # a large frame need not be read whole
    return cv2.resize(image[::step, ::step], size, interpolation=cv2.INTER_AREA), factor


def _draw_box(view: Array, xy: Array) -> Array:
    """Return the mask (h, w) of the box around some joints."""
    mask = np.zeros(view.shape[:2], bool)
    if len(known := xy[np.isfinite(xy[:, 0])]):
        margin = BOX_MARGIN * np.ptp(known, axis=0).max()
        corners = np.array((known.min(axis=0) - margin, known.max(axis=0) + margin))
        (left, top), (right, bottom) = corners.clip(0).round().astype(int)
        mask[top : bottom + 1, left : right + 1] = True
    return mask


def _describe(view: Array, xy: Array) -> Array:
    """Return the colours (N, 3) in the middle of some groups of joints; NaN where one is unknown."""
    points = np.array([xy[group].mean(axis=0) for group in LOOK_JOINTS])
    x, y = np.nan_to_num(points).clip(0, np.subtract(view.shape[1::-1], 1)).astype(int).T
    return np.where(np.isfinite(points[:, :1]), cv2.blur(view, (3, 3))[y, x], np.nan)


def _follow_background(before: Array, box: Array, view: Array, factor: float) -> Array:
    """Return the affine map (2, 3) that a camera's homography has around a person, in pixels."""
    homography = estimate_homography(before, view, box)
    if homography is None or not box.any():
        return np.eye(2, 3)
    left, top, width, height = cv2.boundingRect(box.astype(np.uint8))
    corners = np.array([(0, 0), (width, 0), (0, height)], np.float32) + (left, top)
    moved = cv2.perspectiveTransform(corners[None], homography)[0]
    return np.asarray(cv2.getAffineTransform(*(np.float32(x / factor) for x in (corners, moved))))
