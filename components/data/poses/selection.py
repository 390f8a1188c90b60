"""Choose the poses that are complete and sure, and say why the others are left out."""

from collections.abc import Sequence
from dataclasses import replace
from itertools import compress

import numpy as np

from components.data.formats.labels import Labels
from registry.findings import Finding
from registry.runtime import shell
from registry.type_aliases import Array
from registry.wording import list_some

MAX_UNSURE_SHARE = 0.9  # a keypoint that is unsure more often would leave next to no pose
MIN_KEPT_SHARE = 0.5  # of the poses; below it, fewer keypoints are suggested
MIN_PERCENT_SCORE = 10  # scores that go beyond it are percentages
MIN_PAIRED_SHARE = 0.5  # of the usable keypoints; seen from the side, few pairs are whole


def normalize_scores(labels: Labels) -> Labels:
    """Return the poses of one file with scores from 0 to 1, if it has them in percent."""
    if labels.scores is None or not (labels.scores > MIN_PERCENT_SCORE).any():
        return labels
    return replace(labels, scores=labels.scores / 100)


def select_poses(
    xy: Array,
    scores: Array,
    names: Sequence[str],
    min_score: float,
    source: str,
    flip_pairs: Sequence[Sequence[int]] = (),
) -> tuple[Array, list[str]]:
    """Return which poses to use (N,) bool, and lines for the user on the others.

    Low scores never leave a prior empty; it gets a warning instead.

    Args:
        xy: (N, K, 2), NaN where missing.
        scores: (N, K) from 0 to 1; NaN where not stated.
        names: of the K keypoints.
        min_score: a keypoint with a lower score is unsure.
        source: for the error message.
        flip_pairs: (left, right) keypoints, which the advice leaves out together.

    Raises:
        ValueError: no pose is complete.
    """
    is_missing = np.isnan(xy[..., 0])
    is_unsure = (scores < min_score) & ~is_missing
    advice = _suggest_keypoints(is_missing | is_unsure, names, flip_pairs)
    is_complete: Array = ~np.any(is_missing, axis=1)
    if not is_complete.any():
        raise ValueError(
            f"datasets/poses: no pose of {len(xy)} in '{source}' has all keypoints; most often "
            f"they lack {_name_commonest(is_missing, names)}. "
            + (advice or "Leave some out with select=.")
        )

    is_unsure &= is_complete[:, None]
    is_exempt = is_unsure[is_complete].mean(axis=0) > MAX_UNSURE_SHARE
    if (is_unsure & ~is_exempt)[is_complete].any(axis=1).all():
        is_exempt = is_unsure.any(axis=0)
    is_refused = is_unsure & ~is_exempt
    low_score = f"a score below data.prior.min_score={min_score:g}"
    reasons = {"lack a keypoint": is_missing, f"have {low_score}": is_refused}
    lines = [
        f"left out: {faults.any(axis=1).sum()} of the {len(xy)} poses, which {reason}: "
        + _name_commonest(faults, names)
        for reason, faults in reasons.items()
        if faults.any()
    ]
    if is_exempt.any():
        unsure = _name_commonest(is_unsure & is_exempt, names)
        ending = advice and f" {advice}"
        message = (
            "nearly all poses have a score below data.prior.min_score={min_score:g}, so these "
            "unsure keypoints are used as they are: {unsure}.{ending}"
        )
        finding = Finding(
            "unsure_keypoints", message, min_score=min_score, unsure=unsure, ending=ending
        )
        lines.append(finding)
    elif advice:
        message = "most poses are incomplete or unsure. {advice}"
        lines.append(Finding("unsure_poses", message, advice=advice))
    return is_complete & ~is_refused.any(axis=1), lines


def _name_commonest(faults: Array, names: Sequence[str]) -> str:
    counts = faults.sum(axis=0)
    order = np.argsort(-counts, kind="stable")[: np.count_nonzero(counts)]
    return list_some((f"{names[k]} in {counts[k]}" for k in order), noun="keypoints")


def _suggest_keypoints(
    faults: Array, names: Sequence[str], flip_pairs: Sequence[Sequence[int]]
) -> str:
    """Return the option that leaves out the keypoints with most faults (N, K), if it is needed."""

    def count_poses(is_kept: Array) -> int:
        return int((~faults[:, is_kept].any(axis=1)).sum())

    is_kept = np.ones(len(names), bool)
    for worst in np.argsort(-faults.sum(axis=0), kind="stable"):
        if count_poses(is_kept) >= MIN_KEPT_SHARE * len(faults):
            break
        is_kept[worst] = False
    if is_kept.all() or is_kept.sum() < 2:
        return ""
    is_paired = is_kept.copy()
    for pair in map(list, flip_pairs):
        is_paired[pair] = is_kept[pair].all()
    if is_paired.sum() > MIN_PAIRED_SHARE * is_kept.sum():
        is_kept = is_paired
    # an unquoted number would be a position
    kept = (name if name.isidentifier() else repr(name) for name in compress(names, is_kept))
    option = shell.quote(f"data.prior.select={','.join(kept)}")
    return f"To use {count_poses(is_kept)} poses, add {option}"
