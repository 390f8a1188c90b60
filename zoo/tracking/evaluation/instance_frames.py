"""Read predictions and labels, and pair them by the names of their frames and keypoints."""

from collections import defaultdict
from collections.abc import Sequence
from dataclasses import replace
from pathlib import Path, PureWindowsPath
from typing import Any, NamedTuple

import numpy as np

from components.data.formats.detect_format import read_labels
from components.data.formats.labels import Labels, from_dense
from components.data.formats.spreadsheet import is_image_name
from components.data.media.files import natural_sort_key
from components.data.sources.label_matching import (
    RecordingFrames,
    match_frames,
    named_after,
    stated_names,
    strip_suffixes,
)
from registry.evaluation.instance_metrics import Frame, animal_lengths, box_areas
from registry.type_aliases import Array, PathLike
from zoo.tracking.results.tracks import Tracks, to_labels

Poses = PathLike | Labels | Tracks | Array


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


def pair_frames(predictions: Poses, labels: Poses) -> PairedFrames:
    """Pair each labelled frame with its predictions; arguments and errors of `score_instances`."""
    found_title, found = _load(predictions, "predictions")
    title, truth = _load(labels, "labels")
    is_array = isinstance(predictions, np.ndarray)
    if is_array or isinstance(labels, np.ndarray):
        if len(found.names) != len(truth.names):
            raise ValueError(
                f"'{found_title}' has {len(found.names)} keypoints, and '{title}' "
                f"{len(truth.names)}. An array needs the same ones, in the same order."
            )
        found, truth = (
            replace(x, names=(truth if is_array else found).names) for x in (found, truth)
        )
    names = tuple(name for name in truth.names if name in found.names)
    if not names:
        raise ValueError(
            f"'{found_title}' has the keypoints {', '.join(found.names)}, and '{title}' "
            f"{', '.join(truth.names)}. Use the same names in both."
        )
    notes = [*found.notes, *truth.notes]
    for file, side in ((found_title, found), (title, truth)):
        if unpaired := [name for name in side.names if name not in names]:
            notes.append(f"keypoints that only '{file}' has are not scored: {unpaired}.")

    partners = _match_frames(found, found_title, truth, title, notes)
    frame_names = stated_names(truth)
    # Several formats omit frames without instances, so leaving these out would raise the recall.
    covered = {_recording(frame_names[f]) for f in partners}
    scored = [f for f, name in enumerate(frame_names) if _recording(name) in covered]
    scored.sort(key=lambda f: natural_sort_key(frame_names[f]))
    labelled, predicted = truth.select_keypoints(names), found.select_keypoints(names)
    true_rows, found_rows = truth.rows_by_frame(), found.rows_by_frame()
    lengths = animal_lengths(truth.xy.astype(np.float64))
    rows = [row for f in scored for row in true_rows[f] if lengths[row] > 0]
    if not labelled.has_points[rows].any():
        raise ValueError(
            f"'{title}': no animal in the predicted frames has two distinct keypoints, so there is "
            "no size to compare distances with. Label at least two."
        )
    lengths = np.where(lengths > 0, lengths, np.median(lengths[rows]))
    stated_areas = np.zeros(len(truth)) if truth.areas is None else truth.areas * truth.has_points
    areas = np.where(stated_areas > 0, stated_areas, box_areas(truth.xy.astype(np.float64)))
    scores = _instance_scores(found)

    recordings: dict[str, dict[str, Frame]] = defaultdict(dict)
    for f in scored:
        g = [row for row in true_rows[f] if labelled.has_points[row]]
        p = [r for r in found_rows[partners[f]] if predicted.has_points[r]] if f in partners else []
        recordings[_recording(frame_names[f])][frame_names[f]] = Frame(
            labelled=labelled.xy[g].astype(np.float64),
            lengths=lengths[g],
            areas=areas[g],
            labelled_ids=[truth.row_individuals[row] for row in g],
            predicted=predicted.xy[p].astype(np.float64),
            scores=np.nan_to_num(scores[p]),
            predicted_ids=[found.row_individuals[row] for row in p],
            ignored=_ignored_regions(truth, true_rows[f]),
        )

    frames = {name: frame for group in recordings.values() for name, frame in group.items()}
    used = set(partners.values())
    absent = [frame_names[f] for f in scored if f not in partners]
    elsewhere = [name for name in frame_names if name not in frames]
    unlabelled = [name for f, name in enumerate(found.frames) if f not in used]
    is_lost = truth.has_points & ~labelled.has_points
    remarks = {
        "labelled frames that the predictions lack, scored as all animals missed": absent,
        "labelled frames of videos or folders without predictions, not scored": elsewhere,
        "predicted frames without labels, not scored": unlabelled,
        "labelled frames without a point, scored as having no animal": [
            name for name, frame in frames.items() if not len(frame.labelled)
        ],
        "labelled animals with none of the predicted keypoints, not scored": [
            frame_names[f] for f in scored for row in true_rows[f] if is_lost[row]
        ],
        "labelled animals whose box has no area, so that OKS cannot match them": [
            name for name, frame in frames.items() for area in frame.areas if area == 0
        ],
        "objects without keypoints, ignored by mAP and AR but not by precision": [
            name for name, frame in frames.items() for _ in frame.ignored
        ],
        "frames whose size differs between predictions and labels": [
            frame_names[f]
            for f, other in partners.items()
            if np.all(sizes := (truth.sizes[f], found.sizes[other])) and np.ptp(sizes, axis=0).any()
        ],
    }
    notes += [f"{text}: {len(at)} (first: '{at[0]}')." for text, at in remarks.items() if at]
    if np.isnan(scores).all():
        notes.append(
            f"no confidence was read from '{found_title}', so mAP ranks its instances by order."
        )
    counts = {
        "frames scored": len(scored),
        "labelled frames without predictions": len(absent),
        "labelled frames not scored": len(elsewhere),
        "predicted frames not scored": len(unlabelled),
    }
    return PairedFrames(
        recordings, truth.names, names, bool((stated_areas > 0).any()), counts, notes
    )


