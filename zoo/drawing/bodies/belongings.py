"""Add to a person's parts what the network leaves out: shoes, fingers, and things in the hands.

All maps are those of the crop around one person, (h, w) cells; joints (15, 2) are in these cells.
"""

import cv2
import numpy as np
from scipy.ndimage import binary_closing, binary_fill_holes, distance_transform_edt
from scipy.spatial import KDTree

from registry.type_aliases import Array
from zoo.tracking.people.anatomy import (
    ANKLES,
    HANDS,
    HIPS,
    KNEES,
    SHINS,
    THIGHS,
    TRUNK,
    WRISTS,
)

# Each with its joint, the metres around that within which a thing must end, and its most area.
CARRIERS = (
    *((part, joint, 0.3, 0.025) for part, joint in zip(SHINS, ANKLES)),
    *((part, joint, 0.8, 0.1) for part, joint in zip(HANDS, WRISTS)),
)
RING_WIDTH = 0.15  # metres beyond that reach, which show the colours of the background
NEAR = 0.35  # metres from a wrist
MIN_RING_CELLS = 30
RARE_CELLS = 4  # of the ring; a colour that it has less often is not the background's
MAX_CLUTTER = 0.5  # other odd cells around a hand, for each of its thing's
MIN_CONTRAST = 0.1  # between colours in [0, 1]
MIN_PART = 0.5
MIN_CUTOUT_SHARE = 0.8  # of the cells beside a person, which are transparent in a cut-out
SKIRT_ROWS = np.linspace(0.15, 1.8, 34)  # 0 at the hips, 1 at the knees, and 2 at the ankles
MIN_SKIRT_LENGTH = 0.35
MAX_SEAM = 0.12  # between colours
MIN_HEM_CONTRAST = 0.15
MIN_HIP_WIDTH = 0.1  # metres
MIN_LEG_GAP = 0.15  # metres between the knees, from which on trousers would part
NUM_SAMPLES = 9


def find_belongings(shown: Array, image: Array, xy: Array, metre: float, is_inside: Array) -> Array:
    """Return the cells (P, h, w) that belong to each part, although no part has them.

    Such a thing touches a hand or a foot, ends nearby, and has colours that nothing around it has.

    Args:
        shown: (P, h, w), the probability that a cell shows each part.
        image: (h, w, 3) in [0, 1].
        xy: the joints; NaN if they are unknown.
        metre: its length in cells.
        is_inside: (h, w), the cells that lie within the picture.
    """
    found = np.zeros(shown.shape, bool)
    is_person = shown.sum(axis=0) > MIN_PART
    is_clear = is_inside & ~_widen(is_person, 2)
    rows, columns = np.indices(is_person.shape)
    is_edge = _widen(np.pad(~is_inside[1:-1, 1:-1], 1, constant_values=True), 1)
    for part, joint, reach, most in CARRIERS:
        distances = np.hypot(columns - xy[joint, 0], rows - xy[joint, 1]) / metre
        is_ring = (distances > reach) & (distances < reach + RING_WIDTH)
        is_ring |= is_edge & (distances <= reach)
        if len(ring := image[is_clear & is_ring]) < MIN_RING_CELLS:
            continue
        is_odd = is_inside & ~is_person & (distances <= reach) & ~found.any(axis=0)
        is_odd[is_odd] = KDTree(ring).query(image[is_odd], [RARE_CELLS])[0][:, 0] > MIN_CONTRAST
        is_part = shown[part] > MIN_PART
        # The rim of the rest of the body is odd too, but belongs to no hand.
        is_odd &= ~_widen(is_person & ~is_part, 1) | _widen(is_part, 1)
        thing = is_odd & _select_touching(_widen(is_odd, 1), is_part & (distances < reach / 2))
        thing |= binary_fill_holes(binary_closing(thing, np.ones((3, 3))))
        # Before a crowd, a thing cannot be told from whatever lies behind the hand.
        is_alone = part in SHINS or (is_odd & is_clear & ~thing).sum() <= MAX_CLUTTER * thing.sum()
        if (
            is_alone
            and thing.sum() <= most * metre**2
            and not (_widen(thing, 1) & is_ring & ~is_edge).any()
        ):
            found[part] = thing
        if part in HANDS:
            found[part] |= _find_held_close(
                is_person, is_part, image, is_clear & (distances < NEAR)
            )
    return found


