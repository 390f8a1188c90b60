"""BAIR robot pushing: an arm pushes things around on a table."""

from __future__ import annotations

import struct
from collections.abc import Iterator
from functools import partial
from pathlib import Path
from typing import Any, Literal

import numpy as np

from components.data.binary.tfrecord import iter_records, read_bytes_features
from components.data.media.files import natural_sort_key
from components.data.sources.train_test_videos import LAYOUT, SplitVideos, iter_clip_frames
from registry.raw import About, RawClip
from registry.roles import READERS

FRAMES_PER_CLIP, IMAGE_SIZE = 30, 64


@READERS.register_module("readers/bair")
class BAIR:
    """One clip of 30 frames per trajectory; 43 264 for training and 256 for testing.

    Args:
        raw: folder with softmotion30_44k, or with its train and test; the images of SVG's
            convert_bair.py (train/<file>/<trajectory>/<t>.png) and the videos of FOMM's release
            are read too.
        camera: "image_aux1" is the one that papers use.

    Raises:
        FileNotFoundError: none of these layouts is found.

    Source: factorized sec 4; fomm sec 4
    """

    about = About(
        title="BAIR robot pushing, action-free",
        origin="rail.eecs.berkeley.edu/datasets/bair_robot_pushing_dataset_v0.tar",
        licence="none stated; cite Ebert et al., CoRL 2017",
        size="30 GB",
        layout="softmotion30_44k/train and test with traj_0_to_255.tfrecords ...; or, of other "
        f"releases, {LAYOUT}",
        counts={"train": (43_264, 43_264 * FRAMES_PER_CLIP), "test": (256, 256 * FRAMES_PER_CLIP)},
    )
    keypoint_names = edges = flip_pairs = ()
    image_size = IMAGE_SIZE
    lossless = True

    def __init__(
        self, *, raw: str, camera: Literal["image_aux1", "image_main"] = "image_aux1"
    ) -> None:
        self.camera = camera
        root = Path(raw, "softmotion30_44k")
        self.root = root if root.is_dir() else Path(raw)
        self.files = {
            split: sorted((self.root / split).glob("*.tfrecords"), key=natural_sort_key)
            for split in ("train", "test")
        }
        self.folders = {
            split: sorted(
                filter(Path.is_dir, (self.root / split).glob("[!.]*/[!.]*")), key=natural_sort_key
            )
            for split in ("train", "test")
        }
        self.videos = None
        if not any(self.files.values()) and not any(self.folders.values()):
            self.videos = SplitVideos(str(self.root), "bair", self.about.origin)

    def clips(self) -> Iterator[RawClip]:
        """Yield ``train/traj_0_to_255/1`` ..., counted from 1 as by convert_bair.py."""
        if self.videos:
            yield from self.videos
            return
        for split in ("train", "test"):
            for path in self.files[split]:
                for number, (start, length) in enumerate(iter_records(path), 1):
                    yield RawClip(
                        name=f"{split}/{path.stem}/{number}",
                        images=partial(_iter_trajectory, path, start, length, self.camera),
                        split=split,
                        file=f"{split}/{path.name}",
                    )
            if not self.files[split]:
                for folder in self.folders[split]:
                    yield RawClip(
                        name=f"{split}/{folder.parent.name}/{folder.name}",
                        images=partial(iter_clip_frames, folder),
                        split=split,
                        file=f"{split}/{folder.parent.name}/{folder.name}",
                    )


def _iter_trajectory(path: Path, start: int, length: int, camera: str) -> Iterator[Any]:
    """Yield the frames of the record at byte offset `start` of a file."""
    try:
        features = read_bytes_features(path, start, length)
        for t in range(FRAMES_PER_CLIP):
            raw = features[f"{t}/{camera}/encoded"]
            yield np.frombuffer(raw, np.uint8).reshape(IMAGE_SIZE, IMAGE_SIZE, 3)
    except (OSError, ValueError, KeyError, struct.error) as error:
        yield OSError(f"'{path}' has a damaged record at byte {start} ({error})")
