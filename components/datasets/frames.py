"""Frames of clips: of a prepared set, or of videos and folders of images."""

from collections import OrderedDict
from copy import copy
from functools import cached_property, partial
from pathlib import Path
from typing import Any, Literal, Self, cast

import numpy as np

from components.data.lru import lru_get
from components.data.media.resize import Crop
from components.data.motion.background import Background, estimate_clip_background
from components.data.sources.cropped_frames import (
    CroppedFrames,
    FindSquare,
    Place,
    find_in_clips,
    find_in_frames,
    list_stretches,
)
from components.data.sources.file_frames import FileFrames
from components.data.store.reader import STORE_FILE, FrameStore, is_prepared, prepare_hint
from components.data.store.training_masks import TrainingMasks
from components.data.store.view_direction import is_seen_from_above
from components.data.synthetic.arguments import check_choices
from registry.conditions import only_with
from registry.data.loader import evenly_spaced
from registry.data.map_style import MapStyleDataset
from registry.findings import warn, with_origin
from registry.framing import Framing
from registry.image_size import ImageSize, aspect_of
from registry.roles import DATASETS
from registry.type_aliases import Array

MAX_CACHED_BACKGROUNDS = 512  # one per clip


@DATASETS.register_module("datasets/frames")
@only_with("labelled_only=True", lambda a: a.labelled_only, "fold", "exclude_fold")
@only_with("fold=None", lambda a: not a.fold, "exclude_fold")
@only_with("pair='clip'", lambda a: a.pair == "clip", "pair_range")
class Frames(MapStyleDataset):
    """Pairs of frames of one clip, or single images.

    `root` is a set made by `keypoint-zoo prepare`, a video, or a folder. In a folder, every video
    and every subfolder of images is a clip. Frames from files are resized once and cached in memory
    if all of them fit into `cache_mb`. Videos are cached when the dataset is built (only then is
    their length known), and images at first use. Damaged files are reported and skipped.

    Args:
        root: prepared set, folder or video file.
        image_size: side of the images, or (height, width).
        split: use this split of a prepared set, such as "train".
        pair: "clip" takes the source from the target's clip and leaves out clips of one frame
            (see `skipped_clips`); "same" uses one frame as source and target, for images without
            clips, from which a transform makes the pair; "random" has one item per clip: two of its
            frames are drawn, with replacement, and the source is the earlier one; "first" takes the
            first frame of the clip as source (reconstruction).
        pair_range: for pair="clip", smallest and largest distance of the source from the target in
            frames, before or after it; in a clip that is too short, the farthest frame is used. If
            None, the range that `keypoint-zoo prepare video` derived from the motion, else (1, 60).
        id_sampling: for pair="random", one item per identity; one of its clips is drawn.
        include: keep clips whose name matches one of these patterns ("subject[0-4]*"), or all.
        exclude: drop clips whose name matches one of these patterns.
        labelled_only: only annotated frames are targets; any frame can be a source.
        fold: (k, n), with labelled_only: split the annotated frames into n equal, temporally
            contiguous folds and use only fold k, counted from 0.
        exclude_fold: (k, n), with labelled_only: use all folds except fold k.
        half: use only this half of every clip, so that images (first half) and a pose prior
            (second half) of the same clips never overlap.
        annotations: a label file of any format; its paths may have more or fewer parent folders
            than those below `root`; frames of a video are named `video/000012`, those of a
            prepared set `<clip>/<frame>`.
        fit: how to resize to `image_size`: "stretch", "pad" or "crop";
            `components/data/media/resize.py` maps points back. The arguments from `fit` to
            `flip_pairs` apply to files only; a prepared set fixes them when it is made.
        crop: (left, top, width, height) in original pixels, inside the image, cut out of every
            frame first.
        clip_columns: columns of a CSV `annotations` that identify the clip of an image, such as
            ("identity", "video"); only images in the table are used.
        edges: limbs, by keypoint name or position; if empty, those of the COCO file.
        flip_pairs: (left, right) keypoints, by name or position.
        cache_mb: memory for resized frames; if they do not fit, they are decoded at every access.
            A prepared set takes at most 256.
        scene: also return the background of each frame. The background follows the camera if the
            set has masks from a finder other than ``motion``. Otherwise it is the median of the
            clip: the camera must then be static, but the crop may follow the subject.

    Attributes:
        random_target: whether the target depends on the random generator, not only on the index.

    Raises:
        FileNotFoundError: the root does not exist or is empty.
        OSError: every clip has damaged files and none is left; the message names one file.
        ValueError: no clip passes the filters or has two frames, annotations match no frame, or
            arguments exclude each other.

    Source: fomm sec 4; monkeynet sec 4
    Differs: factorized prefers a later source; for pair="clip" both directions are equally likely
    """

    def __init__(
        self,
        *,
        root: str,
        image_size: ImageSize,
        split: str | tuple[str, ...] | None = None,
        pair: Literal["clip", "same", "random", "first"] = "clip",
        pair_range: tuple[int, int] | None = None,
        id_sampling: bool = False,
        include: tuple[str, ...] = (),
        exclude: tuple[str, ...] = (),
        labelled_only: bool = False,
        fold: tuple[int, int] | None = None,
        exclude_fold: tuple[int, int] | None = None,
        half: Literal["first", "second"] | None = None,
        fit: str = "stretch",
        crop: Crop | None = None,
        annotations: str | None = None,
        clip_columns: tuple[str, ...] = (),
        edges: tuple[tuple[str | int, ...], ...] = (),
        flip_pairs: tuple[tuple[str | int, ...], ...] = (),
        cache_mb: int = 2048,
        scene: bool = False,
    ) -> None:
        check_choices("datasets/frames", pair=(pair, ("clip", "same", "random", "first")))
        if id_sampling and pair != "random":
            raise ValueError("datasets/frames: id_sampling needs pair='random'.")
        if pair == "random" and (half or labelled_only):
            raise ValueError(
                "datasets/frames: pair='random' draws any frames of a clip. Leave out half and "
                "labelled_only."
            )
        for name, numbers in (("fold", fold), ("exclude_fold", exclude_fold)):
            if numbers and not 0 <= numbers[0] < numbers[1]:
                raise ValueError(f"datasets/frames: {name}={numbers} must be (k, n), 0 <= k < n.")
        self.image_size = image_size
        self.pair = pair
        self._annotations = annotations
        self._backgrounds: OrderedDict[int, tuple[Background, Array]] | None = (
            OrderedDict() if scene else None
        )
        self.random_target = pair == "random"
        min_frames = 2 if pair == "clip" else 1
        file_options: dict[str, Any] = {
            "crop": crop,
            "clip_columns": clip_columns,
            "edges": edges,
            "flip_pairs": flip_pairs,
        }
        self._clips: FrameStore | FileFrames
        if is_prepared(root):
            if conflicts := [name for name, value in file_options.items() if value]:
                raise ValueError(
                    f"datasets/frames: '{root}' is a prepared set, in which {conflicts[0]} is "
                    "already decided. Leave it out."
                )
            self._clips = FrameStore(
                root, image_size, split=split, include=include, exclude=exclude,
                annotations=annotations, max_cache_bytes=cache_mb * 2**20,
            )  # fmt: skip
            for note in self._clips.label_notes or ():
                warn(with_origin(note, "datasets/frames", "label_note"), stacklevel=2)
            is_short = self._clips.lengths < min_frames
            if is_short.all():
                raise ValueError(
                    f"datasets/frames: no clip of '{root}' has two frames, which a pair needs. "
                    "Use pair='same'."
                )
            self.skipped_clips = list(map(self._clips.name, np.flatnonzero(is_short).tolist()))
            self._clips.keep(~is_short)
        elif not Path(root).exists():
            hint = prepare_hint(root) or (
                "Set root= to an existing folder of images, folder of clips, or video file."
            )
            raise FileNotFoundError(f"datasets/frames: no folder '{root}'. {hint}")
        elif split is not None:
            raise ValueError(
                f"datasets/frames: split={split!r} needs a prepared set, which '{root}' is not. "
                "Make one with `keypoint-zoo prepare`, or leave split out."
            )
        elif (labelled_only or clip_columns or edges or flip_pairs) and not annotations:
            raise ValueError(
                "datasets/frames: labelled_only, clip_columns, edges and flip_pairs "
                "need annotations. Set annotations= to a CSV or COCO file."
            )
        else:
            file_options["annotations"] = annotations
            self._clips = FileFrames(
                Path(root), image_size, shortest=min_frames, include=include, exclude=exclude,
                fit=fit, cache_mb=cache_mb, **file_options,
            )  # fmt: skip
            self.skipped_clips = self._clips.skipped_clips
        default_range = getattr(self._clips, "about", {}).get("pair_range", (1, 60))
        self.pair_range: tuple[int, int] = pair_range or tuple(default_range)
        self.keypoint_names = self._clips.keypoint_names
        self.crop_scale: float | None = getattr(self._clips, "crop_scale", None)
        self.shows_subjects = getattr(self._clips, "shows_subjects", True)
        self.edges = self._clips.edges
        self.flip_pairs = self._clips.flip_pairs

        lengths = self._clips.lengths
        self._ends = np.cumsum(lengths)
        middle = (lengths + 1) // 2
        # the frames [start, stop) of each clip are used
        self._used_starts = middle if half == "second" else np.zeros_like(lengths)
        self._used_stops = middle if half == "first" else lengths
        self._item_ends = np.cumsum(self._used_stops - self._used_starts)
        self._labelled: Array | None = None
        self._stretches: dict[int, list[range]] | None = None  # if only these of a clip are used
        if labelled_only:
            frames = self._clips.labelled
            clip = np.searchsorted(self._ends, frames, side="right")
            t = frames - self._ends[clip] + lengths[clip]
            self._labelled = frames[(self._used_starts[clip] <= t) & (t < self._used_stops[clip])]
            if fold_spec := fold or exclude_fold:
                fold_ids = np.arange(len(self._labelled)) * fold_spec[1] // len(self._labelled)
                self._labelled = self._labelled[
                    (fold_ids == fold_spec[0]) == (exclude_fold is None)
                ]
            if not len(self._labelled):
                raise ValueError(
                    f"datasets/frames: no frame of '{root}' (half={half!r}) is annotated. Name "
                    "the labels as the dataset's annotations, or prepare it with --set "
                    "annotations=FILE."
                )
        self._identity_groups: list[Array] | None = None
        if id_sampling:
            identities = [
                identity or name for identity, name in zip(self.identities(), self._clips.names())
            ]
            identity_ids = np.unique(identities, return_inverse=True)[1]
            order = np.argsort(identity_ids, kind="stable")
            self._identity_groups = np.split(order, np.cumsum(np.bincount(identity_ids))[:-1])

    @staticmethod
    def read_about(root: str) -> dict[str, Any]:
        """Return the ``reader``, ``names`` and ``splits`` of a prepared set; nothing of others."""
        if not is_prepared(root):
            return {}
        store = FrameStore(root, cache=False)
        return {**store.about, "splits": store.list_splits()}

    @staticmethod
    def is_seen_from_above(root: str) -> bool:
        """Return whether ``root`` is a prepared set of clips with masks in all orientations.

        Sets of photographs return False, since masks of upright birds, say, also have all
        orientations.
        """
        try:
            if not is_prepared(root):
                return False
            store = FrameStore(root, cache=False)
            findings = map(store.finding, range(len(store.lengths)))
            has_photographs = any(each.get("photographs") for each in findings)
            return not has_photographs and is_seen_from_above(store)
        except OSError, ValueError:  # building the dataset reports an unfinished or damaged set
            return False

    def identities(self) -> list[str]:
        """Return the identity of the subject of each clip, or the empty string.

        In file names, the identity is the prefix before "#".
        """
        if isinstance(self._clips, FrameStore):
            return self._clips.identities()
        return [name[: max(name.find("#"), 0)] for name in self._clips.names()]

    @property
    def source_files(self) -> list[Path]:
        """The image, video or prepared-set files, and the annotation file."""
        clips = getattr(self._clips, "source", self._clips)
        labels = [Path(self._annotations)] if self._annotations else []
        images = [clips.root / STORE_FILE] if isinstance(clips, FrameStore) else clips.list_files()
        return [*images, *filter(Path.is_file, labels)]

    def describe_framing(self) -> Framing:
        """Return how frames are cropped and resized, which a trained model records."""
        return self._clips.describe_framing()

    def frame_source(self) -> FrameStore | FileFrames:
        """Return the reader of the clips, which also knows their files and crops."""
        return self._clips

    def list_places(self, limit: int | None) -> list[Place]:
        """Return clip and frame of at most this many targets, evenly spaced."""
        count = int(self._item_ends[-1]) if self._labelled is None else len(self._labelled)
        return [self._locate(index) for index in evenly_spaced(count, limit)]

    def crop_to_subjects(
        self, find: FindSquare, limit: int | None, keeps_all: bool
    ) -> tuple[Self, int, int]:
        """Return a dataset of squares around the subject; ``data.finder`` calls this.

        Args:
            find: returns the square of a picture's subject, or None.
            limit: single pictures are searched one by one, so only this many of them are kept.
            keeps_all: also keep, whole, the frames that show no subject.

        Returns:
            The dataset, the number of its frames with a subject, and that of all searched.
        """
        cropped, starts = copy(self), self._ends - self._clips.lengths
        if self.pair == "same":
            places = self.list_places(limit)
            squares = find_in_frames(self._clips, places, find)
            count = len(places)
            kept = places if keeps_all else squares
            cropped._labelled = np.array([starts[clip] + t for clip, t in kept], np.int64)
        else:
            squares, count = find_in_clips(self._clips, find), int(self._ends[-1])
            if not keeps_all and self.pair == "clip":
                used = {
                    (clip, t)
                    for clip, t in squares
                    if self._used_starts[clip] <= t < self._used_stops[clip]
                }
                targets = [place for place in self.list_places(None) if place in used]
                cropped._labelled = np.array([starts[clip] + t for clip, t in targets], np.int64)
                cropped._stretches = list_stretches(used)
        cropped._clips = cast(FileFrames, CroppedFrames(self._clips, squares, self.image_size))
        cropped.crop_scale = None  # the masks of a prepared set do not fit the new crops
        vars(cropped).pop("_training_masks", None)
        return cropped, len(squares), count

    def __len__(self) -> int:
        if self._labelled is not None:
            return len(self._labelled)
        if self.pair == "random":
            return len(self._identity_groups or self._ends)
        return int(self._item_ends[-1])

    def _locate(self, index: int) -> tuple[int, int]:
        """Return the clip of an item's target and the target's position in it."""
        if self._labelled is not None:
            return self._locate_frame(int(self._labelled[index]))
        clip = int(self._item_ends.searchsorted(index, side="right"))
        return clip, index - int(self._item_ends[clip]) + int(self._used_stops[clip])

    def _locate_frame(self, frame: int) -> tuple[int, int]:
        """Convert a global frame index to the clip and the position within it."""
        clip = int(np.searchsorted(self._ends, frame, side="right"))
        return clip, frame - int(self._ends[clip]) + int(self._clips.lengths[clip])

    def clip_ranges(self) -> list[tuple[str, range]]:
        """Return the name of each clip and the indices of its frames, for `image`.

        After `crop_to_subjects`, each stretch that shows the subject counts as a clip.
        """
        starts = self._ends - self._clips.lengths
        if self._stretches is not None:
            return [
                (self._clips.name(clip), range(starts[clip] + run.start, starts[clip] + run.stop))
                for clip, runs in self._stretches.items()
                for run in runs
            ]
        spans = zip((starts + self._used_starts).tolist(), (starts + self._used_stops).tolist())
        return [(name, range(*span)) for name, span in zip(self._clips.names(), spans)]

    def image(self, index: int) -> Array:
        """Return one frame (H, W, 3), uint8 RGB."""
        return self._clips.image(*self._locate_frame(index))

    def subject_mask(self, index: int) -> Array | None:
        """Return a finder's mask of one frame, (H, W) float32 from 0 to 1; None without one."""
        if not isinstance(self._clips, FrameStore):
            return None
        return self._clips.subject_mask(*self._locate_frame(index))

    def findings(self) -> list[dict[str, Any]]:
        """Return the subject finder's record of each clip; empty if no finder was used."""
        if not isinstance(self._clips, FrameStore) or self.crop_scale is None:
            return []
        return [self._clips.finding(clip) for clip in range(len(self._ends))]

    def has_moving_crop(self, clip: int) -> bool:
        """Return whether the frames of a clip show different parts of their recording."""
        store = self._clips
        return isinstance(store, FrameStore) and bool(np.ptp(store.windows(clip), axis=0).any())

    def size(self, index: int) -> Array:
        """Return width and height (2,) float32, of a frame's region in original pixels."""
        return self._clips.size(*self._locate_frame(index))

    def keypoints(self, index: int) -> Array | None:
        """Return the target's keypoints (J, 2), without decoding it; None if one is missing."""
        if self.pair == "random" or not self.keypoint_names:
            return None
        xy, annotated = self._clips.points(*self._locate(index))
        return xy if annotated.size and annotated.all() else None

    def sample(self, index: int, rng: np.random.Generator) -> dict[str, Any]:
        """Return one pair; `rng` draws the source, and for pair="random" also the target.

        Shapes: target, source (H, W, 3) uint8 RGB; size (2,) float32, width and
            height in original pixels; name "<clip>/<frame>"; with annotations also keypoints (J, 2)
            float32, NaN where missing, and visible (J,) float32, 1 where a point is annotated,
            occluded or not, and inside the image.
        """
        return self._read_pair(*self._draw_pair(index, rng))

    def sample_with_masks(self, index: int, rng: np.random.Generator) -> dict[str, Any]:
        """Return `sample`, plus the training masks of a prepared set, if it has any.

        With ``scene``, a frame in which the finder lost the subject is replaced by the nearest
        frame with a mask.

        Shapes: finder_mask, source_finder_mask (H, W) int8, 1 on the subject; -1 without a mask.
        """
        if self._training_masks is None:
            return self.sample(index, rng)
        clip, t, source_t = self._draw_pair(index, rng)
        if self._backgrounds is not None and self._labelled is None:
            t, source_t = self._nearest_masked(clip, t), self._nearest_masked(clip, source_t)
        return self._read_pair(clip, t, source_t) | {
            "finder_mask": self._training_masks.read(clip, t),
            "source_finder_mask": self._training_masks.read(clip, source_t),
        }

    @cached_property
    def _training_masks(self) -> TrainingMasks | None:
        if not isinstance(self._clips, FrameStore) or self.crop_scale is None:
            return None
        masks = TrainingMasks(self._clips)
        return masks if masks.clips else None

    def nearest_masked_frame(self, index: int) -> int:
        """Return the clip's nearest frame with a training mask, or ``index`` if there is none."""
        clip, t = self._locate_frame(index)
        return index - t + self._nearest_masked(clip, t)

    def _nearest_masked(self, clip: int, t: int) -> int:
        if self._training_masks is None:
            return t
        used = range(self._used_starts[clip], self._used_stops[clip])
        return self._training_masks.nearest_masked(clip, t, used)

    def _draw_pair(self, index: int, rng: np.random.Generator) -> tuple[int, int, int]:
        """Return an item's clip, and the positions of its target and source in the clip."""
        if self.pair == "random":
            clip = int(rng.choice(self._identity_groups[index])) if self._identity_groups else index
            source_t, t = np.sort(rng.integers(self._clips.lengths[clip], size=2)).tolist()
        else:
            clip, t = self._locate(index)
            source_t = 0 if self.pair == "first" else t
            if self.pair == "clip":
                source_t = self._sample_source(clip, t, rng)
        return clip, t, source_t

    def _read_pair(self, clip: int, t: int, source_t: int) -> dict[str, Any]:
        target = self._clips.image(clip, t)
        source = target.copy() if source_t == t else self._clips.image(clip, source_t)
        name = f"{self._clips.name(clip)}/{self._clips.frame_name(clip, t)}"
        sample = {
            "target": target,
            "source": source,
            "size": self._clips.size(clip, t),
            "name": name,
        }
        if isinstance(self._clips, CroppedFrames):
            sample["picture_share"] = np.float32(self._clips.share(clip, t))
        if self._backgrounds is not None:
            sample["scene"] = self._read_background(clip, t, target)
            sample["source_scene"] = self._read_background(clip, source_t, source)
        if self.keypoint_names:
            xy, annotated = self._clips.points(clip, t)
            inside = (np.abs(xy) <= 1).all(-1)
            sample |= {"keypoints": xy, "visible": (annotated & inside).astype(np.float32)}
        return sample

    def masked_background(self, index: int) -> tuple[Array, Array] | None:
        """Return a frame's mask as in `sample_with_masks`, and its background (H, W, 3) uint8.

        Returns None if the frame's clip has no training masks.
        """
        clip, t = self._locate_frame(index)
        if self._training_masks is None or clip not in self._training_masks.clips:
            return None
        return self._training_masks.read(clip, t), self._training_masks.background(clip, t)

    def _read_background(self, clip: int, t: int, image: Array) -> Array:
        if self._training_masks is not None and clip in self._training_masks.clips:
            return self._training_masks.background(clip, t)
        assert self._backgrounds is not None
        background, windows = lru_get(
            self._backgrounds, clip, self._estimate_background, MAX_CACHED_BACKGROUNDS
        )
        return background.behind(image, windows[t])

    def _estimate_background(self, clip: int) -> tuple[Background, Array]:
        if isinstance(self._clips, FrameStore):
            windows = self._clips.windows(clip)
            if stored := self._clips.scene(clip):
                return stored, windows
        else:  # each frame shows the same part of its recording
            window = [0.0, 0.0, aspect_of(self.image_size), 1.0]
            windows = np.tile(window, (int(self._clips.lengths[clip]), 1))
        return estimate_clip_background(partial(self._clips.image, clip), windows), windows

    def _sample_source(self, clip: int, t: int, rng: np.random.Generator) -> int:
        start, end = int(self._used_starts[clip]), int(self._used_stops[clip])
        if self._stretches is not None:
            [(start, end)] = [(run.start, run.stop) for run in self._stretches[clip] if t in run]
        low, high = self.pair_range
        first, last = max(t - high, start), min(t + high + 1, end)
        before, after = range(first, t - low + 1), range(max(t + max(low, 1), first), last)
        if not before and not after:
            return start if 2 * t >= start + end else end - 1
        choice = int(rng.integers(len(before) + len(after)))
        return before[choice] if choice < len(before) else after[choice - len(before)]
