"""Read the XML files "CVAT for images" and "CVAT for video".

Format: docs.cvat.ai/docs/other/xml_format.
"""

import re
from collections import defaultdict
from collections.abc import Iterator
from dataclasses import replace
from xml.etree.ElementTree import Element

import numpy as np

from components.data.formats.labels import (
    MISSING,
    OCCLUDED,
    VISIBLE,
    Labels,
    NamedPoints,
    Source,
    from_named_points,
)
from components.data.formats.text import explain_errors, local_name, read_xml
from registry.findings import Finding, warn
from registry.type_aliases import PathLike

FrameHeader = tuple[str, tuple[int, int]]  # name, and width and height
Shape = tuple[Element, Element]  # a shape, and what has its label and group: itself or its track


def is_cvat(text: str) -> bool:
    """Return whether the text of an XML file is that of CVAT."""
    return re.search(r"<annotations[\s>]", text[:4096]) is not None


def read_cvat(path: PathLike) -> Labels:
    """Read one instance per skeleton or, in a file without skeletons, per group of points.

    A point that is "outside" is missing. Of a track, only the keyframes are read, since CVAT
    interpolates the others; they are named ``VIDEO/000012``. In a task of images, the number is the
    position among them, since the file does not name them. Each track of a skeleton is an
    individual. Coordinates are those of the file, as in CVAT's COCO export.

    Raises:
        FileNotFoundError: the file does not exist.
        ValueError: it is damaged, has no points, does not say which of them belong together, or
            exceeds a size limit.
    """
    root = read_xml(path)
    with explain_errors(path, "an XML file of CVAT", "Export again."):
        frames = _shapes_by_frame(path, root)
        rows = [row for frame, shapes in frames.items() for row in _instances(frame, shapes)]
    order = [label.findtext("name", "") for label in root.iterfind("meta//label")]
    labels = from_named_points(path, rows, order, _edges(root))
    if root.find("track") is None or not _is_task_of_images(root):
        return labels
    size = root.findtext("meta//task/size", "").strip()  # that of a job is not the task's
    source = Source("", is_folder=True, length=int(size) if size.isdecimal() else 0)
    positions = [int(name) if name.isdecimal() else -1 for name in labels.frames]
    return replace(labels, sources=(source,), places=np.array([(0, t) for t in positions]))


def _is_task_of_images(root: Element) -> bool:
    mode = root.findtext("meta//mode", "").strip()
    return mode == "annotation" if mode else root.find("meta//source") is None


def _shapes_by_frame(path: PathLike, root: Element) -> dict[FrameHeader, list[Shape]]:
    kind = "points" if root.find("*/skeleton") is None else "skeleton"
    if kind == "skeleton" and (loose := len(root.findall("*/points"))):
        message = "'{path}': {loose} points outside any skeleton are left out."
        warn(Finding("loose_points", message, path=path, loose=loose), stacklevel=3)
    frames: dict[FrameHeader, list[Shape]] = defaultdict(list)
    has_subsets = len({image.get("subset") for image in root.iterfind("image")}) > 1
    for image in root.iterfind("image"):
        name = image.attrib["name"]
        name = f"{image.get('subset', '')}/{name}" if has_subsets else name
        size = int(image.get("width", 0)), int(image.get("height", 0))
        frames[local_name(name), size] += [(shape, shape) for shape in image.iterfind(kind)]
    if len({track.get("task_id") for track in root.iterfind("track")}) > 1:
        raise ValueError("it has the tracks of several tasks. Export each task by itself.")
    video = (
        "" if _is_task_of_images(root) else local_name(root.findtext("meta//source", "")).strip()
    )
    width, height = (
        int(root.findtext(f"meta//original_size/{key}", 0)) for key in ("width", "height")
    )
    interpolated = 0
    for track in root.iterfind("track"):
        for shape in track.iterfind(kind):
            shown = [points for points in shape.iter("points") if points.get("outside") != "1"]
            if any(points.get("keyframe") != "0" for points in shown):
                name = f"{video}/{int(shape.attrib['frame']):06d}".lstrip("/")
                frames[name, (width, height)].append((shape, track))
            else:
                interpolated += bool(shown)
    if interpolated:
        message = (
            "'{path}': {interpolated} shapes that CVAT interpolated are left out. Make those that "
            "you have checked keyframes."
        )
        finding = Finding("interpolated_shapes", message, path=path, interpolated=interpolated)
        warn(finding, stacklevel=3)
    return frames


def _instances(frame: FrameHeader, shapes: list[Shape]) -> Iterator[NamedPoints]:
    groups: dict[object, dict[str, tuple[float, float, int]]] = defaultdict(dict)
    tracks: dict[object, str | None] = {
        shape: track.get("id") for shape, track in shapes if track.tag == "track"
    }
    for shape, owner in shapes:
        is_single = shape.tag == "points" and ";" not in shape.attrib["points"]
        points = groups[owner.get("group_id", "") if is_single else shape]
        for element in shape.iter("points"):
            label = (owner if element is shape else element).attrib["label"]
            flag = OCCLUDED if element.get("occluded") == "1" else VISIBLE
            flag = MISSING if element.get("outside") == "1" else flag
            pairs = element.attrib["points"].split(";")
            for number, pair in enumerate(pairs):
                name = label if len(pairs) == 1 else f"{label}_{number}"
                if name in points:
                    raise ValueError(
                        f"'{frame[0]}' has the point {name!r} twice. In CVAT, group the points of "
                        "each animal, or use a skeleton."
                    )
                try:
                    x, y = map(float, pair.split(","))
                except ValueError:
                    raise ValueError(
                        f"the point {name!r} of '{frame[0]}' is {pair[:40]!r}; it must be 'x,y'."
                    ) from None
                points[name] = x, y, flag
    return (NamedPoints(*frame, points, tracks.get(key)) for key, points in groups.items())


def _edges(root: Element) -> Iterator[tuple[str, str]]:
    """Yield the limbs of the skeletons, which CVAT keeps as the text of a drawing."""
    for drawing in root.iterfind("meta//label/svg"):
        tags = [
            dict(re.findall(r'data-([\w-]+)="([^"]*)"', tag))
            for tag in (drawing.text or "").split("<")
        ]
        names = {tag["node-id"]: tag.get("label-name", "") for tag in tags if "node-id" in tag}
        for tag in tags:
            if tag.get("node-from") in names and tag.get("node-to") in names:
                yield names[tag["node-from"]], names[tag["node-to"]]
