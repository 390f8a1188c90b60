"""Videos in FOMM's layout: files, film strips or folders of frames in train/ and test/."""

from __future__ import annotations

import csv
import math
import os
from collections import defaultdict
from functools import cached_property
from pathlib import Path
from typing import Any, Literal

import numpy as np

from components.data.media.files import is_image, is_video, natural_sort_key
from components.data.media.images import image_size as size_of
from components.data.media.resize import fit_image
from components.data.media.video import VideoReader
from components.data.sources.find_clips import Clip
from registry.data.map_style import MapStyleDataset
from registry.roles import DATASETS
from registry.type_aliases import Array

OPEN_VIDEOS = 8  # file handles kept


@DATASETS.register_module("datasets/video_folder")
class VideoFolder(MapStyleDataset):
    """Pairs of frames of one video, or of two for animation.

    A video is a file (mp4, gif, mov ...), a film strip (png, jpg ...: square frames side by side)
    or a folder of frames, whose name may also end in .mp4. Frames are stretched to a square.
    Nothing is read before it is used; a video file is then decoded once to find its frames. Where
    all frames are items (pair="first", pairs), or by `clip_ranges`, all videos are.

    Args:
        root: folder with train/ and test/, or with the videos themselves: then a random fifth of
            the identities is the test set.
        image_size: side of the square images.
        split: "train" or "test".
        pair: "random" has one item per video: source and target are two frames drawn with
            replacement, the source is the earlier; "first" has one item per frame of every video,
            whose source is the video's first frame (reconstruction).
        id_sampling: one item per identity, the name up to the first "#", of which one video is
            drawn.
        pairs: CSV with columns source and driving, names of videos of this split: each frame of the
            driving video is an item, its source the first frame of the source video (animation).

    Attributes:
        random_target: the generator, not the index alone, decides the target.
        skipped_pairs: rows of `pairs` with a video that is not in this split.

    Raises:
        FileNotFoundError: there is no such root, or no video in it.
        OSError: a file is empty or cannot be decoded; the message names it.
        ValueError: no such split or pair, options that exclude each other, an empty half of a
            random split, a strip that is no row of squares, or no usable row of `pairs`.

    Source: fomm sec 4; monkeynet sec 4
    Differs: an identity is the whole name up to "#" (the official pattern of id1 also finds id10);
        videos are sorted, and a random split keeps the videos of an identity together; frames of
        any size are taken and resized, averaged where they shrink, interpolated where they grow
    """

    keypoint_names = edges = flip_pairs = ()

    def __init__(
        self,
        *,
        root: str,
        image_size: int,
        split: Literal["train", "test"] = "train",
        pair: Literal["random", "first"] = "random",
        id_sampling: bool = False,
        pairs: str | None = None,
    ) -> None:
        if split not in ("train", "test"):
            raise ValueError(f"datasets/video_folder: split={split!r} is neither train nor test.")
        if pair not in ("random", "first"):
            raise ValueError(f"datasets/video_folder: pair={pair!r} is neither random nor first.")
        if id_sampling and (pairs or pair == "first"):
            raise ValueError(
                "datasets/video_folder: id_sampling draws a video, where pair='first' and pairs "
                "take all. Give one of them."
            )
        self.image_size = image_size
        self.videos = _videos(Path(root), split)
        self.names = [path.name for path in self.videos]
        self.random_target = pair == "random" and not pairs
        self.skipped_pairs: list[tuple[str, str]] = []
        self._groups = [[video] for video in range(len(self.videos))]
        if id_sampling:
            self._groups = list(_identities(self.names).values())
        self._files: dict[int, Clip] = {}
        self._lengths: dict[int, int] = {}
        self._recent: list[VideoReader] = []
        self._first: tuple[int, Array] | None = None  # video and its frame 0
        self._strip: tuple[int, list[Array]] | None = None  # video and its frames
        self._pairs = self._read_pairs(pairs) if pairs else []
        if not self.random_target:
            # (source, driving) of the items, and where those of the next pair begin
            self._pairs = self._pairs or [(v, v) for v in range(len(self.videos))]
            self._ends = np.cumsum([self._length(driving) for _, driving in self._pairs])

    def _read_pairs(self, table: str) -> list[tuple[int, int]]:
        if not Path(table).is_file():
            raise FileNotFoundError(
                f"datasets/video_folder: no file '{table}'. Give pairs= a CSV with columns source "
                "and driving."
            )
        at = {name: video for video, name in enumerate(self.names)}
        with open(table, newline="", encoding="utf-8-sig") as file:
            rows = csv.DictReader(file)
            if missing := {"source", "driving"} - set(rows.fieldnames or ()):
                raise ValueError(
                    f"datasets/video_folder: '{table}' has no column "
                    f"{' and no column '.join(sorted(missing))}. Name the videos of each pair."
                )
            found = [(row["source"], row["driving"]) for row in rows]
        kept = [two for two in found if at.keys() >= {*two}]
        self.skipped_pairs = [two for two in found if two not in kept]
        if not kept:
            raise ValueError(
                f"datasets/video_folder: no row of '{table}' names two videos of "
                f"'{self.videos[0].parent}', such as '{self.names[0]}'. Give the names of files or "
                "folders, with suffix."
            )
        return [(at[source], at[driving]) for source, driving in kept]

    def __len__(self) -> int:
        return len(self._groups) if self.random_target else int(self._ends[-1])

    def _clip(self, video: int) -> Clip:
        path = self.videos[video]
        if path.is_dir():  # listed anew: the paths of thousands of videos would fill the memory
            # bare names: sorting whole paths takes longer than decoding a frame
            names = sorted((n for n in os.listdir(path) if is_image(Path(n))), key=natural_sort_key)
            if not names:
                raise FileNotFoundError(
                    f"datasets/video_folder: no image in folder '{path}'. Put the frames of one "
                    "video there, or remove it."
                )
            return Clip(path.name, [path / name for name in names])
        if video not in self._files:
            self._files[video] = Clip(path.name, [path], strip=is_image(path))
        return self._files[video]

    def _length(self, video: int) -> int:
        """Count the frames of a video, at first use only."""
        if video not in self._lengths:
            clip = self._clip(video)
            if clip.strip:
                width, height = size_of(clip.paths[0])
                if width % height:
                    raise ValueError(
                        f"datasets/video_folder: '{clip.paths[0]}' has {width} x {height} pixels, "
                        "no row of square frames. Put ordinary images into a folder per video."
                    )
                self._lengths[video] = width // height
            else:
                self._lengths[video] = len(clip.reader) if clip.reader else len(clip.paths)
        return self._lengths[video]

    def _frame(self, video: int, t: int) -> Array:
        clip = self._clip(video)
        if clip.strip:  # the one used last is kept: a frame costs as much as all
            if self._strip is None or self._strip[0] != video:
                self._strip = video, list(clip.frames())
            return self._fitted(self._strip[1][t])
        if clip.reader:
            self._recent = [r for r in self._recent if r is not clip.reader] + [clip.reader]
            if len(self._recent) > OPEN_VIDEOS:
                self._recent.pop(0).close()
        return self._fitted(clip.read(t))

    def _fitted(self, image: Array) -> Array:
        return fit_image(image, self.image_size)[0]

    def _first_frame(self, video: int) -> Array:
        """Return frame 0; the one used last is kept, so that a video is read from front to end."""
        if self._first is None or self._first[0] != video:
            self._first = video, self._frame(video, 0)
        return self._first[1].copy()

    @cached_property
    def _video_ends(self) -> Array:
        ends: Array = np.cumsum([self._length(video) for video in range(len(self.videos))])
        return ends

    def clip_ranges(self) -> list[tuple[str, range]]:
        """Return the name of each video and the numbers of its frames, for `image`."""
        ends = self._video_ends.tolist()
        return [(n, range(a, b)) for n, a, b in zip(self.names, [0, *ends], ends)]

    def image(self, number: int) -> Array:
        """Return one frame (image_size, image_size, 3), uint8 RGB."""
        return self._frame(*_place(self._video_ends, number))

    def keypoints(self, index: int) -> None:
        """Return None: there is no annotation."""

    def sample(self, index: int, rng: np.random.Generator) -> dict[str, Any]:
        """Return one pair; `rng` draws video and frames unless all frames are items.

        Shapes: target, source (image_size, image_size, 3) uint8 RGB; name "<video>/<frame number>",
            or "<driving video>-<source video>/<frame number>" of `pairs`.
        """
        if self.random_target:
            group = self._groups[index]
            video = group[rng.integers(len(group))]
            first, second = np.sort(rng.integers(self._length(video), size=2)).tolist()
            source, name = self._frame(video, first), self.names[video]
        else:
            k, second = _place(self._ends, index)
            start, video = self._pairs[k]
            source, name = self._first_frame(start), self.names[video]
            if start != video:
                name = f"{name}-{self.names[start]}"
        return {
            "target": self._frame(video, second),
            "source": source,
            "name": f"{name}/{second:06d}",
        }


