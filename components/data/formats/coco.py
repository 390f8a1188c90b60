"""Read and write COCO keypoint files (cocodataset.org/#format-data)."""

from __future__ import annotations

import json
import os
import re
from collections import defaultdict
from collections.abc import Iterator, Sequence
from typing import Any, TextIO

import numpy as np

from components.data.formats.annotations import (
    MISSING,
    OCCLUDED,
    VISIBLE,
    Annotations,
    Array,
    NamedPoints,
    from_named_points,
    make_annotations,
)
from components.data.formats.limits import (
    MAX_POINTS,
    LimitError,
    check_json_depth,
    check_limit,
    check_shape,
)
from components.data.formats.text import native_name, portable_name, read_text
from registry.io.atomic import atomic_write

PathLike = str | os.PathLike[str]
Json = dict[str, Any]


def read_coco(path: PathLike) -> Annotations:
    """Read COCO keypoints; instances without keypoints are left out.

    The keypoints are those of all categories that have instances, matched by name; an instance
    misses those that its category lacks. A category without names takes its supercategory's.
    If each object is one point and its category the point's name, as older versions of Label Studio
    write them, the points of an image are one instance.

    Raises:
        FileNotFoundError: the file does not exist.
        ValueError: the file is empty, too large, or not a COCO keypoint file.
    """
    text = read_text(path)
    _check_limits(path, text)
    try:
        data = json.loads(text, object_hook=_without_masks)
        del text
        return _convert(path, data)
    except LimitError:
        raise
    except (json.JSONDecodeError, LookupError, TypeError, AttributeError, OverflowError) as error:
        raise ValueError(
            f"'{path}' is not a COCO keypoint file ({type(error).__name__}: {error}). It needs "
            "'images', 'annotations' with 'keypoints', and 'categories'."
        ) from error
    except ValueError as error:
        raise ValueError(f"'{path}': {error}") from error


def _check_limits(path: PathLike, text: str) -> None:
    """Measure the text, because parsing it takes several times its size in memory."""
    check_shape(path, max(text.count('"image_id"'), text.count('"file_name"')))
    total = 0
    for match in re.finditer(r'"keypoints"\s*:\s*\[([^\]]*)', text):
        count = text.count(",", *match.span(1)) // 3 + 1
        total += count
        check_shape(path, 0, count)
        check_limit(path, total, MAX_POINTS, "points (instances x keypoints)")
    check_json_depth(path, text)


def _without_masks(entry: Json) -> Json:
    entry.pop("segmentation", None)  # most of the memory that COCO's own files take
    return entry


def _by_id(entries: list[Json], kind: str) -> dict[str, Json]:
    by_id: dict[str, Json] = {}
    for entry in entries:
        first = by_id.setdefault(str(entry.get("id")), entry)
        if any(first.get(key) != entry.get(key) for key in ("file_name", "keypoints")):
            raise ValueError(f"two {kind} have the id {entry.get('id')}. Give each its own.")
    return by_id


