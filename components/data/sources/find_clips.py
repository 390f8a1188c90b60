"""Find clips on disk in any supported layout, and read their frames one by one."""

from __future__ import annotations

import contextlib
import os
from collections import Counter, defaultdict
from collections.abc import Iterator, Sequence
from dataclasses import dataclass
from functools import partial
from pathlib import Path
from typing import ClassVar

import numpy as np

from components.data.formats.csv_tables import read_rows
from components.data.formats.text import native_name
from components.data.media.files import (
    check_readable,
    has_video_signature,
    is_image,
    is_still_image,
    is_video,
    natural_sort_key,
)
from components.data.media.frame_iterators import iter_images
from components.data.media.images import image_size, read_frame, read_image
from components.data.media.own_results import is_own_result, may_be_own_file
from components.data.media.skipped_files import describe_skipped
from components.data.media.video import VideoReader
from components.data.sources.label_matching import RecordingFrames
from registry.errors import ConfigError
from registry.io.folders import LeftOut
from registry.raw import RawClip
from registry.type_aliases import Array

# audio, photographs, cameras' previews and incomplete copies, which use the containers of videos
NOT_RECORDING_SUFFIXES = (
    *(".m4a", ".mka", ".wma", ".heic", ".heif", ".avif", ".cr3"),
    *(".lrv", ".lrf", ".part", ".crdownload", ".bak"),
)