def _recording(frame: str) -> str:
    return strip_suffixes(frame).rpartition("/")[0].casefold()


def _match_frames(
    found: Labels, found_title: str, truth: Labels, title: str, notes: list[str]
) -> dict[int, int]:
    """Return the predicted frame of each labelled frame that has one."""
    groups: dict[str, dict[int, str]] = defaultdict(dict)
    for frame, name in enumerate(stated_names(found)):
        path, _, own = name.rpartition("/")
        groups[path][frame] = own
    recordings = []
    for path, frames in groups.items():
        is_whole_path = bool(found.sources) or PureWindowsPath(path).root
        name = path.rpartition("/")[2] if is_whole_path else path
        # A result of images does not name their folder, so labels may give it any name.
        name = "" if len(groups) == 1 and is_image_name(next(iter(frames.values()))) else name
        location = Path("/", path or named_after(found_title))
        recordings.append(RecordingFrames(location, name, list(frames.values())))
    if not recordings:
        raise ValueError(f"'{found_title}' has no frames.")
    places = match_frames(
        truth.select([], keep_frames=True),
        title,
        recordings,
        "evaluate",
        say=notes.append,
        is_partial=True,
    ).places
    assert places is not None
    indices = [list(frames) for frames in groups.values()]
    return {f: indices[k][t] for f, (k, t) in enumerate(places.tolist()) if k >= 0}


def _load(poses: Poses, role: str) -> tuple[str, Labels]:
    """Return what messages call the predictions or the labels, and their content."""
    if isinstance(poses, np.ndarray):
        if poses.ndim != 4 or poses.shape[-1] not in (2, 3) or not len(poses):
            raise ValueError(
                f"the {role} have the shape {poses.shape}. Give (frames, individuals, keypoints, "
                "2), or 3 with scores."
            )
        names, frames = map(str, range(poses.shape[2])), [f"{t:06d}" for t in range(len(poses))]
        xy = np.where(np.isfinite(poses[..., :2]).all(-1, keepdims=True), poses[..., :2], np.nan)
        return role, from_dense(names, frames, xy, poses[..., 2] if poses.shape[-1] == 3 else None)
    if isinstance(poses, Tracks):
        return role, to_labels(poses).only_predicted()
    if isinstance(poses, Labels):
        return role, poses
    return str(poses), read_labels(poses, is_result=role == "predictions").only_predicted()


def _instance_scores(labels: Labels) -> Array:
    """Return the stated scores (N,), or else the means over the points, a missing one being 0."""
    scores = np.full(len(labels), np.nan)
    if labels.scores is not None:
        point_scores = np.where(labels.visible > 0, np.nan_to_num(labels.scores), 0)
        scores = point_scores.mean(axis=1, dtype=np.float64)
    stated = labels.instance_scores
    return scores if stated is None else np.where(np.isnan(stated), scores, stated)


def _ignored_regions(labels: Labels, rows: Sequence[int]) -> list[dict[str, Any]]:
    """Return the objects without keypoints among some rows, as pycocotools takes them."""
    if labels.boxes is None or labels.areas is None or labels.is_crowd is None:
        return []
    return [
        {
            "bbox": labels.boxes[row].tolist(),
            "area": float(np.nan_to_num(labels.areas[row]) or labels.boxes[row, 2:].prod()),
            "iscrowd": int(labels.is_crowd[row]),
        }
        for row in rows
        if not labels.has_points[row] and np.isfinite(labels.boxes[row]).all()
    ]
