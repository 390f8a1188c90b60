"""Score predicted instances against labels, with any number of animals per frame."""

from collections import Counter
from collections.abc import Mapping, Sequence
from typing import Any

import numpy as np

from registry.evaluation.instance_metrics import (
    COCO_MAX_DETECTIONS,
    MATCH_DISTANCE,
    TOUCH_DISTANCE,
    Frame,
    identity_continuity,
    identity_switches,
    is_touching,
    match_instances,
    oks_precision,
)
from registry.evaluation.results_table import store_notes
from registry.type_aliases import Array
from zoo.tracking.evaluation.instance_frames import PairedFrames, Poses, pair_frames

Row = dict[str, Any]

# DeepLabCut's default. SLEAP's 0.025 is COCO's value for eyes, the strictest of all.
DEFAULT_SIGMA = 0.1
_COCO_PAIRS = {
    "eye": 0.025,
    "ear": 0.035,
    "shoulder": 0.079,
    "elbow": 0.072,
    "wrist": 0.062,
    "hip": 0.107,
    "knee": 0.087,
    "ankle": 0.089,
}
COCO_SIGMAS = {"nose": 0.026} | {
    f"{side}_{part}": sigma for part, sigma in _COCO_PAIRS.items() for side in ("left", "right")
}
MIN_CONTINUITY = 0.9  # of labelled individuals, for them to be identities


class _NotScoredError(Exception):
    """A metric does not apply; the message says why."""


def score_instances(
    predictions: Poses,
    labels: Poses,
    *,
    sigmas: float | Sequence[float] | None = None,
    identities: bool | None = None,
) -> list[dict[str, Any]]:
    """Score predictions against labels: OKS mAP, recall, precision, error, identity switches.

    Frames and keypoints are matched by name. Only labelled frames are scored, and only in videos
    or folders that have predictions; there, a frame that the predictions lack counts as missed.
    mAP and AR are computed by pycocotools (the extra ``coco``), with all categories as one.

    Args:
        predictions: a file of labels or results in any format, `Labels`, the `Tracks` of
            `zoo.predict`, or an array (T, N, J, 2) in pixels, NaN where missing, or (T, N, J, 3)
            with scores. An array holds the frames 0 to T - 1 of one video, and the keypoints of
            the other argument in their order.
        labels: likewise.
        sigmas: of OKS: one, or one for each keypoint of the labels. By default COCO's for its 17
            keypoints, else 0.1.
        identities: whether the individuals of the labels are the same animals in all frames of a
            video or folder. By default they are if 90 % of them match themselves in the next
            labelled frame, so pass True for tracks whose frames are far apart.

    Returns:
        One row per metric, with the keys ``protocol``, ``metric``, ``unit``, ``value``, ``n``,
        ``higher_is_better`` and ``extra`` of ``metrics.json``, and a ``definition``. The metrics
        are mAP, AP50, AP75, AR, recall, precision and all_found, in [0, 1]; error, error_touching
        and error_apart, in pixels; and identity_switches, whose ``at`` names their frames. In each
        row, ``left_out`` says why a metric has no row, and ``warnings`` what was not scored.

    Raises:
        FileNotFoundError: a file does not exist.
        ValueError: it cannot be read; predictions and labels share no frame or no keypoint; a
            frame's name is ambiguous; no animal has two labelled points; or `sigmas` is wrong.
    """
    paired = pair_frames(predictions, labels)
    frames = [frame for recording in paired.recordings.values() for frame in recording.values()]
    rows, left_out = [], []
    try:
        rows += _oks_rows(frames, paired, sigmas)
    except _NotScoredError as reason:
        left_out.append(f"no mAP, AP50, AP75, AR: {reason}")
    for row in _match_rows(frames, paired.counts):
        if row["n"]:
            rows.append(row)
        else:
            left_out.append(f"no {row['metric']}: there is no such instance.")
    try:
        rows.append(_switches_row(paired.recordings, identities))
    except _NotScoredError as reason:
        left_out.append(f"no identity_switches: {reason}")
    return [
        row | {"left_out": left_out, "warnings": []} | store_notes(paired.notes) for row in rows
    ]


def _row(metric: str, value: float, n: int, definition: str, unit: str = "") -> Row:
    return {
        "protocol": "instances",
        "metric": metric,
        "unit": unit,
        "value": value,
        "n": n,
        "higher_is_better": not unit,  # shares have no unit; errors and switches do
        "extra": {},
        "definition": definition,
    }


def _choose_sigmas(
    paired: PairedFrames, sigmas: float | Sequence[float] | None
) -> tuple[Array, str]:
    """Return the sigmas (J,) of the scored keypoints, and their description."""
    names = paired.label_names
    if sigmas is None and set(names) == COCO_SIGMAS.keys():
        return np.array([COCO_SIGMAS[name] for name in paired.names]), "COCO's sigmas"
    values = np.array(DEFAULT_SIGMA if sigmas is None else sigmas, np.float64).ravel()
    text = " ".join(f"{value:g}" for value in values)
    if len(values) not in (1, len(names)) or not (np.isfinite(values) & (values > 0)).all():
        raise ValueError(
            f"the sigmas are [{text}]. Give one positive number, or one for each of the "
            f"{len(names)} labelled keypoints: {', '.join(names)}."
        )
    columns = [names.index(name) for name in paired.names]
    return np.broadcast_to(values, len(names))[columns], f"sigma {text}"


