"""Read the XML files of dlib's imglab."""

from __future__ import annotations

import os
import re
from xml.etree import ElementTree

import numpy as np

from components.data.formats.labels import Labels, make_labels
from components.data.formats.limits import MAX_POINTS, check_limit, check_shape, check_xml_depth
from components.data.formats.text import native_name, read_text


def read_imglab(path: str | os.PathLike[str]) -> Labels:
    """Read one instance per box that has parts; pixels count from 0.

    Raises:
        FileNotFoundError: the file does not exist.
        ValueError: it is not an imglab file, has no box with parts, or exceeds a size limit.
    """
    text = read_text(path)
    _check_limits(path, text)
    files, instances = [], []
    try:
        for image in ElementTree.fromstring(text).iter("image"):
            for box in image.iter("box"):
                if parts := box.findall("part"):
                    files.append(native_name(image.attrib["file"].replace("\\", "/")))
                    points = {p.attrib["name"]: [float(p.attrib[a]) for a in "xy"] for p in parts}
                    if len(points) < len(parts):
                        raise ValueError(f"a box of '{files[-1]}' has two parts of one name")
                    instances.append(points)
    except (ElementTree.ParseError, KeyError, ValueError) as error:
        raise ValueError(f"'{path}' is not a file of imglab ({error}).") from error
    if not instances:
        raise ValueError(f"'{path}' has no box with parts.")
    names = sorted({name for points in instances for name in points})
    check_shape(path, len(instances), len(names))
    columns = {name: column for column, name in enumerate(names)}
    xy = np.full((len(instances), len(names), 2), np.nan, np.float32)
    for row, points in enumerate(instances):
        xy[row, [columns[name] for name in points]] = list(points.values())
    is_finite = np.isfinite(xy)
    for row, column in np.argwhere(is_finite[..., 0] != is_finite[..., 1])[:1].tolist():
        raise ValueError(
            f"'{path}': part {names[column]!r} of '{files[row]}' has only one of x and y. Fill in "
            "both, or remove the part."
        )
    return make_labels(names, files, xy)


def _check_limits(path: str | os.PathLike[str], text: str) -> None:
    """Measure the text, because its tree takes many times its size in memory."""
    check_shape(path, max(text.count("<box"), text.count("<image ")))
    check_limit(path, text.count("<part"), MAX_POINTS, "points (instances x keypoints)")
    names: set[str] = set()
    for match in re.finditer(r"""<part\b[^<>]*?\sname\s*=\s*["']([^"'<]*)""", text):
        if match[1] not in names:
            names.add(match[1])
            check_shape(path, 0, len(names))
    check_xml_depth(path, text)
