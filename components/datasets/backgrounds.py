"""Pairs of frames with the background of their clip, from which the subject is removed."""

from __future__ import annotations

import hashlib
from collections.abc import Sequence
from functools import cached_property
from typing import TYPE_CHECKING, Any

import numpy as np

from components.data.motion.background import median_image
from components.data.wrapped_frames import read_extra, read_rgb
from components.datasets.frames import Frames
from registry.data.map_style import MapStyleDataset
from registry.errors import prefix_errors
from registry.protocols import ClipDataset, Encoder
from registry.roles import DATASETS
from registry.subjects import NO_MASK, has_training_masks
from registry.type_aliases import Array

if TYPE_CHECKING:
    from registry.data.loader import RunCache

# a share of the pairs has a small gap, to teach the identity mapping
NEAR_GAP = 3
NEAR_SHARE = 0.25
PREVIEW_FILE = "backgrounds.png"
NUM_PREVIEWS = 12


@DATASETS.register_module("datasets/backgrounds")
class Backgrounds(MapStyleDataset):
    """Each frame as target, another of its clip as source, and the scene without the subject.

    A prepared clip with masks gets the same backgrounds as with ``scene=True`` in
    ``datasets/frames``. Any other clip needs a static camera. Unlike ``scene=True``, this dataset
    also removes a subject that never moves, by detecting it in pretrained features. A run stores
    the backgrounds in its folder, and shows some in ``backgrounds.png``. Before a run calls
    ``prepare`` (as in ``check-data``), the backgrounds are the median frames of the clips.

    Args:
        frame_dataset: any dataset with `clip_ranges()`, `image(number)` and `size(number)`.
        encoder: backbone whose maps are the features, such as ``encoders/pretrained``.
        max_gap: largest distance of source and target, in frames.

    Raises:
        ConfigError: the frames show no subject.
    """

    def __init__(self, *, frame_dataset: ClipDataset, encoder: Encoder, max_gap: int = 20) -> None:
        if max_gap < 1:
            raise ValueError(f"datasets/backgrounds: max_gap={max_gap} must be 1 or more frames.")
        self.frame_dataset = frame_dataset
        self.encoder = encoder.eval()
        self.max_gap = max_gap
        self.clips = frame_dataset.clip_ranges()
        self.source_files = frame_dataset.source_files
        self._ends = np.cumsum([len(frames) for _, frames in self.clips])
        self._backgrounds: Array | None = None

    def __len__(self) -> int:
        return int(self._ends[-1])

    def sample(self, index: int, rng: np.random.Generator) -> dict[str, Any]:
        """Return frame `index` of all clips; `rng` draws its source, and another background.

        Shapes: target, source, scene, source_scene, backdrop (S, S, 3) uint8 RGB; size (2,)
            float32, width and height in original pixels; name "<clip>/<frame>".
        """
        return self._read_item(index, rng)[0]

    def sample_with_masks(self, index: int, rng: np.random.Generator) -> dict[str, Any]:
        """Return `sample`, and a prepared set's masks as ``datasets/frames`` gives them."""
        item, frames = self._read_item(index, rng)
        if self._masked_clips:
            missing = np.full(item["target"].shape[:2], NO_MASK, np.int8)
            for key, frame in zip(("finder_mask", "source_finder_mask"), frames):
                masked = self._masked_background(frame)
                item[key] = missing if masked is None else masked[0]
        return item

    def _read_item(
        self, index: int, rng: np.random.Generator
    ) -> tuple[dict[str, Any], tuple[int, int]]:
        """Return an item, and the numbers of its target and its source."""
        clip = int(self._ends.searchsorted(index, side="right"))
        name, frames = self.clips[clip]
        t = index - int(self._ends[clip]) + len(frames)
        limit = min(NEAR_GAP, self.max_gap) if rng.random() < NEAR_SHARE else self.max_gap
        gap = rng.choice((-1, 1)) * rng.integers(1, limit + 1)
        source_t = int(np.clip(t + gap, 0, len(frames) - 1))
        t, source_t = self._nearest_masked(frames, t), self._nearest_masked(frames, source_t)
        item = {
            **read_extra(self.frame_dataset, frames[t], self.clips[-1][1].stop - 1),
            "target": read_rgb(self.frame_dataset, frames[t]),
            "source": read_rgb(self.frame_dataset, frames[source_t]),
            "scene": self._background(clip, t),
            "source_scene": self._background(clip, source_t),
            "backdrop": self._background(int(rng.integers(len(self.clips))), t),
            "size": self.frame_dataset.size(frames[t]),
            "name": f"{name}/{t:06d}",
        }
        return item, (frames[t], frames[source_t])

    @property
    def _plain_frames(self) -> Frames | None:
        """The wrapped dataset, if it is one whose masks match its images."""
        frames: object = self.frame_dataset
        return frames if type(frames) is Frames else None

    @cached_property
    def _masked_clips(self) -> list[dict[str, Any]]:
        findings = [] if self._plain_frames is None else self._plain_frames.findings()
        return list(filter(has_training_masks, findings))

    def _nearest_masked(self, frames: Sequence[int], t: int) -> int:
        if self._plain_frames is None:
            return t
        return self._plain_frames.nearest_masked_frame(frames[t]) - frames[0]

    def _masked_background(self, frame: int) -> tuple[Array, Array] | None:
        return None if self._plain_frames is None else self._plain_frames.masked_background(frame)

    def _background(self, clip: int, t: int) -> Array:
        frames = self.clips[clip][1]
        if masked := self._masked_background(frames[self._nearest_masked(frames, t % len(frames))]):
            return masked[1]
        if self._backgrounds is not None:
            return np.asarray(self._backgrounds[clip])
        images = [read_rgb(self.frame_dataset, i) for i in frames[:: max(len(frames) // 5, 1)]]
        return median_image(np.stack(images))

    def prepare(self, cache: RunCache) -> None:
        """Estimate the backgrounds before the first step, or read those that the run has stored."""
        # lazy: these import torch
        from components.data.clean_backgrounds import estimate_backgrounds
        from components.data.landmark_cache import load_states, save_states

        if len(self._masked_clips) == len(self.clips):
            self._show(cache)
            return
        firsts = np.stack([read_rgb(self.frame_dataset, frames[0]) for _, frames in self.clips])
        key = hashlib.sha256(f"{cache.source} {self._ends}".encode() + firsts.tobytes()).hexdigest()
        file = cache.folder / "backgrounds.safetensors"
        self._backgrounds = load_states(file, key)
        if self._backgrounds is None:
            advice = "Use clips with some background around the subject."
            with prefix_errors("data.train", ValueError, advice=advice):
                self._backgrounds = estimate_backgrounds(
                    self.frame_dataset, self.encoder, cache.say
                )
            save_states(file, self._backgrounds, key)
            self._show(cache)

    def _show(self, cache: RunCache) -> None:
        """Write the middle frames of some clips above their backgrounds."""
        from components.visualization.images import write_png
        from registry.data.loader import evenly_spaced

        columns = []
        for clip in evenly_spaced(len(self.clips), NUM_PREVIEWS):
            frames = self.clips[clip][1]
            t = len(frames) // 2
            image = read_rgb(self.frame_dataset, frames[t])
            columns.append(np.vstack((image, self._background(clip, t))))
        write_png(cache.folder / PREVIEW_FILE, np.hstack(columns))
        cache.say(f"check that {cache.folder / PREVIEW_FILE} shows nobody in its lower row", 1)
