"""Regions of a frame, such as the arenas under one camera, and the YAML file that lists them.

Each region is tracked by itself. A zone has a shape too, but only serves to measure the tracks.
"""

import difflib
import math
import re
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, replace
from functools import cached_property
from itertools import combinations
from pathlib import Path
from typing import Any

import cv2
import numpy as np
import yaml

from components.data.formats.text import read_yaml
from components.data.media.files import natural_sort_key
from components.data.media.limits import MAX_FRAME_PIXELS
from components.data.media.resize import overlap_slices
from registry.io.atomic import write_text
from registry.type_aliases import Array, PathLike

SHAPE_KEYS = {"rectangle": ("left", "top", "right", "bottom"), "circle": ("x", "y", "radius")}
SHAPES = (*SHAPE_KEYS, "polygon")
MIN_SIDE = 8  # pixels, of the part of a region that lies in the frame
MAX_OVERLAP = 0.1  # of the smaller of two regions; it forgives a wall that was drawn into both
MAX_SCALE_RATIO = 1.5  # between the zones of an arena; a slanted view explains less
MAX_REGIONS = MAX_ANIMALS = MAX_CORNERS = 1000
MAX_COORDINATE = 10**6
ANYWHERE = "anywhere"  # stands for the whole arena in a table of zones
NUM_CIRCLE_CORNERS = 72  # of the outline that is drawn for a circle

RegionsContent = dict[str, Any]  # of a file; a prepared set stores it, so that the file may go


@dataclass(frozen=True)
class Region:
    """A part of the frame. Positions are in pixels, whose centres are at integers.

    Attributes:
        name: which its tracks bear.
        animals: the most animals that it holds; 0 for a zone.
        shape: rectangle, circle or polygon.
        values: left, top, right and bottom; or x, y and radius; or x and y of each corner. The
            column ``right`` and the row ``bottom`` are the first that a rectangle lacks.
        frame_size: the width and height of the frames.
        width_cm: a zone's true extent from left to right, if it is known.
    """

    name: str
    animals: int
    shape: str
    values: tuple[float, ...]
    frame_size: tuple[int, int]
    width_cm: float | None = None

    @property
    def individuals(self) -> list[str]:
        """The names of its tracks: its own, or ``NAME_1``, ``NAME_2`` and so on."""
        numbered = [f"{self.name}_{index + 1}" for index in range(self.animals)]
        return numbered if self.animals > 1 else [self.name]

    @cached_property
    def corners(self) -> Array:
        """(n, 2), its outline as a polygon."""
        if self.shape == "circle":
            angles = np.linspace(0, 2 * np.pi, NUM_CIRCLE_CORNERS, endpoint=False)
            offsets = self.values[2] * np.column_stack((np.cos(angles), np.sin(angles)))
            return np.asarray(offsets + self.values[:2])
        if self.shape == "rectangle":
            return np.array(self.values)[[[0, 1], [2, 1], [2, 3], [0, 3]]]
        return np.reshape(self.values, (-1, 2))

    def contains(self, xy: Array) -> Array:
        """Return whether points (..., 2) lie in it; NaN does not."""
        x, y = xy[..., 0], xy[..., 1]
        if self.shape == "circle":
            return np.asarray(np.hypot(x - self.values[0], y - self.values[1]) <= self.values[2])
        is_inside = np.zeros(x.shape, bool)
        for (x0, y0), (x1, y1) in zip(self.corners, np.roll(self.corners, 1, axis=0)):
            if y0 != y1:  # a ray to the right crosses the outline an odd number of times
                is_inside ^= ((y0 > y) != (y1 > y)) & (x < x0 + (y - y0) * (x1 - x0) / (y1 - y0))
        return is_inside

    @cached_property
    def window(self) -> tuple[slice, slice]:
        """The rows and columns of a frame that its bounding box covers."""
        low, high = np.ceil(self.corners.min(axis=0)), np.ceil(self.corners.max(axis=0))
        (left, top), (right, bottom) = np.clip((low, high), 0, self.frame_size).astype(int).tolist()
        return slice(top, bottom), slice(left, right)

    @property
    def origin(self) -> tuple[int, int]:
        """The place (x, y) in the frame of the first pixel of `window`."""
        return self.window[1].start, self.window[0].start

    @cached_property
    def mask(self) -> Array:
        """(h, w) bool, which pixels of `window` belong to it."""
        rows, columns = (np.arange(axis.start, axis.stop) for axis in self.window)
        return self.contains(np.stack(np.meshgrid(columns, rows), axis=-1))

    @cached_property
    def _rim(self) -> tuple[Array, ...]:
        return _find_rim(self.mask)

    def cut(self, image: Array) -> Array:
        """Return a copy of the `window` of a frame (H, W[, 3]), with all outside painted over."""
        window = image[self.window]
        return window.copy() if self.mask.all() else _paint_outside(window, self.mask, self._rim)


