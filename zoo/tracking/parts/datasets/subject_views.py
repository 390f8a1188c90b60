"""Views of a subject and of its surroundings, from which a student learns to find it."""

from __future__ import annotations

from collections.abc import Sequence
from typing import TYPE_CHECKING, Any, cast

import numpy as np

from components.data.media.resize import fit_image
from components.data.motion.keyframe_choice import FrameId
from components.data.store.reader import FrameStore
from components.data.store.view_direction import (
    UPRIGHT_ROTATION_DEG,
    is_seen_from_above,
)
from registry.config.own_data import ANY_ROTATION_DEG
from registry.data.map_style import MapStyleDataset
from registry.errors import ConfigError
from registry.findings import Finding
from registry.framing import unwrap_dataset
from registry.protocols import ImageDataset
from registry.roles import DATASETS
from registry.runtime.progress import write_line
from registry.signatures import call_optional
from registry.type_aliases import Array
from zoo.tracking.finders.students.stored_examples import read_examples, select_sure, to_example
from zoo.tracking.finders.students.views import Views

if TYPE_CHECKING:
    from registry.data.loader import RunCache

NEEDS_MASKS = (
    "a student learns from the masks of a prepared set, and these data have none. Make one with "
    "`keypoint-zoo prepare video`, with --subject X,Y if that finds no subject, and give its "
    "folder. Or train discovery_pose, which needs none."
)
ROUGH_MASKS = Finding(
    "rough_masks",
    "the masks show only what moves, and the student's will be no better. If the sheets lack a "
    "part of the subject, prepare the recording again with --subject X,Y.",
    "note",
)


