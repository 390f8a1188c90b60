"""Read predictions and labels, and pair them by the names of their frames and keypoints."""

from __future__ import annotations

import json
import os
from collections.abc import Sequence
from dataclasses import dataclass, field, replace
from pathlib import Path
from typing import Any, NamedTuple

import numpy as np
from numpy.typing import NDArray

from components.data.formats.annotations import MISSING, Annotations, make_annotations
from components.data.formats.detect_format import read_annotations
from components.data.formats.hdf5 import open_hdf5
from components.data.formats.instances import InstanceAnnotations, path_parts, with_instances
from components.data.formats.spreadsheet import open_table, point_columns
from components.data.formats.text import native_name, read_text
from components.data.media.files import natural_sort_key
from components.data.sources.label_matching import match_frames
from registry.evaluation.instance_metrics import Frame, animal_lengths, box_areas
from zoo.results.tracks import Tracks

Array = NDArray[Any]
Poses = str | os.PathLike[str] | Annotations | Tracks | Array


class PairedFrames(NamedTuple):
    """The frames to score.

    Attributes:
        recordings: video or folder -> name -> frame, in the order of the names.
        label_names: all keypoints of the labels.
        names: those that are also predicted: the J keypoints of the frames.
        has_areas: the labels state areas.
        counts: numbers of frames, by what became of them.
        notes: what was left out or assumed.
    """

    recordings: dict[str, dict[str, Frame]]
    label_names: tuple[str, ...]
    names: tuple[str, ...]
    has_areas: bool
    counts: dict[str, int]
    notes: list[str]


@dataclass
class _Side:
    """Predictions or labels; `scores` and `areas` are per instance, NaN where not stated."""

    title: str
    annotations: Annotations
    scores: Array
    areas: Array
    individuals: Sequence[str]
    rows: dict[str, list[int]]  # by frame; none if it is known to be empty
    ignored: dict[str, list[dict[str, Any]]] = field(default_factory=dict)
    notes: list[str] = field(default_factory=list)

    def points(self, names: Sequence[str]) -> Array:
        """Return (N, len(names), 2) float64, NaN where missing."""
        table = self.annotations
        xy = np.where(table.visible[..., None] > MISSING, table.xy.astype(np.float64), np.nan)
        return xy[:, [table.names.index(name) for name in names]]