@dataclass(frozen=True)
class Regions:
    """The regions of all recordings of one camera.

    Attributes:
        frame_size: the width and height of these recordings.
        regions: sorted by name, which is the order of their tracks.
        zones: sorted by name. A file with zones needs no region.
    """

    frame_size: tuple[int, int]
    regions: tuple[Region, ...]
    zones: tuple[Region, ...] = ()

    def for_tracking(self) -> Regions | None:
        """Return the regions without the zones, which change no track; None if there are none."""
        return replace(self, zones=()) if self.regions else None

    @property
    def individuals(self) -> list[str]:
        """The name of each track."""
        return [name for region in self.regions for name in region.individuals]

    def region_of(self, individual: int) -> Region:
        """Return the region of a track, which is counted from 0."""
        return [region for region in self.regions for _ in range(region.animals)][individual]

    def check_size(self, size: Sequence[int], recording: object) -> None:
        """Raise ValueError unless a recording's frames have the width and height of the file."""
        if tuple(size) != self.frame_size:
            raise ValueError(
                f"'{recording}' has {size[0]} x {size[1]} pixels, but the regions are of frames of "
                f"{self.frame_size[0]} x {self.frame_size[1]}. Draw its own with `keypoint-zoo "
                "annotate RECORDING --regions FILE`."
            )

    def paint_outside(self, image: Array) -> Array:
        """Return a copy of a frame (H, W[, 3]) that shows only the regions."""
        mask = np.zeros(image.shape[:2], bool)
        for region in self.regions:
            mask[region.window] |= region.mask
        return _paint_outside(image, mask, _find_rim(mask))

    def to_dict(self) -> RegionsContent:
        """Return the content of the file, which `parse_regions` takes."""
        content: RegionsContent = {"width": self.frame_size[0], "height": self.frame_size[1]}
        listed = {"regions": self.regions, "zones": self.zones}
        return content | {key: [*map(_to_entry, each)] for key, each in listed.items() if each}


def _to_entry(region: Region) -> dict[str, Any]:
    values = [int(value) if value == int(value) else value for value in region.values]
    shape: Any = [values[i : i + 2] for i in range(0, len(values), 2)]
    if region.shape in SHAPE_KEYS:
        shape = dict(zip(SHAPE_KEYS[region.shape], values))
    numbers = {"animals": region.animals, "width_cm": region.width_cm}
    return {"name": region.name, **{k: v for k, v in numbers.items() if v}, region.shape: shape}


def select_zones(zones: Sequence[Region], region: Region | None) -> list[Region]:
    """Return the zones that lie in a region, wholly or in part; all of them for the whole frame."""
    return [z for z in zones if region is None or _measure_overlap(z, region) > MAX_OVERLAP]


def _find_rim(mask: Array) -> tuple[Array, ...]:
    """Return the rows and columns of the outermost pixels of a mask."""
    inner = cv2.erode(np.pad(mask, 1).astype(np.uint8), np.ones((3, 3), np.uint8))[1:-1, 1:-1]
    return np.nonzero(mask & (inner == 0))


def _paint_outside(image: Array, mask: Array, rim: tuple[Array, ...]) -> Array:
    """Fill what a mask lacks with the median colour of its rim, so that hardly an edge appears."""
    colour = np.median(image[rim], axis=0).astype(image.dtype)
    painted = np.tile(colour, (*mask.shape, *[1] * colour.ndim))
    return cv2.copyTo(image, mask.view(np.uint8), painted)


def read_regions(path: PathLike) -> Regions:
    """Read a file of regions; docs/reference/inputs.md describes it.

    Raises:
        FileNotFoundError: the file does not exist.
        ValueError: the file is not a valid regions file; the message names the region and the key.
    """
    if not Path(path).is_file():
        raise FileNotFoundError(
            f"there is no file of regions '{path}'. Check the path, or draw them with "
            "`keypoint-zoo annotate RECORDING --regions FILE`."
        )
    content = read_yaml(path, is_typed=True)
    try:
        return parse_regions(content)
    except ValueError as error:
        raise ValueError(f"'{path}': {error}") from None


