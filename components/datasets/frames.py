"""Frames of clips: of a prepared set, or of videos, folders of images and film strips."""

from __future__ import annotations

from collections import OrderedDict
from functools import partial
from pathlib import Path
from typing import Any, Literal

import numpy as np
from numpy.typing import NDArray

from components.data.media.resize import Crop
from components.data.motion.background import Background, estimate_clip_background, lru_get
from components.data.sources.file_frames import FileFrames
from components.data.store.reader import FrameStore, is_prepared, prepare_hint
from registry.roles import DATASETS

Array = NDArray[Any]

SCENES = 512  # kept at most, one per clip


@DATASETS.register_module("datasets/frames")
class Frames:
    """Pairs of frames of one clip, or single images.

    `root` is a set made by `keypoint-zoo prepare`, a video, or a folder in which every folder that
    holds images is a clip and every video is a clip. Frames of files are resized once and kept in
    memory if all of them fit into `cache_mb`: videos and strips when the data set is built (only
    then is their length known), images at first use.

    Args:
        root: prepared set, folder or video file.
        image_size: side of the square images.
        split: use this part of a prepared set, such as "train".
        pair: "clip" takes the source from the target's clip and leaves out clips of one frame
            (see `skipped_clips`); "same" uses one frame as source and target, for images without
            clips, from which a transform makes the pair; "random" has one item per clip: two of its
            frames are drawn, with replacement, and the source is the earlier one; "first" takes the
            first frame of the clip as source (reconstruction).
        pair_range: for pair="clip", smallest and largest distance of the source from the target in
            frames, before or after it; in a clip that is too short, the farthest frame is used. If
            None, what `keypoint-zoo prepare video` chose from the motion, else (1, 60).
        id_sampling: for pair="random", one item per identity; one of its clips is drawn.
        include: keep clips whose name matches one of these patterns ("subject[0-4]*"), or all.
        exclude: drop clips whose name matches one of these patterns.
        labelled_only: only annotated frames are targets; any frame can be a source.
        fold: (k, n), with labelled_only: of n equal parts of the annotated frames, each a stretch
            of time, use only number k, from 0.
        exclude_fold: (k, n), with labelled_only: use all parts but this one.
        half: use only this half of every clip, so that images (first half) and a pose prior
            (second half) of the same clips never overlap.
        annotations: COCO (.json) or CSV file of keypoints; its paths may have more or fewer parent
            folders than those below `root`; frames of a video are named as in
            `Annotations.files`, those of a prepared set `<clip>/<frame>`.
        strip: each image holds the square frames of a clip side by side. This and all that follow
            are for files; in a prepared set they are already decided.
        fit: "stretch", "pad" or "crop" to a square; `components/data/media/resize.py` maps points
            back.
        crop: (left, top, width, height) in original pixels, inside the picture, cut out of every
            frame first.
        clip_columns: columns of a CSV `annotations` that identify the clip of an image, such as
            ("identity", "video"); only images in the table are used.
        edges: limbs, by keypoint name or position; if empty, those of the COCO file.
        flip_pairs: (left, right) keypoints, by name or position.
        cache_mb: memory for resized frames; if they do not fit, they are decoded at every access.
        scene: also give the empty scene behind each frame, the median of its clip; the camera must
            stand still, the crop may follow what moves.

    Attributes:
        random_target: the target depends on the generator, not only on the index.

    Raises:
        FileNotFoundError: the root does not exist or is empty.
        OSError: a file is empty or cannot be decoded; the message names it.
        ValueError: no clip passes the filters or has two frames, annotations match no frame, or
            arguments exclude each other.

    Source: fomm sec 4; monkeynet sec 4
    Differs: factorized prefers a later source; for pair="clip" both directions are equally likely
    """

    def __init__(
        self,
        *,
        root: str,
        image_size: int,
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
        strip: bool = False,
        fit: str = "stretch",
        crop: Crop | None = None,
        annotations: str | None = None,
        clip_columns: tuple[str, ...] = (),
        edges: tuple[tuple[str | int, ...], ...] = (),
        flip_pairs: tuple[tuple[str | int, ...], ...] = (),
        cache_mb: int = 2048,
        scene: bool = False,
    ) -> None:
        if pair not in ("clip", "same", "random", "first"):
            raise ValueError(
                f"datasets/frames: pair={pair!r} must be 'clip', 'same', 'random' or 'first'."
            )
        if id_sampling and pair != "random":
            raise ValueError("datasets/frames: id_sampling needs pair='random'.")
        if pair == "random" and (half or labelled_only):
            raise ValueError(
                "datasets/frames: pair='random' draws any frames of a clip. Leave out half and "
                "labelled_only."
            )
        self.image_size, self.pair, self._half = image_size, pair, half
        self._scenes: OrderedDict[int, tuple[Background, Array]] | None = (
            OrderedDict() if scene else None
        )
        self.random_target = pair == "random"
        shortest = 2 if pair == "clip" else 1
        of_files: dict[str, Any] = {
            "strip": strip,
            "crop": crop,
            "clip_columns": clip_columns,
            "edges": edges,
            "flip_pairs": flip_pairs,
        }
        self._clips: FrameStore | FileFrames
        if is_prepared(root):
            if given := [name for name, value in of_files.items() if value]:
                raise ValueError(
                    f"datasets/frames: '{root}' is a prepared set, in which {given[0]} is already "
                    "decided. Leave it out."
                )
            self._clips = FrameStore(
                root, image_size, split=split, include=include, exclude=exclude,
                annotations=annotations,
            )  # fmt: skip
            long = np.flatnonzero(self._clips.lengths >= shortest)
            self.skipped_clips: list[str] = []
            if len(long) < len(self._clips.lengths):
                short = np.flatnonzero(self._clips.lengths < shortest)
                self.skipped_clips = [self._clips.name(clip) for clip in short[:1000].tolist()]
                if not len(long):
                    raise ValueError(
                        f"datasets/frames: no clip of '{root}' has two frames, which a pair needs. "
                        "Use pair='same'."
                    )
                self._clips.keep(long)
        else:
            self._check_files(
                root, split, annotations, labelled_only, clip_columns, edges, flip_pairs
            )
            of_files["annotations"] = annotations
            self._clips = FileFrames(
                Path(root), image_size, shortest=shortest, include=include, exclude=exclude,
                fit=fit, cache_mb=cache_mb, **of_files,
            )  # fmt: skip
            self.skipped_clips = self._clips.skipped_clips
        chosen = getattr(self._clips, "about", {}).get("pair_range", (1, 60))
        self.pair_range: tuple[int, int] = pair_range or tuple(chosen)
        self.keypoint_names = self._clips.keypoint_names
        self.room: float | None = getattr(self._clips, "room", None)
        self.edges, self.flip_pairs = self._clips.edges, self._clips.flip_pairs

        lengths = self._clips.lengths
        self._ends = np.cumsum(lengths)
        middle = (lengths + 1) // 2
        # what is used of each clip: [first, last)
        self._first = middle if half == "second" else np.zeros_like(lengths)
        self._last = middle if half == "first" else lengths
        self._item_ends = np.cumsum(self._last - self._first)
        self._labelled: Array | None = None
        if labelled_only:
            frames = self._clips.labelled
            clip = np.searchsorted(self._ends, frames, side="right")
            t = frames - self._ends[clip] + lengths[clip]
            self._labelled = frames[(self._first[clip] <= t) & (t < self._last[clip])]
            if number := fold or exclude_fold:
                chosen = np.arange(len(self._labelled)) * number[1] // len(self._labelled)
                self._labelled = self._labelled[(chosen == number[0]) == (exclude_fold is None)]
            if not len(self._labelled):
                raise ValueError(
                    f"datasets/frames: no frame of '{root}' (half={half!r}) is annotated. Prepare "
                    "it with --set annotations=FILE."
                )
        self._groups: list[Array] | None = None
        if id_sampling:
            known = [one or name for one, name in zip(self.identities(), self._clips.names())]
            found = np.unique(known, return_inverse=True)[1]
            order = np.argsort(found, kind="stable")
            self._groups = np.split(order, np.cumsum(np.bincount(found))[:-1])

    @staticmethod
    def _check_files(
        root: str,
        split: str | tuple[str, ...] | None,
        annotations: str | None,
        labelled_only: bool,
        *of_annotations: Any,
    ) -> None:
        if not Path(root).exists():
            how = prepare_hint(root) or (
                "Set root= to an existing folder of images, folder of clips, or video file."
            )
            raise FileNotFoundError(f"datasets/frames: no folder '{root}'. {how}")
        if split is not None:
            raise ValueError(
                f"datasets/frames: split={split!r} needs a prepared set, which '{root}' is not. "
                "Make one with `keypoint-zoo prepare`, or leave split out."
            )
        if (labelled_only or any(of_annotations)) and not annotations:
            raise ValueError(
                "datasets/frames: labelled_only, clip_columns, edges and flip_pairs "
                "need annotations. Set annotations= to a CSV or COCO file."
            )

    def identities(self) -> list[str]:
        """Return who or what is seen in each clip, or the empty string.

        In the names of files it stands before a "#".
        """
        if isinstance(self._clips, FrameStore):
            return self._clips.identities()
        return [name[: max(name.find("#"), 0)] for name in self._clips.names()]

    def __len__(self) -> int:
        if self._labelled is not None:
            return len(self._labelled)
        if self.pair == "random":
            return len(self._groups or self._ends)
        return int(self._item_ends[-1])

    def _locate(self, index: int) -> tuple[int, int]:
        """Return the clip of an item's target and the target's position in it."""
        if self._labelled is not None:
            return self._place(int(self._labelled[index]))
        clip = int(self._item_ends.searchsorted(index, side="right"))
        return clip, index - int(self._item_ends[clip]) + int(self._last[clip])

    def _place(self, frame: int) -> tuple[int, int]:
        """Return the clip and the position in it of a frame of all clips."""
        clip = int(np.searchsorted(self._ends, frame, side="right"))
        return clip, frame - int(self._ends[clip]) + int(self._clips.lengths[clip])

    def clip_ranges(self) -> list[tuple[str, range]]:
        """Return the name of each clip and the numbers of its frames, for `image`."""
        starts = self._ends - self._clips.lengths
        spans = zip((starts + self._first).tolist(), (starts + self._last).tolist())
        return [(name, range(*span)) for name, span in zip(self._clips.names(), spans)]

    def image(self, index: int) -> Array:
        """Return one frame (image_size, image_size, 3), uint8 RGB."""
        return self._clips.image(*self._place(index))

    def size(self, index: int) -> Array:
        """Return width and height (2,) float32, in original pixels, of what `image` shows."""
        return self._clips.size(*self._place(index))

    def keypoints(self, index: int) -> Array | None:
        """Return the target's keypoints (J, 2), without decoding it; None if one is missing."""
        if self.pair == "random" or not self.keypoint_names:
            return None
        xy, there = self._clips.points(*self._locate(index))
        return xy if there.size and there.all() else None

    def sample(self, index: int, rng: np.random.Generator) -> dict[str, Any]:
        """Return one pair; `rng` draws the source, and for pair="random" also the target.

        Shapes: target, source (image_size, image_size, 3) uint8 RGB; size (2,) float32, width and
            height in original pixels; name "<clip>/<frame>"; with annotations also keypoints (J, 2)
            float32, NaN where missing, and visible (J,) float32, 1 where a point is annotated,
            occluded or not, and inside the image.
        """
        if self.pair == "random":
            clip = int(rng.choice(self._groups[index])) if self._groups else index
            source, t = np.sort(rng.integers(self._clips.lengths[clip], size=2)).tolist()
        else:
            clip, t = self._locate(index)
            source = {"same": t, "first": 0}.get(self.pair, -1)
            if source < 0:
                source = self._partner(t, int(self._first[clip]), int(self._last[clip]), rng)
        target = self._clips.image(clip, t)
        other = target.copy() if source == t else self._clips.image(clip, source)
        scenes = {}
        if self._scenes is not None:
            scene, windows = lru_get(self._scenes, clip, self._make_scene, SCENES)
            scenes["scene"] = scene.behind(target, windows[t])
            scenes["source_scene"] = scene.behind(other, windows[source])
        sample = {
            "target": target,
            "source": other,
            **scenes,
            "size": self._clips.size(clip, t),
            "name": f"{self._clips.name(clip)}/{self._clips.frame_name(clip, t)}",
        }
        if self.keypoint_names:
            xy, there = self._clips.points(clip, t)
            inside = (np.abs(xy) <= 1).all(-1)
            sample |= {"keypoints": xy, "visible": (there & inside).astype(np.float32)}
        return sample

    def _make_scene(self, clip: int) -> tuple[Background, Array]:
        if isinstance(self._clips, FrameStore):
            windows = self._clips.windows(clip)
            if known := self._clips.scene(clip):
                return known, windows
        else:  # each frame shows the same part of its recording
            windows = np.tile([0.0, 0.0, 1.0, 1.0], (int(self._clips.lengths[clip]), 1))
        return estimate_clip_background(partial(self._clips.image, clip), windows), windows

    def _partner(self, t: int, start: int, end: int, rng: np.random.Generator) -> int:
        low, high = self.pair_range
        first, last = max(t - high, start), min(t + high + 1, end)
        before, after = range(first, t - low + 1), range(max(t + max(low, 1), first), last)
        if not before and not after:
            return start if 2 * t >= start + end else end - 1
        drawn = int(rng.integers(len(before) + len(after)))
        return before[drawn] if drawn < len(before) else after[drawn - len(before)]
