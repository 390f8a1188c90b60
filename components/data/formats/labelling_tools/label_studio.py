"""Read the keypoints of Label Studio's exports "JSON" and "JSON-MIN".

Format: labelstud.io/tags/keypointlabels.
"""

import json
import re
from collections import defaultdict
from collections.abc import Iterator
from dataclasses import replace
from typing import Any

from components.data.formats.labels import VISIBLE, Labels, NamedPoints, from_named_points
from components.data.formats.text import explain_errors, local_name, read_text
from components.data.media.files import IMAGE_SUFFIXES
from registry.findings import Finding, warn
from registry.type_aliases import PathLike

Json = dict[str, Any]


def is_label_studio(text: str) -> bool:
    """Return whether the text of a JSON file is that of Label Studio."""
    return '"categories"' not in text and (
        '"original_width"' in text or '"keypointlabels"' in text or '"result"' in text
    )


def read_label_studio(path: PathLike) -> Labels:
    """Read one instance per image or, with several animals, per rectangle or parent region.

    Percent are converted to pixels as in Label Studio's COCO export, but not rounded. Predictions
    and skipped tasks are not labels. Of several annotations of an image, the ground truth or else
    the latest is read, with a warning.

    Raises:
        FileNotFoundError: the file does not exist.
        ValueError: it is damaged, has no keypoints, does not say which of them belong together, or
            exceeds a size limit.
    """
    rows: list[NamedPoints] = []
    with explain_errors(path, "a JSON export of Label Studio", "Export it again."):
        tasks = json.loads(read_text(path))
        by_image = defaultdict(list)
        for task in tasks if isinstance(tasks, list) else [tasks]:
            for annotation, regions in _annotations(task):
                rank = bool(annotation.get("ground_truth")), annotation.get("updated_at") or ""
                by_image[_image_name(task)].append((rank, regions))
        for image, versions in by_image.items():
            rows += _instances(image, max(reversed(versions), key=lambda each: each[0])[1])
    if repeated := [image for image, versions in by_image.items() if len(versions) > 1]:
        message = (
            "'{path}': {count} images have several annotations, such as '{example}'. The ground "
            "truth, or else the latest, is used."
        )
        finding = Finding(
            "repeated_annotations", message, path=path, count=len(repeated), example=repeated[0]
        )
        warn(finding, stacklevel=2)
    return replace(from_named_points(path, rows), format="label_studio")


def _annotations(task: Json) -> Iterator[tuple[Json, list[Json]]]:
    """Yield the annotations of a task that have points, each with its regions as flat records."""
    annotations = task.get("annotations", task.get("completions"))
    if annotations is None:  # JSON-MIN has a record per annotation, and a list per control
        lists = (value for value in task.values() if isinstance(value, list))
        results = [
            {"value": region} for each in lists for region in each if isinstance(region, dict)
        ]
        annotations = [{**task, "result": results}]
    for annotation in annotations:
        regions: dict[object, Json] = defaultdict(dict)
        for number, result in enumerate(annotation["result"]):
            # The tags KeyPoint and Labels give two results of one id.
            is_part = result.get("type") in ("keypoint", "labels")
            key = result.get("id", number) if is_part else number
            regions[key] |= {**result, **result.get("value", {})}
        if not annotation.get("was_cancelled") and any(map(_is_point, regions.values())):
            yield annotation, list(regions.values())


def _is_point(region: Json) -> bool:
    return "x" in region and "height" not in region and "radiusX" not in region


def _image_name(task: Json) -> str:
    data = task.get("data", task)
    texts = [value for value in data.values() if isinstance(value, str)]
    images = [t for t in texts if re.split(r"\?(?!d=)", t)[0].lower().endswith(IMAGE_SUFFIXES)]
    name = next(iter(images), data.get("image") or data.get("img"))
    if not name:
        raise ValueError(f"task {task.get('id')} names no image. Only images can be read.")
    return local_name(name)


def _instances(image: str, regions: list[Json]) -> list[NamedPoints]:
    named = []
    for region in filter(_is_point, regions):
        if not (names := region.get("keypointlabels") or region.get("labels")):
            raise ValueError(f"a point of '{image}' has no label. Give it one in Label Studio.")
        named += [(str(name), region) for name in names]
    is_one_animal = len(dict(named)) == len(named)
    boxes = [region for region in regions if "x" in region and "height" in region]
    roots = {region.get("parentID") for _, region in named} - {None}
    is_one_animal &= len(roots) <= 1
    instances: dict[object, NamedPoints] = {}
    for name, region in named:
        owner = None if is_one_animal else region.get("parentID")
        if not is_one_animal and owner is None:
            around = [box.get("id", id(box)) for box in boxes if _contains(box, region)]
            if region.get("id") in roots:
                owner = region["id"]
            elif len(around) == 1:
                owner = around[0]
        size = int(region["original_width"]), int(region["original_height"])
        points = instances.setdefault(owner, NamedPoints(image, size, {})).points
        if name in points or (owner is None and not is_one_animal):
            raise ValueError(
                f"it is not clear to which animal of '{image}' a point {name!r} belongs. In Label "
                "Studio, draw a rectangle per animal and drag its points under it in the list of "
                "regions; export as JSON."
            )
        if not all(isinstance(region.get(axis), (int, float)) for axis in "xy"):
            raise ValueError(f"x and y of the point {name!r} of '{image}' must be numbers.")
        points[name] = region["x"] / 100 * size[0], region["y"] / 100 * size[1], VISIBLE
    return list(instances.values())


def _contains(box: Json, point: Json) -> bool:
    sides = {"x": box["width"], "y": box["height"]}
    return all(0 <= point[axis] - box[axis] <= side for axis, side in sides.items())