def _convert(path: PathLike, data: Json) -> Annotations:
    images, categories = _by_id(data["images"], "images"), _by_id(data["categories"], "categories")
    files: list[str] = []
    sizes = []
    groups: dict[str, list[tuple[int, Array]]] = defaultdict(list)  # rows and points, by category
    for number, instance in enumerate(data["annotations"], 1):
        if (points := _instance_points(instance, number)) is None:
            continue
        image = images[str(instance["image_id"])]
        groups[str(instance.get("category_id"))].append((len(files), points))
        files.append(native_name(image["file_name"].replace("\\", "/")))
        sizes.append([int(float(image.get(key) or 0)) for key in ("width", "height")])
    if not files:
        raise ValueError("no object in the file has keypoints. Is it a detection file?")
    if joined := _join_single_points(data, categories, groups, files, sizes):
        return from_named_points(path, joined, (str(c.get("name")) for c in categories.values()))

    columns: dict[str, int] = {}
    columns_by_category = {}
    edges: dict[frozenset[int], tuple[int, int]] = {}
    # in the order of the categories, so that the order of the instances does not matter
    for key in [*(k for k in categories if k in groups), *sorted(groups.keys() - categories)]:
        counts = {len(points) for _, points in groups[key]}
        if len(counts) > 1:
            raise ValueError(
                f"objects of category {key} have different numbers of keypoints "
                f"({min(counts)} and {max(counts)}). Give each skeleton a category."
            )
        names, limbs = _skeleton(categories, key, counts.pop())
        indices = [columns.setdefault(name, len(columns)) for name in names]
        columns_by_category[key] = indices
        for a, b in limbs:
            edges.setdefault(frozenset((indices[a], indices[b])), (indices[a], indices[b]))
    check_shape(path, len(files), len(columns))
    merged = np.zeros((len(files), len(columns), 3), np.float32)
    for key, group in groups.items():
        for row, points in group:
            merged[row, columns_by_category[key]] = points
    # Some tools write a confidence in place of the flag.
    flags = merged[..., 2]
    visible = np.where(flags == OCCLUDED, OCCLUDED, np.where(flags > 0, VISIBLE, MISSING))
    return make_annotations(
        columns,
        files,
        merged[..., :2],
        visible,
        sizes,
        edges.values(),
        individuals=range(len(files)),
    )


def _join_single_points(
    data: Json,
    categories: dict[str, Json],
    groups: dict[str, list[tuple[int, Array]]],
    files: list[str],
    sizes: list[list[int]],
) -> list[NamedPoints]:
    """Return an instance per image if the objects are its points; else nothing."""
    are_points = all(len(points) == 1 for group in groups.values() for _, points in group)
    has_names = any(category.get("keypoints") for category in categories.values())
    if has_names or not are_points or len(groups) < 2 or groups.keys() - categories:
        return []
    instances = {f: NamedPoints(f, (size[0], size[1]), {}) for f, size in zip(files, sizes)}
    for key, group in groups.items():
        name = str(categories[key].get("name", key))
        for row, [(x, y, flag)] in group:
            if name not in (points := instances[files[row]].points):
                points[name] = x, y, OCCLUDED if flag == OCCLUDED else VISIBLE
            elif "Label Studio" in str(data.get("info")):
                raise ValueError(
                    f"'{files[row]}' has the point {name!r} twice, and this export does not say "
                    "whose each is. Export from Label Studio as JSON."
                )
            else:  # objects of several classes, with one point each
                return []
    return list(instances.values()) if len(instances) < len(files) else []


def _instance_points(instance: Json, number: int) -> Array | None:
    """Return (J, 3) x, y and flag; None if no point is labelled."""
    values = instance.get("keypoints") or ()
    where = f"annotation {number} (id {instance.get('id')})"
    if len(values) % 3 or not set(map(type, values)) <= {int, float, type(None)}:
        raise ValueError(f"'keypoints' of {where} must have three numbers for each point.")
    if not any(values[2::3]):
        return None
    points = np.array(values, np.float64).reshape(-1, 3)
    if not (np.abs(points) <= np.finfo(np.float32).max).all():
        if (np.abs(points) > np.finfo(np.float32).max).any():
            raise ValueError(f"a number is infinite in {where}. Give missing points the flag 0.")
        half = (np.isnan(points[:, 0]) != np.isnan(points[:, 1])) & (points[:, 2] > 0)
        if half.any():
            raise ValueError(
                f"point {half.argmax() + 1} of {where} has only one of x and y. Fill in both, or "
                "give it the flag 0."
            )
    return points.astype(np.float32)