def pair_frames(predictions: Poses, labels: Poses) -> PairedFrames:
    """Pair each labelled frame with its predictions; arguments and errors of `score_instances`."""
    found, truth = _load(predictions, "predictions"), _load(labels, "labels")
    if isinstance(predictions, np.ndarray):
        _take_names(found, truth)
    elif isinstance(labels, np.ndarray):
        _take_names(truth, found)
    label_names, predicted_names = truth.annotations.names, found.annotations.names
    names = tuple(name for name in label_names if name in predicted_names)
    if not names:
        raise ValueError(
            f"'{found.title}' has the keypoints {', '.join(predicted_names)}, and '{truth.title}' "
            f"{', '.join(label_names)}. Use the same names in both."
        )
    notes = [*found.notes, *truth.notes]
    for side in (found, truth):
        if unpaired := [name for name in side.annotations.names if name not in names]:
            notes.append(f"keypoints that only '{side.title}' has are not scored: {unpaired}.")

    partners = _match_frames(found, truth)
    # Several formats omit frames without instances, so leaving these out would raise the recall.
    covered = {_recording(frame) for frame in partners}
    scored = sorted((f for f in truth.rows if _recording(f) in covered), key=natural_sort_key)
    labelled, predicted = truth.points(names), found.points(names)
    is_labelled, is_predicted = _has_points(labelled), _has_points(predicted)
    all_points = truth.points(label_names)
    lengths = animal_lengths(all_points)
    rows = [row for name in scored for row in truth.rows[name] if lengths[row] > 0]
    if not is_labelled[rows].any():
        raise ValueError(
            f"'{truth.title}': no animal in the predicted frames has two distinct keypoints, so "
            "there is no size to compare distances with. Label at least two."
        )
    lengths = np.where(lengths > 0, lengths, np.median(lengths[rows]))
    areas = np.where(truth.areas > 0, truth.areas, box_areas(all_points))

    recordings: dict[str, dict[str, Frame]] = {}
    for name in scored:
        g = [row for row in truth.rows[name] if is_labelled[row]]
        p = [row for row in found.rows.get(partners.get(name, ""), ()) if is_predicted[row]]
        recordings.setdefault(_recording(name), {})[name] = Frame(
            labelled=labelled[g],
            lengths=lengths[g],
            areas=areas[g],
            labelled_ids=[truth.individuals[row] for row in g],
            predicted=predicted[p],
            scores=np.nan_to_num(found.scores[p]),
            predicted_ids=[found.individuals[row] for row in p],
            ignored=truth.ignored.get(name, ()),
        )

    frames = {name: frame for group in recordings.values() for name, frame in group.items()}
    used = set(partners.values())
    absent = [name for name in scored if name not in partners]
    elsewhere = [name for name in truth.rows if name not in frames]
    unlabelled = [name for name in found.rows if name not in used]
    has_points = _has_points(all_points)
    remarks = {
        "labelled frames that the predictions lack, scored as all animals missed": absent,
        "labelled frames of videos or folders without predictions, not scored": elsewhere,
        "predicted frames without labels, not scored": unlabelled,
        "labelled frames without a point, scored as having no animal": [
            name for name, frame in frames.items() if not len(frame.labelled)
        ],
        "labelled animals with none of the predicted keypoints, not scored": [
            name for name in scored for r in truth.rows[name] if has_points[r] > is_labelled[r]
        ],
        "labelled animals whose box has no area, so that OKS cannot match them": [
            name for name, frame in frames.items() for area in frame.areas if area == 0
        ],
        "objects without keypoints, ignored by mAP and AR but not by precision": [
            name for name, frame in frames.items() for _ in frame.ignored
        ],
        "frames whose size differs between predictions and labels": [
            name for name, other in partners.items() if _sizes_differ(truth, name, found, other)
        ],
    }
    notes += [f"{text}: {len(at)} (first: '{at[0]}')." for text, at in remarks.items() if at]
    if np.isnan(found.scores).all():
        notes.append(
            f"no confidence was read from '{found.title}', so mAP ranks its instances by order."
        )
    counts = {
        "frames scored": len(scored),
        "labelled frames without predictions": len(absent),
        "labelled frames not scored": len(elsewhere),
        "predicted frames not scored": len(unlabelled),
    }
    has_areas = bool((truth.areas > 0).any())
    return PairedFrames(recordings, label_names, names, has_areas, counts, notes)


def _has_points(xy: Array) -> Array:
    return np.asarray(np.isfinite(xy).any(axis=(1, 2)))


def _recording(frame: str) -> str:
    return frame.rpartition("/")[0]


def _sizes_differ(first: _Side, first_frame: str, second: _Side, second_frame: str) -> bool:
    sizes = [
        side.annotations.sizes[row]
        for side, frame in ((first, first_frame), (second, second_frame))
        for row in side.rows[frame][:1]
    ]
    return len(sizes) == 2 and bool(np.all(sizes) and (sizes[0] != sizes[1]).any())


def _match_frames(found: _Side, truth: _Side) -> dict[str, str]:
    """Return the predicted frame of each labelled frame that has one."""
    labelled, predicted = list(truth.rows), list(found.rows)
    blank = np.zeros((len(labelled), 0, 2))
    index = make_annotations((), labelled, blank, blank[..., 0])  # one row per frame
    if isinstance(table := truth.annotations, InstanceAnnotations):
        firsts = (table.instances[rows[0]]._replace(individual="") for rows in truth.rows.values())
        index = with_instances(index, table.sources, firsts)
    # The predictions stand in for a folder of frames.
    paths = [Path(found.title, *path_parts(name)) for name in predicted]
    roots = [Path(found.title, "frames")]
    matches = match_frames(index, truth.title, paths, roots, "evaluate", warn_unmatched=False)
    return {labelled[row]: predicted[frame] for frame, rows in matches.items() for row in rows}


def _take_names(array: _Side, other: _Side) -> None:
    """Give the keypoints of an array the names of the other side, by position."""
    count, names = len(array.annotations.names), other.annotations.names
    if count != len(names):
        raise ValueError(
            f"'{array.title}' has {count} keypoints, and '{other.title}' {len(names)}. An array "
            "needs the same ones, in the same order."
        )
    array.annotations = replace(array.annotations, names=names)


