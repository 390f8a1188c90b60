"""Metrics for several instances per frame: matching, OKS precision and identity switches."""

import contextlib
import io
from collections.abc import Iterable, Sequence
from dataclasses import dataclass
from itertools import pairwise
from typing import Any

import numpy as np

from registry.assignment import match
from registry.type_aliases import Array

MATCH_DISTANCE = 0.5  # of the labelled animal's length
TOUCH_DISTANCE = 0.25  # likewise
COCO_MAX_DETECTIONS = 20


@dataclass(frozen=True, eq=False)
class Frame:
    """The G labelled and P predicted instances of one frame; each has at least one point.

    Attributes:
        labelled: (G, J, 2) pixels, NaN where missing.
        lengths: (G,) pixels, positive.
        areas: (G,) square pixels, the scale of OKS.
        labelled_ids: G names of individuals; empty where there is none.
        predicted: (P, J, 2) pixels, NaN where missing.
        scores: (P,) confidence, which ranks the predictions for average precision.
        predicted_ids: P names of tracks; empty where there is none.
        ignored: COCO's ``bbox``, ``area`` and ``iscrowd`` of objects without keypoints.
    """

    labelled: Array
    lengths: Array
    areas: Array
    labelled_ids: Sequence[str]
    predicted: Array
    scores: Array
    predicted_ids: Sequence[str]
    ignored: Sequence[dict[str, Any]] = ()


def animal_lengths(xy: Array) -> Array:
    """Return the largest distance (N,) between two points of each instance (N, J, 2)."""
    lengths = np.zeros(len(xy))
    for j in range(xy.shape[1]):
        distances = np.linalg.norm(xy - xy[:, j, None], axis=-1)
        lengths = np.fmax(lengths, np.fmax.reduce(distances, axis=1))
    return lengths


def box_areas(xy: Array) -> Array:
    """Return the area (N,) of the box around the points of each instance (N, J, 2)."""
    areas: Array = (np.fmax.reduce(xy, axis=1) - np.fmin.reduce(xy, axis=1)).prod(axis=-1)
    return areas


def is_touching(frame: Frame) -> Array:
    """Return (G,) whether a point of another labelled animal is within `TOUCH_DISTANCE`."""
    touching = np.zeros(len(frame.labelled), bool)
    for index, xy in enumerate(frame.labelled):
        others = np.delete(frame.labelled, index, axis=0).reshape(-1, 1, 2)
        distances = np.linalg.norm(others - xy, axis=-1)
        touching[index] = (distances < TOUCH_DISTANCE * frame.lengths[index]).any()
    return touching


def match_instances(frame: Frame) -> list[tuple[int, int]]:
    """Return (labelled, predicted) pairs: as many as possible, with the least total distance."""
    return _assign(_match_costs(frame, frame.predicted))


def _match_costs(frame: Frame, others: Array) -> Array:
    """Return mean distances (G, P) over the points that both have; inf if too far to match."""
    distances = np.linalg.norm(frame.labelled[:, None] - others, axis=-1)
    counts = np.isfinite(distances).sum(axis=-1)
    means = np.nansum(distances, axis=-1) / np.maximum(counts, 1)
    return np.where((counts > 0) & (means < MATCH_DISTANCE * frame.lengths[:, None]), means, np.inf)


def _assign(costs: Array) -> list[tuple[int, int]]:
    # dearer than all allowed pairs together, so that no match is given up for a shorter one
    rows, columns = match(costs, costs[np.isfinite(costs)].sum() + 1)
    return list(zip(rows.tolist(), columns.tolist()))


def identity_continuity(recordings: Iterable[Sequence[Frame]]) -> float:
    """Return the share of labelled individuals that match themselves in the next labelled frame.

    It is near 1 for tracks, and low if the individuals only number the animals of each image. It
    is 0 if no individual is in two successive frames.
    """
    kept = total = 0
    for frames in recordings:
        for before, after in pairwise(frames):
            total += len(set(before.labelled_ids) & set(after.labelled_ids))
            pairs = _assign(_match_costs(before, after.labelled))
            kept += sum(before.labelled_ids[a] == after.labelled_ids[b] for a, b in pairs)
    return kept / max(total, 1)


