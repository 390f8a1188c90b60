"""The names and limbs of MediaPipe's body, whose landmarks a table often only numbers."""

import re
from collections.abc import Sequence
from dataclasses import replace
from itertools import compress, pairwise

import numpy as np

from components.data.formats.labels import Labels
from components.data.formats.layouts import BODY, CLEARLY_SHORTER, measure_misfit
from registry.type_aliases import Array

# The formats of points with a depth and a visibility, and of those with only one of the two.
MEDIAPIPE, LIKE_MEDIAPIPE = "mediapipe", "like mediapipe"
MAX_MISFIT = 2.0  # even in MediaPipe's format; a line of points has over 4
SIDES = ("left", "right")
_ARM = ("shoulder", "elbow", "wrist", "pinky", "index", "thumb")
_LEG = ("hip", "knee", "ankle", "heel", "foot_index")
BODY_NAMES = (
    "nose",
    *(f"{side}_{part}" for side in SIDES for part in ("eye_inner", "eye", "eye_outer")),
    *("left_ear", "right_ear", "mouth_left", "mouth_right"),
    *(f"{side}_{part}" for part in (*_ARM, *_LEG) for side in SIDES),
)
NUM_BODY = len(BODY_NAMES)
NUM_HAND = 21
NUM_FACE = (468, 478)  # without and with the irises
HOLISTIC_COUNTS = {
    NUM_BODY + face + hands
    for face in (0, *NUM_FACE)
    for hands in (0, 2 * NUM_HAND)
    if face or hands
}
BODY_KEY = re.compile("pose|body", re.I)  # where Holistic's parts are kept apart
ZERO_SCORE = "1e-9"  # in a table, where an exact 0 would make the point missing
# ? stands for either side
CHAINS = (
    "nose ?_eye_inner ?_eye ?_eye_outer ?_ear",
    "?_shoulder ?_elbow ?_wrist ?_pinky ?_index ?_wrist ?_thumb",
    "?_shoulder ?_hip ?_knee ?_ankle ?_heel ?_foot_index ?_ankle",
    "mouth_left mouth_right",
    "left_shoulder right_shoulder",
    "left_hip right_hip",
)


def split_numbers(names: Sequence[str]) -> dict[str, int]:
    """Return the number with which each name ends; nothing unless all have one."""
    matches = [re.fullmatch(r"\D*(\d{1,4})(?:\.0)?", name) for name in names]
    return {match[0]: int(match[1]) for match in matches if match} if all(matches) else {}


def find_body(labels: Labels, *, is_declared: bool = False) -> dict[str, str]:
    """Return the name of each numbered landmark of the body; nothing if it is not recognized.

    Args:
        labels: of Pose or of Holistic, numbered from 0 or from 1.
        is_declared: the user says that they are MediaPipe's, so a part of the body is enough.

    Raises:
        ValueError: they are declared, but do not fit.
    """
    numbers = split_numbers(labels.names)
    if not numbers or not (is_declared or labels.format in (MEDIAPIPE, LIKE_MEDIAPIPE)):
        return {}
    is_holistic = len(numbers) > NUM_BODY
    if is_holistic:
        numbers = {name: numbers[name] for name in _find_in_holistic(labels, is_declared)}
    ordered = sorted(numbers.values()) or [0]
    first = ordered[0] if is_holistic else int(ordered[0] == 1 or ordered[-1] == NUM_BODY)
    body = {name: BODY_NAMES[n - first] for name, n in numbers.items() if 0 <= n - first < NUM_BODY}
    is_valid = 0 < len(set(body.values())) == len(numbers)
    if is_declared and not is_valid:
        raise ValueError(
            f"keypoint_order='mediapipe' needs landmarks that are numbered from 0 to 32, or those "
            f"of Holistic, but there are {len(labels.names)}, from {labels.names[0]!r} to "
            f"{labels.names[-1]!r}. Leave the option out."
        )
    return body if is_valid and (is_declared or len(body) == NUM_BODY) else {}


def name_format(num_extras: int) -> str:
    """Return the format of points that have so many of a depth and a visibility beside x and y."""
    return ("", LIKE_MEDIAPIPE, MEDIAPIPE)[min(num_extras, 2)]


def is_body(poses: Array, format: str) -> bool:
    """Return whether poses (N, 33, 2) are bodies; MediaPipe's own format needs less proof."""
    misfit = measure_misfit(poses, BODY)
    return not misfit > MAX_MISFIT if format == MEDIAPIPE else misfit < CLEARLY_SHORTER


def has_other_shape(tables: Sequence[Labels]) -> bool:
    """Return whether the files that have 33 numbered points, taken together, show no bodies."""
    poses = []
    for labels in tables:
        if len(numbers := split_numbers(labels.names)) == NUM_BODY:
            poses.append(labels.xy[:, np.argsort(list(numbers.values()))])
    format = MEDIAPIPE if any(each.format == MEDIAPIPE for each in tables) else LIKE_MEDIAPIPE
    return bool(poses) and not is_body(np.concatenate(poses), format)


def _find_in_holistic(labels: Labels, is_declared: bool) -> Sequence[str]:
    titled = list(filter(BODY_KEY.search, labels.names))
    if len(titled) == NUM_BODY:
        return titled
    if len(labels.names) not in HOLISTIC_COUNTS:
        return ()
    if labels.scores is not None:  # only the body has a visibility
        has_score = np.asarray(np.isfinite(labels.scores).any(axis=0))
        scored = list(compress(labels.names, has_score))
        if len(scored) == NUM_BODY:
            return scored
    return labels.names[:NUM_BODY] if is_declared else ()


def may_have_body(labels: Labels) -> bool:
    """Return whether numbered landmarks could be the body, a part of it, or Holistic's."""
    count = len(labels.names)
    last = max(split_numbers(labels.names).values())
    is_part = labels.format in (MEDIAPIPE, LIKE_MEDIAPIPE) and NUM_HAND < last <= NUM_BODY
    return is_part or count == NUM_BODY or count in HOLISTIC_COUNTS


def list_limbs(names: Sequence[str]) -> tuple[tuple[int, int], ...]:
    """Return the limbs between some of the `BODY_NAMES`, as pairs of positions."""
    chains = (chain.replace("?", side).split() for chain in CHAINS for side in SIDES)
    limbs = {limb for chain in chains for limb in pairwise(chain) if set(limb) <= set(names)}
    return tuple(sorted((names.index(a), names.index(b)) for a, b in limbs))


def without_unset_scores(labels: Labels) -> Labels:
    """Forget scores that are always 0, as MediaPipe leaves those of hands and faces."""
    if labels.scores is None:
        return labels
    is_set = (labels.scores > np.float32(ZERO_SCORE)).any(axis=0)
    if is_set.any() and (~is_set).sum() < NUM_HAND:  # these are hidden throughout
        return labels
    return replace(labels, scores=np.where(is_set, labels.scores, np.nan))