def _find_held_close(is_person: Array, is_hand: Array, image: Array, is_near: Array) -> Array:
    """Return a hole in a person that touches a hand, unless it shows the background near that.

    The body encloses a ball that is held before it, but also the gap beside a hand on the hip.
    """
    is_within = binary_fill_holes(_widen(is_person, 1))
    holes = _select_touching(is_within & ~_widen(is_person, 1), _widen(is_hand, 2))
    if not holes.any() or len(near := image[is_near & ~is_within]) < MIN_RING_CELLS:
        return np.zeros_like(holes)
    contrasts = KDTree(near).query(image[holes], [RARE_CELLS])[0]
    return np.asarray(_widen(holes, 2) & ~is_person & (np.median(contrasts) > 2 * MIN_CONTRAST))


def share_opaque(shown: Array, opacity: Array, is_inside: Array) -> Array | None:
    """Return the opaque cells (P, h, w) by their nearest part; None unless it is a cut-out."""
    is_person, is_opaque = shown.sum(axis=0) > MIN_PART, is_inside & (opacity > 0)
    beside = opacity[is_inside & ~is_person]
    if not (is_person.any() and beside.size and (beside < MIN_PART).mean() > MIN_CUTOUT_SHARE):
        return None
    rows, columns = distance_transform_edt(~is_person, return_indices=True)[1]
    nearest = shown.argmax(axis=0)[rows, columns]
    is_own = _widen(_select_touching(is_opaque, is_person), 1)
    return np.asarray((nearest == np.arange(len(shown))[:, None, None]) & is_own)


def find_skirt(shown: Array, image: Array, xy: Array, metre: float) -> Array | None:
    """Return the mask (h, w) of a skirt or a coat; None if the legs are dressed one by one.

    It is what joins both legs without a seam. Dark trousers show no seam either, so it must end
    above legs of another colour, or span legs that are apart.
    """
    hips, knees, ankles = xy[HIPS], xy[KNEES], xy[ANKLES]
    # From the side, one thigh hides the other, and any jacket would seem to join them.
    is_side_view = np.linalg.norm(hips[0] - hips[1]) < MIN_HIP_WIDTH * metre
    if is_side_view or np.isnan([hips, knees, ankles]).any():
        return None
    rows = SKIRT_ROWS[:, None, None]
    ends = hips + rows.clip(max=1) * (knees - hips) + (rows - 1).clip(0) * (ankles - knees)
    points = np.linspace(ends[:, 0], ends[:, 1], NUM_SAMPLES, axis=1)
    clothes = shown[[TRUNK, *THIGHS, *SHINS]].sum(axis=0)
    colours = _sample(image, points)
    seams = colours - np.linspace(colours[:, 0], colours[:, -1], NUM_SAMPLES, axis=1)
    garment = np.median(colours[SKIRT_ROWS <= MIN_SKIRT_LENGTH], axis=(0, 1))
    is_dressed = np.linalg.norm(colours.mean(axis=1) - garment, axis=1) < 2 * MIN_HEM_CONTRAST
    is_whole = is_dressed & (np.abs(seams).mean(axis=2).max(axis=1) < MAX_SEAM)
    is_whole &= _sample(clothes, points).min(axis=1) > MIN_PART
    count = int(np.cumprod(is_whole | np.roll(is_whole, -1)).sum())  # a fold may darken one row
    if not count or SKIRT_ROWS[count - 1] < MIN_SKIRT_LENGTH:
        return None
    if SKIRT_ROWS[count - 1] <= 1:
        calves = _sample(image, (2 * knees + ankles)[None] / 3)[0]
        is_skirt = np.linalg.norm(calves - garment, axis=1).min() > MIN_HEM_CONTRAST
    else:
        is_skirt = np.linalg.norm(knees[0] - knees[1]) > MIN_LEG_GAP * metre
    top, axis = hips.mean(axis=0), (ends[count - 1] - hips).mean(axis=0)
    along = (
        (np.moveaxis(np.indices(clothes.shape)[::-1], 0, -1) - top) @ axis / (axis @ axis).clip(1)
    )
    return np.asarray(clothes * ((along > 0) & (along < 1))) if is_skirt else None


def _sample(image: Array, points: Array) -> Array:
    cells = np.rint(points).clip(0, np.subtract(image.shape[1::-1], 1)).astype(int)
    return np.asarray(image[cells[..., 1], cells[..., 0]])


def _widen(mask: Array, cells: int) -> Array:
    return np.asarray(cv2.dilate(mask.astype(np.uint8), np.ones((2 * cells + 1,) * 2)) > 0)


def _select_touching(mask: Array, other: Array) -> Array:
    """Return the connected pieces of a mask that overlap another."""
    pieces = np.asarray(cv2.connectedComponents(mask.astype(np.uint8))[1])
    return np.asarray(mask & np.isin(pieces, pieces[mask & other]))
