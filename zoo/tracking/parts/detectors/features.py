"""Find the subject by pretrained features, whatever the camera does."""

from __future__ import annotations

from collections.abc import Sequence
from functools import cached_property
from typing import TYPE_CHECKING, Any

from components.data.media.recording import Recording
from components.data.motion.analysis import analyze
from registry.findings import Finding
from registry.roles import DETECTORS
from registry.subjects import POINTING_HINT, Mask, Prompt, Subjects
from zoo.tracking.finders.subjects.keyframes import Keyframe, read_keyframes
from zoo.tracking.finders.subjects.tracks import describe_tracks, jumps_often, link_masks

if TYPE_CHECKING:
    from zoo.tracking.finders.subjects.outlines import Redraw

DINOV2_SMALL = "hf:facebook/dinov2-small@ed25f3a31f01632728cabb09d1542f84ab7b0056"
NUM_PATCHES = 576  # of a whole frame
MIN_MOTION = 0.5  # see CoarseMasks; below it, a subject is found by appearance alone
# Without motion, the salience that a subject needs to be accepted, and to be certain.
MIN_SALIENCE, SURE_SALIENCE = 2.0, 4.0


@DETECTORS.register_module("detectors/features")
class Features:
    """Finds one subject and its masks while the camera moves, and in photographs.

    Two noisy cues mark the subject in the keyframes: motion relative to the camera, and DINOv2's
    attention. A regression on DINOv2's features denoises the cues. A second pass on a crop and
    GrabCut refine the mask, which optical flow propagates to the other frames. No part of the
    finder was trained on labels. It downloads DINOv2-small once (88 MB, Apache-2.0).

    Args:
        name, weights, layers: a vision transformer of timm, as for ``encoders/pretrained``.
        interval: seconds between keyframes. If that gives more than 200 keyframes, the interval
            grows, up to one second.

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
        self.name = name
        self.weights = weights
        self.layers = layers
        self.interval = interval

    def find(self, recording: Recording) -> Subjects:
        """Return the subject, with a track for each shot and each time that it comes into view.

        Raises:
            ConfigError: the weights are not cached, and cannot be downloaded.
        """
        return self.find_outlined(recording)

    def find_outlined(self, recording: Recording, redraw: Redraw | None = None) -> Subjects:
        """Return what `find` does; `redraw` makes the outlines in place of GrabCut."""
        # these import torch, which a static camera does not need
        from zoo.tracking.finders.subjects.outlines import draw_outlines, snap_to_colours
        from zoo.tracking.finders.subjects.propagation import propagate_masks

        backbone = self._backbone
        keyframes = read_keyframes(recording, self.interval)
        coarse = self._find_coarse(keyframes, recording.prompt)
        is_known = recording.prompt is not None or coarse.motion >= MIN_MOTION
        key_masks: list[Mask | None] = []
        if is_known or coarse.salience >= MIN_SALIENCE:
            key_masks = draw_outlines(backbone, keyframes, coarse.scores, redraw or snap_to_colours)
        tracks = []
        if any(key_masks):
            tracks = link_masks(propagate_masks(recording, keyframes, key_masks), recording)
        if not tracks:
            message = "no subject stands out, so the whole image is used. {subject_hint}"
            note = Finding("no_subject", message, "info", subject_hint=POINTING_HINT)
            return Subjects(notes=[note])
        doubt = ""
        if not is_known and coarse.salience < SURE_SALIENCE:
            doubt = "nothing moves clearly against the background, and nothing stands out clearly"
        elif not analyze(recording).camera.takes_photographs and jumps_often(key_masks):
            doubt = "its outline often jumps in size"
        notes = describe_tracks(tracks, recording)
        return Subjects(tracks=tracks, notes=notes, doubt=doubt)

    def suggest(self, keyframes: Sequence[Keyframe], prompt: Prompt | None) -> list[Mask | None]:
        """Return the subject's patches in each keyframe, as the start for another finder."""
        coarse = self._find_coarse(keyframes, prompt)
        if prompt is None and coarse.motion < MIN_MOTION and coarse.salience < MIN_SALIENCE:
            return [None] * len(keyframes)
        pairs = zip(coarse.scores, keyframes)
        return [Mask(scores > 0, key.window) if scores.any() else None for scores, key in pairs]

    def _find_coarse(self, keyframes: Sequence[Keyframe], prompt: Prompt | None) -> Any:
        from zoo.tracking.finders.subjects.coarse_masks import find_coarse_masks
        from zoo.tracking.finders.subjects.patch_classifier import PatchClassifier

        images = [keyframe.image for keyframe in keyframes]
        classifier = PatchClassifier(self._backbone, images, NUM_PATCHES, "looking for the subject")
        return find_coarse_masks(classifier, keyframes, prompt)

    @cached_property
    def _backbone(self) -> Any:
        from registry.runtime.device import select_device
        from zoo.tracking.finders.networks.attending_backbone import AttendingBackbone

        return AttendingBackbone(self.name, self.weights, self.layers).to(select_device())
