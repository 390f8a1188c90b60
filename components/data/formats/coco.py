"""Read and write COCO keypoint files (cocodataset.org/#format-data)."""

import json
import re
from collections import defaultdict
from collections.abc import Iterator
from dataclasses import replace
from typing import Any, TextIO

import numpy as np

from components.data.formats.labels import (
    MISSING,
    OCCLUDED,
    VISIBLE,
    Labels,
    NamedPoints,
    from_named_points,
    make_labels,
)
from components.data.formats.limits import (
    check_shape,
)
from components.data.formats.text import (
    explain_errors,
    local_name,
    portable_name,
    read_text,
)
from components.data.media.files import natural_sort_key
from registry.io.atomic import atomic_write
from registry.type_aliases import Array, PathLike

Json = dict[str, Any]


def read_coco(path: PathLike) -> Labels:
    """Read all images, and the objects that have keypoints or a box.

    The keypoints are those of all categories that have instances, matched by name; an instance
    misses those that its category lacks. A category without names takes its supercategory's,
    or else numbers. If each object is one point and its category the point's name, as older
    versions of Label Studio write them, the points of an image are one instance. PoseTrack's
    ``track_id`` names the individual, and ``score`` and ``keypoint_scores`` are read as
    `write_coco` writes them.

    Raises:
        FileNotFoundError: the file does not exist.
        ValueError: the file is empty, too large, or not a COCO keypoint file.
    """
    text = read_text(path)
    advice = "It needs 'images', and 'annotations' with 'keypoints' or a 'bbox'."
    with explain_errors(path, "a COCO keypoint file", advice):
        data = json.loads(text, object_hook=_without_masks)
        del text
        check_shape(path, max(len(data["images"]), len(data["annotations"])))
        return _convert(path, data)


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


def _convert(path: PathLike, data: Json) -> Labels:
    images = _by_id(data["images"], "images")
    frames = {key: local_name(image["file_name"]) for key, image in images.items()}
    sizes = {
        frames[key]: [int(float(image.get(side) or 0)) for side in ("width", "height")]
        for key, image in images.items()
    }
    objects: list[Json] = []
    groups: dict[str, list[tuple[int, Array]]] = defaultdict(list)  # rows and points, by category
    for number, instance in enumerate(data["annotations"], 1):
        if (points := _instance_points(instance, number)) is not None:
            groups[str(instance.get("category_id"))].append((len(objects), points))
        if points is not None or (instance.get("bbox") and str(instance["image_id"]) in frames):
            objects.append(instance)
    files = [frames[str(instance["image_id"])] for instance in objects]
    categories = _by_id(data.get("categories", []), "categories")
    # Label Studio puts a hash before the names of its images.
    is_label_studio = "Label Studio" in str(data.get("info")) or all(
        re.search(r"(^|/)[0-9a-f]{8}(-|__)[^/]+$", name)
        and not name.rpartition("/")[2][:8].isdecimal()
        for name in list(sizes)[:3]
    )
    if joined := _join_single_points(data, categories, groups, files):
        labels = from_named_points(path, joined, (str(c.get("name")) for c in categories.values()))
    else:
        labels = _merge_categories(path, categories, groups, objects, files)
    ids = {name: frame for frame, name in enumerate(sizes)}
    return replace(
        labels,
        frames=tuple(sizes),
        frame_ids=np.array([ids[file] for file in labels.files], int),
        sizes=np.array(list(sizes.values()), int).reshape(-1, 2),
        format="label_studio" * is_label_studio,
    )


def _merge_categories(
    path: PathLike,
    categories: dict[str, Json],
    groups: dict[str, list[tuple[int, Array]]],
    objects: list[Json],
    files: list[str],
) -> Labels:
    """Return the objects with the keypoints of all categories, given their rows and points."""
    if not groups:  # a result without any animal still names its keypoints
        groups = {key: [] for key, category in categories.items() if category.get("keypoints")}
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
        names, limbs = _skeleton(
            categories, key, min(counts or [len(categories[key]["keypoints"])])
        )
        indices = [columns.setdefault(name, len(columns)) for name in names]
        columns_by_category[key] = indices
        for a, b in limbs:
            edges.setdefault(frozenset((indices[a], indices[b])), (indices[a], indices[b]))
    check_shape(path, len(files), len(columns))
    merged = np.zeros((len(files), len(columns), 3), np.float32)
    scores = np.full(merged.shape[:2], np.nan, np.float32)
    filled = np.zeros(scores.shape, bool)
    for key, group in groups.items():
        for row, points in group:
            if len(stated := objects[row].get("keypoint_filled") or ()) == len(points):
                filled[row, columns_by_category[key]] = stated
            merged[row, columns_by_category[key]] = points
            if len(stated := objects[row].get("keypoint_scores") or ()) == len(points):
                scores[row, columns_by_category[key]] = stated
    # Some tools write a confidence in place of the flag.
    flags = merged[..., 2]
    visible = np.where(flags == OCCLUDED, OCCLUDED, np.where(flags > 0, VISIBLE, MISSING))
    scores[visible == MISSING] = np.nan
    numbers = np.array([[each.get("score"), each.get("area")] for each in objects], float)
    boxes = [each.get("bbox") or [None] * 4 for each in objects]
    labels = make_labels(
        columns,
        files,
        merged[..., :2],
        visible,
        edges=edges.values(),
        scores=None if np.isnan(scores).all() else scores,
        filled=filled if any("keypoint_filled" in each for each in objects) else None,
        instance_scores=numbers.reshape(-1, 2)[:, 0],
        areas=numbers.reshape(-1, 2)[:, 1],
        boxes=np.array(boxes, float).reshape(len(objects), 4),
        is_crowd=np.array([bool(int(each.get("iscrowd") or 0)) for each in objects], bool),
    )
    tracks = [str(each["track_id"]) if "track_id" in each else None for each in objects]
    track_names = {
        t: str(each.get("track_name", t)) for t, each in zip(tracks, objects) if t is not None
    }
    ids = {track: index for index, track in enumerate(sorted(track_names, key=natural_sort_key))}
    tracked = replace(
        labels,
        individuals=tuple(track_names[track] for track in ids),
        individual_ids=np.array([ids.get(track or "", -1) for track in tracks], int),
    )
    # Some tools give all objects one track_id.
    return tracked if tracked.find_repeated_row() is None else labels


