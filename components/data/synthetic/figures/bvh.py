"""Read the positions of the joints from a BVH file.

pybvh 0.9 is no option: it refuses position channels below the root, and names with spaces.
"""

import math
import re
from collections.abc import Iterator
from dataclasses import dataclass, field
from pathlib import Path
from typing import NamedTuple

import numpy as np
from scipy.spatial.transform import Rotation

from components.data.formats.text import read_text
from registry.errors import prefix_errors
from registry.findings import Finding, warn
from registry.type_aliases import Array

END_SITE = "EndSite"  # an End Site is called so, followed by the name of its parent
_CHANNEL = re.compile("[xyz].*(position|rotation|scale)")
_REMARK = re.compile(r" (//|/\*|#|;).*")  # after the name of a joint
_MOTION_KEY = re.compile(r"(frames|frame\s*time)\s*:?\s*(\S+)", re.IGNORECASE)

_Line = tuple[int, str]  # with its number


class _FrameError(ValueError):
    """The header was read, but the frames do not fit it."""


class Capture(NamedTuple):
    """M joints in N poses, in the unit and the axes of their file."""

    names: list[str]
    positions: Array  # (N, M, 3); NaN if missing
    rest: Array | None = None  # (M, 3): the pose without any rotation, if the file has one


@dataclass
class _Joint:
    name: str
    parent: int  # -1 for a root
    offset: Array = field(default_factory=lambda: np.full(3, np.nan))
    columns: list[tuple[str, int]] = field(default_factory=list)  # of each channel, in a frame


def read_bvh(file: Path, poses_per_second: float) -> Capture:
    """Return about so many poses of each second, from the first frame on.

    A joint may have any channels in any order; those of its scale are ignored, and so are remarks
    before the first frame. If the file has fewer frames than it states, they are read with a
    warning.

    Raises:
        OSError: the file cannot be opened.
        ValueError: it is no BVH; the message names the line.
    """
    numbered = enumerate(re.split(r"\r\n?|\n", read_text(file)), 1)
    lines = [(number, line) for number, raw in numbered if (line := raw.strip()) and line[0] != "#"]
    try:
        return _read_lines(iter(lines), file, poses_per_second)
    except ValueError as error:
        # Free layout and free remarks exclude each other: a remark may hold braces and keywords.
        try:
            header, rows, num_unclosed = _tidy_header(lines)
            capture = _read_lines(iter(header + rows), file, poses_per_second)
        except ValueError as other:
            got_further = isinstance(other, _FrameError) and not isinstance(error, _FrameError)
            raise (other if got_further else error) from None
    if num_unclosed:
        message = (
            "{file} lacks the closing brace of {num_unclosed} of its joints. If its limbs are "
            "wrong, export it again."
        )
        finding = Finding("unclosed_joints", message, file=file, num_unclosed=num_unclosed)
        warn(finding, stacklevel=2)
    return capture


def _tidy_header(lines: list[_Line]) -> tuple[list[_Line], list[_Line], int]:
    """Read a header in which only lines that begin with a keyword in its usual spelling count.

    Returns:
        The header in its standard form, the lines of the frames, and the number of joints that
        were left open.
    """
    header: list[_Line] = []
    frame_count: list[_Line] = []
    expected: set[str] = set()  # what the latest joint has yet to state
    depth = 0
    for index, (number, line) in enumerate(lines):
        key, *values = line.split()
        if key in ("ROOT", "JOINT", "End"):
            header.append((number, re.sub(r"\s[{}].*|[{}]", "", line) + " {"))
            expected = {"OFFSET"} if key == "End" else {"OFFSET", "CHANNELS"}
            depth += 1
        elif key in expected:
            header.append((number, line))
            expected.remove(key)
        elif key == "}":
            header.append((number, key))
            depth -= 1
        elif key == "Frames:":
            frame_count = [(number, line)]
        elif key == "Frame" and values[:1] == ["Time:"] and values[1:]:
            header.append((number, "}" * depth + " MOTION"))
            return [*header, *frame_count, (number, line)], lines[index + 1 :], depth
    raise ValueError("it has no Frame Time")


def _read_lines(lines: Iterator[_Line], file: Path, poses_per_second: float) -> Capture:
    joints = _read_hierarchy(lines)
    stated, frame_time = _read_timing(lines)
    rows = [(number, line.partition("#")[0]) for number, line in lines]
    if not rows:
        raise _FrameError("it has no frame")
    step = max(round(1 / (poses_per_second * frame_time)), 1) if frame_time else 1
    width = sum(len(joint.columns) for joint in joints)
    for number, line in rows:
        if (count := len(line.split())) != width:
            raise _FrameError(f"line {number} has {count} numbers for the {width} channels")
    values = np.array([_numbers(line.split(), number) for number, line in rows[::step]])
    if len(rows) < stated:
        message = (
            "{file} states {stated} frames, but has {count}. If it was cut short, copy it again."
        )
        finding = Finding("truncated_motion", message, file=file, stated=stated, count=len(rows))
        warn(finding, stacklevel=2)
    rest = np.array([joint.offset for joint in joints])
    for index, joint in enumerate(joints):
        rest[index] += rest[joint.parent] if joint.parent >= 0 else 0
    return Capture([joint.name for joint in joints], _place(joints, values), rest)