def _oks_rows(
    frames: Sequence[Frame], paired: PairedFrames, sigmas: float | Sequence[float] | None
) -> list[Row]:
    values, text = _choose_sigmas(paired, sigmas)
    text += f", area of {'the label file' if paired.has_areas else 'the keypoint box'}"
    limit, most = COCO_MAX_DETECTIONS, max(len(frame.predicted) for frame in frames)
    if max(len(frame.labelled) for frame in frames) > limit:  # perfect predictions must reach 1
        limit = max(limit, most)
    if most > COCO_MAX_DETECTIONS:
        text += f", best {limit} per frame"
    try:
        scores = oks_precision(frames, values, limit)
    except ImportError as error:
        raise _NotScoredError(
            "they need pycocotools, of the extra 'coco'. Install with: pip install pycocotools"
        ) from error
    definitions = {
        "mAP": f"average precision at OKS 0.5 to 0.95; {text}",
        "AP50": "average precision at OKS 0.5",
        "AP75": "average precision at OKS 0.75",
        "AR": "average recall at OKS 0.5 to 0.95",
    }
    count = sum(len(frame.labelled) for frame in frames)
    return [_row(name, scores[name], count, text) for name, text in definitions.items()]


def _match_rows(frames: Sequence[Frame], counts: Mapping[str, int]) -> list[Row]:
    """Return the rows that rest on the one-to-one matching; ``n`` is 0 if one has no value."""
    errors: dict[bool, list[float]] = {True: [], False: []}  # of each match, by whether it touches
    tally: Counter[str] = Counter()
    for frame in frames:
        pairs, touching = match_instances(frame), is_touching(frame)
        for g, p in pairs:
            distances = np.linalg.norm(frame.labelled[g] - frame.predicted[p], axis=-1)
            errors[bool(touching[g])].append(float(np.nanmean(distances)))
            tally["points"] += int(np.isfinite(frame.labelled[g, :, 0]).sum())
            tally["points found"] += int(np.isfinite(distances).sum())
        tally["labelled"] += len(frame.labelled)
        tally["predicted"] += len(frame.predicted)
        tally["frames"] += len(frame.labelled) > 0
        tally["complete"] += 0 < len(frame.labelled) == len(pairs)
    both = errors[True] + errors[False]

    def mean(metric: str, total: float, n: int, text: str, unit: str = "") -> Row:
        return _row(metric, total / max(n, 1), n, text, unit)

    match = (
        f"labelled animals matched one to one, by a mean point distance under {MATCH_DISTANCE} of "
        "their length (the distance of their farthest points)"
    )
    touch = f"a neighbour has a labelled point within {TOUCH_DISTANCE} of the animal's length"
    error = "mean point distance of matched instances"
    if missing := tally["points"] - tally["points found"]:
        error += f", without {missing} of {tally['points']} points that were not predicted"
    return [
        mean("recall", len(both), tally["labelled"], match),
        mean("precision", len(both), tally["predicted"], "predicted instances with a match"),
        mean("all_found", tally["complete"], tally["frames"], "frames with every animal matched")
        | {"extra": dict(counts)},
        mean("error", sum(both), len(both), error, "px")
        | {"extra": {"points not predicted": missing}},
        mean("error_touching", sum(errors[True]), len(errors[True]), touch, "px"),
        mean("error_apart", sum(errors[False]), len(errors[False]), "the other animals", "px"),
    ]


def _switches_row(recordings: Mapping[str, Mapping[str, Frame]], identities: bool | None) -> Row:
    if identities is False:
        raise _NotScoredError("they were not asked for.")
    sequences = [list(recording.values()) for recording in recordings.values()]
    if not _are_tracks([[frame.labelled_ids for frame in frames] for frames in sequences]):
        raise _NotScoredError("the labels do not name individuals across frames.")
    if identities is None and (share := identity_continuity(sequences)) < MIN_CONTINUITY:
        raise _NotScoredError(
            f"the labels' individuals do not look like tracks: {int(100 * share)} % match "
            f"themselves in the next labelled frame, and {100 * MIN_CONTINUITY:.0f} % must."
        )
    if not _are_tracks([[frame.predicted_ids for frame in frames] for frames in sequences]):
        raise _NotScoredError("the predictions do not name individuals across frames.")
    at = []
    for recording in recordings.values():
        names = list(recording)
        at += [names[index] for index in identity_switches(recording.values())]
    text = "CLEAR MOT, between labelled frames; a swap of two animals counts twice"
    count = sum(map(len, sequences))
    return _row("identity_switches", len(at), count, text, "switches") | {"at": at}


def _are_tracks(recordings: Sequence[Sequence[Sequence[str]]]) -> bool:
    """Return whether all instances have names that are unique in their frame, and one recurs."""
    if any("" in ids or len(set(ids)) < len(ids) for frames in recordings for ids in frames):
        return False
    return any(sum(map(len, frames)) > len(set().union(*frames)) for frames in recordings)