def _videos(root: Path, split: str) -> list[Path]:
    """Return the videos of a split, sorted."""
    if not root.is_dir():
        raise FileNotFoundError(
            f"datasets/video_folder: no folder '{root}'. Give root= a folder with train/ and "
            "test/, or one of videos."
        )
    halves = any((root / name).is_dir() for name in ("train", "test"))
    folder = root / split if halves else root
    if not folder.is_dir():
        raise FileNotFoundError(
            f"datasets/video_folder: no folder '{folder}', only that of the other split. Put "
            "videos there, or all videos into root= for a random split."
        )
    found = [
        path
        for path in sorted(folder.iterdir(), key=natural_sort_key)
        if not path.name.startswith(".") and (path.is_dir() or is_video(path) or is_image(path))
    ]
    if not found:
        raise FileNotFoundError(
            f"datasets/video_folder: no video in '{folder}'. Put mp4, gif or mov files, rows of "
            "frames (png, jpg) or folders of frames there."
        )
    if halves:
        return found
    groups = list(_identities([path.name for path in found]).values())
    order = np.random.default_rng(0).permutation(len(groups))
    tested = order[: math.ceil(len(groups) / 5)]
    chosen = tested if split == "test" else np.setdiff1d(order, tested)
    if not chosen.size:
        raise ValueError(
            f"datasets/video_folder: a random fifth of the {len(groups)} video(s) in '{folder}' is "
            "for testing, and none is left. Add videos, or make train/ and test/ yourself."
        )
    return [found[video] for k in sorted(chosen.tolist()) for video in groups[k]]


def _place(ends: Array, number: int) -> tuple[int, int]:
    """Return in which range a number lies, and its distance from the start of it."""
    if not 0 <= number < ends[-1]:
        raise IndexError(f"datasets/video_folder: no frame {number}; there are {ends[-1]}.")
    k = int(np.searchsorted(ends, number, side="right"))
    return k, number - (int(ends[k - 1]) if k else 0)


def _identities(names: list[str]) -> dict[str, list[int]]:
    """Return the positions of the videos of each identity, the name up to the first '#'."""
    groups = defaultdict(list)
    for position, name in enumerate(names):
        groups[name.partition("#")[0]].append(position)
    return groups
