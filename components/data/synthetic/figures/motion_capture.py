"""Read 3D poses from BVH files and from arrays, as the rotations of a skeleton's joints.

Legend: N poses, J joints of the skeleton, of which those that a file lacks are NaN.
"""

import zipfile
from collections import defaultdict
from collections.abc import Iterator, Sequence
from pathlib import Path

import numpy as np

from components.data.media.skipped_files import report_skipped
from components.data.synthetic.figures.bvh import Capture, read_bvh
from components.data.synthetic.figures.joint_names import (
    JointNames,
    complete_joint_names,
    match_joints,
    simplify,
)
from components.data.synthetic.figures.posing import retarget
from components.data.synthetic.figures.skeleton import LEFT, RIGHT, Skeleton
from components.data.synthetic.figures.up_axis import (
    infer_up_axis,
    measure_upright_shares,
    turn_upright,
)
from registry.errors import ConfigError
from registry.findings import Finding, warn
from registry.runtime.progress import write_line
from registry.type_aliases import Array, PathLike
from registry.wording import list_some

SUFFIXES = (".bvh", ".npz", ".npy")
POSES_PER_SECOND = 5  # that are taken from a BVH file; those between them are nearly the same
MAX_LISTED_FILES = 3  # in one warning
LOOK = "Look at poses.png in the folder of the run."
MAX_LENGTH_RATIO = 1.5  # of a bone to that of the skeleton, at the same overall size
MAX_SIDE_RATIO = 1.25  # of a bone to that of the other side
MIN_WIDTH_RATIO = 0.45  # of shoulders or hips to those of the skeleton; collars are nearer
MAX_STRETCH = 0.3  # the range of a bone's length over a clip, in its median length
NUM_CHECKED_POSES = 24
# Sides seem exchanged if the other way round, the joints exceed their limits by at most this share
# of the angle, and by so many degrees less in sum.
MAX_EXCESS_SHARE, MIN_EXCESS_GAIN = 0.5, 20


def list_pose_files(path: PathLike) -> list[Path]:
    """Return a file, or the files of poses in a folder and below it; stderr names the others.

    Raises:
        FileNotFoundError: there are none.
    """
    path = Path(path)
    found = [p for p in sorted(path.rglob("*")) if p.suffix.lower() in SUFFIXES and not p.is_dir()]
    files = [path] if path.is_file() else [p for p in found if not p.name.startswith(".")]
    report_skipped(path, files, f"3D poses ({', '.join(SUFFIXES)})")
    if not files:
        raise FileNotFoundError(
            f"'{path}' holds no 3D poses. Give a {', '.join(SUFFIXES)} file or a folder of them, "
            "or set poses=None to draw poses from the joint limits."
        )
    return files


def read_pose_files(
    files: Sequence[Path],
    skeleton: Skeleton,
    up_axis: str | None = None,
    joint_names: JointNames | None = None,
) -> list[Array]:
    """Return the poses of each file as rotation vectors (N, J, 3); see :func:`retarget`.

    A BVH file names its joints. An ``.npz`` file has ``joints`` (N, M, 3) and ``names`` (M,), and
    an ``.npy`` file has the skeleton's keypoints (N, K, 3) in their order. Axes are right-handed.
    A pose with a missing joint is left out. A warning names the files whose poses do not look like
    the skeleton's.

    Args:
        files: of any mix of these kinds.
        skeleton: the species.
        up_axis: a key of `up_axis.AXES`. With None, arrays have y up, and BVH files tell theirs.
        joint_names: for joints of the skeleton, their name or column in the files that have it.

    Raises:
        ConfigError: a file cannot be read or lacks a keypoint, or none has one of `joint_names`.
        ValueError: `joint_names` does not fit the skeleton.
    """
    stated = complete_joint_names(joint_names or {}, skeleton)
    poses, unused = [], dict(stated)
    doubts, tilted = defaultdict[str, list[Path]](list), defaultdict[str, list[Path]](list)
    for file in files:
        capture = _read(file, skeleton, any(isinstance(name, int) for name in stated.values()))
        columns, used = match_joints(skeleton, capture.names, stated)
        unused = {joint: name for joint, name in unused.items() if joint not in used}
        positions, rest = _select(file, skeleton, capture, columns)
        if up_axis is None and rest is not None:
            axis, is_doubtful = infer_up_axis(skeleton, positions, rest)
            if is_doubtful:
                tilted[f"the up axis is unclear, and {axis} is taken"].append(file)
        else:
            axis, shares = up_axis or "y", measure_upright_shares(skeleton, positions)
            if (usual := max(shares, key=shares.__getitem__)) != axis and shares[usual] > 0.5:
                tilted[f"{axis} is taken for up, but the body is upright along {usual}"] += [file]
        positions = turn_upright(positions, axis)
        for doubt in (*_find_repeats(capture, columns), *find_doubts(skeleton, positions)):
            doubts[doubt].append(file)
        poses.append(retarget(skeleton, positions))
    for joint, name in unused.items():
        raise ConfigError(
            f"joint_names: no file of poses has {name!r} for {joint}; {files[-1]} has "
            f"{', '.join(capture.names)}. Give one of these."
        )
    # Among the files of a user who knows their axis, some may show a person who lies.
    if up_axis is None or 2 * sum(map(len, tilted.values())) > len(files):
        _warn(tilted, "If the figures lie or stand wrongly, set up_axis.")
    _warn(doubts, "If the limbs are wrong, name their joints in joint_names.")
    return poses