def _join_single_points(
    data: Json,
    categories: dict[str, Json],
    groups: dict[str, list[tuple[int, Array]]],
    files: list[str],
) -> list[NamedPoints]:
    """Return an instance per image if the objects are its points; else nothing."""
    are_points = all(len(points) == 1 for group in groups.values() for _, points in group)
    has_names = any(category.get("keypoints") for category in categories.values())
    if has_names or not are_points or len(groups) < 2 or groups.keys() - categories:
        return []
    rows = sorted(row for group in groups.values() for row, _ in group)
    instances = {files[row]: NamedPoints(files[row], (0, 0), {}) for row in rows}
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
    return list(instances.values()) if len(instances) < len(rows) else []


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


def write_coco(path: PathLike, labels: Labels) -> None:
    """Write COCO keypoints atomically: an image for each frame, an annotation for each instance.

    A row without a point or a box, an absent animal, gives no annotation. Scores go to
    ``keypoint_scores``, one per point, and their mean to ``score``, as in COCO results. Several
    tracked individuals get PoseTrack's ``track_id``, from 1, and a ``track_name`` if that differs.
    If gaps were filled, ``keypoint_filled`` has 1 for each such point.
    The file is streamed, since a recording can have millions of frames.
    """

    def iter_images() -> Iterator[Json]:
        for number, (name, size) in enumerate(zip(labels.frames, labels.sizes), 1):
            width, height = size.tolist()
            yield {"id": number, "file_name": portable_name(name), "width": width, "height": height}

    category = {
        "id": 1,
        "name": "object",
        "keypoints": list(labels.names),
        "skeleton": [[a + 1, b + 1] for a, b in labels.edges],
    }
    with atomic_write(path) as temporary, temporary.open("w", encoding="utf-8") as output:
        output.write('{"images": ')
        _write_list(output, iter_images())
        output.write(', "annotations": ')
        _write_list(output, _iter_instances(labels))
        output.write(f', "categories": {json.dumps([category])}}}')


def _write_list(output: TextIO, items: Iterator[Json]) -> None:
    output.write("[")
    for index, item in enumerate(items):
        output.write((", " if index else "") + json.dumps(item))
    output.write("]")


def _iter_instances(labels: Labels) -> Iterator[Json]:
    has_box = np.zeros(len(labels), bool) if labels.boxes is None else labels.boxes[:, 2] >= 0
    for number, row in enumerate(np.flatnonzero(labels.has_points | has_box), 1):
        xy, flags = labels.xy[row], labels.visible[row]
        labelled = xy[flags > MISSING]
        if labels.boxes is not None and has_box[row]:
            box = labels.boxes[row].tolist()
        else:
            box = [*labelled.min(0).tolist(), *np.ptp(labelled, axis=0).tolist()]
        points = zip(np.where(flags[:, None], xy, 0), flags.tolist())
        instance: Json = {
            "id": number,
            "image_id": int(labels.frame_ids[row]) + 1,
            "category_id": 1,
            "iscrowd": 0 if labels.is_crowd is None else int(labels.is_crowd[row]),
            "bbox": box,
            "area": box[2] * box[3],
            "keypoints": [n for (x, y), v in points for n in (_shortest(x), _shortest(y), v)],
            "num_keypoints": len(labelled),
        }
        individual = int(labels.individual_ids[row])
        if labels.tracked and len(labels.individuals) > 1 and individual >= 0:
            instance["track_id"] = individual + 1
            if labels.individuals[individual] != str(individual + 1):
                instance["track_name"] = labels.individuals[individual]
        if labels.scores is not None:
            scores = np.nan_to_num(labels.scores[row])  # JSON has no NaN
            instance["keypoint_scores"] = [_shortest(score) for score in scores]
            instance["score"] = _shortest(scores.mean())
        if labels.filled is not None:
            instance["keypoint_filled"] = labels.filled[row].astype(int).tolist()
        yield instance


def _shortest(value: np.float32) -> float:
    return float(str(value))  # the shortest decimal that reads back as the same float32