def require_regions(given: Regions) -> Regions:
    """Return `Regions.for_tracking`, for a command that has no use for zones.

    Raises:
        ValueError: there are only zones.
    """
    if (regions := given.for_tracking()) is None:
        raise ValueError(
            "the file of regions has only zones, which `predict` measures. Leave out --regions."
        )
    return regions


def write_regions(path: Path, regions: Regions) -> None:
    """Write a file of regions atomically."""
    text = yaml.safe_dump(
        regions.to_dict(), sort_keys=False, default_flow_style=None, allow_unicode=True
    )
    write_text(path, text)


def parse_regions(content: Any) -> Regions:
    """Check the content of a file of regions, whose numbers may be text.

    Raises:
        ValueError: something is missing or unknown, two regions have one name or overlap, one is
            not in the frame, or a zone is in none of them.
    """
    fields = _get_fields(content, "the file", ("width", "height"), ("regions", "zones"))
    width, height = (_to_count(fields[key], key, MAX_COORDINATE) for key in ("width", "height"))
    if width * height > MAX_FRAME_PIXELS:
        raise ValueError(f"a frame cannot have {width} x {height} pixels. Correct these numbers.")
    regions, zones = (_parse_list(fields, kind, (width, height)) for kind in ("region", "zone"))
    if not regions and not zones:
        raise ValueError("the file lacks regions and zones. Add one of these.")
    names: set[str] = set()
    for name in (name for region in regions for name in {region.name, *region.individuals}):
        if name.casefold() in names:
            raise ValueError(f"two regions or their animals are called '{name}'. Rename one.")
        names.add(name.casefold())
    for first, second in combinations(regions, 2):
        if (share := _measure_overlap(first, second)) > MAX_OVERLAP:
            raise ValueError(
                f"the regions '{first.name}' and '{second.name}' overlap by {share:.0%}, so an "
                "animal would be tracked in both. Draw each around one arena, and list its parts "
                "as zones."
            )
    _check_zones(zones, regions)
    return Regions((width, height), regions, zones)


def _parse_list(
    fields: Mapping[str, Any], kind: str, frame_size: tuple[int, int]
) -> tuple[Region, ...]:
    if not isinstance(entries := fields.get(f"{kind}s", []), list) or len(entries) > MAX_REGIONS:
        raise ValueError(f"'{kind}s' must list 1 to {MAX_REGIONS}. Begin each with '- name:'.")
    listed = (_parse_region(entry, kind, n, frame_size) for n, entry in enumerate(entries, 1))
    return tuple(sorted(listed, key=lambda region: natural_sort_key(region.name)))


def _check_zones(zones: Sequence[Region], regions: Sequence[Region]) -> None:
    """Raise ValueError unless each zone lies in an arena, in which no other has its name."""
    by_arena = [select_zones(zones, region) for region in regions] or [select_zones(zones, None)]
    for own in by_arena:
        names = [ANYWHERE, *(zone.name.casefold() for zone in own)]
        if ANYWHERE in names[1:]:
            raise ValueError(f"'{ANYWHERE}' stands for the whole arena. Rename that zone.")
        if repeated := [zone.name for zone in own if names.count(zone.name.casefold()) > 1]:
            raise ValueError(f"two zones of one arena are called '{repeated[0]}'. Rename one.")
        scales = {z.name: z.width_cm / np.ptp(z.corners[:, 0]) for z in own if z.width_cm}
        if scales and max(scales.values()) > MAX_SCALE_RATIO * min(scales.values()):
            first, *_, last = sorted(scales, key=scales.__getitem__)
            raise ValueError(
                f"the widths of the zones '{first}' and '{last}' give very different scales. "
                "Correct one width_cm, or leave it out."
            )
    for zone in set(zones).difference(*by_arena):
        raise ValueError(
            f"the zone '{zone.name}' lies in no region, so no animal is tracked there. Move it, or "
            "draw a region around its arena. If the frame shows one arena, make all regions zones."
        )