def _read(file: Path, skeleton: Skeleton, has_columns: bool) -> Capture:
    try:
        if file.suffix.lower() == ".bvh":
            return read_bvh(file, POSES_PER_SECOND)
        return _read_array(file, skeleton, has_columns)
    except (OSError, ValueError, KeyError, IndexError, EOFError, zipfile.BadZipFile) as error:
        advice = (
            "Export it again."
            if file.suffix.lower() == ".bvh"
            else "Give BVH, or an .npz file with the arrays joints (poses, joints, 3) and names."
        )
        raise ConfigError(f"{file} cannot be read as 3D poses ({error}). {advice}") from error


def _read_array(file: Path, skeleton: Skeleton, has_columns: bool) -> Capture:
    """Read an array; it needs no names if `joint_names` has the numbers of its columns."""
    content, names = np.load(file), None
    if isinstance(content, np.ndarray):
        joints = content
        if not has_columns or joints.shape[1:2] == (len(skeleton.keypoints),):
            names = list(skeleton.keypoint_names)
    else:
        with content:
            joints = content["joints"]
            if not has_columns or "names" in content:
                names = content["names"].astype(str).tolist()
    names = names or [str(column) for column in range(joints.shape[1])]
    if joints.shape[1:] != (len(names), 3):
        raise ValueError(f"the shape is {joints.shape}, not (poses, {len(names)}, 3)")
    return Capture(names, joints.astype(float))


def _select(
    file: Path, skeleton: Skeleton, capture: Capture, columns: dict[int, int]
) -> tuple[Array, Array | None]:
    """Return the whole poses (N, J, 3) and the rest pose (J, 3); NaN for a joint not in a file."""
    if missing := [skeleton.names[joint] for joint in skeleton.keypoints if joint not in columns]:
        raise ConfigError(
            f"{file} lacks the joints {', '.join(missing)}; it has {', '.join(capture.names)}. Say "
            f"which is which, as in joint_names={missing[0]}:NAME, or add these names as `aliases` "
            "to the joints of your skeleton file."
        )
    known = capture.positions[:, list(columns.values())]
    known = known[np.isfinite(known).all(axis=(1, 2))]
    if not len(known := known[np.ptp(known, axis=1).max(axis=1) > 0]):
        raise ConfigError(f"{file} has no pose with all its joints. Fill its gaps, or remove it.")
    if count := len(capture.positions) - len(known):
        write_line(
            f"{file}: {count} of {len(capture.positions)} poses lack a joint, and are left out."
        )
    positions = np.full((len(known), len(skeleton.names), 3), np.nan)
    positions[:, list(columns)] = known
    if capture.rest is None:
        return positions, None
    rest = np.full(positions.shape[1:], np.nan)
    rest[list(columns)] = capture.rest[list(columns.values())]
    return positions, rest


def _find_repeats(capture: Capture, columns: dict[int, int]) -> list[str]:
    """Return a doubt if a joint that is used has a namesake, as in a file with two actors."""
    keys = [simplify(name) for name in capture.names]
    repeated = [capture.names[c] for c in columns.values() if keys.count(keys[c]) > 1]
    return [f"several joints are called like {name}, which is used" for name in repeated[:1]]


