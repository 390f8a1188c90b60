"""Poses of a skeleton as rotations of its joints: from motion capture, or from joint limits."""

import numpy as np
from scipy.spatial.transform import Rotation

from components.data.synthetic.figures.skeleton import Skeleton
from components.data.synthetic.noise import Rng
from registry.type_aliases import Array

# Recorded people move more calmly than those in photographs, so their poses are varied.
BORROWED_SHARE = 0.2  # of the limbs come from another recorded pose
INVENTED_SHARE = 0.3  # of the limbs are drawn from the joint limits
BENT_SHARE = 0.4  # of the trunks are bent further
JITTER = 0.06  # of each joint's range


def retarget(skeleton: Skeleton, positions: Array) -> Array:
    """Return the rotations that make a skeleton's bones point as those of recorded poses do.

    Only directions are used, so the unit and the proportions of the recording do not matter. Each
    pose is turned about the vertical until its root faces forward.

    Args:
        skeleton: the species.
        positions: (N, J, 3), with y up; NaN for the joints that were not recorded.

    Returns:
        Rotation vectors (N, J, 3), relative to each joint's parent. They are NaN for a joint about
        which the recording says nothing, such as a wrist without fingers.
    """
    is_known = np.asarray(np.isfinite(positions).all(axis=(0, 2)))
    count, rest = len(positions), skeleton.rest
    world: list[Rotation] = []
    local = np.full(positions.shape, np.nan)
    for joint, parent in enumerate(skeleton.parents):
        above = [j for j in skeleton.ancestors(joint) if is_known[j]]
        below = _nearest_known_below(skeleton, joint, is_known)
        inherited = world[parent] if parent >= 0 else Rotation.identity(count)
        if len(below) > 1:  # a girdle, which is rigid
            ends = below + above[:1] + [joint] * bool(is_known[joint])
            rotation = best_rotation(rest[ends], positions[:, ends])
        elif below and (is_known[joint] or above):
            start = joint if is_known[joint] else above[0]
            bone = inherited.apply(rest[below[0]] - rest[start])
            rotation = _swing(bone, positions[:, below[0]] - positions[:, start]) * inherited
        else:
            world.append(inherited)
            continue
        world.append(rotation)
        local[:, joint] = (inherited.inv() * rotation).as_rotvec()
    left = world[0].apply((1.0, 0, 0))
    heading = np.arctan2(left[:, 2], left[:, 0])
    local[:, 0] = (Rotation.from_rotvec(heading[:, None] * (0, 1, 0)) * world[0]).as_rotvec()
    return local


def random_pose(skeleton: Skeleton, recorded: Array | None, rng: Rng) -> Array:
    """Return rotation vectors (J, 3): a variation of one of ``recorded``, or from the limits."""
    low, high = np.moveaxis(skeleton.limits, -1, 0)
    # uniform draws would hardly ever give a straight limb
    vigour = rng.uniform(0.5, 1.4) * rng.uniform(0.4, 1, (len(low), 1))
    invented: Array = np.clip(vigour * rng.uniform(low, high), low, high)
    if recorded is None:
        return invented
    pose, other = recorded[rng.integers(len(recorded), size=2)]
    is_trunk = np.ones(len(pose), bool)
    for chain in skeleton.extremities:
        is_trunk[chain], choice = False, rng.random()
        if choice < BORROWED_SHARE + INVENTED_SHARE:
            pose[chain] = (other if choice < BORROWED_SHARE else invented)[chain]
    if rng.random() < BENT_SHARE:
        pose[is_trunk] += invented[is_trunk]
    pose += JITTER * (high - low) * rng.standard_normal(pose.shape)
    return np.where(np.isnan(pose), invented, pose)


def interpolate(first: Array, second: Array, share: float) -> Array:
    """Return the pose (J, 3) at a share of the shortest way from one to another."""
    start = Rotation.from_rotvec(first)
    way = (start.inv() * Rotation.from_rotvec(second)).as_rotvec()
    return (start * Rotation.from_rotvec(share * way)).as_rotvec()


def forward_kinematics(skeleton: Skeleton, rest: Array, pose: Array) -> tuple[Array, Array]:
    """Return positions (J, 3), with the root at 0, and rotations (J, 3, 3) of a posed figure.

    Args:
        skeleton: the species.
        rest: (J, 3), the joints of this figure at rest.
        pose: (J, 3) rotation vectors.
    """
    rotations, positions = Rotation.from_rotvec(pose).as_matrix(), np.zeros_like(rest)
    for joint, parent in enumerate(skeleton.parents[1:], 1):
        positions[joint] = positions[parent] + rotations[parent] @ (rest[joint] - rest[parent])
        rotations[joint] = rotations[parent] @ rotations[joint]
    return positions, rotations


def _nearest_known_below(skeleton: Skeleton, joint: int, is_known: Array) -> list[int]:
    children = [child for child, parent in enumerate(skeleton.parents) if parent == joint]
    return [
        found
        for child in children
        for found in (
            [child] if is_known[child] else _nearest_known_below(skeleton, child, is_known)
        )
    ]


def best_rotation(rest: Array, positions: Array) -> Rotation:
    """Return the N rotations that best turn points (K, 3) into others (N, K, 3), after Kabsch."""
    u, _, vt = np.linalg.svd(np.swapaxes(positions, 1, 2) @ (rest - rest.mean(axis=0)))
    u[..., 2] *= np.sign(np.linalg.det(u @ vt))[:, None]
    return Rotation.from_matrix(u @ vt)


def _swing(start: Array, end: Array) -> Rotation:
    """Return the smallest rotations from directions (N, 3) to others."""
    axis = np.cross(start, end)
    sine = np.linalg.norm(axis, axis=-1, keepdims=True)
    angle = np.arctan2(sine, (start * end).sum(axis=-1, keepdims=True))
    return Rotation.from_rotvec(angle * axis / sine.clip(1e-12))
