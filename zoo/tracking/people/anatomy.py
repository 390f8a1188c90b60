"""The joints and the rigid parts of a person, in the order in which all tensors have them."""

from typing import NamedTuple

# Those of Leeds Sports Pose, which a network finds, and the middle of the head, as in BBC Pose.
JOINTS = (
    *("right_ankle", "right_knee", "right_hip", "left_hip", "left_knee", "left_ankle"),
    *("right_wrist", "right_elbow", "right_shoulder", "left_shoulder", "left_elbow", "left_wrist"),
    *("neck", "head_top", "head"),
)
NUM_FOUND_JOINTS = len(JOINTS) - 1
NECK, HEAD_TOP, HEAD_CENTER = (JOINTS.index(name) for name in ("neck", "head_top", "head"))
SHOULDERS, ELBOWS, WRISTS, HIPS, KNEES, ANKLES = (
    [JOINTS.index(f"{side}_{name}") for side in ("right", "left")]
    for name in ("shoulder", "elbow", "wrist", "hip", "knee", "ankle")
)


class Part(NamedTuple):
    """A part of the body that moves as a whole.

    Attributes:
        name: as messages call it.
        start, end: the joints at its ends; a hand has only the first.
        parent: the index of the part that carries it.
        length, width: of an adult's, in metres.
        turns_with: the joints of ``datasets/figures`` whose limbs belong to it.
    """

    name: str
    start: int
    end: int
    parent: int
    length: float
    width: float
    turns_with: tuple[str, ...]


def _pair(
    name: str, ends: tuple[list[int], list[int]], parent: int, size: tuple[float, float], *own: str
) -> list[Part]:
    """Return a right and a left part; ``parent`` carries the right one."""
    return [
        Part(
            f"{side} {name}",
            ends[0][index],
            ends[1][index],
            parent and parent + index,
            *size,
            tuple(f"{side}_{joint}" for joint in own),
        )
        for index, side in enumerate(("right", "left"))
    ]


TRUNK, HEAD = 0, 1
UPPER_ARMS, FOREARMS, HANDS, THIGHS, SHINS = ([first, first + 1] for first in range(2, 12, 2))
_TRUNK_JOINTS = ("pelvis", "spine", "neck", "left_collar", "right_collar")
PARTS = (
    Part("trunk", NECK, NECK, TRUNK, 0.55, 0.35, _TRUNK_JOINTS),
    Part("head", NECK, HEAD_TOP, TRUNK, 0.24, 0.17, ("skull",)),
    *_pair("upper arm", (SHOULDERS, ELBOWS), TRUNK, (0.29, 0.1), "shoulder"),
    *_pair("forearm", (ELBOWS, WRISTS), UPPER_ARMS[0], (0.26, 0.08), "elbow"),
    *_pair("hand", (WRISTS, WRISTS), FOREARMS[0], (0.16, 0.09), "wrist"),
    *_pair("thigh", (HIPS, KNEES), TRUNK, (0.43, 0.16), "hip"),
    *_pair("shin", (KNEES, ANKLES), THIGHS[0], (0.42, 0.11), "knee", "ankle", "heel"),
)
# The right and left joints and parts of the arms, and those of the legs.
LIMBS = (
    ((SHOULDERS, ELBOWS, WRISTS), (UPPER_ARMS, FOREARMS, HANDS)),
    ((HIPS, KNEES, ANKLES), (THIGHS, SHINS)),
)
SHOULDER_WIDTH = 0.35  # metres
# Metres by which each part lies before the trunk, in a view from the front.
USUAL_DEPTHS = (0, 0.02, *(0.05,) * 2, *(0.15,) * 2, *(0.2,) * 2, *(-0.02,) * 2, *(-0.03,) * 2)


def get_partner(part: int) -> int:
    """Return the index of the same part on the other side; that of trunk and head is their own."""
    return part if part in (TRUNK, HEAD) else part ^ 1
