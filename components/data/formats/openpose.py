"""Read the bodies in the JSON of OpenPose, and of the tools for ControlNet that imitate it."""

import re
from collections.abc import Iterator, Sequence
from dataclasses import replace
from itertools import pairwise
from pathlib import Path
from statistics import geometric_mean
from typing import Any

import numpy as np

from components.data.formats.labels import Labels, make_labels
from components.data.formats.limits import check_shape
from components.data.formats.text import JSON_SUFFIXES, read_json_values
from registry.io.folders import LeftOut
from registry.type_aliases import Array

OPENPOSE = "openpose"  # the format of its labels
MAX_LENGTH_RATIO = 0.75  # another model's limbs must be this much shorter than the first one's
HEAD_BYTES = 1024  # in which a file must name its people
_ARMS = "Neck RShoulder RElbow RWrist LShoulder LElbow LWrist"
_LEGS = "RHip RKnee RAnkle LHip LKnee LAnkle"
_FACE = "REye LEye REar LEar"
_FEET = "LBigToe LSmallToe LHeel RBigToe RSmallToe RHeel"
_PAIRS = " ".join(
    f"L{part} R{part}"
    for part in ("Eye", "Ear", "Shoulder", "Elbow", "Wrist", "Hip", "Knee", "Ankle")
)
MODELS = {
    "body_25": f"Nose {_ARMS} MidHip {_LEGS} {_FACE} {_FEET}".split(),
    "body_25b": f"Nose {_PAIRS} UpperNeck HeadTop {_FEET}".split(),
    "coco_18": f"Nose {_ARMS} {_LEGS} {_FACE}".split(),
    "mpi": f"Head {_ARMS} {_LEGS} Chest".split(),
}
# Limbs join those keypoints of a chain that a model has; ? stands for either side.
CHAINS = (
    "Neck UpperNeck Head Nose ?Eye ?Ear",
    "Neck UpperNeck ?Shoulder ?Elbow ?Wrist",
    "Neck UpperNeck Chest MidHip ?Hip ?Knee ?Ankle ?BigToe ?SmallToe",
    "?Ankle ?Heel",
    "UpperNeck HeadTop",
)


def is_openpose(file: Path) -> bool:
    """Return whether a file begins like one of OpenPose."""
    if file.suffix.lower() not in JSON_SUFFIXES or not file.is_file():
        return False
    with file.open("rb") as stream:
        head = stream.read(HEAD_BYTES).replace(b"\0", b"")  # also in UTF-16
    return bool(re.search(rb'"people"\s*:\s*\[', head))


def read_openpose(files: Sequence[Path], left_out: LeftOut) -> Labels:
    """Return a row for each person, in the units of the files; hands and faces are not read.

    The keypoints are numbered from 0, since the files do not name their model. A file holds one
    frame or a list of them. Frames without a person are counted in `Labels.notes`, and
    ``left_out`` gets the errors of its kinds.

    Raises:
        ValueError: a file is damaged, the files are of different models, or none has a person.
    """
    frames: list[str] = []
    bodies: list[Array] = []
    sizes: list[list[int]] = []
    num_frames = 0
    for file in files:
        content = []
        with left_out.trying(file, announce=False):
            content = _read_frames(file)
        for size, people in content:
            num_frames += 1
            for body in people:
                if bodies and len(body) != len(bodies[0]):
                    raise ValueError(
                        f"'{file}' has a body of {len(body)} keypoints, but earlier ones have "
                        f"{len(bodies[0])}. Use the files of one model of OpenPose."
                    )
                frames.append(str(num_frames))
                bodies.append(body)
                sizes.append(size)
                check_shape(file, len(bodies), len(body))
    if not bodies:
        left_out.raise_first()
        raise ValueError(
            f"OpenPose has found no body in any of {len(files)} files, such as '{files[0]}'. "
            "Use its output for frames that show people."
        )
    values = np.stack(bodies)
    names = map(str, range(values.shape[1]))
    xy, scores = values[..., :2], values[..., 2]
    labels = make_labels(names, frames, xy, 2 * (scores > 0), sizes, scores=scores, format=OPENPOSE)
    if num_empty := num_frames - len(labels.frames):
        unit = "files" if num_frames == len(files) else "frames"
        note = f"left out: {num_empty} of the {num_frames} {unit} of OpenPose, which show nobody"
        return replace(labels, notes=(note,))
    return labels