def _read_hierarchy(lines: Iterator[tuple[int, str]]) -> list[_Joint]:
    """Read up to and including the line MOTION."""
    joints, inside, width = list[_Joint](), list[int](), 0
    num_blocks = 0
    for number, line in lines:
        for words in filter(None, map(str.split, re.split("([{}])", line))):
            key, *values = words[0].upper(), *words[1:]
            if key != "{" and len(joints) > num_blocks:
                joints.pop()  # no block follows, so it was a remark such as "end of the arm"
            if key == "MOTION" and joints and not inside:
                return joints
            if key == "ROOT" and values and not inside:
                joints.append(_Joint(_REMARK.sub("", " ".join(values)), -1))
            elif key == "JOINT" and values and inside:
                joints.append(_Joint(_REMARK.sub("", " ".join(values)), inside[-1]))
            elif key in ("END", "ENDSITE") and inside:
                joints.append(_Joint(END_SITE + joints[inside[-1]].name, inside[-1]))
            elif key == "{" and len(joints) > num_blocks:
                num_blocks += 1
                inside.append(len(joints) - 1)
            elif key == "}" and inside:
                if not np.isfinite((joint := joints[inside.pop()]).offset).all():
                    raise ValueError(f"{joint.name}, which ends in line {number}, has no OFFSET")
            elif key == "OFFSET" and inside and len(values) == 3:
                joints[inside[-1]].offset = _numbers(values, number)
            elif key == "CHANNELS" and inside and _are_channels(values):
                channels = [name.lower() for name in values[1:]]
                joints[inside[-1]].columns += zip(channels, range(width, width + len(channels)))
                width += len(channels)
            elif joints:  # what precedes the root is a title
                raise ValueError(f"line {number} does not fit the hierarchy: {line[:60]!r}")
    raise ValueError("it ends before MOTION" if joints else "it has no ROOT")


def _are_channels(values: list[str]) -> bool:
    is_counted = bool(values and re.fullmatch(rf"\+?0*{len(values) - 1}", values[0]))
    return is_counted and all(_CHANNEL.fullmatch(name.lower()) for name in values[1:])


def _read_timing(lines: Iterator[tuple[int, str]]) -> tuple[int, float]:
    """Return the stated number of frames, and the seconds between two."""
    values = {}
    for _, (number, line) in zip(range(2), lines):
        if match := _MOTION_KEY.match(line):
            values[match[1].lower() == "frames"] = float(_numbers([match[2]], number)[0])
    if len(values) < 2 or not all(math.isfinite(value) for value in values.values()):
        raise ValueError("MOTION is not followed by 'Frames: NUMBER' and 'Frame Time: SECONDS'")
    return int(values[True]), values[False]


def _numbers(words: list[str], line_number: int) -> Array:
    with prefix_errors(f"line {line_number}", ValueError, raises=ValueError):
        # Exporters write the decimal comma of their locale.
        return np.array([float(word.replace(",", ".")) for word in words])


def _place(joints: list[_Joint], values: Array) -> Array:
    """Return the positions (N, M, 3), given the values of the channels (N, C)."""
    is_valid = np.asarray(np.isfinite(values).all(axis=1))
    values = np.where(is_valid[:, None], values, 0)
    positions = np.zeros((len(values), len(joints), 3))
    rotations: dict[int, Array] = {-1: np.broadcast_to(np.eye(3), (len(values), 3, 3))}
    for index, joint in enumerate(joints):
        above = rotations[index] = rotations[joint.parent]
        local = np.einsum("nij,nj->ni", above, _translate(joint, values))
        positions[:, index] = local + (positions[:, joint.parent] if joint.parent >= 0 else 0)
        for channel, column in joint.columns:
            if channel.endswith("rotation"):
                turn = Rotation.from_euler(channel[0], values[:, [column]], degrees=True)
                rotations[index] = rotations[index] @ turn.as_matrix()
    positions[~is_valid] = np.nan
    return positions


def _translate(joint: _Joint, values: Array) -> Array:
    """Return the place (N, 3) of a joint in the frame of its parent."""
    replaced = np.tile(joint.offset, (len(values), 1))
    added = replaced.copy()
    for channel, column in joint.columns:
        if channel.endswith("position"):
            replaced[:, "xyz".index(channel[0])] = values[:, column]
            added[:, "xyz".index(channel[0])] += values[:, column]
    # Most exporters write the whole offset into these channels, but some only its change.
    is_change = np.abs(added - joint.offset).sum() < np.abs(replaced - joint.offset).sum()
    return added if is_change and joint.parent >= 0 else replaced
