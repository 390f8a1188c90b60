"""Read the XML files of dlib's imglab."""

from components.data.formats.labels import (
    VISIBLE,
    Labels,
    NamedPoints,
    from_named_points,
)
from components.data.formats.text import (
    explain_errors,
    local_name,
    read_xml,
)
from registry.type_aliases import PathLike


def read_imglab(path: PathLike) -> Labels:
    """Read one instance per box that has parts; pixels count from 0.

    Raises:
        FileNotFoundError: the file does not exist.
        ValueError: it is not an imglab file, has no box with parts, or exceeds a size limit.
    """
    instances = []
    with explain_errors(path, "a file of imglab", "Correct it."):
        for image in read_xml(path).iter("image"):
            for box in image.iterfind("box[part]"):
                file, parts = local_name(image.attrib["file"]), box.findall("part")
                points = {
                    part.attrib["name"]: (float(part.attrib["x"]), float(part.attrib["y"]), VISIBLE)
                    for part in parts
                }
                if len(points) < len(parts):
                    raise ValueError(f"a box of '{file}' has two parts of one name. Rename one.")
                instances.append(NamedPoints(file, (0, 0), points))
    names = sorted({name for each in instances for name in each.points})
    return from_named_points(path, instances, names)
