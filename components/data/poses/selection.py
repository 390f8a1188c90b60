"""Choose the poses that are complete and sure, and say why the others are left out.

Left and right in the poses of a prior.

Say what the numbered keypoints of MediaPipe and OpenPose are, which their files do not.
"""

import re
from collections.abc import Sequence, Set
from dataclasses import replace
from itertools import chain, compress
from typing import Literal

import numpy as np

from components.data.formats import mediapipe, openpose
from components.data.formats.labels import Labels
from components.data.formats.mirror_symmetry import flip_pairs_from_names
from components.ops.flip_order import flip_order
from registry.findings import Finding
from registry.runtime import shell
from registry.type_aliases import Array
from registry.wording import list_some

KeypointOrder = Literal["auto", "mediapipe", "body_25", "body_25b", "coco_18", "mpi", "numbers"]
# left_ear, earLeft, l_ear, LEar and earL, but neither the vertebra L5 nor a point named L
SIDE_MARK = re.compile(
    r"(?i:(?<![a-z])(left|right)|^[lr][_ .-][a-z]|[a-z][_ .-][lr]$)"
    r"|Left|Right|^[LRlr][A-Z][a-z]|[a-z][LR]$"
)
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


def find_lateral(names: Sequence[str], midpoints: Sequence[Sequence[int]]) -> set[int]:
    """Return the keypoints that belong to one side of the body.

    Args:
        names: of all keypoints, with the midpoints last.
        midpoints: the two ends of each.
    """
    pairs = [set(pair) for pair in flip_pairs_from_names(names, any_case=True)]
    lateral = {k for k, name in enumerate(names) if SIDE_MARK.search(name)}
    lateral.update(chain(*pairs))
    for k, ends in enumerate(map(set, midpoints), len(names) - len(midpoints)):
        if ends & lateral and ends not in pairs:
            lateral.add(k)
    return lateral


def describe_unpaired(names: Sequence[str], *, mirror: bool, facing_camera: bool) -> list[str]:
    """Return a warning for each option that these keypoints of one side do not allow."""
    effects = {
        "the poses are not mirrored": mirror,
        "facing_camera leaves them on the wrong side of poses seen from behind": facing_camera,
    }
    message = (
        "some keypoints have no partner on the other side, so {effect}: {names}. Keep both sides "
        "or neither with data.prior.select, or pair them with data.prior.flip_pairs."
    )
    return [
        Finding("unpaired_keypoints", message, effect=effect, names=", ".join(names))
        for effect, applies in effects.items()
        if applies
    ]


def mirror_poses(poses: Array, flip_pairs: Sequence[tuple[int, ...]]) -> Array:
    """Return the mirror images of poses (N, K, 2) in normalized coordinates."""
    return poses[:, flip_order(poses.shape[1], flip_pairs)] * np.array((-1, 1), np.float32)


def have_similar_mean(poses: Array, others: Array) -> bool:
    """Return whether the means of two sets (N, K, 2) are closer than the poses are to theirs."""
    squared_distance = np.square(poses.mean(axis=0) - others.mean(axis=0)).sum()
    return bool(squared_distance <= poses.var(axis=0).sum())


def face_camera(xy: Array, flip_pairs: tuple[tuple[int, ...], ...]) -> Array:
    """Exchange left and right in those poses (N, K, 2) whose left keypoints are on the left."""
    if not flip_pairs:
        raise ValueError("datasets/poses: facing_camera needs flip_pairs.")
    left, right = np.transpose(flip_pairs)
    offsets = xy[:, left, 0] - xy[:, right, 0]
    # The pairs that stay closest together, such as hips and shoulders, cross least often.
    weights = 1 / np.square(offsets).mean(axis=0).clip(1e-12)
    is_behind = (offsets * weights).sum(axis=1) < 0
    return np.where(is_behind[:, None, None], xy[:, flip_order(xy.shape[1], flip_pairs)], xy)


def name_keypoints(
    labels: Labels, order: KeypointOrder, mentioned: Set[str | int], remarks: list[str]
) -> tuple[Labels, dict[str, str]]:
    """Return the poses of one file with the names and limbs of their model, if that is known.

    Args:
        labels: as they were read. Keypoints that have names stay as they are.
        order: the model that has numbered them.
        mentioned: the names and positions that other arguments use, which must stay valid.
        remarks: gets a line on what was guessed.

    Returns:
        The poses, and the names of those keypoints that keep their numbers since one is mentioned.

    Raises:
        ValueError: the keypoints do not fit ``order``.
    """
    numbers = mediapipe.split_numbers(labels.names)
    if order == "numbers" or not numbers:
        return labels, {}
    if order in openpose.MODELS:
        labels = labels.select_keypoints(sorted(numbers, key=numbers.__getitem__))
        named = openpose.name_body_parts(labels, order)
    elif labels.format == openpose.OPENPOSE and order == "auto":
        return _choose_openpose_model(labels, mentioned, remarks), {}
    else:
        body = _find_mediapipe_body(labels, order == "mediapipe", mentioned, remarks)
        if not body:
            return labels, {}
        labels = labels.select_keypoints(list(body))
        names = tuple(body.values())
        named = replace(labels, names=names, edges=mediapipe.list_limbs(names))
    if mentioned.isdisjoint(labels.names):
        return named, {}
    return replace(named, names=labels.names), dict(zip(labels.names, named.names))


def _choose_openpose_model(labels: Labels, mentioned: Set[str | int], remarks: list[str]) -> Labels:
    models = openpose.rank_models(labels)
    if not models:
        return labels
    best, other = models[0], models[-1]
    named, alternative = (openpose.name_body_parts(labels, model) for model in (best, other))
    if foreign := sorted(
        name for name in {*alternative.names} - {*named.names} if name in mentioned
    ):
        message = (
            "the limbs of OpenPose's poses fit the order of {best}, but they are read as {other}, "
            "since an option names {name}. Set data.prior.keypoint_order to the right one."
        )
        remarks.append(
            Finding("openpose_doubted", message, best=best, other=other, name=foreign[0])
        )
        return alternative
    if best == "body_25b":
        message = (
            "by the lengths of their limbs, OpenPose's poses are read as {model}; "
            "data.prior.keypoint_order chooses another model"
        )
        remarks.append(Finding("openpose_assumed", message, "note", model=best.upper()))
    return named


def _find_mediapipe_body(
    labels: Labels, is_declared: bool, mentioned: Set[str | int], remarks: list[str]
) -> dict[str, str]:
    count = len(labels.names)
    body = mediapipe.find_body(labels, is_declared=is_declared)
    if not body:
        if mediapipe.may_have_body(labels):
            message = (
                "the {count} numbered keypoints have no names or sides. If they are of MediaPipe's "
                "body, or of Holistic with the body first, set data.prior.keypoint_order=mediapipe."
            )
            if models := openpose.rank_models(labels):
                message += f" If they are OpenPose's, set it to {models[0]}."
            remarks.append(Finding("numbered_keypoints", message, "note", count=count))
        return {}
    if len(body) < count:
        positions = {k for k, name in enumerate(body) if labels.names[k] == name}
        lost = {*labels.names, *range(count)} - {*body, *positions}
        if not is_declared and not mentioned.isdisjoint(lost):
            return {}
        message = (
            "of the {count} landmarks of MediaPipe's Holistic, only the body is used; "
            "data.prior.keypoint_order=numbers keeps all"
        )
        remarks.append(Finding("holistic_body", message, "note", count=count))
    elif not is_declared:
        message = "the 33 numbered keypoints are taken for MediaPipe's body"
        remarks.append(Finding("mediapipe_assumed", message, "note"))
    return body
