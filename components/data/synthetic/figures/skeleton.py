"""The description of a species: its joints, the limbs between them, and what covers these."""

import re
from collections.abc import Iterator, Mapping, Sequence
from copy import deepcopy
from dataclasses import dataclass
from functools import cached_property, lru_cache
from itertools import takewhile
from pathlib import Path
from typing import Any

import numpy as np
import yaml

from registry.errors import ConfigError, prefix_errors
from registry.type_aliases import Array

SHIPPED = {
    name: Path(__file__).with_name(f"{name}.yaml") for name in ("person", "varied_person", "horse")
}
LEFT, RIGHT = "left_", "right_"
_LEFT_MARKS = (  # how a name tells the left side, the surest way first
    "Left|left|LEFT",
    "(?<![A-Za-z])[Ll](?![A-Za-z])",  # arm.L
    "(?<=[a-z])L(?![a-z])",  # ArmL
    "(?<![A-Za-z])[Ll](?=[A-Z])",  # lShin
    "(?<![^:])[Ll]",  # lfemur
)
_RIGHT_MARKS = {"Left": "Right", "left": "right", "LEFT": "RIGHT", "L": "R", "l": "r"}
PLAIN_SKIN = {"skin": {"covers": [{"all": [0, 1]}]}}


@dataclass(frozen=True)
class Limb:
    """A tube with rounded ends, which turns with the first of its two joints."""

    name: str
    joints: tuple[int, int]
    span: Array  # (2,): where it begins and ends; the joints are at 0 and 1
    widths: Array  # (N,), at even steps along it: its diameters from side to side
    depths: Array  # the same from front to back
    shifts: Array  # how far its centre lies in front of the line between the joints
    probability: float = 1.0  # that a figure has it


@dataclass(frozen=True)
class Layer:
    """Skin, hair, a garment or a marking, which covers the layers before it."""

    name: str
    # For each cut, by the index of a limb, its patches (N, 4): from and to along the limb, and
    # from and to around it, in degrees from the front to either side.
    covers: tuple[dict[int, Array], ...]
    probability: float
    colours: Array | None  # (N, 3) in [0, 1], between which one is drawn; None for any colour
    thickness: Array  # (2,): its range
    patterned: float  # the probability of stripes or a print


@dataclass(frozen=True)
class Skeleton:
    """A species at rest, with x to its left, y up and z forward. A parent precedes its children."""

    names: tuple[str, ...]
    aliases: tuple[tuple[str, ...], ...]  # the names of each joint in files of poses, best first
    parents: tuple[int, ...]  # -1 for the root, which comes first
    rest: Array  # (J, 3)
    limits: Array  # (J, 3, 2): ranges of the rotation vector's components, in radians
    keypoints: tuple[int, ...]
    limbs: tuple[Limb, ...]
    layers: tuple[Layer, ...]
    # For each family of files, by the index of a joint, the names that replace its aliases
    conventions: tuple[dict[int, tuple[str, ...]], ...] = ()

    @property
    def size(self) -> float:
        """The largest extent at rest."""
        return float(np.ptp(self.rest, axis=0).max())

    @property
    def keypoint_names(self) -> tuple[str, ...]:
        """The names of the joints that are labelled."""
        return tuple(self.names[joint] for joint in self.keypoints)

    @property
    def flip_pairs(self) -> tuple[tuple[int, int], ...]:
        """The indices of left and right keypoints."""
        names = self.keypoint_names
        lefts = [n for n in names if n.startswith(LEFT) and _other_side(n) in names]
        return tuple((names.index(n), names.index(_other_side(n))) for n in lefts)

    @property
    def edges(self) -> tuple[tuple[int, int], ...]:
        """Each keypoint with the nearest one above it in the tree, or else with the topmost."""
        chains = [[j for j in self.ancestors(k) if j in self.keypoints] for k in self.keypoints]
        tops = [index for index, chain in enumerate(chains) if not chain]
        hub = max(tops, key=lambda top: sum(self.keypoints[top] in chain for chain in chains))
        others = (self.keypoints.index(chain[0]) if chain else hub for chain in chains)
        return tuple((other, index) for index, other in enumerate(others) if other != index)

    @cached_property
    def extremities(self) -> list[list[int]]:
        """The chains of joints that end without a branch, such as an arm or the head."""
        tips = [joint for joint in range(len(self.names)) if joint not in self.parents]
        return [
            [tip, *takewhile(lambda j: j > 0 and self.parents.count(j) == 1, self.ancestors(tip))]
            for tip in tips
        ]

    def ancestors(self, joint: int) -> list[int]:
        """Return the joints above one, the nearest first."""
        parent = self.parents[joint]
        return [] if parent < 0 else [parent, *self.ancestors(parent)]


