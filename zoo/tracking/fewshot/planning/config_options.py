"""Derive the options of the training config from the labels: keypoints, flips and rotation."""

from collections.abc import Mapping, Sequence
from pathlib import Path
from typing import Any

import numpy as np

from components.data.formats.mirror_symmetry import infer_flip_pairs, infer_mirroring
from components.data.store.reader import FrameStore
from components.data.store.view_direction import UPRIGHT_ROTATION_DEG
from components.ops.stats.procrustes import align_all, mean_squared_distance, to_complex
from registry.framing import SPLITS
from registry.runtime.progress import write_line
from registry.type_aliases import Array
from zoo.tracking.training.labels.label_table import (
    is_filmed,
    labelled_instances,
    normalize,
    single_poses,
)

MAX_UPRIGHT_SPREAD_DEG = 25  # poses that differ less in direction count as upright
MIN_FRAMES_FOR_UPRIGHT = 8  # fewer labelled frames may agree in direction by chance
# Of many photographs of people, a few always show someone who lies, dives or tumbles.
MIN_UPRIGHT_SHARE, MIN_FRAMES_FOR_MOSTLY_UPRIGHT, MOSTLY_UPRIGHT_ROTATION_DEG = 0.75, 20, 30


def label_options(
    data: str | Path, labels: str | Path | None, options: Mapping[str, Any]
) -> dict[str, Any]:
    """Return ``options`` with those that suit the labels; the arguments are as in ``zoo.fit``."""
    # absolute, so that the run can be resumed and reported on from any working directory
    root = str(Path(data).absolute())
    annotations = str(Path(labels).absolute()) if labels else None
    store = FrameStore(data, annotations=annotations)
    poses = normalize(store, single_poses(store))
    resolved = {
        "num_landmarks": len(store.keypoint_names),
        "keypoint_names": tuple(store.keypoint_names),
        "flip_pairs": infer_flip_pairs(store.flip_pairs, poses),
        **{f"data.{split}.root": root for split in SPLITS},
        **{f"data.{split}.annotations": annotations for split in SPLITS},
        **options,
    }
    if "rotation" not in resolved and is_upright(poses):
        resolved |= _upright_options(len(poses))
    is_decided = any("flip_pairs" in key or key == "data.transforms" for key in options)
    if not (is_decided or resolved["flip_pairs"]):  # no name has a side, but the poses may allow it
        upright = resolved.get("rotation", 180) < 180
        if (pairs := infer_mirroring(store.keypoint_names, poses, upright=upright)) is not None:
            # to the transform, no pairs mean no mirroring, and None that all keep their names
            resolved["flip_pairs"] = pairs or None
    return resolved


def _upright_options(num_poses: int) -> dict[str, Any]:
    if num_poses < MIN_FRAMES_FOR_UPRIGHT:
        write_line(
            f"if the subject is always upright, add --cfg-options rotation={UPRIGHT_ROTATION_DEG}"
        )
        return {}
    write_line(
        f"the labelled poses are upright, so images are rotated by at most {UPRIGHT_ROTATION_DEG} "
        "degrees; if the animal may face any direction, add --cfg-options rotation=180"
    )
    return {"rotation": UPRIGHT_ROTATION_DEG}


def is_upright(poses: Array) -> bool:
    """Return whether poses (F, J, 2) all point in about one direction, or in its mirror image."""
    return rotation_spread(_face_one_way(poses)) < MAX_UPRIGHT_SPREAD_DEG


def is_mostly_upright(store: FrameStore) -> bool:
    """Return whether most, but not all, of many labelled poses point in about one direction.

    In a video, an animal that faces any direction may rest in one for long, so it never counts.
    """
    instances = [xy for each in labelled_instances(store).values() for xy in each]
    if len(instances) < MIN_FRAMES_FOR_MOSTLY_UPRIGHT or is_filmed(store):
        return False
    poses = _face_one_way(np.stack(instances))
    most, everyone = (rotation_spread(poses, share) for share in (MIN_UPRIGHT_SHARE, 1))
    return most < MAX_UPRIGHT_SPREAD_DEG <= everyone


def mirrored_pairs(transforms: Sequence[Mapping[str, Any]] | None) -> list[list[int]] | None:
    """Return the keypoints that change places if these transforms mirror; None if they never do."""
    for transform in transforms or ():
        if transform["type"] == "transforms/flip_pair":
            pairs = transform.get("flip_pairs")
            return [] if pairs is None else [list(pair) for pair in pairs] or None
    return None


def _face_one_way(poses: Array) -> Array:
    """Mirror those poses (F, J, 2) whose shape is then more like the others, as in side views."""
    reference = poses[int(np.argmax(np.isfinite(poses).sum(axis=(1, 2))))]
    return np.where(find_mirrored(reference, poses)[:, None, None], poses * (-1, 1), poses)


def find_mirrored(reference: Array, poses: Array, upright: bool = False) -> Array:
    """Return which poses (F, J, 2) are like the mirror image of another (J, 2), turned or not."""
    target, points = to_complex(reference[None]), to_complex(np.stack((poses, poses * (-1, 1))))
    aligned = (align_all(target, each, upright=upright) for each in points)
    same, mirrored = (mean_squared_distance(target, each)[0] for each in aligned)
    return np.asarray(mirrored < same / 2)


def rotation_spread(poses: Array, share: float = 1.0) -> float:
    """Return the angle from the mean direction, in degrees, within which a share of poses lies.

    The result is 180 if the poses (F, J, 2) have no direction, as with a single keypoint.
    """
    points = poses[..., 0] + 1j * poses[..., 1]
    most_complete = points[int(np.argmax(np.isfinite(points).sum(axis=1)))]
    shared = np.isfinite(points) & np.isfinite(most_complete)
    points = np.where(shared, points, 0)
    reference = np.where(shared, most_complete, 0).conj()
    # Procrustes: the phase of the centred cross-covariance is the least-squares rotation
    centring = points.sum(axis=1) * reference.sum(axis=1) / shared.sum(axis=1).clip(1)
    rotations = (points * reference).sum(axis=1) - centring
    rotations = rotations[np.abs(rotations) > 1e-9]
    if not len(rotations):
        return 180.0
    rotations = rotations / np.abs(rotations)
    return float(np.quantile(np.degrees(np.abs(np.angle(rotations / rotations.mean()))), share))
