"""Choose the frames to label: diverse ones that show something, of the recordings that need it."""

from collections.abc import Collection, Iterable, Sequence

import cv2
import numpy as np

from components.data.store.reader import FrameStore
from registry.data.loader import evenly_spaced
from registry.runtime.progress import track_progress, write_line
from registry.type_aliases import Array
from zoo.formatting import format_apart
from zoo.models.model import Model
from zoo.tracking.annotate.instances import iter_estimates, uses_detector
from zoo.tracking.fewshot.evaluation.batch_predict import predict_keypoints
from zoo.tracking.inference.chain.estimates import Estimates
from zoo.tracking.training.labels.label_table import FrameId

NUM_CANDIDATE_FRAMES = 400  # from which the frames to label are chosen
# A model with a `min_mean_score` can be slow, so it predicts only a few of them.
MAX_PREDICTED_FRAMES = 60
MAX_RECORDING_FRAMES = 40  # of those, to find the recordings that need labels
MAX_FRAMES_PER_RECORDING = 8
THUMBNAIL_SIZE_PX = 64
MIN_CONTRAST = 0.25  # standard deviation in grey levels; below it, a frame has a single colour
MIN_RELATIVE_CONTRAST = 0.5  # of the contrast that a tenth of the recording exceeds
# Dim frames are another lighting, not a fade, if enough of them have nearly the same contrast.
MIN_DIM_CONTRAST, MIN_DIM_SHARE, MAX_DIM_DIFFERENCE = 3.0, 0.15, 0.2
MIN_CHANGE = 0.15  # of the recording's range of grey levels; less is noise
MIN_RELATIVE_CHANGED_AREA = 0.05  # of the area that changes in a tenth of the recording
MAX_STEADY_CHANGE = 0.8  # share of the frames with a subject in which one pixel may differ
CONTACT_DISTANCE = 0.12  # between the nearest keypoints of two animals, in sides of a crop


def select_frames(
    data: FrameStore,
    count: int,
    labelled: Iterable[FrameId] = (),
    model: Model | None = None,
    num_animals: int = 0,
) -> list[FrameId]:
    """Cluster a sample of the frames by k-means; return one frame of each of ``count`` clusters.

    Blank frames are left out, unless there are no others, and so are clips that repeat frames.

    Args:
        data: the dataset.
        count: how many frames to return at most.
        labelled: while some recordings have none of these frames, only those are sampled.
        model: if it has discovered landmarks, they are clustered instead of the pixels; otherwise
            its least confident frame of each cluster is returned. Recordings whose mean score is
            below its ``min_mean_score`` come before all others, even if they have labels. Frames in
            which its detector loses an animal, or finds two in contact, come before other frames.
        num_animals: how many every frame is known to show.
    """
    if not count:
        return []
    labelled = set(labelled)
    recordings: dict[str, list[int]] = {}
    repeated = data.repeated_clips()
    everything = [clip for clip in range(len(data.lengths)) if clip not in repeated]
    for clip in everything:
        recordings.setdefault(data.file(clip), []).append(clip)
    seen = {data.file(clip) for clip, _ in labelled}
    unseen = {file: clips for file, clips in recordings.items() if file not in seen}
    selected: list[FrameId] = []
    min_mean_score: float | None = None if model is None else model.min_mean_score
    budget = None if min_mean_score is None else MAX_PREDICTED_FRAMES
    if model is not None and min_mean_score and len(recordings) > 1:
        clips, num_predicted = _find_low_scores(data, unseen | recordings, labelled, model)
        budget = MAX_PREDICTED_FRAMES - num_predicted
        candidates = _candidates(data, clips, exclude=labelled)
        selected = _choose(data, *candidates, count, model, budget, num_animals)
        if len(selected) == count:
            return selected
    for group in (sorted(clip for clips in unseen.values() for clip in clips), everything):
        frames, thumbnails = _candidates(data, group, exclude=selected)
        if frames:
            break
    else:
        frames, thumbnails = _candidates(data, everything, exclude=selected, keep_blank=True)
    count -= len(selected)
    return selected + _choose(data, frames, thumbnails, count, model, budget, num_animals)