def _warn(doubts: dict[str, list[Path]], advice: str) -> None:
    """Give one warning for all that is doubted of the same files."""
    by_files = defaultdict(list)
    for doubt, files in doubts.items():
        by_files[tuple(files)].append(doubt)
    for group, phrases in by_files.items():
        listed = list_some(group, MAX_LISTED_FILES, "files")
        message = "{listed}: {doubts}. " + LOOK + " {advice}"
        finding = Finding(
            "doubtful_skeleton", message, listed=listed, doubts="; ".join(phrases), advice=advice
        )
        warn(finding, stacklevel=4)


def find_doubts(skeleton: Skeleton, positions: Array) -> list[str]:
    """Return a phrase for each way in which poses (N, J, 3) with y up do not fit the skeleton."""
    return list(_check_bones(skeleton, positions)) or list(_check_sides(skeleton, positions))


def _check_bones(skeleton: Skeleton, positions: Array) -> Iterator[str]:
    """Check the bones between two keypoints; rigs disagree about the other joints."""
    names, parents, rest = skeleton.names, skeleton.parents, skeleton.rest
    scales = {
        joint: np.linalg.norm(positions[:, joint] - positions[:, parents[joint]], axis=-1) / length
        for joint in sorted(skeleton.keypoints)
        if parents[joint] in skeleton.keypoints
        and (length := np.linalg.norm(rest[joint] - rest[parents[joint]]))
    }
    medians = {joint: float(np.median(scale)) for joint, scale in scales.items()}
    usual = np.median(list(medians.values()) or 0)
    others = {joint: other for pair in _pair_sides(skeleton) for joint, other in (pair, pair[::-1])}
    for joint, median in medians.items():
        bone = f"the bone from {names[parents[joint]]} to {names[joint]}"
        if not usual / MAX_LENGTH_RATIO <= median <= usual * MAX_LENGTH_RATIO:
            yield f"{bone} is too {'long' if median > usual else 'short'}"
        elif np.ptp(np.quantile(scales[joint], (0.1, 0.9))) > MAX_STRETCH * median:
            yield f"{bone} changes its length"
        elif median > MAX_SIDE_RATIO * medians.get(others.get(joint, joint), median):
            yield f"{bone} is much longer than on the other side"
    for left, right in _pair_sides(skeleton):
        if not {left, right} <= set(skeleton.keypoints):
            continue
        widths = np.linalg.norm(positions[:, left] - positions[:, right], axis=-1)
        least = MIN_WIDTH_RATIO * usual * np.linalg.norm(rest[left] - rest[right])
        if not widths.any():
            yield f"{names[right]} is always where {names[left]} is"
        elif left not in scales and widths.max() < least:  # where a limb begins
            yield f"{names[left]} is too near to {names[right]}"


def _check_sides(skeleton: Skeleton, positions: Array) -> Iterator[str]:
    """Check whether the joints keep much better to their limits with left and right exchanged."""
    pairs = [pair for pair in _pair_sides(skeleton) if np.isfinite(positions[0, pair]).all()]
    if not pairs:
        return
    limbs = [[pair for pair in pairs if pair[0] in chain] for chain in skeleton.extremities]
    groups = [[], pairs, *filter(None, limbs)]
    sample = positions[:: -(-len(positions) // NUM_CHECKED_POSES)]
    versions = np.repeat(sample[None], len(groups), axis=0)
    for version, group in zip(versions, groups):
        for left, right in group:
            version[:, [left, right]] = sample[:, [right, left]]
    poses = retarget(skeleton, np.concatenate(versions)).reshape(versions.shape)
    beyond = np.abs(poses - poses.clip(*np.moveaxis(skeleton.limits, -1, 0)))
    excess = np.degrees(np.nansum(beyond[:, :, 1:], axis=(2, 3)).mean(axis=1))
    best = int(excess.argmin())
    if excess[best] < min(MAX_EXCESS_SHARE * excess[0], excess[0] - MIN_EXCESS_GAIN):
        joints = ", ".join(skeleton.names[left].removeprefix(LEFT) for left, _ in groups[best])
        cause = "as in left-handed axes" if groups[best] == pairs else f"at the {joints}"
        yield f"left and right seem to be exchanged, {cause}"


def _pair_sides(skeleton: Skeleton) -> list[tuple[int, int]]:
    names = skeleton.names
    rights = {j: RIGHT + n.removeprefix(LEFT) for j, n in enumerate(names) if n.startswith(LEFT)}
    return [(left, names.index(right)) for left, right in rights.items() if right in names]
