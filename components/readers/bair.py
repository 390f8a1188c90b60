"""BAIR robot pushing: an arm pushes things around on a table.

Its TFRecord files are read without TensorFlow. A record is its length (8 bytes, little-endian), a
checksum of the length, the data (a protocol buffer), and their checksum; both are masked CRC-32C.
"""

import struct
from collections.abc import Iterator
from functools import partial
from pathlib import Path
from typing import Any, Literal

import numpy as np

from components.data.binary.encodings import iter_fields, masked_crc32c
from components.data.media.files import natural_sort_key
from components.data.sources.train_test_videos import LAYOUT, find_split_videos, iter_clip_frames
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
            self.videos = find_split_videos(str(self.root), self.about)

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
                    name = f"{split}/{folder.parent.name}/{folder.name}"
                    yield RawClip(name, partial(iter_clip_frames, folder), split, file=name)


def _iter_trajectory(path: Path, start: int, length: int, camera: str) -> Iterator[Any]:
    """Yield the frames of the record at byte offset `start` of a file."""
    try:
        features = read_bytes_features(path, start, length)
        for t in range(FRAMES_PER_CLIP):
            raw = features[f"{t}/{camera}/encoded"]
            yield np.frombuffer(raw, np.uint8).reshape(IMAGE_SIZE, IMAGE_SIZE, 3)
    except (OSError, ValueError, KeyError, struct.error) as error:
        yield OSError(f"'{path}' has a damaged record at byte {start} ({error})")


def iter_records(path: str | Path) -> Iterator[tuple[int, int]]:
    """Yield the offset and length of each record's data, without reading the data.

    Raises:
        OSError: the file is damaged or truncated.
    """
    size = Path(path).stat().st_size
    with open(path, "rb") as file:
        offset = 0
        while offset < size:
            file.seek(offset)
            header = file.read(12)
            length = struct.unpack("<Q", header[:8])[0] if len(header) == 12 else size
            if len(header) < 12 or masked_crc32c(header[:8]) != struct.unpack("<I", header[8:])[0]:
                raise OSError(f"'{path}' is damaged at byte {offset}: not a TFRecord file.")
            if offset + length + 16 > size:
                raise OSError(f"'{path}' is cut short. Download it again.")
            yield offset + 12, length
            offset += length + 16


def read_bytes_features(path: str | Path, start: int, length: int) -> dict[str, bytes]:
    """Return the features of an Example that are one byte string, by name.

    Args:
        path: the file.
        start, length: from `iter_records`.

    Raises:
        ValueError: the data are not an Example.
    """
    with open(path, "rb") as file:
        file.seek(start)
        data = memoryview(file.read(length))
    result = {}
    for features in _iter_fields(data, 1):  # Example.features
        for entry in _iter_fields(features, 1):  # Features.feature, a map
            [name] = _iter_fields(entry, 1)
            for feature in _iter_fields(entry, 2):
                values = [
                    v for strings in _iter_fields(feature, 1) for v in _iter_fields(strings, 1)
                ]
                if len(values) == 1:
                    result[bytes(name).decode("utf-8")] = bytes(values[0])
    return result


def _iter_fields(data: memoryview, number: int) -> Iterator[memoryview]:
    """Yield the length-delimited fields of a message that have this number."""
    return (v for key, v in iter_fields(data) if key == number and not isinstance(v, int))
