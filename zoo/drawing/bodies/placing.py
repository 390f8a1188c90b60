"""Put a retargeted body on the ground of its picture, and let it walk and jump as the driver does.

The body is placed by its feet, so that a foot that stands stays where it is, whatever the two
people's builds are.

Legend: T frames. Joints (T, 15, 2) are in pixels, and NaN where they are unknown.
"""

import numpy as np
from scipy.ndimage import gaussian_filter1d, grey_closing, maximum_filter1d

from registry.type_aliases import Array
from zoo.drawing.bodies.retargeting import Posed, complete_joints
from zoo.tracking.people.anatomy import ANKLES, HEAD_TOP, HIPS, KNEES, NECK, SHOULDERS
from zoo.tracking.people.skeleton import LEG_BONES

MIN_FEET_SHARE = 0.5  # of the frames; feet that are seen less often do not carry the body
STEADY_SECONDS = 0.04  # over which the body's path is smoothed, as a standard deviation
STEP_SECONDS = 0.5  # within which the feet of somebody who walks change their distance
MIN_STEP, FULL_STEP = 0.1, 0.2  # metres of that change
JUMP_SECONDS = 1.2  # what stays up for longer is the ground, as on stairs
MAX_SPEED = 15.0  # metres per second; anything faster is a cut
MIN_JUMP = 0.06  # metres
BODY_MARGIN = 0.15  # metres around the joints
BODY_JOINTS = [NECK, *SHOULDERS, *HIPS, *KNEES, *ANKLES]
HEAD_MARGIN = 0.03  # metres above the head
UPPER_JOINTS = [HEAD_TOP, NECK]
MIN_SCALE = 0.85  # whoever needs less did not stand in the picture
TRAVEL_SHARES = np.linspace(1, 0, 21)


def place_on_own_ground(
    posed: Posed,
    own_xy: Array,
    xy: Array,
    fps: float,
    camera: Array | None,
    home_frame: int | None,
    width: float,
) -> tuple[Array, float]:
    """Return the joints (T, 15, 2) around the person's own place, and their scale.

    They travel and jump as far as the driver does, or as far as the picture has room. The scale is
    1, unless somebody who straightens up would lose their head beyond the picture.

    Args:
        posed: from ``turn_bones``.
        own_xy, xy, fps: as for ``turn_bones``.
        camera: (T - 1, 2, 3), where the background of each frame lies in the next; None if still.
        home_frame: in which they stand in their own place; None for whichever leaves most room.
        width: of the picture, in pixels.
    """
    feet = posed.xy[:, ANKLES]
    if not _has_feet(xy) or np.isnan(own_xy[ANKLES]).any() or np.isnan(feet).any():
        return posed.xy, 1.0  # its hips stay
    travel, lift = _measure_path(complete_joints(xy), posed.driver.sizes, fps, camera)
    # Steps are as long as the legs that take them.
    legs = [each.lengths[LEG_BONES].sum() for each in (posed.own, posed.driver)]
    pixels = posed.own.sizes[0] * legs[0] / legs[1]
    support = _find_support(own_xy[None])
    standing = posed.xy + _steady(support - _find_support(posed.xy), fps)[:, None]
    ceiling = min(HEAD_MARGIN * posed.own.sizes[0], np.nanmin(own_xy[UPPER_JOINTS, 1]))
    tops = np.nanmin(standing[:, UPPER_JOINTS, 1], axis=1)
    heights = support[0, 1] - (ceiling, tops.min())
    scale = max(heights[0] / heights[1], MIN_SCALE) if tops.min() < ceiling < support[0, 1] else 1.0
    standing, tops = (
        support + scale * (standing - support),
        tops + (1 - scale) * (support[0, 1] - tops),
    )
    jumps = _steady(pixels * lift, fps)
    room = ((tops - ceiling).clip(0) / jumps.clip(1e-6))[jumps > 1].min(initial=1)
    standing[..., 1] -= room * jumps[:, None]
    margin = BODY_MARGIN * posed.own.sizes[0]
    path = _fit_into_room(
        scale * pixels * _steady(travel, fps), standing, margin, width, home_frame
    )
    return np.asarray(standing + np.outer(path, (1, 0))[:, None]), float(scale)


