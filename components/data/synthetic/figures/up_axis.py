"""Tell from the joints of a whole clip which axis of its file points up.

Legend: N poses, J joints of the skeleton, of which those that a file lacks are NaN.
"""

import numpy as np
from scipy.spatial.transform import Rotation

from components.data.synthetic.figures.posing import best_rotation
from components.data.synthetic.figures.skeleton import Skeleton
from registry.type_aliases import Array

AXES = {
    sign + name: (-1.0 if sign else 1.0) * direction
    for sign in ("", "-")
    for name, direction in zip("xyz", np.eye(3))
}
MAX_TILT = 35  # degrees from an axis, up to which a body is upright along it
MIN_UPRIGHT_SHARE = 0.1  # of the poses; so many confirm the expected axis
# In lengths of the body: how near to 0 the lowest joint is on the floor, and how far it may sink.
FLOOR_MARGIN, MAX_DEPTH = 0.12, 0.03
MAX_REST_ERROR = 0.65  # of the joints' spread; a T-pose is 0.5 from hanging arms


def measure_upright_shares(skeleton: Skeleton, positions: Array) -> dict[str, float]:
    """Return for each axis the share of poses (N, J, 3) in which the body is upright along it."""
    is_known = np.isfinite(positions[0, :, 0])
    rest = skeleton.rest[is_known]
    longest, second, *_ = np.linalg.svd(rest - rest.mean(axis=0), compute_uv=False)
    if second < 0.05 * longest:  # a snake may be rolled about itself in any way
        return dict.fromkeys(AXES, 0.0)
    up = best_rotation(rest, positions[:, is_known]).apply(AXES["y"])
    least = np.cos(np.radians(MAX_TILT))
    return {name: float(np.mean(up @ axis > least)) for name, axis in AXES.items()}


def infer_up_axis(skeleton: Skeleton, positions: Array, rest: Array) -> tuple[str, bool]:
    """Return the up axis of a clip, and whether its joints leave a doubt.

    It is the axis along which the file's rest pose stands, or else y, unless the clip is upright
    along another. That one may also be the direction in which a person lies, so the floor decides.

    Args:
        skeleton: the species.
        positions: (N, J, 3), as in the file.
        rest: (J, 3), the file's pose without any rotation.
    """
    at_rest, shares = _find_rest_axis(skeleton, rest), measure_upright_shares(skeleton, positions)
    if at_rest not in (None, "y", "z") and shares[at_rest] < MIN_UPRIGHT_SHARE:
        at_rest = None  # no program has this axis, but many rigs lay their bones along x
    expected, usual = at_rest or "y", max(shares, key=shares.__getitem__)
    if shares[usual] < 0.5 or usual == expected:
        return expected, False
    if shares[expected] >= MIN_UPRIGHT_SHARE:
        return expected, at_rest is None
    length = np.nanmax(np.linalg.norm(positions[0] - positions[0, :, None], axis=-1))
    heights = {
        name: np.nanmin(positions @ AXES[name], axis=1) / length for name in (expected, usual)
    }
    is_on_floor = {name: abs(np.median(each)) < FLOOR_MARGIN for name, each in heights.items()}
    is_above_floor = np.quantile(heights[expected], 0.05) > -MAX_DEPTH
    has_lain_down = is_on_floor[expected] and shares[expected] > 0
    stands = is_on_floor[usual] or (usual in ("y", "z") and not is_above_floor)
    return usual if stands and not has_lain_down else expected, True


def turn_upright(positions: Array, up_axis: str) -> Array:
    """Return positions (..., 3) after the shortest rotation that takes their up axis to y."""
    if up_axis == "-y":
        return positions * (1, -1, -1)
    turn = Rotation.from_rotvec(np.cross(AXES[up_axis], AXES["y"]) * np.pi / 2)
    return positions @ turn.as_matrix().round().T


def _find_rest_axis(skeleton: Skeleton, rest: Array) -> str | None:
    """Return the axis along which a rest pose stands; None if it is folded up, as in many rigs."""
    is_known = np.isfinite(rest[:, 0])
    own, found = (each[is_known] - each[is_known].mean(axis=0) for each in (skeleton.rest, rest))
    if not found.any():
        return None
    turned = best_rotation(own, found[None]).apply(own / np.linalg.norm(own))
    if np.linalg.norm(turned - found / np.linalg.norm(found)) > MAX_REST_ERROR:
        return None
    shares = measure_upright_shares(skeleton, rest[None])
    return next((name for name, share in shares.items() if share), None)
