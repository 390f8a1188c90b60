"""Keyframes of clips, with points that are chosen and followed without labels."""

from __future__ import annotations

import hashlib
import math
from collections.abc import Sequence
from functools import lru_cache, partial
from itertools import pairwise
from typing import Any

import numpy as np
import torch
from torch import Tensor
from torch.nn import functional as F

from components.data.landmark_cache import load_states, save_states
from components.data.motion.cuts import are_photographs, sample_cuts
from components.data.motion.keypoint_propagation import (
    GRID_SIZE,
    MAX_KEYFRAME_STEP,
    Transition,
    link_frames,
)
from components.data.motion.track_discovery import discover_tracks
from components.data.store.training_masks import has_training_masks
from components.data.wrapped_frames import read_extra, read_rgb
from components.ops.stats.patch_features import MIN_FOREGROUND
from components.ops.stats.skeleton import find_skeleton
from components.training.fit_encoder import fit_to_images, is_frames
from registry.contract import as_encoding, need
from registry.data.loader import RunCache, collate, evenly_spaced, to_batch
from registry.errors import ConfigError
from registry.protocols import ClipDataset, Encoder
from registry.roles import DATASETS
from registry.runtime.device import select_device
from registry.runtime.progress import track_progress
from registry.type_aliases import Array

TRACKS_FILE = "tracks.safetensors"  # in the run's folder
SKELETON_FILE = "skeleton.safetensors"
PLACEHOLDER = (0, 0, 1)  # x, y and confidence in the trial step, which precedes `prepare`
SPAN_LENGTH = 8  # consecutive keyframes, where the clips are too long to be followed whole
MIN_MASK_SHARE = 0.4  # of a cell; a shin may fill less than half of one