def _parse_region(entry: Any, kind: str, number: int, frame_size: tuple[int, int]) -> Region:
    own_key = "animals" if kind == "region" else "width_cm"
    fields = _get_fields(entry, f"{kind} {number}", ("name",), (own_key, *SHAPES))
    name = fields["name"].strip() if isinstance(fields["name"], str) else ""
    if not name or re.search(r"[/\\\x00-\x1f\x7f-\x9f\ud800-\udfff]", name):
        raise ValueError(f"{kind} {number} needs a name of one line, without a slash.")
    where = f"{kind} '{name}'"
    if len(shapes := [shape for shape in SHAPES if shape in fields]) != 1:
        raise ValueError(f"{where} needs exactly one of {', '.join(SHAPES)}.")
    [shape] = shapes
    if shape in SHAPE_KEYS:
        given = _get_fields(fields[shape], f"the {shape} of {where}", SHAPE_KEYS[shape])
        values = [_to_number(given[key], f"{key} of {where}") for key in SHAPE_KEYS[shape]]
    else:
        corners = fields[shape] if isinstance(fields[shape], list) else []
        are_pairs = all(isinstance(corner, list) and len(corner) == 2 for corner in corners)
        if not (are_pairs and 3 <= len(corners) <= MAX_CORNERS):
            raise ValueError(
                f"the polygon of {where} needs 3 to {MAX_CORNERS} corners of two numbers each, as "
                "in [[0, 0], [90.5, 0], [45, 70]]."
            )
        values = [_to_number(value, f"a corner of {where}") for xy in corners for value in xy]
    if shape == "rectangle" and (values[2] <= values[0] or values[3] <= values[1]):
        raise ValueError(f"in {where}, right must exceed left, and bottom must exceed top.")
    animals = _to_count(fields.get("animals", 1), f"animals of {where}", MAX_ANIMALS)
    width_cm = _to_number(fields[own_key], f"width_cm of {where}") if "width_cm" in fields else None
    if width_cm is not None and width_cm <= 0:
        raise ValueError(f"width_cm of {where} must exceed 0. Measure it, or leave it out.")
    region = Region(name, animals * (kind == "region"), shape, tuple(values), frame_size, width_cm)
    if kind == "zone" and shape == "polygon" and _crosses_itself(region.corners):
        raise ValueError(f"the outline of {where} crosses itself. Put its corners in their order.")
    if min(region.mask.shape) < MIN_SIDE or region.mask.sum() < MIN_SIDE**2:
        raise ValueError(
            f"{where} covers less than {MIN_SIDE} x {MIN_SIDE} pixels of the frame of "
            f"{frame_size[0]} x {frame_size[1]}. Enlarge or remove it. Its place is in pixels, "
            "from the top left."
        )
    return region


def _crosses_itself(corners: Array) -> bool:
    """Return whether two edges of a polygon (C, 2) cross."""
    edges, offsets = np.roll(corners, -1, axis=0) - corners, corners - corners[:, None]
    sides = edges[:, :1] * offsets[..., 1] - edges[:, 1:] * offsets[..., 0]  # by edge and corner
    separates = sides * np.roll(sides, -1, axis=1) < 0  # an edge's line parts the ends of another
    return bool((separates & separates.T).any())


def _get_fields(
    node: Any, where: str, required: Sequence[str], optional: Sequence[str] = ()
) -> dict[str, Any]:
    """Return a mapping whose keys are all known, in lower case."""
    known = (*required, *optional)
    if not isinstance(node, Mapping):
        raise ValueError(f"{where} needs {', '.join(required)}, each written as 'key: value'.")
    fields = {str(key).strip().lower(): value for key, value in node.items()}
    for key in (key for key in fields if key not in known):
        advice = f"It takes {', '.join(known)}."
        if ":" in key:
            advice = "Put a space after the colon."
        elif key.isdecimal():
            advice = "Write numbers with a decimal point, and without a comma."
        elif similar := difflib.get_close_matches(key, known, 1):
            advice = f"Did you mean '{similar[0]}'?"
        raise ValueError(f"{where} has the unknown key '{key[:40]}'. {advice}")
    if missing := [key for key in required if key not in fields]:
        raise ValueError(f"{where} lacks {', '.join(missing)}. Add that.")
    return fields


def _to_number(value: Any, what: str) -> float:
    try:
        number = float(value)
    except TypeError, ValueError:
        number = math.nan
    if not abs(number) <= MAX_COORDINATE:
        raise ValueError(f"{what} must be a number such as 120 or 120.5, not {str(value)[:40]!r}.")
    return number


def _to_count(value: Any, what: str, limit: int) -> int:
    if not re.fullmatch(r"\+?\d{1,9}(\.0)?", str(value)) or not 1 <= float(value) <= limit:
        raise ValueError(
            f"{what} must be a whole number from 1 to {limit}, not {str(value)[:40]!r}."
        )
    return int(float(value))


def _measure_overlap(first: Region, second: Region) -> float:
    """Return the share of the smaller region's pixels that the other has too."""
    left, top = np.subtract(second.origin, first.origin)
    height, width = second.mask.shape
    in_first, in_second = overlap_slices((left, top, width, height), first.mask)
    shared = (first.mask[in_first] & second.mask[in_second]).sum()
    return float(shared / min(first.mask.sum(), second.mask.sum())) if shared else 0.0
