"""Read the bodies in the files of OpenPose's ``--write_json``, which writes one for each frame."""

from __future__ import annotations

import json
import re
from collections.abc import Sequence
from itertools import pairwise
from pathlib import Path

import numpy as np

from components.data.formats.labels import Labels, make_labels
from components.data.formats.limits import check_shape
from components.data.formats.text import read_text
from registry.type_aliases import Array

HEAD_BYTES = 1024  # in which a file must name its people
_ARMS = "Neck RShoulder RElbow RWrist LShoulder LElbow LWrist"
_LEGS = "RHip RKnee RAnkle LHip LKnee LAnkle"
_FACE = "REye LEye REar LEar"
_FEET = "LBigToe LSmallToe LHeel RBigToe RSmallToe RHeel"
# BODY_25, COCO and MPI, by their number of keypoints
MODELS = {
    25: f"Nose {_ARMS} MidHip {_LEGS} {_FACE} {_FEET}",
    18: f"Nose {_ARMS} {_LEGS} {_FACE}",
    15: f"Head {_ARMS} {_LEGS} Chest",
}
# Limbs join those keypoints of a chain that a model has; ? stands for either side.
CHAINS = (
    "Neck Head Nose ?Eye ?Ear",
    "Neck ?Shoulder ?Elbow ?Wrist",
    "Neck Chest MidHip ?Hip ?Knee ?Ankle ?BigToe ?SmallToe",
    "?Ankle ?Heel",
)


def is_openpose(file: Path) -> bool:
    """Return whether a file begins like one of OpenPose."""
    if file.suffix.lower() != ".json" or not file.is_file():
        return False
    with file.open("rb") as stream:
        head = stream.read(HEAD_BYTES).replace(b"\0", b"")  # also in UTF-16
    return bool(re.search(rb'"people"\s*:\s*\[', head))


def read_openpose(files: Sequence[Path]) -> Labels:
    """Return a row for each person, in the units of the files; hands and faces are not read.

    The keypoints of another model than BODY_25, COCO or MPI are numbered from 0.

    Raises:
        ValueError: a file is damaged, the files are of different models, or none has a person.
    """
    frames: list[str] = []
    bodies: list[Array] = []
    for file in files:
        for body in _read_bodies(file):
            if bodies and len(body) != len(bodies[0]):
                raise ValueError(
                    f"'{file}' has {len(body)} keypoints, but '{frames[0]}' has {len(bodies[0])}. "
                    "Use the files of one model of OpenPose."
                )
            frames.append(str(file))
            bodies.append(body)
            check_shape(file, len(bodies), len(body))
    if not bodies:
        raise ValueError(
            f"OpenPose has found no body in any of {len(files)} files, such as '{files[0]}'. "
            "Use its output for frames that show people."
        )
    values = np.stack(bodies)
    count = values.shape[1]
    names = MODELS[count].split() if count in MODELS else list(map(str, range(count)))
    scores = values[..., 2]
    return make_labels(
        names, frames, values[..., :2], 2 * (scores > 0), edges=_list_limbs(names), scores=scores
    )


def _read_bodies(file: Path) -> list[Array]:
    """Return x, y and the score (J, 3) of each person of a frame."""
    text = read_text(file)
    try:
        people = json.loads(text)["people"]
        # the first versions have no suffix
        lists = [each.get("pose_keypoints") or each["pose_keypoints_2d"] for each in people]
        return [np.array(numbers, np.float32).reshape(-1, 3) for numbers in lists if numbers]
    except (ValueError, TypeError, KeyError, AttributeError, RecursionError) as error:
        raise ValueError(
            f"'{file}' is not as OpenPose writes it ({error}). Each of its 'people' needs "
            "'pose_keypoints_2d', with x, y and a score for each keypoint. Remove the file."
        ) from error


def _list_limbs(names: Sequence[str]) -> list[tuple[int, int]]:
    limbs: set[tuple[int, int]] = set()
    for chain in CHAINS:
        for side in "LR":
            joints = chain.replace("?", side).split()
            limbs.update(pairwise(names.index(joint) for joint in joints if joint in names))
    return sorted(limbs)
