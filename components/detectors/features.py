"""Find the subject by pretrained features, whatever the camera does."""

from __future__ import annotations

from collections.abc import Sequence
from functools import cached_property
from itertools import pairwise
from typing import Any

import numpy as np

from components.data.motion.windows import mask_box
from components.data.subjects.find import POINTING_HINT, describe_absence
from components.data.subjects.footage import Footage
from components.data.subjects.keyframes import read_keyframes
from registry.findings import Finding
from registry.roles import DETECTORS
from registry.subjects import Mask, Subjects, SubjectTrack
from registry.type_aliases import Array

DINOV2_SMALL = "hf:facebook/dinov2-small@ed25f3a31f01632728cabb09d1542f84ab7b0056"
NUM_PATCHES = 576  # of a whole frame
MAX_GAP_SECONDS = 0.7  # for which a subject may be hidden within one track
MIN_TRACK_SECONDS = 0.3
MIN_MOTION = 0.5  # see CoarseMasks; with less, a subject is known by its looks alone
# How many times as much attention it must then get as the background, to count and to be sure.
MIN_SALIENCE, SURE_SALIENCE = 2.0, 4.0
MAX_SIZE_JUMP = 2.0  # ratio of its areas in neighbouring keyframes
MAX_JUMP_SHARE = 0.3  # of the keyframes


@DETECTORS.register_module("detectors/features")
class Features:
    """Finds one subject and its masks while the camera moves, and in photographs.

    Two noisy hints mark the subject in the keyframes: what moves otherwise than the camera, and
    where DINOv2 looks. A regression on DINOv2's features cleans them. A second look, from close
    by, and GrabCut draw the outline, which optical flow carries to the other frames. No part of
    this has learned from labels. It downloads DINOv2-small once (88 MB, Apache-2.0).

    Args:
        name, weights, layers: a vision transformer of timm, as for ``encoders/pretrained``.
        interval: seconds between keyframes. A recording with more than 200 has them farther
            apart, up to one second.

    Shapes:
        frames (H, W, 3) uint8 RGB -> Subjects
    Source: none
    """

    fetches_weights = True
    follows_prompt = True

    def __init__(
        self,
        *,
        name: str = "vit_small_patch14_dinov2",
        weights: str = DINOV2_SMALL,
        layers: Sequence[int] = (8, 11),
        interval: float = 0.2,
    ) -> None:
        if not layers or interval <= 0:
            raise ValueError("layers must not be empty, and interval must be above 0.")
        self.name, self.weights, self.layers, self.interval = name, weights, layers, interval

    def find(self, footage: Footage) -> Subjects:
        """Return the subject, with a track for each shot and each time that it comes into view.

        Raises:
            ConfigError: the weights are not cached, and cannot be downloaded.
        """
        # these import torch, which a static camera does not need
        from components.data.subjects.coarse_masks import find_coarse_masks
        from components.data.subjects.outlines import draw_outlines
        from components.data.subjects.patch_classifier import PatchClassifier
        from components.data.subjects.propagation import propagate_masks

        backbone = self._backbone
        keyframes = read_keyframes(footage, self.interval)
        images = [keyframe.image for keyframe in keyframes]
        classifier = PatchClassifier(backbone, images, NUM_PATCHES, "looking for the subject")
        coarse = find_coarse_masks(classifier, keyframes, footage.prompt)
        del classifier  # it holds the features of all keyframes
        is_known = footage.prompt is not None or coarse.motion >= MIN_MOTION
        key_masks: list[Mask | None] = []
        if is_known or coarse.salience >= MIN_SALIENCE:
            key_masks = draw_outlines(backbone, keyframes, coarse.scores, self.redraw)
        tracks = []
        if any(key_masks):
            tracks = _link_masks(propagate_masks(footage, keyframes, key_masks), footage)
        if not tracks:
            message = "no subject stands out, so the whole image is used. {subject_hint}"
            note = Finding("no_subject", message, "info", subject_hint=POINTING_HINT)
            return Subjects(notes=[note])
        doubt = ""
        if not is_known and coarse.salience < SURE_SALIENCE:
            doubt = "nothing moves clearly against the background, and nothing stands out clearly"
        elif not footage.camera.takes_photographs and _jumps_often(key_masks):
            doubt = "its outline often jumps in size"
        notes = describe_absence(tracks, footage.num_frames, always=True)
        return Subjects(tracks=tracks, notes=notes, doubt=doubt)

    def redraw(self, image: Array, scores: Array) -> Array:
        """Return the subject's mask in a close look at a keyframe.

        Shapes:
            (h, w, 3) uint8 RGB, (h, w) with about 1 on the subject -> bool, of any size
        """
        from components.data.subjects.outlines import snap_to_colours

        return snap_to_colours(image, scores)

    @cached_property
    def _backbone(self) -> Any:
        from components.layers.pretrained.attending_backbone import AttendingBackbone

        return AttendingBackbone(self.name, self.weights, self.layers)


def _link_masks(masks: Sequence[Mask | None], footage: Footage) -> list[SubjectTrack]:
    """Return a track for each run of masks within a shot; a short gap does not end it."""
    missing = (np.nan,) * 4
    boxes = np.array([mask_box(m.pixels, m.window) if m else missing for m in masks])
    seen = np.flatnonzero(np.isfinite(boxes[:, 0]))
    if footage.camera.takes_photographs:  # one clip, if all of them show a subject
        ends = np.diff(seen) > 1
        min_frames = 1.0
    else:
        shots = np.searchsorted(footage.camera.cuts, seen, side="right")
        ends = (np.diff(seen) > MAX_GAP_SECONDS * footage.fps + 1) | (np.diff(shots) > 0)
        min_frames = min(MIN_TRACK_SECONDS * footage.fps, footage.num_frames)
    runs = [slice(run[0], run[-1] + 1) for run in np.split(seen, np.flatnonzero(ends) + 1)]
    return [
        SubjectTrack(start=int(run.start), boxes=boxes[run], masks=masks[run])
        for run in runs
        if run.stop - run.start >= min_frames
    ]


def _jumps_often(masks: Sequence[Mask | None]) -> bool:
    areas = [mask.pixels.mean() * mask.window[2] * mask.window[3] for mask in masks if mask]
    jumps = [max(pair) > MAX_SIZE_JUMP * min(pair) for pair in pairwise(areas)]
    return sum(jumps) > MAX_JUMP_SHARE * len(jumps)
