"""Judge discovered landmarks without labels, at the end of a run."""

from typing import Any

import torch
from torch import Tensor

from components.diagnostics.landmarks import measure_landmarks
from components.diagnostics.moving_camera import PREPARE_HINT, moves_without_masks
from components.diagnostics.pose_scores import FramePairs, PoseScores
from components.training.fit_encoder import is_frames, read_prior_poses
from registry.data.loader import (
    LazyDatasets,
    iter_batches,
    to_batch,
    training_subset,
)
from registry.evaluation.keypoint_names import get_names
from registry.findings import Finding
from registry.framing import unwrap_dataset
from registry.io.start_weights import Weights, fits_weights, use_weights
from registry.subjects import POINTING_HINT, PREPARE_AGAIN_HINT
from registry.wording import format_count

NUM_IMAGES = 24
MIN_IMAGES = 8  # fewer may well show one pose
BATCH_SIZE = 4
MIN_SPREAD = 0.5  # percent of the image
MIN_SHARE_OF_PRIOR = 0.3  # of the spread of its poses, apart from where they are placed
MIN_ON_SUBJECT = 0.7
MIN_ON_MOVING = 0.25  # a part that rests is missing from masks by motion
MIN_ON_FOLLOWED = 0.4  # the same masks, of a subject that moves as a whole
MIN_DISTINCT_SHARE = 0.5
MIN_LIMBS = 0.75
MAX_SLIDING = 0.6  # on a subject that spins, the flow itself is often wrong

SCORE_WORDS = {
    "on_subject": "{on_subject:.0%} lie on {what}",
    "cover": "they cover {cover:.0%} of it",
    "limbs": "they cover {limbs:.0%} of its limbs",
    "sliding": "{sliding:.0%} slide over the body",
}
ON_BACKGROUND = (
    "many landmarks do not lie on {what}. Look at the outlines in the set's folder `sheets`. Of "
    "the configs, discovery_pose keeps to the subject best."
)
UNCOVERED_LIMBS = (
    "the landmarks cover only {limbs:.0%} of the subject's thin parts, such as legs, so they miss "
    "much of its pose. Of the configs, discovery_pose covers limbs best; more landmarks help too."
)
SLIDING = (
    "{sliding:.0%} of the landmarks leave their place on the body within a few frames, as when it "
    "turns fast or is blurred. To follow such a subject, label a few frames for keypoint-zoo fit."
)
EXCHANGED = (
    "partner limbs seem to be exchanged after they cross, so strides would be counted twice: "
    "landmarks {pairs}. To tell them apart, label the frame {frame} for keypoint-zoo fit. "
    "Without labels, discovery_student does so best."
)


def judge_landmarks(
    pipeline: Any, datasets: LazyDatasets, seed: int, start: Weights | None = None
) -> list[Finding]:
    """Return the verdict on a run's landmarks and any warnings.

    A run that learns from labels gets no verdict, and at most a warning.

    Args:
        pipeline: the trained model; it is set to evaluation mode.
        datasets: those of its run.
        seed: ``train.seed``.
        start: its weights before the first step, which are scored beside it.
    """
    points = predict_some(pipeline, datasets)
    if points is None:
        return []
    warnings = [describe_stillness(points, datasets, seed)]
    frames = unwrap_dataset(datasets("train"))
    if datasets.data.annotated or getattr(frames, "pseudo_labelled", False):
        return list(filter(None, warnings))
    total = points.shape[1]
    distinct = total - int(measure_landmarks(points.numpy()).duplicate.sum())
    values: dict[str, Any] = {"distinct": distinct, "total": total}
    has_place = "has a place of its own" if distinct == 1 else "have a place of their own"
    summary = f"{distinct} of the {format_count(total, 'landmark')} {has_place}"
    if distinct < MIN_DISTINCT_SHARE * total:
        message = "most landmarks coincide. Train for longer, or with fewer."
        warnings.append(Finding("coinciding_landmarks", message, **values))
    records = frames.findings() if is_frames(frames) else []
    details, scores, pose_warnings = _judge_pose(pipeline, datasets("train"), start)
    values |= scores
    warnings += pose_warnings
    has_masks = "on_subject" in scores
    if not has_masks:
        summary += "; without masks, it is unknown whether they lie on the subject"
    if moves_without_masks(frames):
        message = (
            "the camera moves, and the data have no masks that allow for that. The landmarks may "
            f"well lie on the background. {PREPARE_HINT}"
        )
        warnings.append(Finding("no_masks", message))
    if doubts := [record["doubt"] for record in records if record.get("doubt")]:
        message = (
            "`prepare video` was unsure of the subject: {doubt}. Check the outlines in the set's "
            f"folder `sheets`. {POINTING_HINT} {PREPARE_AGAIN_HINT}"
        )
        warnings.append(Finding("uncertain_subject", message, doubt=doubts[0]))
    verdict = "doubtful" if any(warnings) else "plausible" if has_masks else "undecided"
    message = "verdict without labels: {verdict}; " + summary + details
    return [Finding("verdict", message, "info", verdict=verdict, **values), *filter(None, warnings)]


