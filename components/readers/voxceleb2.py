"""VoxCeleb2: a million short videos of faces."""

import os
from collections.abc import Iterator
from functools import partial
from pathlib import Path

from components.data.media.frame_iterators import iter_strided_frames
from registry.raw import About, RawClip
from registry.roles import READERS

SPLITS = {"dev": "train", "test": "test"}


@READERS.register_module("readers/voxceleb2")
class VoxCeleb2:
    """One clip per utterance, its faces already cropped; its identity is the person.

    Args:
        raw: folder with dev/mp4/id00012/21Uxsk56VDQ/00001.mp4 ... and test/mp4/...
        stride: use every stride-th frame; there are 25 per second, and 200 million in all.

    Raises:
        FileNotFoundError: there is neither dev/mp4 nor test/mp4.

    Source: keypointgan sec 5.2
    """

    about = About(
        title="VoxCeleb2",
        origin="www.robots.ox.ac.uk/~vgg/data/voxceleb/vox2.html",
        licence="CC BY 4.0 for the lists; videos of YouTube users",
        size="about 270 GB",
        layout="dev/mp4/id00012/21Uxsk56VDQ/00001.mp4 ... and test/mp4/...",
        counts={"train": (1_092_009, 0), "test": (36_237, 0)},
    )
    keypoint_names = edges = flip_pairs = ()

    def __init__(self, *, raw: str, stride: int = 25) -> None:
        self.raw, self.stride = Path(raw), stride
        if not any((self.raw / part / "mp4").is_dir() for part in SPLITS):
            raise self.about.not_found(
                f"readers/voxceleb2: neither '{raw}/dev/mp4' nor '{raw}/test/mp4' exists"
            )

    def clips(self) -> Iterator[RawClip]:
        """Yield ``id00012/21Uxsk56VDQ/00001`` ...; folders are listed one at a time."""
        for part, split in SPLITS.items():
            root = self.raw / part / "mp4"
            for person in _list_folders(root):
                for video in _list_folders(root / person):
                    for file in sorted(os.listdir(root / person / video)):
                        if file.endswith(".mp4"):
                            path = root / person / video / file
                            yield RawClip(
                                name=f"{person}/{video}/{path.stem}",
                                images=partial(iter_strided_frames, path, self.stride),
                                split=split,
                                identity=person,
                                file=f"{part}/mp4/{person}/{video}/{file}",
                            )


def _list_folders(folder: Path) -> list[str]:
    if not folder.is_dir():
        return []
    with os.scandir(folder) as entries:
        return sorted(entry.name for entry in entries if entry.is_dir())
