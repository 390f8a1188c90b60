"""Videos in the layout of FOMM and Monkey-Net: files, strips or folders in train and test."""

import math
from collections import defaultdict
from collections.abc import Iterator
from functools import partial
from pathlib import Path

import numpy as np

from components.data.media.files import is_image, is_video, natural_sort_key
from components.data.media.frame_iterators import iter_images, iter_video_frames
from components.data.media.images import read_image
from registry.raw import About, RawClip

LAYOUT = (
    "train and test with a video each: an mp4 or gif, a folder of frames, or an image with the "
    "square frames side by side; without train and test, a random fifth is for testing"
)


def find_split_videos(raw: str, about: About) -> list[RawClip]:
    """Return one clip per video; its identity is the name up to the first "#".

    Args:
        raw: folder with train and test, or with the videos themselves: then a random fifth of the
            identities is the test set.
        about: the dataset, for errors.
    """
    splits = {split: _list_videos(Path(raw, split)) for split in ("train", "test")}
    if not any(splits.values()):
        splits = _split_by_identity(_list_videos(Path(raw)))
    if not any(splits.values()):
        raise FileNotFoundError(
            f"no video of {about.title} in '{raw}/train' or '{raw}'. Put {LAYOUT}. {about.origin}"
        )
    clips = []
    for split, videos in splits.items():
        for path in videos:
            name = path.name if path.is_dir() else path.stem
            file = path.relative_to(path.parents[1]).as_posix()
            images = partial(iter_clip_frames, path)
            clips.append(RawClip(f"{split}/{name}", images, split, name.partition("#")[0], file))
    return clips


class SplitVideoReader:
    """Base of a reader of such videos without keypoints."""

    about: About
    keypoint_names = edges = flip_pairs = ()
    image_size = 256

    def __init__(self, *, raw: str) -> None:
        self.videos = find_split_videos(raw, self.about)

    def clips(self) -> Iterator[RawClip]:
        """Yield ``train/<video>`` ..., then ``test/<video>`` ..."""
        yield from self.videos


def iter_clip_frames(path: Path) -> Iterator[np.ndarray | Exception]:
    """Yield the frames of a video, a folder of frames or a film strip; for `RawClip.images`."""
    if path.is_dir():
        return iter_images(sorted((f for f in path.iterdir() if is_image(f)), key=natural_sort_key))
    return iter_video_frames(path) if is_video(path) else _iter_strip(path)


def _iter_strip(path: Path) -> Iterator[np.ndarray | Exception]:
    """Yield the square frames that an image holds side by side."""
    [image] = iter_images([path], read_image)
    if isinstance(image, Exception):
        yield image
    elif image.shape[1] % len(image):
        size = f"{image.shape[1]} x {len(image)} pixels"
        yield ValueError(f"'{path}' ({size}) is not a row of square frames.")
    else:
        yield from np.split(image, image.shape[1] // len(image), axis=1)


def _list_videos(folder: Path) -> list[Path]:
    """Return the videos in a folder, sorted; none if it does not exist."""
    if not folder.is_dir():
        return []
    visible = (path for path in folder.iterdir() if not path.name.startswith("."))
    videos = (path for path in visible if path.is_dir() or is_video(path) or is_image(path))
    return sorted(videos, key=natural_sort_key)


def _split_by_identity(videos: list[Path]) -> dict[str, list[Path]]:
    """Put the videos of a random fifth of the identities into the test set."""
    groups = defaultdict(list)
    for path in videos:
        groups[path.name.partition("#")[0]].append(path)
    order = np.random.default_rng(0).permutation(len(groups)).tolist()
    test_groups = set(order[: math.ceil(len(groups) / 5)])
    splits: dict[str, list[Path]] = {"train": [], "test": []}
    for index, paths in enumerate(groups.values()):
        splits["test" if index in test_groups else "train"] += paths
    return splits