def identity_switches(frames: Iterable[Frame]) -> list[int]:
    """Return the index of the frame of each identity switch in one recording.

    As in CLEAR MOT (Bernardin and Stiefelhagen, 2008), an animal keeps its last track while that
    is near enough to match, and the others are assigned anew. Each animal that gets another track
    than its last is a switch, also after a gap; so a swap of two animals counts twice.
    """
    last_track: dict[str, str] = {}
    switches = []
    for index, frame in enumerate(frames):
        costs = _match_costs(frame, frame.predicted)
        columns = {track: p for p, track in enumerate(frame.predicted_ids)}
        for g, animal in enumerate(frame.labelled_ids):
            p = columns.get(last_track[animal]) if animal in last_track else None
            if p is not None and np.isfinite(costs[g, p]):
                costs[g, :] = costs[:, p] = np.inf
        for g, p in _assign(costs):
            animal, track = frame.labelled_ids[g], frame.predicted_ids[p]
            if last_track.get(animal, track) != track:
                switches.append(index)
            last_track[animal] = track
    return switches


def oks_precision(frames: Sequence[Frame], sigmas: Array, max_detections: int) -> dict[str, float]:
    """Return pycocotools' mAP, AP50, AP75 and AR, in [0, 1]; a missing point has similarity 0.

    Args:
        frames: with at least one labelled instance among them.
        sigmas: (J,) of OKS.
        max_detections: the number of best predictions that count in each frame.

    Raises:
        ImportError: pycocotools is not installed.
    """
    from pycocotools.coco import COCO
    from pycocotools.cocoeval import COCOeval

    def entry(image: int, xy: Array, **fields: Any) -> dict[str, Any]:
        present = np.isfinite(xy[:, 0])
        points = np.column_stack([np.where(present[:, None], xy, np.inf), present])
        defaults = {"category_id": 1, "iscrowd": 0, "bbox": [0, 0, 0, 0], "area": 0}
        keypoints = {"keypoints": points.ravel(), "num_keypoints": int(present.sum())}
        return {"image_id": image, **defaults, **keypoints, **fields}

    def dataset(entries: list[dict[str, Any]]) -> Any:
        coco = COCO()
        coco.dataset = {
            "images": [{"id": image} for image in range(len(frames))],
            "categories": [{"id": 1}],
            "annotations": [e | {"id": i} for i, e in enumerate(entries, 1)],  # 0 means unmatched
        }
        coco.createIndex()
        return coco

    labelled, predicted = [], []
    no_points = np.full((len(sigmas), 2), np.nan)
    for image, frame in enumerate(frames):
        labelled += [entry(image, xy, area=a) for xy, a in zip(frame.labelled, frame.areas)]
        labelled += [entry(image, no_points, **region) for region in frame.ignored]
        predicted += [entry(image, xy, score=s) for xy, s in zip(frame.predicted, frame.scores)]
    # pycocotools prints its progress, and subtracts missing points before it discards them
    with contextlib.redirect_stdout(io.StringIO()), np.errstate(invalid="ignore"):
        evaluation = COCOeval(dataset(labelled), dataset(predicted), "keypoints")
        params = evaluation.params
        params.kpt_oks_sigmas, params.maxDets = sigmas, [max_detections]
        params.areaRng, params.areaRngLbl = [[0, np.inf]], ["all"]
        evaluation.evaluate()
        evaluation.accumulate()
    # `summarize` only works with 20 detections
    precision = evaluation.eval["precision"]
    return {
        "mAP": float(precision.mean()),
        "AP50": float(precision[np.isclose(params.iouThrs, 0.5)].mean()),
        "AP75": float(precision[np.isclose(params.iouThrs, 0.75)].mean()),
        "AR": float(evaluation.eval["recall"].mean()),
    }
