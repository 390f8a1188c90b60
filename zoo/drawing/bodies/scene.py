"""What the frames of a clip say beside its joints: how the camera moves, and where it stands."""

from collections.abc import Iterable
from typing import NamedTuple

import cv2
import numpy as np

from components.data.motion.camera import estimate_homography
from registry.type_aliases import Array
from zoo.drawing.bodies.standing import StillLegs
from zoo.tracking.people.anatomy import ELBOWS, HEAD_CENTER, HIPS, KNEES, NECK, SHOULDERS
from zoo.tracking.people.skeleton import measure_sizes

VIEW_SIDE = 160  # pixels along the longer side of the copies that are compared
BOX_MARGIN = 0.15  # of a person's extent
MIN_BACKGROUND_SHARE = 0.05
MAX_ASPECT_RATIO = 1.02
MAX_SCENE_DIFFERENCE = 8.0  # grey levels, on average; another frame's noise and light are less
MAX_LOOK_DIFFERENCE = 25.0
MIN_TEXTURE = 3.0  # the standard deviation of a background that can be recognised
LOOK_JOINTS = (SHOULDERS, HIPS, KNEES, ELBOWS, [HEAD_CENTER], [*SHOULDERS, *HIPS])
PATCH_SIDE = 15  # pixels around a joint, by which it is found again
MAX_PATCH_DIFFERENCE = 8.0
MAX_JOINT_ERROR = 0.06  # metres


class Survey(NamedTuple):
    """What a clip's frames show.

    Attributes:
        camera: (T - 1, 2, 3), the affine map of the background from each frame to the next.
        is_own_scene: whether the picture shows the clip's own place and person.
        xy: (T, 15, 2), the clip's joints, without the errors that would move a person who keeps
            still. In the own scene, they are the picture's wherever these are found again.
    """

    camera: Array
    is_own_scene: bool
    xy: Array


def survey_scene(
    frames: Iterable[Array],
    xy: Array,
    picture: Array,
    own_xy: Array,
    is_given: bool = False,
    fps: float = 25.0,
) -> Survey:
    """Return the camera's motion, and whether a picture shows the clip's own place and person.

    Args:
        frames: (H, W, 3) uint8 RGB, of one size. Only small copies of two are kept at a time.
        xy: (T, 15, 2), the person's joints in their pixels; NaN where they are unknown.
        picture, own_xy: the picture, and the joints (15, 2) in its pixels.
        is_given: a user may have placed the clip's joints, so they are returned as they are.
        fps: the clip's frames per second.
    """
    own, own_factor = _shrink(picture)
    own_box, own_look = _draw_box(own, own_xy * own_factor), _describe(own, own_xy * own_factor)
    reach = MAX_JOINT_ERROR * measure_sizes(own_xy[None] * own_factor)[0]
    steps, last, is_own_scene, legs = [], None, False, StillLegs()
    errors, is_still = np.full_like(xy, np.nan), np.zeros(xy.shape[:2], bool)
    for frame, joints, error, still in zip(frames, xy, errors, is_still):
        view, factor = _shrink(frame)
        legs.add(view, joints * factor)
        box = _draw_box(view, joints * factor)
        if last is not None:
            steps.append(_follow_background(*last, view, factor))
        last = view, box
        shapes = np.divide(view.shape[:2], own.shape[:2])
        if shapes.max() / shapes.min() > MAX_ASPECT_RATIO:
            continue
        fitted = cv2.resize(view, own.shape[1::-1])
        error[:] = _measure_errors(own, own_xy * own_factor, fitted, joints * factor) / factor
        places = np.where(np.isnan(own_xy), joints * factor, own_xy * own_factor)
        still[:] = ~(_measure_changes(own, fitted, places) > MAX_PATCH_DIFFERENCE)
        if not is_own_scene:
            is_free = ~(own_box | (cv2.resize(box.astype(np.uint8), own.shape[1::-1]) > 0))
            is_free |= is_free.mean() < MIN_BACKGROUND_SHARE  # then the person is the scene
            difference = cv2.absdiff(fitted, own)[is_free]
            looks = np.abs(_describe(view, joints * factor) - own_look).mean(axis=1)
            # One plain wall is like another, so there the person must also stand in the same place.
            moves = np.linalg.norm(joints * factor - own_xy * own_factor, axis=1)
            is_in_place = (moves[[NECK, *SHOULDERS]] < 2 * reach).all()
            is_own_scene = bool(
                difference.mean() < MAX_SCENE_DIFFERENCE
                and (own[is_free].std(axis=0).max() > MIN_TEXTURE or is_in_place)
                and np.isfinite(looks).any()
                and np.nanmedian(looks) < MAX_LOOK_DIFFERENCE
            )
    if is_own_scene and not is_given:
        # Where a joint is not found again, what the network usually adds to it is the best guess.
        usual = np.ma.median(np.ma.masked_invalid(errors), axis=0).filled(0)
        xy = xy - np.where(np.isnan(errors), usual, errors)
        # A joint that only the picture or only the clip has does not move while its pixels stay.
        xy[:, np.isnan(own_xy[:, 0]) & is_still.all(axis=0)] = np.nan
        xy = np.where(np.isnan(xy) & is_still[..., None], own_xy * own_factor / factor, xy)
    elif not is_given:
        xy = legs.hold(xy, fps)
    return Survey(np.reshape(steps, (-1, 2, 3)), is_own_scene, xy)