@dataclass(eq=False)
class Clip:
    """Where the frames of one clip are: image files, one strip, or one video.

    Args:
        name: path of the clip below the root, without suffix.
        paths: one image per frame, or the one file.
        strip: the file is one image that holds all frames side by side, each square.
        force_video: the file is a video, whatever its suffix.
    """

    name: str
    paths: list[Path]
    strip: bool = False
    force_video: bool = False
    is_on_disk: ClassVar[bool] = True  # if not, its paths only name the frames

    def __post_init__(self) -> None:
        self.reader = None
        if self.force_video or (not self.strip and is_video(self.paths[0])):
            self.reader = VideoReader(self.paths[0])
        self._size: tuple[int, int] | None = None

    @property
    def one_file(self) -> bool:
        """Whether the number of frames is known only after reading the file."""
        return self.strip or self.reader is not None

    @property
    def source(self) -> Path:
        """The one file, or the folder of the images."""
        return self.paths[0] if self.one_file else self.paths[0].parent

    def iter_images(self, frames: Sequence[int]) -> Iterator[Array | Exception]:
        """Yield these frames of a folder, (H, W, 3) uint8 RGB, or the error of each."""
        return iter_images([self.paths[t] for t in frames])

    def frames(self) -> Iterator[Array]:
        """Yield all frames in order, (H, W, 3) uint8 RGB.

        Raises:
            OSError: a file is empty or cannot be decoded.
            ValueError: a strip is not a row of square frames.
        """
        if self.reader is not None:
            yield from self.reader
        elif self.strip:
            image = read_image(self.paths[0])
            height, width = image.shape[:2]
            if width % height:
                raise ValueError(
                    f"'{self.paths[0]}' ({width} x {height} pixels) is not a row of "
                    "square frames. Use strip=False for ordinary images."
                )
            yield from np.split(image, width // height, axis=1)
        else:
            yield from map(read_frame, self.paths)

    def read(self, t: int) -> Array:
        """Return frame `t`, (H, W, 3) uint8 RGB."""
        if self.reader is not None:
            return self.reader.read(t)
        if self.strip:
            image = read_image(self.paths[0])
            return image[:, t * len(image) : (t + 1) * len(image)]
        return read_frame(self.paths[t])

    def size(self, t: int) -> tuple[int, int]:
        """Return (width, height) of frame `t`, decoding at most one frame per clip."""
        if not self.one_file:
            return image_size(self.paths[t])
        if self._size is None:
            height, width = next(self.frames()).shape[:2]
            self._size = width, height
        return self._size

    def describe(self, roots: Sequence[Path], length: int | None = None) -> RecordingFrames:
        """Return what `match_frames` needs, given where clips were looked for and its length."""
        path = self.path(0).parent
        folders = (root if root.is_dir() else root.parent for root in roots)
        root = next((folder for folder in folders if path.is_relative_to(folder)), path)
        name = "/".join(path.relative_to(root).parts)
        if not self.one_file:
            return RecordingFrames(path, name, [file.name for file in self.paths])
        frames = None if length is None else [f"{t:06d}" for t in range(length)]
        file = self.paths[0]
        return RecordingFrames(
            file if is_video(file) else path, name, frames, None if self.strip else file
        )

    def path(self, t: int) -> Path:
        """Return a path that identifies frame `t`: its image file, or `file/000012` in one file."""
        return self.paths[0].with_suffix("") / f"{t:06d}" if self.one_file else self.paths[t]


@dataclass(frozen=True, eq=False)
class RecordedClip(RawClip):
    """A `RawClip` that is cut from a user's recording.

    Args:
        reader: the video, whose timestamps are stored with the clip; None for a folder of frames.
    """

    reader: VideoReader | None = None


def find_clips(
    root: Path,
    strip: bool = False,
    skipped: list[Path] | None = None,
    left_out: LeftOut | None = None,
) -> list[Clip]:
    """Return the clips at `root` in natural order.

    A file is one clip. Within a folder, every folder that holds images (including the root) and
    every video is a clip. Hidden files and folders are ignored, and so are the library's own
    results, unless there is nothing else.

    Args:
        root: a file or a folder.
        strip: every image is a clip, with its frames side by side.
        skipped: if given, files with other suffixes are examined too: those that begin like a
            video are clips, and the rest are appended to this list.
        left_out: if given, it takes the errors of a folder's empty or unreadable videos.

    Raises:
        FileNotFoundError: no image or video was found.
    """
    if root.is_file():
        is_other = not strip and not is_image(root) and not is_still_image(check_readable(root))
        return [Clip(root.stem, [root], strip, force_video=is_other)]
    left_out = left_out or LeftOut()
    walk = partial(_walk, root, strip, skipped is not None, left_out)
    clips, others = walk(takes_results=False)
    if not clips and any(map(is_own_result, others)):
        clips, others = walk(takes_results=True)
    if skipped is not None:
        skipped += others
    if not clips:
        for name, error in left_out.errors.items():
            if Path(name).is_relative_to(root):
                raise error
        detail = f" {describe_skipped(others)[0]}" if others else ""
        raise FileNotFoundError(
            f"no image or video in folder '{root}' or below. Set root= to a "
            f"folder of images, a folder of clips, or a video file.{detail}"
        )
    return sorted(clips, key=lambda clip: natural_sort_key(clip.name))


def _walk(
    root: Path, strip: bool, examine_content: bool, left_out: LeftOut, *, takes_results: bool
) -> tuple[list[Clip], list[Path]]:
    """Return the clips in and below a folder, and the files and folders that are passed over."""
    clips, others = [], []
    for folder, subfolders, files in os.walk(root, followlinks=True):
        results = [] if takes_results else _list_results(Path(folder), subfolders, files)
        others += [Path(folder, name) for name in results]
        wanted = {name for name in (*subfolders, *files) if name[0] != "."}.difference(results)
        subfolders[:] = [name for name in subfolders if name in wanted]
        images = []
        for path in (Path(folder, file) for file in sorted(files) if file in wanted):
            is_image_file = is_image(path)
            if is_image_file and not strip:
                images.append(path)
            elif is_image_file or (not strip and _is_recording(path, examine_content)):
                name = path.relative_to(root).with_suffix("").as_posix()
                with left_out.trying(path, announce=False):
                    clips.append(Clip(name, [path], strip, force_video=not strip))
            else:
                others.append(path)
        if images:
            name = Path(folder).relative_to(root).as_posix()
            images.sort(key=natural_sort_key)
            clips.append(Clip(root.resolve().name if name == "." else name, images))
    return clips, others


def _list_results(folder: Path, subfolders: Sequence[str], files: Sequence[str]) -> list[str]:
    names = [*subfolders, *filter(may_be_own_file, files)]
    return [name for name in names if name[0] != "." and is_own_result(folder / name)]


def _is_recording(path: Path, examine_content: bool) -> bool:
    if is_video(path):
        return True
    if not examine_content or path.suffix.lower() in NOT_RECORDING_SUFFIXES or not path.is_file():
        return False
    with contextlib.suppress(OSError):
        return has_video_signature(path)
    return False


def make_names_unique(clips: Sequence[Clip]) -> None:
    """Distinguish clips of the same name by their parent folders or, within one, by their suffix.

    Raises:
        ConfigError: a clip is given twice.
    """
    paths = [clip.source.absolute() for clip in clips]
    stems = Counter(path.with_suffix("") if path.name else path for path in set(paths))
    all_parts = []
    for clip, path in zip(clips, paths):
        stem = path.with_suffix("") if path.name else path
        if stems[stem] > 1 and clip.one_file:
            clip.name += path.suffix
        all_parts.append((path if stems[stem] > 1 else stem).parts)
    depth = 1
    while repeated := {name for name, n in Counter(clip.name for clip in clips).items() if n > 1}:
        depth += 1
        for clip, parts in zip(clips, all_parts):
            if clip.name in repeated:
                if depth > len(parts):
                    raise ConfigError(f"'{clip.paths[0]}' is given twice.")
                clip.name = "/".join(parts[-depth:])


def clips_from_table(root: Path, table: str, columns: tuple[str, ...]) -> list[Clip]:
    """Group the images in the column `file` of a CSV into clips named by the other `columns`.

    Raises:
        ValueError: the table lacks a column.
    """
    groups = defaultdict(list)
    header, *rows = read_rows(table)
    if missing := {"file", *columns} - set(header):
        raise ValueError(f"'{table}' has no column {', '.join(sorted(missing))}.")
    indices = [header.index(column) for column in columns]
    for row in rows:
        groups["/".join(row[i] for i in indices)].append(
            root / native_name(row[header.index("file")])
        )
    names = sorted(groups, key=natural_sort_key)
    return [Clip(name, sorted(groups[name], key=natural_sort_key)) for name in names]
