"""Read 3D poses from BVH files and from arrays, as the rotations of a skeleton's joints.

Legend: N poses, J joints of the skeleton, of which those that a file lacks are NaN.
"""

from __future__ import annotations

import os
import zipfile
from collections import defaultdict
from collections.abc import Sequence
from pathlib import Path

import numpy as np

from components.data.formats.frame_names import list_frames
from components.data.media.skipped_files import report_skipped
from components.data.synthetic.figures.bvh import Capture, read_bvh
from components.data.synthetic.figures.joint_names import (
    JointNames,
    complete_joint_names,
    match_joints,
    simplify,
)
from components.data.synthetic.figures.posing import retarget
from components.data.synthetic.figures.skeleton import Skeleton
from components.data.synthetic.figures.up_axis import (
    infer_up_axis,
    measure_upright_shares,
    turn_upright,
)
from registry.errors import ConfigError
from registry.findings import Finding, warn
from registry.runtime.progress import write_line
from registry.type_aliases import Array

SUFFIXES = (".bvh", ".npz", ".npy")
POSES_PER_SECOND = 5  # that are taken from a BVH file; those between them are nearly the same


def list_pose_files(path: str | os.PathLike[str]) -> list[Path]:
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
    A pose with a missing joint is left out. A warning names the files whose up axis is in doubt,
    or that have two joints of one name.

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
        keys = [simplify(name) for name in capture.names]
        for twin in [capture.names[c] for c in columns.values() if keys.count(keys[c]) > 1][:1]:
            doubts[f"several joints are called like {twin}, which is used"].append(file)
        poses.append(retarget(skeleton, turn_upright(positions, axis)))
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


def _warn(doubts: dict[str, list[Path]], advice: str) -> None:
    """Give one warning for all files of each doubt."""
    message = "{listed}: {doubts}. Look at poses.png in the folder of the run. {advice}"
    for doubt, files in doubts.items():
        values = {"listed": list_frames(map(str, files)), "doubts": doubt, "advice": advice}
        warn(Finding("doubtful_skeleton", message, "warning", **values), stacklevel=4)
