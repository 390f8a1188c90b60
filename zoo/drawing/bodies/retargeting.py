"""Turn the bones of a picture's person as those of a clip's person turn.

The picture gives the length of each bone, and the clip only its direction and its foreshortening.
``placing.py`` then decides where the body stands.

Legend: T frames. Joints (T, 15, 2) are in pixels, and NaN where they are unknown.
"""

from collections.abc import Sequence
from typing import NamedTuple

import numpy as np
from scipy.ndimage import binary_opening, gaussian_filter1d

from components.ops.stats.viterbi import viterbi
from registry.type_aliases import Array
from zoo.tracking.people.anatomy import (
    HEAD_CENTER,
    HEAD_TOP,
    HIPS,
    NECK,
    SHOULDER_WIDTH,
    SHOULDERS,
)
from zoo.tracking.people.skeleton import (
    ADULT_LENGTHS,
    ARM_BONES,
    HEAD_BONE,
    LEG_BONES,
    LIMB_BONES,
    LIMB_PARTS,
    SHOULDER_BONE,
    TRUNK_BONE,
    Skeleton,
    fill_gaps,
    find_bones,
    fit_skeleton,
)

FULL_SHARE = 0.85  # of its length, from which on a bone is taken to lie across the view
MIN_LIMB_SHARE = 0.45  # a limb that seems shorter mostly has a wrong joint
MIN_TRUNK_SHARE = 0.45  # a trunk that bows to the camera still has its depth
MAX_HEAD_TURN = np.radians(35)  # against the trunk
# Of the width of the shoulders: below it, a person is seen from the side.
SIDE_VIEW = 0.4
TURN_SECONDS = 0.15  # for which a person must show their other side, so that it counts as a turn
TURN_BLEND_SECONDS = 0.05
MIN_KNEE_BEND = 0.1  # the mean sine of the knees' angle that tells which way a person faces
MIN_SIDE_FACING = 0.6
EDGE_REACH, LOST_SECONDS = 0.2, 0.3  # metres above the bottom; how long a blur may hide a hand
OTHER_SIDE = [index ^ 1 for index in range(len(LIMB_PARTS))]
UP = np.array([0.0, -1.0])


class Posed(NamedTuple):
    """A picture's person in the poses of a clip, with the hips where the picture has them.

    Attributes:
        xy: (T, 15, 2), in pixels of the picture.
        own, driver: the skeletons of the picture's person and of the clip's.
        widths: (T,), how much of the driver's width is seen: 1 from the front, 0 from the side.
        is_mirrored: the person is drawn as their mirror image, to face the driver's way.
    """

    xy: Array
    own: Skeleton
    driver: Skeleton
    widths: Array
    is_mirrored: bool