def read_skeleton(file: str = "person", limits: Mapping[str, Any] | None = None) -> Skeleton:
    """Read a YAML file, or one that is shipped: "person", "varied_person" or "horse".

    ``limits`` replace those that the file gives for some of its joints.

    Raises:
        ConfigError: the file cannot be read, or an entry is wrong; the message names it.
    """
    path = SHIPPED.get(file) or Path(file)
    try:
        skeleton = _parse(content := _add_base(_read_yaml(path)))
        for name, ranges in (limits or {}).items():
            if name not in content["joints"]:
                raise ValueError(f"limits names '{name}', which is none of the file's joints")
            content["joints"][name]["limits"] = ranges
        return _parse(content) if limits else skeleton
    except (OSError, ValueError, yaml.YAMLError) as error:
        problem = error.strerror if isinstance(error, OSError) else " ".join(str(error).split())
        hint = f"{SHIPPED['person']} is an example of a skeleton."
        raise ConfigError(f"{path}: {problem}. {hint}") from error


def _read_yaml(path: Path) -> Any:
    return deepcopy(_parse_yaml(path.read_bytes()))


@lru_cache(maxsize=8)
def _parse_yaml(text: bytes) -> Any:
    """This takes a tenth of a second, and each dataset of figures reads its skeleton."""
    return yaml.safe_load(text)


def _add_base(content: Any) -> Any:
    """Return a file's content, with the entries that it takes from the shipped one of ``base``."""
    if not isinstance(content, dict) or "base" not in content:
        return content
    if (name := str(content.pop("base"))) not in SHIPPED:
        raise ValueError(f"base is '{name}', and must be one of {', '.join(SHIPPED)}")
    base = _add_base(_read_yaml(SHIPPED[name]))
    for key, own in content.items():
        are_tables = isinstance(own, dict) and isinstance(base.get(key), dict)
        base[key] = base[key] | own if are_tables else own
    return base


def mirror_name(name: str) -> str | None:
    """Return what a file calls the right joint, given the left one; None if it marks no side."""
    for pattern in _LEFT_MARKS:
        if re.search(pattern, name):
            return re.sub(pattern, lambda mark: _RIGHT_MARKS[mark[0]], name)
    return None


def _parse(content: Any) -> Skeleton:
    top = _entry(content, ("joints", "limbs"), ("keypoints", "layers", "conventions"))
    names, aliases, parents, rest, limits = list[str](), [], list[int](), [], []
    for name, value, is_mirrored in _with_right_side(top, "joints"):
        with prefix_errors(f"joints.{name}", ValueError, raises=ValueError):
            joint = _entry(value, ("at", "parent") if names else ("at",), ("limits", "aliases"))
            side = _other_side if is_mirrored else str
            parents.append(_index(names, side(joint["parent"])) if names else -1)
            rest.append(_numbers(joint["at"], "at", (3,)) * (-1 if is_mirrored else 1, 1, 1))
            ranges = _numbers(joint.get("limits", np.zeros((3, 2))), "limits", (3, 2))
            if (ranges[:, 0] > ranges[:, 1]).any():
                raise ValueError("each of the limits must be [lowest, highest]")
            limits.append(np.vstack((ranges[:1], -ranges[1:, ::-1])) if is_mirrored else ranges)
            others = _names(joint.get("aliases", ()), "aliases")
            aliases.append((*(_mirror_all(others) if is_mirrored else others), name))
            names.append(name)
    limbs = []
    for name, value, is_mirrored in _with_right_side(top, "limbs"):
        with prefix_errors(f"limbs.{name}", ValueError, raises=ValueError):
            limbs.append(_parse_limb(name, value, is_mirrored, names, rest))
    layers = []
    for name, value, _ in _with_right_side({"layers": PLAIN_SKIN} | top, "layers"):
        with prefix_errors(f"layers.{name}", ValueError, raises=ValueError):
            layers.append(_parse_layer(name, value, limbs))
    with prefix_errors("keypoints", ValueError, raises=ValueError):
        keypoints = tuple(_index(names, n) for n in _names(top.get("keypoints", names), "it"))
        if not 1 < len(set(keypoints)) == len(keypoints):
            raise ValueError("name at least two joints, each once")
    conventions = []
    for name, value, _ in _with_right_side(top, "conventions") if "conventions" in top else ():
        with prefix_errors(f"conventions.{name}", ValueError, raises=ValueError):
            conventions.append(_parse_convention(value, names))
    return Skeleton(
        tuple(names),
        tuple(aliases),
        tuple(parents),
        np.array(rest),
        np.radians(limits),
        keypoints,
        tuple(limbs),
        tuple(layers),
        tuple(conventions),
    )


def _parse_convention(value: Any, names: list[str]) -> dict[int, tuple[str, ...]]:
    convention = {}
    for joint, given, is_mirrored in _with_right_side({"it": value}, "it"):
        others = _names([given] if isinstance(given, str) else given, joint)
        convention[_index(names, joint)] = tuple(_mirror_all(others) if is_mirrored else others)
    return convention


def _mirror_all(names: list[str]) -> list[str]:
    """Leave out a name without a side, with which the right joint would follow the left one."""
    return list(filter(None, map(mirror_name, names)))


