"""Keyframes of clips, with points that are selected and tracked without labels."""

from __future__ import annotations

import hashlib
from typing import TYPE_CHECKING, Any

import numpy as np

from components.data.motion.keyframe_choice import choose_step, select_spans
from components.data.wrapped_frames import read_extra, read_rgb
from registry.data.map_style import MapStyleDataset
from registry.framing import unwrap_dataset
from registry.io.provenance import digest_files
from registry.protocols import ClipDataset, Encoder
from registry.roles import DATASETS
from registry.type_aliases import Array

if TYPE_CHECKING:
    from registry.data.loader import RunCache

TRACKS_FILE = "tracks.safetensors"  # in the run's folder
SKELETON_FILE = "skeleton.safetensors"
PLACEHOLDER = (0, 0, 1)  # x, y and confidence in the trial step, which precedes `prepare`


@DATASETS.register_module("datasets/point_tracks")
class PointTracks(MapStyleDataset):
    """Keyframes whose pseudo-label ``keypoints`` lie on the joints, and are tracked over time.

    Before the first step, points are selected on the thin and the moving parts of the subject. They
    are tracked by their features and by optical flow, as ``keypoint-zoo fit`` propagates one
    labelled frame. Between clips, across cuts and in photographs, only features are matched. Any
    method can learn from these points with ``losses/annotated``. No label is read.

    The subject is a prepared set's mask, or else the encoder's foreground. The tracks are kept in
    the run's folder. They take about 2 MB of memory for each keyframe while they are computed.

    Args:
        frame_dataset: any dataset with ``clip_ranges()``, ``image(number)`` and ``size(number)``,
            such as ``datasets/frames``.
        encoder: gives features and a foreground, as ``encoders/feature_head``. It is fitted to the
            images, but not trained.
        num_landmarks: K.
        max_frames: maximum number of keyframes. Up to three frames are skipped between two
            keyframes. If too many remain, short spans are sampled across the clips.
            ``data.train_size`` limits only the keyframes used for training, not those that are
            tracked.
        dense_frames: number of frames above which frames are skipped, since neighbouring frames are
            largely redundant; by default ``max_frames``.

    Attributes:
        pseudo_labelled: tells the loader that the keypoints are not annotations, and need not be
            withheld from training.
        skeleton: K - 1 pairs of points that keep their distance; empty before ``prepare``.

    Raises:
        ValueError: a number is below 1, or the encoder gives no features or no foreground.

    Source: lee sec 1.1
    Differs: the flow gives tracks before the training, which the landmarks then learn
    """

    pseudo_labelled = True
    random_target = False

    def __init__(
        self,
        *,
        frame_dataset: ClipDataset,
        encoder: Encoder,
        num_landmarks: int,
        max_frames: int = 480,
        dense_frames: int | None = None,
    ) -> None:
        dense_frames = max_frames if dense_frames is None else min(dense_frames, max_frames)
        if min(num_landmarks, dense_frames) < 1:
            raise ValueError("num_landmarks, max_frames and dense_frames must be 1 or more.")
        if not {"features", "foreground"} <= set(encoder.fills):
            raise ValueError("the encoder needs features and a foreground: encoders/feature_head.")
        self.frame_dataset: Any = frame_dataset
        self.num_landmarks = num_landmarks
        self.keypoint_names = tuple(f"kp{k:02d}" for k in range(num_landmarks))
        self.skipped_clips = getattr(frame_dataset, "skipped_clips", [])
        self.skeleton: list[tuple[int, int]] = []
        self._encoder: Any = encoder
        self._clips = frame_dataset.clip_ranges()
        lengths = [len(frames) for _, frames in self._clips]
        self._keyframes = select_spans(lengths, max_frames, choose_step(sum(lengths), dense_frames))
        self._tracks = np.tile(np.array(PLACEHOLDER, np.float32), (len(self), num_landmarks, 1))

    def __len__(self) -> int:
        return len(self._keyframes)

    def __getitem__(self, index: int) -> dict[str, Any]:
        """Return an item, which has no points until `prepare` has found them."""
        item = super().__getitem__(index)
        if (self._tracks == np.array(PLACEHOLDER, np.float32)).all():
            del item["keypoints"], item["visible"]
        return item

    def _locate(self, index: int) -> tuple[int, int]:
        """Return the clip of a keyframe, and its position among all frames of that clip."""
        clip, t = self._keyframes[index]
        return self.frame_dataset._locate_frame(self._clips[clip][1][t])

    def sample(self, index: int, rng: np.random.Generator) -> dict[str, Any]:
        """Return a keyframe as target and source, with its points once `prepare` has run.

        Shapes: target, source (H, W, 3) uint8 RGB; keypoints (K, 2) float32; visible (K,) float32,
            their confidence from 0 to 1; size (2,) float32, width and height in original pixels;
            name "<clip>/<position among its used frames>".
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
        """Compute the tracks and the skeleton, or load them from the run's folder.

        Raises:
            ConfigError: the images show no subject.
        """
        from components.data.landmark_cache import load_states, save_states

        # a run that has no checkpoint yet may be started again on other data
        files = digest_files(getattr(unwrap_dataset(self), "source_files", ()))
        source = f"{cache.source} {cache.seed} {self._keyframes} {files}"
        key = hashlib.sha256(source.encode()).hexdigest()
        tracks = load_states(cache.folder / TRACKS_FILE, key)
        skeleton = load_states(cache.folder / SKELETON_FILE, key)
        if tracks is None or skeleton is None:
            tracks, skeleton = self._discover(cache)
            save_states(cache.folder / TRACKS_FILE, tracks, key)
            save_states(cache.folder / SKELETON_FILE, skeleton, key)
        self._tracks = tracks
        self.skeleton = [(int(first), int(second)) for first, second in skeleton]

    def _discover(self, cache: RunCache) -> tuple[Array, Array]:
        from components.data.keyframe_tracks import track_keyframes
        from components.training.fit_encoder import fit_to_images
        from registry.runtime.device import select_device

        encoder = self._encoder.to(select_device()).eval()
        try:
            keyframes = {self._clips[clip][1][t] for clip, t in self._keyframes}
            fit_to_images(encoder, self, cache, among=keyframes)
            return track_keyframes(
                self.frame_dataset, self._keyframes, encoder, self.num_landmarks, cache.seed
            )
        finally:
            encoder.cpu()  # the loader's processes get this dataset