def _skeleton(
    categories: dict[str, Json], key: str, count: int
) -> tuple[list[str], list[tuple[int, int]]]:
    """Return the keypoint names and 0-based limbs of a category with `count` keypoints."""
    category = categories.get(key, {})
    if not category.get("keypoints"):
        named = [c for c in categories.values() if c.get("keypoints")]
        parent = category.get("supercategory")
        candidates = [c for c in named if parent and c.get("name") == parent] or named
        if len({tuple(c["keypoints"]) for c in candidates}) > 1:
            raise ValueError(
                f"category {key} names no keypoints, and the others differ. List its 'keypoints'."
            )
        category = candidates[0] if candidates else category
    names = category.get("keypoints") or [str(j) for j in range(count)]
    if not all(isinstance(name, str) for name in names) or len(set(names)) < len(names):
        raise ValueError(f"the keypoint names of category {key} must be distinct strings.")
    if len(names) != count:
        raise ValueError(
            f"category {key} names {len(names)} keypoints, but its objects have {count}. "
            "Correct its 'keypoints'."
        )
    limbs = category.get("skeleton") or []
    base = 0 if any(0 in limb for limb in limbs) else 1  # COCO counts from 1, some tools from 0
    if not all(len(limb) == 2 and all(j - base in range(count) for j in limb) for limb in limbs):
        raise ValueError(
            f"each limb of 'skeleton' must name two points, from 1 to {count} (category {key})."
        )
    return names, [(int(a) - base, int(b) - base) for a, b in limbs]


def write_coco(path: PathLike, annotations: Annotations, track_ids: Sequence[int] = ()) -> None:
    """Write COCO keypoints atomically: one image per file name, one annotation per instance.

    A row without any point, an absent animal, gives an image but no annotation. Scores go to
    ``keypoint_scores``, one per point, and their mean to ``score``, as in COCO results. The file
    is streamed, since a recording can have millions of frames.

    Args:
        path: the .json file.
        annotations: what to write.
        track_ids: if given, each row's ``track_id``, which is PoseTrack's extension.
    """
    image_ids: dict[str, int] = {}

    def iter_images() -> Iterator[Json]:
        for file, size in zip(annotations.files, annotations.sizes):
            if file not in image_ids:
                image_ids[file], (width, height) = len(image_ids) + 1, size.tolist()
                name = portable_name(file)
                yield {"id": image_ids[file], "file_name": name, "width": width, "height": height}

    category = {
        "id": 1,
        "name": "object",
        "keypoints": list(annotations.names),
        "skeleton": [[a + 1, b + 1] for a, b in annotations.edges],
    }
    with atomic_write(path) as temporary, temporary.open("w", encoding="utf-8") as output:
        output.write('{"images": ')
        _write_list(output, iter_images())
        output.write(', "annotations": ')
        _write_list(output, _iter_instances(annotations, image_ids, track_ids))
        output.write(f', "categories": {json.dumps([category])}}}')


def _write_list(output: TextIO, items: Iterator[Json]) -> None:
    output.write("[")
    for index, item in enumerate(items):
        output.write((", " if index else "") + json.dumps(item))
    output.write("]")


def _iter_instances(
    annotations: Annotations, image_ids: dict[str, int], track_ids: Sequence[int]
) -> Iterator[Json]:
    for number, row in enumerate(np.flatnonzero((annotations.visible > MISSING).any(axis=1)), 1):
        xy, flags = annotations.xy[row], annotations.visible[row]
        labelled = xy[flags > MISSING]
        box = [*labelled.min(0).tolist(), *np.ptp(labelled, axis=0).tolist()]
        points = zip(xy, flags.tolist())
        instance: Json = {
            "id": number,
            "image_id": image_ids[annotations.files[row]],
            "category_id": 1,
            "iscrowd": 0,
            "bbox": box,
            "area": box[2] * box[3],
            "keypoints": [n for (x, y), v in points for n in (_shortest(x), _shortest(y), v)],
            "num_keypoints": len(labelled),
        }
        if track_ids:
            instance["track_id"] = track_ids[int(row)]
        if annotations.scores is not None:
            scores = np.nan_to_num(annotations.scores[row])  # JSON has no NaN
            instance["keypoint_scores"] = [_shortest(score) for score in scores]
            instance["score"] = _shortest(scores.mean())
        yield instance


def _shortest(value: np.float32) -> float:
    return float(str(value))  # the shortest decimal that reads back as the same float32
