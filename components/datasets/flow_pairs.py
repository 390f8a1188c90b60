"""Pairs of nearby frames with the optical flow between them."""

import math
from collections import OrderedDict
from itertools import pairwise
from pathlib import Path
from typing import Any

import cv2
import numpy as np
from numpy.typing import NDArray

from components.data.lru import lru_get
from components.data.motion.optical_flow import (
    FlowCache,
    cache_description,
    dis_flow,
    downsample_flow,
    partner_frame,
)
from components.data.synthetic.arguments import check_minima
from components.data.wrapped_frames import read_extra, read_rgb
from registry.data.map_style import MapStyleDataset
from registry.protocols import ClipDataset, FlowEstimator
from registry.roles import DATASETS
from registry.runtime.progress import track_progress
from registry.signatures import call_optional

# size of the cache of estimated flow, which a short run would otherwise compute many times
MAX_KEPT_BYTES = 2**26
FLOW_BYTES_PER_PIXEL = 8


@DATASETS.register_module("datasets/flow_pairs")
class FlowPairs(MapStyleDataset):
    """Each frame as target, a frame shortly before it as source, and the flow between them.

    The source comes after the target if no frame is that far before it. Clips shorter than twice
    the smallest gap are left out (see `skipped_clips`).

    Args:
        frame_dataset: any dataset with `clip_ranges()`, `image(number)` and `size(number)`, such
            as datasets/frames; exact flow also needs `flow(number, other)`, as in datasets/puppets.
        gaps: distances of source and target in frames; each item draws one that fits its clip.
        flow: "exact" reads the flow from `frame_dataset`. "dis" estimates it on demand (dense
            inverse search, about 1 ms for 64 x 64 pixels, 9 ms for 256 x 256). A folder holds flow
            precomputed by `keypoint-zoo prepare flow`. A part such as motions/dis_flow also
            estimates it on demand; motions/dis_flow resolves finer motion than "dis".
        stride: side in pixels of the squares over which flow is averaged.
        moving_share: fraction of each clip's frames to use as targets, chosen by the largest
            difference from their source. Landmarks learn little from a subject at rest.
        id_sampling: one item per identity, so that people with much footage do not dominate. Each
            item draws one of the identity's clips, and then a target. A clip without an identity in
            `frame_dataset.identities()` counts as its own identity.

    Raises:
        FileNotFoundError: the folder lacks the flow of some or all clips.
        ValueError: the folder's flow belongs to other frames, no clip is long enough, or the
            arguments do not fit the images.
    """

    _targets: list[tuple[int, int]] | None = None  # clip and frame of each item; None for all
    _identity_clips: list[list[int]] | None = None  # the clips of each item, with id_sampling

    def __init__(
        self,
        *,
        frame_dataset: ClipDataset,
        gaps: tuple[int, ...] = (1, 2, 4),
        flow: str | FlowEstimator = "exact",
        stride: int = 1,
        moving_share: float = 1.0,
        id_sampling: bool = False,
    ) -> None:
        self.frame_dataset = frame_dataset
        self.gaps = tuple(gaps)
        self.stride = stride
        check_minima("datasets/flow_pairs", gaps=(min(gaps, default=0), 1))
        if not 0 < moving_share <= 1:
            raise ValueError(
                f"datasets/flow_pairs: moving_share={moving_share} must be above 0, and at most 1."
            )
        if flow == "exact" and not hasattr(frame_dataset, "flow"):
            raise ValueError(
                f"datasets/flow_pairs: {type(frame_dataset).__name__} does not know its exact "
                "flow. Set flow='dis', or flow= to a folder filled by keypoint-zoo prepare flow."
            )
        clips = frame_dataset.clip_ranges()
        min_frames = 2 * min(gaps)
        self.clips = [(name, frames) for name, frames in clips if len(frames) >= min_frames]
        self.skipped_clips = [name for name, frames in clips if len(frames) < min_frames]
        if not self.clips:
            raise ValueError(
                f"datasets/flow_pairs: no clip has {min_frames} frames. Use smaller gaps= or "
                "longer clips."
            )
        self._ends = np.cumsum([len(frames) for _, frames in self.clips])
        first_image = frame_dataset.image(self.clips[0][1][0])
        if uneven := [side for side in first_image.shape[:2] if side % stride]:
            raise ValueError(
                f"datasets/flow_pairs: the image side of {uneven[0]} pixels must be a "
                f"multiple of stride={stride}."
            )
        counts = [(name, len(frames)) for name, frames in self.clips]
        self.description = cache_description(counts, self.gaps, first_image, stride)
        self._flow = flow
        self._estimates: OrderedDict[int, NDArray[np.float32]] = OrderedDict()
        self._cache: FlowCache | None = None
        if isinstance(flow, (str, Path)) and flow not in ("exact", "dis"):
            self._cache = FlowCache(Path(flow), self.description)
        self.keypoint_names = frame_dataset.keypoint_names
        self.edges = frame_dataset.edges
        self.flip_pairs = frame_dataset.flip_pairs
        # keypoints are looked up by item index, which only works if item i is frame i
        ranges = [range(0), *(frames for _, frames in clips)]
        in_order = all(a.stop == b.start for a, b in pairwise(ranges))
        self._has_keypoints = in_order and ranges[-1].stop == len(frame_dataset)
        if moving_share < 1:
            measured = track_progress(self.clips, len(self.clips), "measuring motion", "clips")
            self._targets = [
                (clip, t)
                for clip, (_, frames) in enumerate(measured)
                for t in self._select_moving(frames, moving_share)
            ]
            self._ends = np.cumsum(np.bincount([clip for clip, _ in self._targets]))
        if id_sampling:
            self._identity_clips = self._group_clips([name for name, _ in clips])

    def __len__(self) -> int:
        return int(self._ends[-1]) if self._identity_clips is None else len(self._identity_clips)

    def _group_clips(self, names: list[str]) -> list[list[int]]:
        """Return the used clips of each identity, given the names of all clips."""
        identities = dict(zip(names, call_optional(self.frame_dataset, "identities") or ()))
        groups: dict[str, list[int]] = {}
        for clip, (name, _) in enumerate(self.clips):
            groups.setdefault(identities.get(name) or name, []).append(clip)
        return list(groups.values())

    def _draw_target(self, index: int, rng: np.random.Generator) -> tuple[int, int]:
        """Return the clip of an item's target, and the target's position in that clip."""
        if self._identity_clips is not None:
            clip = int(rng.choice(self._identity_clips[index]))
            index = int(rng.integers(self._ends[clip - 1] if clip else 0, self._ends[clip]))
        return self._locate(index)

    def _select_moving(self, frames: range, share: float) -> list[int]:
        """Return the positions of those frames of a clip that differ most from their source."""
        changes = np.zeros(len(frames))
        for t, number in enumerate(frames):
            source_t = partner_frame(t, len(frames), min(self.gaps))
            assert source_t is not None  # shorter clips were left out
            target = read_rgb(self.frame_dataset, number)
            changes[t] = cv2.absdiff(target, read_rgb(self.frame_dataset, frames[source_t])).mean()
        largest_first = np.argsort(-changes, kind="stable")
        return sorted(largest_first[: math.ceil(share * len(frames))].tolist())

    def _locate(self, index: int) -> tuple[int, int]:
        if self._targets is not None:
            return self._targets[index]
        clip = int(np.searchsorted(self._ends, index, side="right"))
        return clip, index - int(self._ends[clip]) + len(self.clips[clip][1])

    def _estimate(self, target: NDArray[Any], source: NDArray[Any]) -> NDArray[np.float32]:
        """Return the flow between two images, from memory if it was estimated lately."""
        size = FLOW_BYTES_PER_PIXEL * target[:: self.stride, :: self.stride, 0].size
        # by content, since a dataset may augment its images
        key = hash((target.tobytes(), source.tobytes()))
        return lru_get(
            self._estimates,
            key,
            lambda _: downsample_flow(self._compute_flow(target, source), self.stride),
            max(MAX_KEPT_BYTES // size, 1),
        ).copy()

    def _compute_flow(self, target: NDArray[Any], source: NDArray[Any]) -> NDArray[np.float32]:
        if not callable(self._flow):
            return dis_flow(target, source)
        # lazy: this imports torch, which DIS does not need
        from components.data.motion.precompute_flow import estimate_flows

        return next(estimate_flows(self._flow, "cpu", [(target, source)]))

    def keypoints(self, index: int) -> NDArray[np.float32] | None:
        """Return the target's keypoints (J, 2), or None."""
        if not self._has_keypoints or self._identity_clips is not None:
            return None
        clip, t = self._locate(index)
        return self.frame_dataset.keypoints(self.clips[clip][1][t])

    def sample(self, index: int, rng: np.random.Generator) -> dict[str, Any]:
        """Return frame `index` of all clips, a source at a gap that `rng` draws, and their flow.

        With `id_sampling`, `index` is an identity, and `rng` also draws the target.

        Shapes: target, source (H, W, 3) uint8 RGB; flow (H / stride, W / stride, 2) float32, the
            displacement of each pixel from target to source, (x, y) in normalized units; size
            (2,) float32, width and height of the target in original pixels; name
            "<clip>/<number of the target in it>".
        """
        clip, t = self._draw_target(index, rng)
        name, frames = self.clips[clip]
        candidates = [(gap, partner_frame(t, len(frames), gap)) for gap in self.gaps]
        valid = [(gap, source_t) for gap, source_t in candidates if source_t is not None]
        gap, source_t = valid[rng.integers(len(valid))]
        target_index, source_index = frames[t], frames[source_t]
        target = read_rgb(self.frame_dataset, target_index)
        source = read_rgb(self.frame_dataset, source_index)
        if self._cache is not None:
            flow = self._cache.read(clip, t, gap)
        elif self._flow == "dis" or callable(self._flow):
            flow = self._estimate(target, source)
        else:
            dataset: Any = self.frame_dataset  # has flow(): the constructor checked
            flow = downsample_flow(dataset.flow(target_index, source_index), self.stride)
        return {
            **read_extra(self.frame_dataset, target_index, self.clips[-1][1][-1]),
            "target": target,
            "source": source,
            "flow": flow,
            "size": self.frame_dataset.size(target_index),
            "name": f"{name}/{t:06d}",
        }
