"""Choose the frame of a clip whose mouth and eyes are most like those of a picture.

Only changes from this *reference frame* are transferred, so it stands for the picture itself.
"""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import replace
from statistics import median
from typing import NamedTuple

import torch
from torch import Tensor

from components.ops.image import windows
from components.ops.warp import warp
from components.rendering.portrait.clip_survey import THUMBNAIL_SIZE, Clip, FaceTrack, Sample
from components.rendering.portrait.face_finding import (
    Face,
    Region,
    encode,
    eye_weights,
    face_window,
    mouth_weights,
)
from registry.protocols import Encoder

NUM_CANDIDATES = 7  # each takes a pass through the encoder
MIN_EXPOSURE = 0.6  # of the clip's median; a darker frame belongs to a fade
MAX_EYE_DEVIATION = 1.5  # times the median difference from the usual eyes; more is a blink
NOISE_DISTANCE = 0.05  # up to which two thumbnails show the same
REGION_LEVEL = 0.9  # the weight from which a feature belongs to the mouth or the eyes
MAX_EYE_DEFICIT = 0.03  # of their likeness, against the best frame; closed eyes have more
EYE_SHARE = 0.2  # of the likeness; the rest is the mouth's
# Lips that are closed in the picture cannot close further, so in doubt a closed mouth is better.
OPENING_COST = 0.1  # in likeness, for each unit of the face window
SYMMETRY_WEIGHT = 0.2  # a lopsided mouth would skew all other frames the other way
# The result then begins as the picture. That counts for more if the clip does not begin in speech.
FIRST_FRAME_BONUS = 0.007
RESTING_FIRST_FRAME_BONUS = 0.025


class Reference(NamedTuple):
    """The index of a clip's reference frame, its pixels (1, 3, H, W), and its face."""

    number: int
    frame: Tensor
    face: Face


def choose_reference(
    face: Face, clip: Clip, track: FaceTrack, encoder: Encoder, prefer_first: bool
) -> Reference:
    """Return the frame that is most like a picture's face, among a few that differ most.

    Args:
        face: the picture's.
        clip: the frames.
        track: the clip's face.
        encoder: gives the features that are compared.
        prefer_first: whether the first frame is kept unless another is clearly more alike.
    """

    def describe(sample: Sample, frame: Tensor) -> Reference:
        if sample is track.samples[0]:
            return Reference(sample.number, frame, track.face)
        features = encode(encoder, frame, windows.compose(sample.head, face_window(frame)))
        points = track.face.points
        points = points - warp(sample.flow[None], points[None, None])[0, :, 0].T
        moved = replace(track.face, head=sample.head, points=points, features=features)
        return Reference(sample.number, frame, moved)

    def rate(reference: Reference) -> float:
        mouth = likeness(face, reference.face, mouth_weights)
        rating = (1 - EYE_SHARE) * mouth + EYE_SHARE * eyes[reference.number]
        rating += SYMMETRY_WEIGHT * reference.face.symmetry(mouth_weights)
        rating -= OPENING_COST * openings[reference.number]
        is_blink = eyes[reference.number] < max(eyes.values()) - MAX_EYE_DEFICIT
        if prefer_first and reference.number == 0 and not is_blink:
            rating += RESTING_FIRST_FRAME_BONUS if track.begins_at_rest() else FIRST_FRAME_BONUS
        return rating

    candidates = _pick_candidates(track.samples)
    openings = {sample.number: track.opening(sample) for sample in candidates}
    frames = clip.read([sample.number for sample in candidates])
    references = list(map(describe, candidates, frames))
    eyes = {each.number: likeness(face, each.face, eye_weights) for each in references}
    return max(references, key=rate)


def likeness(face: Face, other: Face, region: Region) -> float:
    """Return the mean cosine of each feature in a region of one face to its nearest in the other.

    Teeth or a pupil that only one face shows have no near feature, wherever exactly they lie.
    """
    is_inside = region(face.features.shape[-1], face.features) > REGION_LEVEL
    cosines = face.features[0][:, is_inside].T @ other.features[0][:, is_inside]
    return float(cosines.amax(dim=0).mean() + cosines.amax(dim=1).mean()) / 2


def _pick_candidates(samples: Sequence[Sample]) -> list[Sample]:
    """Return the first well-lit sample, and those without a blink whose mouths differ most."""
    usual_exposure = median(sample.exposure for sample in samples)
    samples = [each for each in samples if each.exposure >= MIN_EXPOSURE * usual_exposure]
    if len(samples) <= NUM_CANDIDATES:
        return samples
    thumbnails = torch.stack([sample.thumbnail for sample in samples])  # (N, s, s)
    eyes = (thumbnails * eye_weights(THUMBNAIL_SIZE, thumbnails)).flatten(1)
    deviations = (eyes - eyes.quantile(0.5, dim=0)).norm(dim=1)
    limit = MAX_EYE_DEVIATION * deviations.quantile(0.5) + NOISE_DISTANCE
    is_usual = deviations <= limit
    mouths = (thumbnails * mouth_weights(THUMBNAIL_SIZE, thumbnails)).flatten(1)
    distances = torch.cdist(mouths, mouths)  # (N, N)
    chosen = [int(is_usual.int().argmax())]
    while len({0, *chosen}) < NUM_CANDIDATES:
        gaps = distances[chosen].amin(dim=0) * is_usual
        if gaps.max() < NOISE_DISTANCE:
            break
        chosen.append(int(gaps.argmax()))
    return [samples[index] for index in sorted({0, *chosen})]