def describe_stillness(points: Tensor, datasets: LazyDatasets, seed: int) -> Finding | None:
    """Return a warning if the landmarks hardly differ among the images of ``data.train``.

    Args:
        points: (N, K, 2) from :func:`predict_some`.
        datasets: those of the run.
        seed: ``train.seed``, which chooses the poses of the prior.
    """
    spread = measure_landmarks(points.numpy()).spread
    threshold = MIN_SPREAD
    advice = "Train for longer, and check in training.png that the subject is large and moves."
    poses = read_prior_poses(datasets("prior"), datasets.data.prior_size, seed)
    if poses is not None:
        centred = poses - poses.mean(dim=1, keepdim=True)
        prior_spread = measure_landmarks(centred.cpu().numpy()).spread
        threshold = max(threshold, MIN_SHARE_OF_PRIOR * prior_spread)
        advice = (
            f"The poses of data.prior vary by {prior_spread:.2f} %. Train for longer, and check in "
            "training.png that they have the size, place and view of your subjects."
        )
    if not spread < threshold:
        return None
    message = (
        "the landmarks hardly depend on the image: over {count} images of data.train, they vary "
        "by {spread:.2f} % of the side. {advice}"
    )
    return Finding("still_landmarks", message, count=len(points), spread=spread, advice=advice)


@torch.no_grad()
def predict_some(pipeline: Any, datasets: LazyDatasets) -> Tensor | None:
    """Return the landmarks (N, K, 2) of some training images; None if there are none."""
    dataset = datasets("train")
    finds_landmarks = "landmarks" in pipeline.infers and hasattr(pipeline, "predict")
    if dataset is None or not finds_landmarks or pipeline.frames != 1:
        return None
    indices = training_subset(len(dataset), datasets.data.train_size, NUM_IMAGES)
    if len(indices) < MIN_IMAGES:
        return None
    device = next(pipeline.eval().parameters()).device
    found = []
    for arrays in iter_batches(dataset, indices, BATCH_SIZE):
        images = to_batch(arrays, device).driving
        landmarks = None if images is None else pipeline.predict(images).landmarks
        if landmarks is None or not landmarks.xy.numel():
            return None
        found.append(landmarks.xy.float().cpu())
    return torch.cat(found)


def _judge_pose(
    pipeline: Any, dataset: Any, start: Weights | None
) -> tuple[str, dict[str, Any], list[Finding]]:
    """Return the words, the values and the warnings for the scores on masks and flow."""
    scores, at_start = PoseScores(), PoseScores()
    what, required = "the subject", MIN_ON_SUBJECT
    num_skipped, warnings = 0, []
    if is_frames(frames := unwrap_dataset(dataset)):
        pairs = FramePairs(dataset)
        scores, num_skipped = pairs.score(pipeline), pairs.num_skipped_clips
        exchanges, frame = pairs.find_exchanges(pipeline)
        if exchanges:
            names = dict(enumerate(get_names(dataset)))
            listed = "; ".join(f"{names.get(a, a)} and {names.get(b, b)}" for a, b, _ in exchanges)
            warnings.append(Finding("exchanged_limbs", EXCHANGED, pairs=listed, frame=frame))
        if start is not None and fits_weights(pipeline, start):
            with use_weights(pipeline, start):
                at_start = pairs.score(pipeline)
        if not pairs.has_sharp_masks:
            is_followed = all(map(frames.has_moving_crop, range(len(frames.clip_ranges()))))
            what, required = "what moves", MIN_ON_FOLLOWED if is_followed else MIN_ON_MOVING

    values: dict[str, Any] = {} if scores.on_subject is None else {"what": what}
    lines = []
    for name, words in SCORE_WORDS.items():
        if (share := getattr(scores, name)) is not None:
            values[name] = share
            if (first_share := getattr(at_start, name)) is not None:
                values[f"start_{name}"] = first_share
                words += f" (before training {{start_{name}:.0%}})"
            lines.append(f"\n  {words}")
    if lines and num_skipped:
        skipped = format_count(num_skipped, "clip")
        lines.append(f"\n  these shares leave out {skipped} whose masks are rough or missing")

    if scores.on_subject is not None and scores.on_subject < required:
        warnings.append(Finding("landmarks_on_background", ON_BACKGROUND, **values))
    if scores.limbs is not None and scores.limbs < MIN_LIMBS:
        warnings.append(Finding("uncovered_limbs", UNCOVERED_LIMBS, **values))
    if scores.sliding is not None and scores.sliding > MAX_SLIDING:
        warnings.append(Finding("sliding_landmarks", SLIDING, **values))
    return "".join(lines), values, warnings