def _load(poses: Poses, role: str) -> _Side:
    if isinstance(poses, np.ndarray):
        poses = _array_tracks(poses, role)
    if isinstance(poses, Tracks):
        table, individuals = poses.rows()
        poses = replace(table, individuals=tuple(map(str, individuals)))
    if isinstance(poses, Annotations):
        return _group_rows(role, poses)
    is_predictions = role == "predictions"
    side = _group_rows(str(poses), read_annotations(poses, predictions=is_predictions or None))
    suffix = Path(poses).suffix.lower()
    if suffix == ".json":
        _add_coco_fields(side)
    elif is_predictions and suffix == ".slp":
        with open_hdf5(poses, "files of SLEAP") as file:
            if len(file.get("points", ())):
                side.notes.append(f"'{poses}' has manual labels, which are scored as predictions.")
    elif is_predictions and suffix in (".csv", ".tsv") and np.isnan(side.scores).all():
        _add_table_scores(side)
    return side


def _array_tracks(array: Array, role: str) -> Tracks:
    if array.ndim != 4 or array.shape[-1] not in (2, 3) or not len(array):
        raise ValueError(
            f"the {role} have the shape {array.shape}. Give (frames, individuals, keypoints, 2), "
            "or 3 with scores."
        )
    return Tracks(
        names=[str(j) for j in range(array.shape[2])],
        edges=(),
        frames=[f"{t:06d}" for t in range(len(array))],
        xy=array[..., :2],
        scores=array[..., 2] if array.shape[-1] == 3 else None,
        source="",
    )


def _group_rows(title: str, table: Annotations) -> _Side:
    """Group the rows by frame, whose name some readers join with that of the track."""
    if not table.files:
        raise ValueError(f"'{title}' has no frames.")
    frames: Sequence[str] = table.files
    individuals = table.individuals or ("",) * len(frames)
    notes = []
    if isinstance(table, InstanceAnnotations):
        sources = [s.path if s.is_folder else os.path.splitext(s.path)[0] for s in table.sources]
        frames = [f"{sources[i.source]}/{i.frame}".lstrip("/") for i in table.instances]
        individuals = tuple(instance.individual for instance in table.instances)
        notes = list(table.notes)
    elif tuple(map(_recording, frames)) == individuals:  # tracks of a SLEAP table
        names = [frame.rpartition("/")[2] for frame in frames]
        frames = names if all(map(str.isdecimal, names)) else frames
    rows: dict[str, list[int]] = {}
    for row, frame in enumerate(frames):
        rows.setdefault(frame, []).append(row)
    scores, areas = np.full((2, len(frames)), np.nan)
    if table.scores is not None:
        scores = _instance_scores(table, table.scores)
    return _Side(title, table, scores, areas, individuals, rows, notes=notes)


def _instance_scores(table: Annotations, point_scores: Array) -> Array:
    """Return the mean (N,) of the scores (N, J); a missing point has the score 0."""
    scores = np.where(table.visible > MISSING, np.nan_to_num(point_scores), 0)
    means: Array = scores.mean(axis=1, dtype=np.float64)
    return means


def _add_table_scores(side: _Side) -> None:
    """Read the columns NAME_score of a wide table, which `read_annotations` does not return."""
    table, names = open_table(side.title), side.annotations.names
    columns = {name: j for name, axis, j in point_columns(table.header[0][1]) if axis == "score"}
    if len(table.header) == 1 and columns.keys() >= set(names):
        _, values = table.read([], [columns[name] for name in names])
        side.scores = _instance_scores(side.annotations, values)


def _add_coco_fields(side: _Side) -> None:
    """Read what pycocotools uses and `read_annotations` does not return.

    These are scores, areas, images without instances, and objects without keypoints.
    """
    data = json.loads(read_text(side.title))
    try:
        images = {
            str(image["id"]): native_name(image["file_name"].replace("\\", "/"))
            for image in data["images"]
        }
        numbers = []
        for entry in data["annotations"]:
            if any((entry.get("keypoints") or ())[2::3]):
                numbers.append([entry.get("score"), entry.get("area")])
            elif entry.get("bbox"):
                x, y, width, height = map(float, entry["bbox"])
                region = {
                    "bbox": [x, y, width, height],
                    "area": float(entry.get("area") or width * height),
                    "iscrowd": int(entry.get("iscrowd") or 0),
                }
                side.ignored.setdefault(images[str(entry["image_id"])], []).append(region)
        side.scores, side.areas = np.array(numbers, np.float64).T  # None becomes NaN
    except (LookupError, TypeError, ValueError, AttributeError) as error:
        raise ValueError(
            f"'{side.title}' is not a COCO keypoint file ({type(error).__name__}: {error}). Each "
            "image needs 'id' and 'file_name'; 'score', 'area' and 'bbox' must be numbers."
        ) from error
    for name in images.values():
        side.rows.setdefault(name, [])