def _read_frames(file: Path) -> list[tuple[list[int], list[Array]]]:
    """Return each frame's width and height or 0, and x, y and the score (J, 3) of each person."""
    values = read_json_values(file)
    try:
        return [(_read_size(frame), _read_bodies(frame)) for frame in _find_frames(values)]
    except (
        ValueError,
        TypeError,
        KeyError,
        AttributeError,
        OverflowError,
        RecursionError,
    ) as error:
        raise ValueError(
            f"'{file}' is not as OpenPose writes it ({error}). Each of its 'people' needs "
            "'pose_keypoints_2d', with x, y and a score for each keypoint. Correct it, or save it "
            "again."
        ) from error


def _find_frames(node: Any) -> list[dict[str, Any]]:
    if isinstance(node, dict):
        return [node] if "people" in node else _find_frames(list(node.values()))
    children = node if isinstance(node, list) else []
    return [frame for child in children for frame in _find_frames(child)]


def _read_size(frame: dict[str, Any]) -> list[int]:
    stated = (frame.get(f"canvas_{side}") or frame.get(side) or 0 for side in ("width", "height"))
    size = [int(float(side)) for side in stated]
    return size if min(size) > 0 else [0, 0]


def _read_bodies(frame: dict[str, Any]) -> list[Array]:
    lists = map(_find_body, frame["people"] or ())
    return [np.array(numbers, np.float32).reshape(-1, 3) for numbers in lists if numbers]


def _find_body(person: dict[str, Any]) -> Any:
    if all(key.startswith(("hand_", "face_")) for key in person):
        return None
    # the first versions have no suffix
    return person.get("pose_keypoints") or person["pose_keypoints_2d"]


def rank_models(labels: Labels) -> list[str]:
    """Return the models with this number of keypoints, the one with the shortest limbs first.

    In a wrong order, limbs join distant parts, such as the nose and an ankle.
    """
    models = [model for model, names in MODELS.items() if len(names) == len(labels.names)]
    if len(models) < 2:
        return models
    first, second = (list(_measure_lengths(labels.xy, MODELS[model])) for model in models)
    limb_length, face_length = second
    if all(first) and face_length > limb_length:  # no body in that order either
        return models
    ratios = [new / old for old, new in zip(first, second) if old and new]
    return models[::-1] if ratios and geometric_mean(ratios) < MAX_LENGTH_RATIO else models


def _measure_lengths(xy: Array, names: Sequence[str]) -> Iterator[float]:
    """Yield the mean length of the limbs, and that within the face, which decides without legs."""
    face = [(names.index("Nose"), names.index(name)) for name in _FACE.split()]
    for limbs in (_list_limbs(names), face):
        starts, ends = np.transpose(limbs)
        lengths = np.linalg.norm(xy[:, starts] - xy[:, ends], axis=-1)
        yield 0.0 if np.isnan(lengths).all() else float(np.nanmean(lengths))


def name_body_parts(labels: Labels, model: str) -> Labels:
    """Give poses the names and limbs of one of the `MODELS`.

    Raises:
        ValueError: the model has another number of keypoints.
    """
    names = MODELS[model]
    if len(names) != len(labels.names):
        raise ValueError(
            f"keypoint_order={model!r} has {len(names)} keypoints, but the poses have "
            f"{len(labels.names)}. Choose another, or leave the option out."
        )
    return replace(labels, names=tuple(names), edges=tuple(_list_limbs(names)))


def _list_limbs(names: Sequence[str]) -> list[tuple[int, int]]:
    limbs: set[tuple[int, int]] = set()
    for chain in CHAINS:
        for side in "LR":
            joints = chain.replace("?", side).split()
            limbs.update(pairwise(names.index(joint) for joint in joints if joint in names))
    return sorted(limbs)
