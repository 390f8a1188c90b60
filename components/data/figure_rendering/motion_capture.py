"""Read 3D poses from BVH files and from arrays, and match their joints with a skeleton's."""

from __future__ import annotations

import os
import re
import shutil
import zipfile
from pathlib import Path
from tempfile import TemporaryDirectory

import numpy as np

from components.data.binary.mat_cdf import import_optional
from components.data.figure_rendering.posing import retarget
from components.data.figure_rendering.skeleton import Skeleton
from components.data.generated.noise import Array
from registry.errors import ConfigError

SUFFIXES = (".bvh", ".npz", ".npy")
POSES_PER_SECOND = 5  # that are taken from a BVH file; those between them are nearly the same


def list_pose_files(path: str | os.PathLike[str]) -> list[Path]:
    """Return a file, or the files of poses in a folder and below it.

    Raises:
        FileNotFoundError: there are none.
    """
    path = Path(path)
    found = [p for p in sorted(path.rglob("*")) if p.suffix.lower() in SUFFIXES]
    files = [path] if path.is_file() else [p for p in found if not p.name.startswith(".")]
    if not files:
        raise FileNotFoundError(
            f"'{path}' holds no 3D poses. Give a {', '.join(SUFFIXES)} file or a folder of them, "
            "or set poses=None to draw poses from the joint limits."
        )
    return files


def read_poses(file: Path, skeleton: Skeleton) -> Array:
    """Return the poses of a file as rotation vectors (N, J, 3); see :func:`retarget`.

    A BVH file names its joints. An ``.npz`` file has ``joints`` (N, J, 3) and ``names`` (J,), and
    an ``.npy`` file has the skeleton's keypoints (N, K, 3) in their order. Arrays have y up, in a
    right-handed frame. A pose with a missing joint is left out.

    Raises:
        ConfigError: the file cannot be read, or lacks a keypoint of the skeleton.
    """
    try:
        names, joints = _read(file, skeleton)
    except (OSError, ValueError, KeyError, IndexError, EOFError, zipfile.BadZipFile) as error:
        raise ConfigError(
            f"{file} cannot be read as 3D poses ({error}). Give BVH, or an .npz file with the "
            "arrays joints (poses, joints, 3) and names."
        ) from error
    columns = {_simplify(name): column for column, name in enumerate(names)}
    found = {}
    for joint, name in enumerate(skeleton.names):
        spellings = (_simplify(each) for each in (*skeleton.aliases[joint], name))
        if matches := [columns[each] for each in spellings if each in columns]:
            found[joint] = matches[0]
    if missing := [skeleton.names[joint] for joint in skeleton.keypoints if joint not in found]:
        raise ConfigError(
            f"{file} lacks the joints {', '.join(missing)}; it has {', '.join(names)}. Add these "
            "names as `aliases` to the joints of your skeleton file."
        )
    known = joints[:, list(found.values())]
    known = known[np.isfinite(known).all(axis=(1, 2)) & (np.ptp(known, axis=1).max(axis=1) > 0)]
    if not len(known):
        raise ConfigError(f"{file} has no pose with all its joints. Fill its gaps, or remove it.")
    positions = np.full((len(known), len(skeleton.names), 3), np.nan)
    positions[:, list(found)] = known
    return retarget(skeleton, positions)


def _read(file: Path, skeleton: Skeleton) -> tuple[list[str], Array]:
    if file.suffix.lower() == ".bvh":
        return _read_bvh(file)
    content = np.load(file)
    if isinstance(content, np.ndarray):
        names, joints = list(skeleton.keypoint_names), content
    else:
        with content:
            names, joints = content["names"].astype(str).tolist(), content["joints"]
    if joints.shape[1:] != (len(names), 3):
        raise ValueError(f"the shape is {joints.shape}, not (poses, {len(names)}, 3)")
    return names, joints.astype(float)


def _read_bvh(file: Path) -> tuple[list[str], Array]:
    pybvh = import_optional("pybvh", "BVH files")
    with TemporaryDirectory() as folder:  # pybvh refuses the suffix in capitals
        readable = file if file.suffix == ".bvh" else shutil.copyfile(file, Path(folder, "a.bvh"))
        motion = pybvh.read_bvh_file(readable)
    if motion.world_up != "+y":
        motion = motion.reorient_world_up("+y")
    step = max(round(1 / (POSES_PER_SECOND * motion.frame_time)), 1)
    return [node.name for node in motion.nodes], motion.node_positions()[::step]


def _simplify(name: str) -> str:
    """Return a name without prefixes such as ``mixamorig:``, separators and capitals."""
    return re.sub(r"[\W_]", "", re.sub(r"(?<=^EndSite).*:|^(?!EndSite).*:", "", name)).casefold()