def place_as_driver(posed: Posed, xy: Array) -> tuple[Array, Array]:
    """Return the joints (T, 15, 2) at the driver's place and size, and their scale (T,).

    ``xy`` is in pixels of the picture, as it was for ``turn_bones``.
    """
    scales = posed.driver.sizes / posed.own.sizes[0]
    joints, theirs = posed.xy * scales[:, None, None], complete_joints(xy)
    if _has_feet(xy) and np.isfinite(joints[:, ANKLES]).all():
        shifts = _find_support(theirs) - _find_support(joints)
    else:
        shifts = theirs[:, NECK] - joints[:, NECK]
    return joints + shifts[:, None], scales


def _has_feet(xy: Array) -> bool:
    is_seen = np.isfinite(xy[..., 0])
    return bool((is_seen[:, ANKLES].sum(axis=0) >= MIN_FEET_SHARE * is_seen[:, NECK].sum()).all())


def _find_support(xy: Array) -> Array:
    """Return the point (T, 2) between the ankles, at the height of the lowest joint."""
    return np.stack((xy[:, ANKLES, 0].mean(axis=1), np.nanmax(xy[..., 1], axis=1)), axis=1)


def _steady(path: Array, fps: float) -> Array:
    return np.asarray(gaussian_filter1d(path, STEADY_SECONDS * fps, axis=0, mode="nearest"))


def _measure_path(xy: Array, sizes: Array, fps: float, camera: Array | None) -> tuple[Array, Array]:
    """Return the metres (T,) that a person is from their usual place, and above the ground."""
    support, ankles = _find_support(xy), xy[:, ANKLES]
    before = support[:-1]
    if camera is not None:
        before = np.einsum("tij,tj->ti", camera[..., :2], before) + camera[..., 2]
    steps = np.vstack(((0, 0), (support[1:] - before) / sizes[1:, None]))
    steps[np.linalg.norm(steps, axis=1) * fps > MAX_SPEED] = 0

    depths = steps[:, 1].cumsum()
    span = round(JUMP_SECONDS * fps) | 1
    # Without a margin, a clip in which somebody comes nearer would begin in mid-air.
    ground = grey_closing(np.pad(depths, span, "edge"), span)[span:-span]
    lift = (ground - depths) * ((ground - depths) / MIN_JUMP - 1).clip(0, 1)

    # Nobody travels without a step or a jump, so any other motion is the camera's.
    stances, length = (ankles[:, 1] - ankles[:, 0]) / sizes[:, None], round(STEP_SECONDS * fps) | 1
    highs, lows = (maximum_filter1d(each, length, axis=0) for each in (stances, -stances))
    change = np.maximum((highs + lows).max(axis=1), maximum_filter1d(lift, length))
    is_stepping = ((change - MIN_STEP) / (FULL_STEP - MIN_STEP)).clip(0, 1)
    travel = (is_stepping * steps[:, 0]).cumsum()
    return travel - np.median(travel), lift


def _fit_into_room(
    path: Array, joints: Array, margin: float, width: float, home_frame: int | None
) -> Array:
    """Return as much of a path (T,) as keeps the trunk and the legs within the picture."""
    x = joints[:, BODY_JOINTS, 0]
    lefts, rights = np.nanmin(x, axis=1) - margin, np.nanmax(x, axis=1) + margin
    for share in TRAVEL_SHARES:
        shorter = share * path
        # The whole path may shift, as long as it still passes the person's own place.
        homes = shorter if home_frame is None else shorter[[home_frame]]
        least = max(-(lefts + shorter).min(), -homes.max())
        most = min(width - (rights + shorter).max(), -homes.min())
        if least <= most:
            return np.asarray(shorter + np.clip(0, least, most))
    return np.zeros_like(path)