@DATASETS.register_module("datasets/point_tracks")
class PointTracks:
    """Keyframes whose ``keypoints`` lie where the body bends, and keep to their parts in time.

    Before the first step, points are chosen on the thin and the moving parts of the subject. They
    are followed by their features and by the optical flow, as ``keypoint-zoo fit`` follows one
    labelled frame. Between clips, across cuts and in photographs, only their features count. Any
    method can learn from them with ``losses/annotated``. No label is read.

    The subject is a prepared set's mask, or else the encoder's foreground. The tracks are kept in
    the run's folder. They take about 1 MB of memory for each keyframe while they are computed.

    Args:
        frame_dataset: any dataset with ``clip_ranges()``, ``image(number)`` and ``size(number)``,
            such as ``datasets/frames``.
        encoder: gives features and a foreground, as ``encoders/feature_head``. It is fitted to the
            images, but not trained.
        num_landmarks: K.
        max_frames: the most keyframes. Up to three frames are skipped between two of them. If that
            leaves too many, short spans are taken from all over the clips.

    Attributes:
        pseudo_labelled: tells the loader that its keypoints are no annotations to be withheld.
        skeleton: K - 1 pairs of points that keep their distance; empty before ``prepare``.

    Raises:
        ValueError: the encoder gives no features or no foreground.

    Source: lee sec 1.1
    Differs: the flow gives tracks before the training, which the landmarks then learn
    """

    pseudo_labelled = True
    random_target = False
    keypoint_names = edges = flip_pairs = ()

    def __init__(
        self,
        *,
        frame_dataset: ClipDataset,
        encoder: Encoder,
        num_landmarks: int,
        max_frames: int = 480,
    ) -> None:
        if not {"features", "foreground"} <= set(encoder.fills):
            raise ValueError("the encoder needs features and a foreground: encoders/feature_head.")
        self.frame_dataset: Any = frame_dataset
        self.num_landmarks = num_landmarks
        self.skipped_clips = getattr(frame_dataset, "skipped_clips", [])
        self.skeleton: list[tuple[int, int]] = []
        self._encoder: Any = encoder
        self._clips = frame_dataset.clip_ranges()
        self._keyframes = select_keyframes([len(frames) for _, frames in self._clips], max_frames)
        self._tracks = np.tile(np.array(PLACEHOLDER, np.float32), (len(self), num_landmarks, 1))

    def __len__(self) -> int:
        return len(self._keyframes)

    def keypoints(self, index: int) -> None:
        """Return None, since the points are no annotations."""

    def sample(self, index: int, rng: np.random.Generator) -> dict[str, Any]:
        """Return a keyframe as target and source, with its points once `prepare` has run.

        Shapes: target, source (H, W, 3) uint8 RGB; keypoints (K, 2) float32; visible (K,) float32,
            their confidence from 0 to 1; size (2,) float32, width and height in original pixels;
            name "<clip>/<number of the frame in it>".
        """
        clip, t = self._keyframes[index]
        name, frames = self._clips[clip]
        image = read_rgb(self.frame_dataset, frames[t])
        return {
            **read_extra(self.frame_dataset, frames[t], self._clips[-1][1].stop - 1),
            "target": image,
            "source": image.copy(),
            "keypoints": self._tracks[index, :, :2].copy(),
            "visible": self._tracks[index, :, 2].copy(),
            "size": self.frame_dataset.size(frames[t]),
            "name": f"{name}/{t:06d}",
        }

    def prepare(self, cache: RunCache) -> None:
        """Find the tracks and the skeleton, or read those that the run has found.

        Raises:
            ConfigError: the images show no subject.
        """
        source = f"{cache.source} {cache.seed} {self._keyframes}"
        key = hashlib.sha256(source.encode()).hexdigest()
        tracks = load_states(cache.folder / TRACKS_FILE, key)
        skeleton = load_states(cache.folder / SKELETON_FILE, key)
        if tracks is None or skeleton is None:
            tracks, skeleton = self._discover(cache)
            save_states(cache.folder / TRACKS_FILE, tracks, key)
            save_states(cache.folder / SKELETON_FILE, skeleton, key)
        self._tracks = tracks
        self.skeleton = [(int(first), int(second)) for first, second in skeleton]

    @torch.no_grad()
    def _discover(self, cache: RunCache) -> tuple[Array, Array]:
        device = select_device()
        fit_to_images(self._encoder.to(device).eval(), self, cache)
        indices = track_progress(range(len(self)), len(self), "features of the keyframes")
        findings = self.frame_dataset.findings() if is_frames(self.frame_dataset) else []
        masked_clips = {clip for clip, each in enumerate(findings) if has_training_masks(each)}
        encoded = [self._encode(index, masked_clips, device) for index in indices]
        self._encoder.cpu()
        features, masks = map(torch.stack, zip(*encoded))
        if not masks.any():
            raise ConfigError(
                "data.train: no subject is found in the images. Use images with some background "
                "around the subject, or prepare them with keypoint-zoo prepare video."
            )
        transitions = self._estimate_transitions()
        xy, confidence = discover_tracks(
            features, masks, transitions, self.num_landmarks, cache.seed
        )
        skeleton = np.array(find_skeleton(xy, confidence, masks), np.float32).reshape(-1, 2)
        return torch.cat([xy, confidence[..., None]], dim=-1).numpy(), skeleton

    def _encode(
        self, index: int, masked_clips: set[int], device: torch.device
    ) -> tuple[Tensor, Tensor]:
        """Return a keyframe's features (C, h, w), and its subject (G, G) bool, on the CPU."""
        clip, t = self._keyframes[index]
        frame = self._clips[clip][1][t]
        batch = to_batch(collate([{"target": read_rgb(self.frame_dataset, frame)}]), device)
        encoding = as_encoding(self._encoder(need(batch, "driving")))
        mask = self.frame_dataset.subject_mask(frame) if clip in masked_clips else None
        if mask is None:
            logits = need(encoding, "foreground").float().cpu().logit(MIN_FOREGROUND)
            subject = F.interpolate(logits, GRID_SIZE, mode="bilinear") > 0
        else:
            subject = F.adaptive_avg_pool2d(torch.from_numpy(mask)[None, None], GRID_SIZE)
            subject = subject > MIN_MASK_SHARE
        return need(encoding, "features")[0].float().cpu(), subject[0, 0]

    def _estimate_transitions(self) -> list[Transition | None]:
        """Return how each keyframe moves to the next; None unless they are close in one shot."""
        read = partial(read_rgb, self.frame_dataset)

        @lru_cache
        def is_video(clip: int) -> bool:  # two photographs of like subjects may pass for one shot
            return not are_photographs(*sample_cuts(read, self._clips[clip][1]))

        transitions = []
        pairs = track_progress(pairwise(self._keyframes), len(self) - 1, "optical flow")
        for (clip, start), (other, stop) in pairs:
            is_linked = clip == other and stop - start <= MAX_KEYFRAME_STEP and is_video(clip)
            frames = self._clips[clip][1][start : stop + 1]
            transitions.append(link_frames(list(map(read, frames))) if is_linked else None)
        return transitions


def select_keyframes(lengths: Sequence[int], max_frames: int) -> list[tuple[int, int]]:
    """Return the clip and the position of up to ``max_frames`` frames, in the order of time."""
    step = min(math.ceil(sum(lengths) / max_frames), MAX_KEYFRAME_STEP)
    span_length = min(SPAN_LENGTH, max_frames)
    frames = [(clip, t) for clip, length in enumerate(lengths) for t in range(0, length, step)]
    if len(frames) <= max_frames:
        return frames
    spans = evenly_spaced(len(frames) // span_length, max_frames // span_length)
    return [frames[span * span_length + i] for span in spans for i in range(span_length)]
