"""The names and limbs of MediaPipe's body, whose landmarks a table often only numbers."""

from __future__ import annotations

import re
from dataclasses import replace
from itertools import pairwise

from components.data.formats.labels import Labels

MEDIAPIPE = "mediapipe"  # the format of a table with columns such as z or visibility
SIDES = ("left", "right")
_ARM = ("shoulder", "elbow", "wrist", "pinky", "index", "thumb")
_LEG = ("hip", "knee", "ankle", "heel", "foot_index")
BODY_NAMES = (
    "nose",
    *(f"{side}_{part}" for side in SIDES for part in ("eye_inner", "eye", "eye_outer")),
    *("left_ear", "right_ear", "mouth_left", "mouth_right"),
    *(f"{side}_{part}" for part in (*_ARM, *_LEG) for side in SIDES),
)
# ? stands for either side
CHAINS = (
    "nose ?_eye_inner ?_eye ?_eye_outer ?_ear",
    "?_shoulder ?_elbow ?_wrist ?_pinky ?_index ?_wrist ?_thumb",
    "?_shoulder ?_hip ?_knee ?_ankle ?_heel ?_foot_index ?_ankle",
    "mouth_left mouth_right",
    "left_shoulder right_shoulder",
    "left_hip right_hip",
)


def name_body_landmarks(labels: Labels) -> Labels | None:
    """Return a table of MediaPipe with names and limbs in place of its 33 numbers; else None."""
    matches = [re.fullmatch(r"\D*(\d{1,2})(?:\.0)?", name) for name in labels.names]
    if labels.format != MEDIAPIPE or not all(matches):
        return None
    numbers = [int(match[1]) for match in matches if match]
    first = min(numbers)
    if first > 1 or sorted(numbers) != list(range(first, first + len(BODY_NAMES))):
        return None
    names = tuple(BODY_NAMES[number - first] for number in numbers)
    chains = (chain.replace("?", side).split() for chain in CHAINS for side in SIDES)
    limbs = {limb for chain in chains for limb in pairwise(map(names.index, chain))}
    return replace(labels, names=names, edges=tuple(sorted(limbs)))
