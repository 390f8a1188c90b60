"""Choose the frames to label: diverse ones that show something, of unlabelled recordings first."""

from __future__ import annotations

from collections.abc import Iterable, Sequence

import cv2
import numpy as np

from components.data.store.reader import FrameStore
from registry.data.loader import evenly_spaced
from zoo.fewshot.batch_predict import predict_keypoints
from zoo.fewshot.labels import Array, FrameId
from zoo.models.model import Model

NUM_CANDIDATE_FRAMES = 400  # from which the frames to label are chosen
THUMBNAIL_SIZE_PX = 64
MIN_CONTRAST = 0.25  # standard deviation in grey levels; below it, a frame has a single colour
MIN_RELATIVE_CONTRAST = 0.5  # of the contrast that a tenth of the recording exceeds
# Dim frames are another lighting, not a fade, if enough of them have nearly the same contrast.
MIN_DIM_CONTRAST, MIN_DIM_SHARE, MAX_DIM_DIFFERENCE = 3.0, 0.15, 0.2
MIN_CHANGE = 0.15  # of the recording's range of grey levels; less is noise
MIN_RELATIVE_CHANGED_AREA = 0.05  # of the area that changes in a tenth of the recording
MAX_STEADY_CHANGE = 0.8  # share of the frames with a subject in which one pixel may differ


def select_frames(
    data: FrameStore, count: int, labelled: Iterable[FrameId] = (), model: Model | None = None
) -> list[FrameId]:
    """Cluster a sample of the frames by k-means; return one frame of each of ``count`` clusters.

    Blank frames are left out, unless there are no others.

    Args:
        data: the dataset.
        count: how many frames to return at most.
        labelled: while some recordings have none of these frames, only those are sampled.
        model: if it has discovered landmarks, they are clustered instead of the pixels; otherwise
            its least confident frame of each cluster is returned.
    """
    recordings = [data.file(clip) for clip in range(len(data.lengths))]
    seen = {recordings[clip] for clip, _ in labelled}
    unseen = [clip for clip, recording in enumerate(recordings) if recording not in seen]
    for clips in (unseen, range(len(recordings))):
        frames = _sample_frames(data, clips)
        thumbnails = np.array([_thumbnail(data.image(*frame)) for frame in frames])
        sources = np.array([recordings[clip] for clip, _ in frames])
        blank = np.zeros(len(frames), bool)
        for source in np.unique(sources):
            blank[sources == source] = find_blank_frames(thumbnails[sources == source])
        if not blank.all():
            frames = [frame for frame, is_blank in zip(frames, blank) if not is_blank]
            thumbnails = thumbnails[~blank]
            break
    if len(frames) <= count:
        return frames
    descriptors = np.stack(
        [cv2.resize(t, (16, 16), interpolation=cv2.INTER_AREA) for t in thumbnails]
    )
    confidence = None
    if model is not None:
        xy, scores = predict_keypoints(model, [data.image(*frame) for frame in frames])
        if model.keypoints["semantics"] == "discovered":
            descriptors = xy
        else:
            confidence = scores.mean(axis=1)
    features = descriptors.reshape(len(frames), -1).astype(np.float32)
    cv2.setRNGSeed(0)
    criteria = (cv2.TERM_CRITERIA_MAX_ITER, 30, 0.0)
    centres = cv2.kmeans(features, count, None, criteria, 3, cv2.KMEANS_PP_CENTERS)[2]
    distances = np.square(features[:, None] - centres).sum(axis=-1)
    rank = distances.min(axis=1) if confidence is None else confidence  # the lowest is proposed
    assignments = distances.argmin(axis=1)
    clusters = (np.flatnonzero(assignments == cluster) for cluster in range(count))
    return [frames[members[np.argmin(rank[members])]] for members in clusters if len(members)]


def find_blank_frames(thumbnails: Array) -> Array:
    """Return which frames of one recording are black, faded, or show only a static background.

    They are judged against each other, so that a recording that is dark throughout keeps them.

    Shapes:
        (F, S, S) in grey levels -> (F,) bool
    """
    grey = thumbnails.reshape(len(thumbnails), -1).astype(np.float32)
    contrast = grey.std(axis=1)
    blank: Array = contrast < max(MIN_CONTRAST, MIN_RELATIVE_CONTRAST * np.quantile(contrast, 0.9))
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


def _sample_frames(data: FrameStore, clips: Sequence[int]) -> list[FrameId]:
    lengths = data.lengths[list(clips)]
    starts = np.cumsum(lengths) - lengths
    indices = evenly_spaced(int(lengths.sum()), NUM_CANDIDATE_FRAMES)
    positions = np.searchsorted(starts, indices, side="right") - 1
    return [(clips[i], index - int(starts[i])) for i, index in zip(positions, indices)]


def _thumbnail(image: Array) -> Array:
    grey = cv2.cvtColor(image, cv2.COLOR_RGB2GRAY)
    return cv2.resize(grey, (THUMBNAIL_SIZE_PX,) * 2, interpolation=cv2.INTER_AREA)