def _parse_limb(
    name: str, value: Any, is_mirrored: bool, names: list[str], rest: list[Array]
) -> Limb:
    limb = _entry(value, ("joints", "widths"), ("span", "depths", "shifts", "probability"))
    side = _other_side if is_mirrored else str
    ends = [_index(names, side(end)) for end in _names(limb["joints"], "joints")]
    span = _numbers(limb.get("span", (0, 1)), "span", (2,))
    if len(ends) != 2 or np.allclose(rest[ends[0]], rest[ends[1]]) or span[0] >= span[1]:
        raise ValueError("a limb needs two joints at different places, and a rising span")
    widths = _numbers(limb["widths"], "widths")
    depths = _numbers(limb.get("depths", widths), "depths")
    if min(*widths, *depths) <= 0:
        raise ValueError("widths and depths must be above 0")
    shifts = _numbers(limb.get("shifts", 0), "shifts")
    probability = float(_numbers(limb.get("probability", 1), "probability", (1,))[0])
    return Limb(name, (ends[0], ends[1]), span, widths, depths, shifts, probability)


def _parse_layer(name: str, value: Any, limbs: list[Limb]) -> Layer:
    layer = _entry(value, ("covers",), ("probability", "colours", "thickness", "patterned"))
    cuts = layer["covers"] if isinstance(layer["covers"], list) else [layer["covers"]]
    if not cuts or not all(isinstance(cut, Mapping) for cut in cuts):
        raise ValueError("covers must be a list such as [{thigh: [0, 0.5]}]")
    covers = [dict[int, Array]() for _ in cuts]
    for cut, patches_by_limb in zip(cuts, covers):
        for part, patches in cut.items():
            matches = (part, f"{LEFT}{part}", f"{RIGHT}{part}")
            found = [i for i, limb in enumerate(limbs) if part == "all" or limb.name in matches]
            if not found:
                raise ValueError(f"{part!r} is no limb")
            is_nested = isinstance(patches, list) and patches and isinstance(patches[0], list)
            rows = [_numbers(row, part) for row in (patches if is_nested else [patches])]
            if any(len(row) not in (2, 4) for row in rows):
                raise ValueError(f"a patch of {part} must have two or four numbers")
            patches_by_limb |= dict.fromkeys(found, np.array([[*r, 0, 180][:4] for r in rows]))
    colours = layer.get("colours")
    return Layer(
        name,
        tuple(covers),
        float(_numbers(layer.get("probability", 1), "probability", (1,))[0]),
        None if colours is None else _numbers(colours, "colours", (-1, 3)) / 255,
        _numbers(layer.get("thickness", (0, 0)), "thickness", (2,)),
        float(_numbers(layer.get("patterned", 0), "patterned", (1,))[0]),
    )


def _with_right_side(top: Mapping[str, Any], key: str) -> Iterator[tuple[str, Any, bool]]:
    """Yield name, value and whether it is to be mirrored; a left entry stands for both sides."""
    if not isinstance(entries := top[key], Mapping) or not entries:
        raise ValueError(f"{key} must have entries of the form `name: {{...}}`")
    for name, value in entries.items():
        yield str(name), value, False
        if str(name).startswith(LEFT) and _other_side(name) not in entries:
            yield _other_side(name), value, True


def _other_side(name: Any) -> str:
    return RIGHT + str(name).removeprefix(LEFT) if str(name).startswith(LEFT) else str(name)


def _entry(value: Any, required: Sequence[str], optional: Sequence[str]) -> dict[str, Any]:
    known = (*required, *optional)
    if not isinstance(value, Mapping):
        raise ValueError(f"expected the keys {', '.join(known)}")
    for key in value:
        if key not in known:
            raise ValueError(f"{key!r} is not one of the keys {', '.join(known)}")
    for key in required:
        if key not in value:
            raise ValueError(f"the key {key!r} is missing")
    return dict(value)


def _index(names: list[str], name: str) -> int:
    if name not in names:
        raise ValueError(f"{name!r} is not one of the joints that are listed before it")
    return names.index(name)


def _names(value: Any, key: str) -> list[str]:
    if not isinstance(value, list | tuple):
        raise ValueError(f"{key} must be a list of names")
    return [str(name) for name in value]


def _numbers(value: Any, key: str, shape: tuple[int, ...] = (-1,)) -> Array:
    try:
        numbers = np.array(value, float, ndmin=1)
    except TypeError, ValueError:
        numbers = np.empty(0)
    fits = numbers.ndim == len(shape) and all(n in (-1, m) for n, m in zip(shape, numbers.shape))
    if not (fits and numbers.size and np.isfinite(numbers).all()):
        count = " x ".join("any number of" if n < 0 else str(n) for n in shape)
        expected = "a number" if shape == (1,) else f"{count} numbers"
        raise ValueError(f"{key} must be {expected}, not {value!r}")
    return numbers