def turn_bones(
    own_xy: Array, xy: Array, fps: float, own_facing: float = 0.0, is_mirrored: bool | None = None
) -> Posed:
    """Return a person in each pose of a clip.

    Args:
        own_xy: (15, 2), the joints of the picture, with at least the neck and the shoulders.
        xy: the joints of the clip.
        fps: its frames per second.
        own_facing: how much the picture's person faces to the right, from -1 to 1.
        is_mirrored: see `Posed`; with None, it follows from the way that the driver faces.
    """
    own, driver = fit_skeleton(own_xy[None], fps), fit_skeleton(xy, fps)
    size, own_bones = float(own.sizes[0]), find_bones(own_xy[None])[0]
    # in shares of their true lengths
    bones = fill_gaps(find_bones(xy) / (driver.sizes[:, None] * driver.lengths)[..., None])
    widths = _measure_widths(bones)
    own_width = _measure_widths(own_bones[None] / (size * SHOULDER_WIDTH))[0]
    if abs(own_width) > SIDE_VIEW:
        bones = _match_sides(bones, widths * np.sign(own_width), fps)
    elif is_mirrored is None and abs(own_facing) > MIN_SIDE_FACING:
        is_opposed = _measure_heading(bones) * np.sign(own_facing) < -MIN_KNEE_BEND
        is_mirrored = bool(is_opposed and np.median(np.abs(widths)) < SIDE_VIEW)

    pelvis = own_xy[HIPS].mean(axis=0)
    has_hips = np.isfinite(pelvis).all()
    if not has_hips:
        pelvis = own_xy[NECK] - size * ADULT_LENGTHS[TRUNK_BONE] * UP
    rest = (own_xy - pelvis) * (-1 if is_mirrored else 1, 1)
    own_bones = find_bones(rest[None])[0]
    trunk = _find_trunk(bones, rest[NECK], follows_hips=bool(has_hips))
    joints = np.full_like(xy, np.nan)
    _move_along(joints, rest, [NECK, *SHOULDERS, *HIPS], np.zeros(2), rest[NECK], trunk)
    head = _find_head(bones[:, HEAD_BONE], trunk) * np.linalg.norm(own_bones[HEAD_BONE])
    _move_along(joints, rest, [HEAD_TOP, HEAD_CENTER], rest[NECK], own_bones[HEAD_BONE], head)
    joints[:, [HEAD_TOP, HEAD_CENTER]] += joints[:, [NECK]]

    limbs = _shorten(bones[:, LIMB_BONES])
    shares = np.linalg.norm(limbs, axis=-1, keepdims=True).clip(MIN_LIMB_SHARE)
    lengths = shares * _find_own_lengths(own_bones, own)[:, None]
    limbs = _to_unit(limbs) * lengths
    # From the side, both legs begin at one point. Wider hips would make every other step short.
    inwards = -joints[:, HIPS] * (1 - (np.abs(widths) / FULL_SHARE).clip(max=1))[:, None, None]
    limbs[:, LEG_BONES] += np.tile(inwards / 2, (1, 2, 1))
    limbs = _to_unit(limbs) * lengths
    # Where the clip never shows them, legs stay as they stand, and arms hang.
    resting = own_bones[LIMB_BONES].copy()
    resting[ARM_BONES] = -UP * size * own.lengths[ARM_BONES, None]
    limbs = np.where(np.isnan(limbs), resting, limbs)
    for index, part in enumerate(LIMB_PARTS):
        joints[:, part.end] = joints[:, part.start] + limbs[:, index]
    return Posed(joints + pelvis, own, driver, np.abs(widths).clip(max=1), bool(is_mirrored))


def complete_joints(xy: Array, rest: Array | None = None) -> Array:
    """Return the joints of a clip, with those that it shows at other times filled in.

    Bones that it never shows are those of the pose ``rest`` (15, 2), if that is given.
    """
    joints = xy.copy()
    joints[:, NECK] = fill_gaps(xy[:, NECK])
    children = [(NECK, joint) for joint in (*SHOULDERS, *HIPS, HEAD_TOP, HEAD_CENTER)]
    for parent, child in [*children, *((part.start, part.end) for part in LIMB_PARTS)]:
        bones = fill_gaps(xy[:, child] - joints[:, parent])
        if rest is not None:
            bones = np.where(np.isnan(bones), rest[child] - rest[parent], bones)
        joints[:, child] = np.where(np.isnan(xy[:, child]), joints[:, parent] + bones, xy[:, child])
    return joints


def lower_lost_arms(xy: Array, height: float, fps: float) -> Array:
    """Return the joints of a clip in which an arm that leaves through the bottom hangs down.

    Filled in from the frames around, its hand would hover where it was last seen.
    """
    joints, (lengths, sizes) = xy.copy(), fit_skeleton(xy, fps)
    for length, part in zip(lengths, LIMB_PARTS[ARM_BONES]):
        hanging = joints[:, part.start] - np.outer(length * sizes, UP)
        is_lost = np.isnan(xy[:, part.end, 0])
        # A hand that is blurred for a moment is not near the bottom before and after that.
        between = fill_gaps(xy[:, part.end])[:, 1]
        was_low = between > np.minimum(joints[:, part.start, 1], height - EDGE_REACH * sizes)
        is_long = binary_opening(is_lost, np.ones(max(round(LOST_SECONDS * fps), 1)))
        has_left = is_lost & (hanging[:, 1] > height) & (was_low | is_long) & ~is_lost.all()
        joints[has_left, part.end] = hanging[has_left]
    return joints


def _cross(first: Array, second: Array) -> Array:
    return np.asarray(first[..., 0] * second[..., 1] - first[..., 1] * second[..., 0])


def _to_unit(vectors: Array) -> Array:
    return np.asarray(vectors / np.linalg.norm(vectors, axis=-1, keepdims=True).clip(1e-9))


def _shorten(bones: Array) -> Array:
    """Return bones (..., 2) with the length 1, unless they are clearly foreshortened."""
    return np.asarray(bones / np.linalg.norm(bones, axis=-1, keepdims=True).clip(FULL_SHARE))


