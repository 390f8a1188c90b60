"""Find the joints of a skeleton among those of a file, whatever program has named them."""

import re
from collections.abc import Iterator, Mapping, Sequence

from components.data.synthetic.figures.bvh import END_SITE
from components.data.synthetic.figures.skeleton import LEFT, RIGHT, Skeleton, mirror_name

# Joint of a skeleton -> its name or column in a file. A config's variable cannot be a dict, so
# there it is one or more "JOINT:NAME".
JointNames = Mapping[str, str | int] | Sequence[str] | str


def complete_joint_names(stated: JointNames, skeleton: Skeleton) -> dict[str, str | int]:
    """Return the user's names, and for each left joint's the right one's unless that is stated.

    Raises:
        ValueError: a key is no joint of the skeleton, or a name does not tell that of the other
            side.
    """
    if not isinstance(stated, Mapping):
        pairs = (text.partition(":") for text in ([stated] if isinstance(stated, str) else stated))
        stated = {joint: int(name) if name.isdecimal() else name for joint, _, name in pairs}
    for joint, name in stated.items():
        if joint not in skeleton.names or name == "":
            raise ValueError(
                f"joint_names: '{joint}' is no joint of the skeleton with a name. Give JOINT:NAME, "
                f"with the name in your files, and one of the joints {', '.join(skeleton.names)}."
            )
    complete = dict(stated)
    for joint, name in stated.items():
        other = RIGHT + joint.removeprefix(LEFT)
        if joint.startswith(LEFT) and other in skeleton.names and other not in stated:
            if not isinstance(name, str) or (mirrored := mirror_name(name)) is None:
                raise ValueError(f"joint_names: {name!r} tells no right side. Name {other} too.")
            complete[other] = mirrored
    return complete


def match_joints(
    skeleton: Skeleton, names: Sequence[str], stated: Mapping[str, str | int]
) -> tuple[dict[int, int], set[str]]:
    """Return the column in a file of each joint that it has, and the stated joints among these.

    The user's names come first, then those of a convention that fits the file, then the aliases.
    Of the prefixes that the file has, that is ignored with which the most keypoints are found.

    Args:
        skeleton: the species.
        names: of the file's joints.
        stated: as `complete_joint_names` returns them.
    """
    match = _match_names(skeleton, names, stated)
    keypoints = set(skeleton.keypoints)
    if keypoints <= match[0].keys():
        return match
    # What follows the first word of a name may be a remark.
    shortened = _match_names(skeleton, [name.partition(" ")[0] for name in names], stated)
    return shortened if keypoints <= shortened[0].keys() else match


def _match_names(
    skeleton: Skeleton, names: Sequence[str], stated: Mapping[str, str | int]
) -> tuple[dict[int, int], set[str]]:
    keys = [simplify(name) for name in names]
    spellings = [
        [each for alias in aliases for each in _spell(alias, joint in skeleton.keypoints)]
        for joint, aliases in enumerate(skeleton.aliases)
    ]
    ends = {each for joint in skeleton.keypoints for each in spellings[joint]}
    prefixes = {key.removesuffix(end) for key in keys for end in ends if key.endswith(end)}
    attempts = []
    for prefix in sorted({"", *prefixes}, key=lambda text: (len(text), text)):
        columns = {
            key.removeprefix(prefix): i for i, key in enumerate(keys) if key.startswith(prefix)
        }
        found = {joint: _first(each, columns) for joint, each in enumerate(spellings)}
        found |= _follow_convention(skeleton, columns)
        own = {joint: _locate(name, names, keys, columns) for joint, name in stated.items()}
        used = {joint: column for joint, column in own.items() if column is not None}
        found = {j: c for j, c in found.items() if c not in used.values()}
        found |= {skeleton.names.index(joint): column for joint, column in used.items()}
        attempts.append(({j: c for j, c in sorted(found.items()) if c is not None}, set(used)))
    return max(attempts, key=lambda attempt: len(attempt[0].keys() & set(skeleton.keypoints)))


def simplify(name: str) -> str:
    """Return a name without a namespace such as ``mixamorig:``, separators and capitals."""
    mark, own = END_SITE.casefold(), re.split("[:|]", name)[-1]
    key = re.sub(r"[\W_]", "", own).casefold()
    # The mark of an End Site goes last, so that the name begins with the prefix of its joint.
    return key.removeprefix(mark) + mark * (key.startswith(mark) or name.startswith(END_SITE))


def _spell(name: str, any_side_mark: bool = True) -> Iterator[str]:
    """Yield a simplified name; for LeftArm also those of L_Arm, Arm_Left and Arm.L."""
    yield (key := simplify(name))
    for side in ("left", "right"):
        if any_side_mark and key.startswith(side):
            part = key.removeprefix(side)
            yield from (side[0] + part, part + side, part + side[0])


def _first(spellings: Sequence[str], columns: Mapping[str, int]) -> int | None:
    return next((columns[each] for each in spellings if each in columns), None)


def _follow_convention(skeleton: Skeleton, columns: Mapping[str, int]) -> dict[int, int | None]:
    """Return the joints of the first convention that fits; None for one that it leaves out."""
    for convention in skeleton.conventions:
        found = {
            joint: _first([each for name in names for each in _spell(name)], columns)
            for joint, names in convention.items()
        }
        if all(column is not None or not convention[joint] for joint, column in found.items()):
            return found
    return {}


def _locate(
    name: str | int, names: Sequence[str], keys: Sequence[str], columns: Mapping[str, int]
) -> int | None:
    """Return the column that the user means, who may have left out the prefix."""
    if isinstance(name, int):
        return name if 0 <= name < len(names) else None
    if name in names:
        return names.index(name)
    return columns.get(key := simplify(name), keys.index(key) if key in keys else None)