def _measure_errors(own: Array, own_xy: Array, view: Array, xy: Array) -> Array:
    """Return how far joints (15, 2) lie from what the picture has at its own; NaN if unknown."""
    errors, limit = np.full_like(xy, np.nan), MAX_JOINT_ERROR * measure_sizes(own_xy[None])[0]
    rows = np.flatnonzero(np.isfinite(own_xy + xy).all(axis=1))
    if len(rows):
        # On plain cloth the search stays where it begins, so a joint's old place is tried first.
        starts = np.tile(own_xy[rows], (2, 1)).astype(np.float32) - 0.5
        guesses = np.vstack((own_xy[rows], xy[rows])).astype(np.float32) - 0.5
        flags = cv2.OPTFLOW_USE_INITIAL_FLOW
        found, is_found, differences = cv2.calcOpticalFlowPyrLK(
            own, view, starts, guesses, winSize=(PATCH_SIDE,) * 2, maxLevel=0, flags=flags
        )
        offsets = np.tile(xy[rows], (2, 1)) - 0.5 - found
        is_good = (is_found[:, 0] > 0) & (differences[:, 0] < MAX_PATCH_DIFFERENCE)
        offsets[~(is_good & (np.linalg.norm(offsets, axis=1) < limit))] = np.nan
        first, second = np.split(offsets, 2)
        errors[rows] = np.where(np.isnan(first), second, first)
    return errors


def _measure_changes(own: Array, view: Array, xy: Array) -> Array:
    """Return the grey levels (N,) by which two pictures differ around points; NaN if unknown."""
    return _sample(cv2.blur(cv2.absdiff(own, view), (PATCH_SIDE,) * 2), xy).mean(axis=1)


def _sample(view: Array, xy: Array) -> Array:
    """Return the colours (N, 3) at points (N, 2); NaN where these are unknown."""
    x, y = np.nan_to_num(xy).clip(0, np.subtract(view.shape[1::-1], 1)).astype(int).T
    return np.where(np.isfinite(xy[:, :1]), view[y, x], np.nan)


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
    """Return the colours (N, 3) in the middle of some groups of joints; NaN if one is unknown."""
    points = np.array([xy[group].mean(axis=0) for group in LOOK_JOINTS])
    return _sample(cv2.blur(view, (3, 3)), points)


def _follow_background(before: Array, box: Array, view: Array, factor: float) -> Array:
    """Return the affine map (2, 3) that a camera's homography has around a person, in pixels."""
    homography = estimate_homography(before, view, box)
    if homography is None or not box.any():
        return np.eye(2, 3)
    left, top, width, height = cv2.boundingRect(box.astype(np.uint8))
    corners = np.array([(left, top), (left + width, top), (left, top + height)], np.float32)
    moved = cv2.perspectiveTransform(corners[None], homography)[0]
    return np.asarray(cv2.getAffineTransform(corners / factor, moved / factor))