def _find_low_scores(
    data: FrameStore, recordings: dict[str, list[int]], labelled: Collection[FrameId], model: Model
) -> tuple[list[int], int]:
    """Return the clips of the recordings that need labels, and how many frames were predicted.

    Of very many recordings, only the first are judged. Labelled frames would score too well.
    """
    files = list(recordings)[:MAX_RECORDING_FRAMES]
    per_recording = min(MAX_RECORDING_FRAMES // len(files), MAX_FRAMES_PER_RECORDING)
    samples = []
    for file in files:
        frames, _ = _candidates(
            data, recordings[file], labelled, NUM_CANDIDATE_FRAMES // len(files)
        )
        samples.append([frames[i] for i in evenly_spaced(len(frames), per_recording)])
    clips = []
    for file, found in zip(files, _predict_groups(data, samples, model, "checking recordings")):
        scores = np.array([_mean_score(each) for each in found])
        if len(scores) and scores.mean() < model.min_mean_score:
            mean, least = format_apart(scores.mean(), model.min_mean_score)
            write_line(
                f"{file} needs labels: its mean score in {len(scores)} frames is "
                f"{mean}, and the model expects at least {least}."
            )
            clips += recordings[file]
    return sorted(clips), sum(map(len, samples))


def _candidates(
    data: FrameStore,
    clips: Sequence[int],
    exclude: Collection[FrameId],
    limit: int = NUM_CANDIDATE_FRAMES,
    keep_blank: bool = False,
) -> tuple[list[FrameId], Array]:
    """Return evenly spaced frames of the clips, and their thumbnails."""
    frames = _sample_frames(data, clips, limit)
    thumbnails = np.array([_thumbnail(data.image(*frame)) for frame in frames])
    keep = np.array([frame not in exclude for frame in frames], bool)
    if not keep_blank:
        sources = np.array([data.file(clip) for clip, _ in frames])
        for source in np.unique(sources):
            keep[sources == source] &= ~find_blank_frames(thumbnails[sources == source])
    return [frame for frame, is_kept in zip(frames, keep) if is_kept], thumbnails[keep]


def _choose(
    data: FrameStore,
    frames: list[FrameId],
    thumbnails: Array,
    count: int,
    model: Model | None,
    budget: int | None,
    num_animals: int,
) -> list[FrameId]:
    """Return a frame of each cluster, predicting at most ``budget`` frames for their scores."""
    if len(frames) <= count:
        return frames
    if model is not None and model.keypoints["semantics"] == "discovered":
        descriptors = predict_keypoints(model, [data.image(*frame) for frame in frames])[0]
        model = None
    else:
        descriptors = np.stack(
            [cv2.resize(t, (16, 16), interpolation=cv2.INTER_AREA) for t in thumbnails]
        )
    features = descriptors.reshape(len(frames), -1).astype(np.float32)
    cv2.setRNGSeed(0)
    criteria = (cv2.TERM_CRITERIA_MAX_ITER, 30, 0.0)
    centres = cv2.kmeans(features, count, None, criteria, 3, cv2.KMEANS_PP_CENTERS)[2]
    distances = np.square(features[:, None] - centres).sum(axis=-1)
    assignments = distances.argmin(axis=1)
    clusters = [np.flatnonzero(assignments == cluster) for cluster in np.unique(assignments)]
    per_cluster = None if budget is None else budget // len(clusters)
    if model is None or (per_cluster is not None and per_cluster < 2):
        return [frames[members[distances[members].min(axis=1).argmin()]] for members in clusters]
    groups = [
        [frames[members[i]] for i in evenly_spaced(len(members), per_cluster)]
        for members in clusters
    ]
    predicted = _predict_groups(data, groups, model, "choosing frames")
    has_several = uses_detector(model, data) and not model.instance_detector.single
    ranked = []
    for group, found in zip(groups, predicted):
        is_easy = [not (has_several and _is_hard(each, num_animals)) for each in found]
        ordered = sorted(zip(is_easy, map(_mean_score, found), range(len(group))))
        ranked += [(easy, place, group[i]) for place, (easy, _, i) in enumerate(ordered)]
    # The clusters take turns, first with their hard frames.
    return [frame for *_, frame in sorted(ranked, key=lambda row: row[:2])[: len(groups)]]


def _predict_groups(
    data: FrameStore, groups: Sequence[Sequence[FrameId]], model: Model, description: str
) -> list[list[Estimates]]:
    """Return, for each group of frames, the instances of each frame."""
    frames = [frame for group in groups for frame in group]
    found = list(track_progress(iter_estimates(model, data, frames), len(frames), description))
    estimates = iter(found)
    return [[next(estimates) for _ in group] for group in groups]


def _mean_score(found: Estimates) -> float:
    """Return the mean score of a frame's keypoints; 0 if nothing is detected."""
    # A model without scores is equally sure of all frames.
    return float(np.nan_to_num(found.keypoint_scores, nan=1).mean()) if len(found.scores) else 0.0


def _is_hard(found: Estimates, num_animals: int) -> bool:
    """Return whether a frame has fewer instances than there are animals, or two that touch."""
    return len(found.scores) < num_animals or any(
        np.linalg.norm(found.xy[:i, :, None] - found.xy[i], axis=-1).min() < CONTACT_DISTANCE * side
        for i, side in enumerate(found.sides)
        if i
    )


def find_blank_frames(thumbnails: Array) -> Array:
    """Return which frames of one recording are black, faded, or show only a static background.

    They are judged against each other, so that a recording that is dark throughout keeps them.

    Shapes:
        (F, S, S) in grey levels -> (F,) bool
    """
    grey = thumbnails.reshape(len(thumbnails), -1).astype(np.float32)
    contrast = grey.std(axis=1)
    usual = float(np.quantile(contrast, 0.9))
    blank: Array = contrast < max(MIN_CONTRAST, MIN_RELATIVE_CONTRAST * usual)
    is_alike = np.abs(contrast[:, None] - contrast) <= MAX_DIM_DIFFERENCE * contrast[:, None]
    blank &= (contrast < MIN_DIM_CONTRAST) | (is_alike.mean(axis=1) < MIN_DIM_SHARE)
    if blank.all():
        return blank
    grey = grey[~blank]
    changed = np.abs(grey - np.median(grey, axis=0)) > MIN_CHANGE * np.ptp(grey)
    area = changed.sum(axis=1)
    is_median = area < MIN_RELATIVE_CHANGED_AREA * np.quantile(area, 0.9)
    # The median may be a subject at rest. If so, its place differs whenever it has moved.
    if changed[~is_median].mean(axis=0).max() < MAX_STEADY_CHANGE:
        blank[~blank] = is_median
    return blank


def _sample_frames(data: FrameStore, clips: Sequence[int], limit: int) -> list[FrameId]:
    lengths = data.lengths[list(clips)]
    starts = np.cumsum(lengths) - lengths
    indices = evenly_spaced(int(lengths.sum()), limit)
    positions = np.searchsorted(starts, indices, side="right") - 1
    return [(clips[i], index - int(starts[i])) for i, index in zip(positions, indices)]


def _thumbnail(image: Array) -> Array:
    grey = cv2.cvtColor(image, cv2.COLOR_RGB2GRAY)
    return cv2.resize(grey, (THUMBNAIL_SIZE_PX,) * 2, interpolation=cv2.INTER_AREA)