@DATASETS.register_module("datasets/subject_views")
class SubjectViews(MapStyleDataset):
    """The points of another dataset and the masks of its prepared set, in the original frames.

    An item is the crop around the subject. Training draws other views of it: moved, tinted,
    partly hidden and before other backgrounds. A quarter of them show another place of the frame,
    or the subject's outline with another surface, and there the subject counts as absent.
    The stored crops stand in for a recording that is gone.

    Args:
        frame_dataset: ``datasets/point_tracks``, or ``datasets/frames`` with labels, of a set from
            ``keypoint-zoo prepare video``.
        image_size: side of the views.
        rotation: the most degrees by which a view is turned; 180 for a camera that looks down.
            None gives that if the main axis of the masks takes all directions, and otherwise 15.
        max_frames: the most items of ``frame_dataset`` that are used, evenly spaced.
        mask_frames: so many frames from all over the set are added, which teach only the mask.
        points_ratio: the items with points are repeated until they are so many times those.
        edges: limbs between the keypoints; if empty, those of ``frame_dataset``.
        always_present: leave out the views in which the subject is absent. The points are then
            learned in fewer steps, but the student cannot search.

    Attributes:
        pseudo_labelled: tells the loader that its keypoints are no annotations to be withheld.
        crop_scale: side of the window around the subject in its lengths, as in the set.

    Raises:
        ValueError: the data are no prepared set with masks, or have no keypoints.

    Source: none
    """

    pseudo_labelled = True
    random_target = False

    def __init__(
        self,
        *,
        frame_dataset: ImageDataset,
        image_size: int,
        rotation: float | None = 15.0,
        max_frames: int = 480,
        mask_frames: int = 120,
        points_ratio: float = 2.0,
        edges: Sequence[Sequence[int]] = (),
        always_present: bool = False,
    ) -> None:
        from registry.data.loader import evenly_spaced  # lazy: this imports torch

        self.frame_dataset: Any = frame_dataset
        frames = unwrap_dataset(frame_dataset)
        store = frames.frame_source() if hasattr(frames, "frame_source") else None
        if not isinstance(store, FrameStore) or store.crop_scale is None:
            raise ValueError(NEEDS_MASKS)
        if not self.frame_dataset.keypoint_names:
            raise ValueError("frame_dataset has no keypoints. Give it annotations.")
        self.keypoint_names = self.frame_dataset.keypoint_names
        self.edges = tuple((a, b) for a, b in edges) or self.frame_dataset.edges
        self.flip_pairs = self.frame_dataset.flip_pairs
        self.skipped_clips = getattr(frame_dataset, "skipped_clips", [])
        self.image_size, self.crop_scale = image_size, store.crop_scale
        if rotation is None:
            rotation = ANY_ROTATION_DEG if is_seen_from_above(store) else UPRIGHT_ROTATION_DEG
        self._store, self._rotation, self._always_present = store, rotation, always_present
        indices = evenly_spaced(len(frame_dataset), max_frames)
        locate = cast(Any, frame_dataset)._locate
        self._items: dict[FrameId, int | None] = {locate(i): i for i in indices}
        # A label shows that the subject is there, even if the finder was unsure.
        trusted = set() if getattr(frame_dataset, "pseudo_labelled", False) else set(self._items)
        for frame in evenly_spaced(int(store.lengths.sum()), mask_frames):
            self._items.setdefault(frames._locate_frame(frame), None)
        self._places = select_sure(store, list(self._items), trusted)
        if not self._places:
            raise ValueError(NEEDS_MASKS)
        with_points = [place for place in self._places if self._items[place] is not None]
        num_others = len(self._places) - len(with_points)
        repeats = int(points_ratio * num_others / max(len(with_points), 1))
        self._places += repeats * with_points
        self._views: Views | None = None

    def __len__(self) -> int:
        return len(self._places)

    @property
    def skeleton(self) -> list[tuple[int, int]]:
        """The limbs of ``edges``, or else those that ``frame_dataset`` has found."""
        return list(self.edges or getattr(self.frame_dataset, "skeleton", ()))

    @property
    def examples(self) -> list[Any]:
        """The frames that `prepare` has read."""
        return [] if self._views is None else list(self._views.examples)

    @property
    def teacher_network(self) -> Any:
        """The encoder that finds the points, if there is one; the run chooses its precision."""
        return getattr(self.frame_dataset, "_encoder", None)

    def sample(self, index: int, rng: np.random.Generator) -> dict[str, Any]:
        """Return the stored crop.

        Shapes: target, source (H, W, 3) uint8 RGB; keypoints (K, 2) float32; visible (K,) float32,
            their weights; finder_mask (H, W) float32; presence, 1; mirrored, 0;
            name "<clip>/<frame>".
        """
        place = self._places[index]
        image = fit_image(self._store.image(*place), self.image_size)[0]
        points = self._read_points(place).astype(np.float32)
        item: dict[str, Any] = {"target": image, "source": image, "presence": np.float32(1)}
        item |= {"keypoints": points[:, :2], "visible": np.nan_to_num(points[:, 2])}
        item["mirrored"] = np.float32(0)
        item["finder_mask"] = self._store.subject_mask(*place, size=self.image_size)
        return item | self._describe(index)

    def sample_with_masks(self, index: int, rng: np.random.Generator) -> dict[str, Any]:
        """Return a random view for training, as `sample` does; its presence is 1, 0 or unknown."""
        views, position = self._views, index
        if views is None:  # the trial step precedes `prepare`, and gets the stored crop
            place = self._places[index]
            example = to_example(self._store, place, self._read_points(place), None)
            views, position = self._make_views([example]), 0
        item = views.draw(position, rng)
        while self._always_present and item["presence"] != 1:
            item = views.draw(position, rng)
        return item | self._describe(index)

    def prepare(self, cache: RunCache) -> None:
        """Let ``frame_dataset`` find its points, and read the original frames.

        Raises:
            ConfigError: none of the masks lies in its frame.
        """
        call_optional(self.frame_dataset, "prepare", cache)
        clips = {clip for clip, _ in self._places}
        if any(self._store.finding(clip).get("rough_masks") for clip in clips):
            write_line(ROUGH_MASKS)
        points = {place: self._read_points(place) for place in dict.fromkeys(self._places)}
        examples = read_examples(self._store, points)
        if not examples:
            raise ConfigError(f"data.train: {NEEDS_MASKS}")
        self._places = [place for place in self._places if place in examples]
        self._views = self._make_views([examples[place] for place in self._places])

    def _make_views(self, examples: list[Any]) -> Views:
        return Views(examples, self.image_size, self.crop_scale, self._rotation)

    def _read_points(self, place: FrameId) -> Array:
        if (index := self._items[place]) is None:
            return np.full((len(self.keypoint_names), 3), np.nan, np.float32)
        item = self.frame_dataset.sample(index, np.random.default_rng(0))
        return np.column_stack((item["keypoints"], item["visible"]))

    def _describe(self, index: int) -> dict[str, Any]:
        clip, t = self._places[index]
        name = f"{self._store.name(clip)}/{self._store.frame_name(clip, t)}"
        return {"name": name, "size": self._store.size(clip, t)}