def _measure_widths(bones: Array) -> Array:
    """Return the width (T,) of the shoulders across the body; it is negative from behind."""
    axes = bones[:, TRUNK_BONE]
    axes = _to_unit(np.where(np.isnan(axes), UP, axes))
    return np.nan_to_num(_cross(axes, bones[:, SHOULDER_BONE]))


def _measure_heading(bones: Array) -> float:
    """Return a positive number if a person faces to the right, since knees bend only forwards."""
    thighs, shins = np.split(_to_unit(bones[:, LEG_BONES]), 2, axis=1)
    return float(np.nan_to_num(_cross(thighs, shins)).mean())


def _match_sides(bones: Array, agreement: Array, fps: float) -> Array:
    """Exchange left and right where the driver shows the side that the picture does not.

    A flat picture cannot turn round. Each of its limbs follows the one on the same side of the
    clip's frame, or they would cross. ``agreement`` (T,) is negative in such frames.
    """
    costs = np.stack((-agreement, agreement), axis=1).clip(0, 1)
    turn = (1 - np.eye(2)) * min(TURN_SECONDS * fps, len(bones) / 8)
    is_exchanged = viterbi(costs, [turn] * (len(bones) - 1)).astype(float)
    share = gaussian_filter1d(is_exchanged, TURN_BLEND_SECONDS * fps, mode="nearest")[:, None, None]
    exchanged = bones.copy()
    exchanged[:, LIMB_BONES] = bones[:, OTHER_SIDE]
    exchanged[:, SHOULDER_BONE] *= -1
    blended = bones + share * (exchanged - bones)
    return np.where(np.isnan(blended), np.where(share > 0.5, exchanged, bones), blended)


def _find_trunk(bones: Array, own: Array, follows_hips: bool) -> Array:
    """Return the trunk (T, 2) in pixels, given the picture's (2,)."""
    trunks = _shorten(bones[:, TRUNK_BONE])
    if not follows_hips or np.isnan(trunks).any():  # it then leans as the shoulders do
        shoulders = np.nan_to_num(bones[:, SHOULDER_BONE])
        sines = (shoulders[:, 1] * np.sign(shoulders[:, 0])).clip(-1, 1) / 2
        trunks = np.stack((sines, -np.sqrt(1 - sines**2)), axis=1)
    # The direction of a short trunk is mostly noise, so its missing length points upwards.
    lacking = (MIN_TRUNK_SHARE**2 - trunks[:, 0] ** 2).clip(0)
    is_short = np.linalg.norm(trunks, axis=1) < MIN_TRUNK_SHARE
    trunks[:, 1] = np.where(is_short, -np.sqrt(lacking), trunks[:, 1])
    return np.asarray(trunks * np.linalg.norm(own))


def _find_head(heads: Array, trunks: Array) -> Array:
    """Return the direction (T, 2) of the head, which turns only so far against the trunk."""
    turns = np.nan_to_num(np.arctan2(_cross(trunks, heads), (trunks * heads).sum(axis=1)))
    turns *= np.nan_to_num(np.linalg.norm(_shorten(heads), axis=1))  # a short one says little
    angles = np.arctan2(trunks[:, 1], trunks[:, 0]) + turns.clip(-MAX_HEAD_TURN, MAX_HEAD_TURN)
    return np.stack((np.cos(angles), np.sin(angles)), axis=1)


def _move_along(
    joints: Array, rest: Array, chosen: Sequence[int], start: Array, old: Array, new: Array
) -> None:
    """Write some joints, relative to ``start``, as their bone (2,) turns into ``new`` (T, 2)."""
    offsets = rest[list(chosen)] - start
    along, across = offsets @ old / (old @ old).clip(1e-9), _cross(_to_unit(old), offsets)
    normals = _to_unit(new)[:, ::-1] * (-1, 1)
    joints[:, list(chosen)] = along[:, None] * new[:, None] + across[:, None] * normals[:, None]


def _find_own_lengths(own_bones: Array, own: Skeleton) -> Array:
    """Return the pixels (8,) of the limbs: as shown, unless the picture foreshortens them."""
    shown = np.linalg.norm(own_bones[LIMB_BONES], axis=-1)
    expected = own.sizes[0] * own.lengths[LIMB_BONES]
    return np.where(shown >= FULL_SHARE**2 * expected, shown, FULL_SHARE * expected)
