"""Find clips on disk in any supported layout."""

import contextlib
import os
from collections import Counter, defaultdict
from collections.abc import Callable, Sequence
from dataclasses import dataclass
from functools import partial
from pathlib import Path

from components.data.formats.spreadsheet import column_roles, open_table, title_key
from components.data.formats.text import native_name
from components.data.media.files import (
    has_video_signature,
    is_image,
    is_single_image,
    is_video,
    natural_sort_key,
)
from components.data.media.own_results import is_own_result, may_be_own_file
from components.data.media.recording import Recording
from components.data.media.skipped_files import describe_skipped
from components.data.media.video import VideoReader
from components.data.sources.label_matching import RecordingFrames
from registry.errors import ConfigError
from registry.findings import Finding, warn
from registry.io.folders import LeftOut
from registry.raw import RawClip

# audio, photographs, cameras' previews and incomplete copies, which use the containers of videos
NOT_RECORDING_SUFFIXES = (
    *(".m4a", ".mka", ".wma", ".heic", ".heif", ".avif", ".cr3"),
    *(".lrv", ".lrf", ".part", ".crdownload", ".bak"),
)


def frame_path(recording: Recording, t: int) -> Path:
    """Return a path that identifies frame `t`: its image file, or `file/000012` in one file."""
    return recording.images[t] if recording.images else recording.path.with_suffix("") / f"{t:06d}"


def name_frames(recording: Recording, numbers: Sequence[int]) -> list[str]:
    """Return what a prepared set calls some frames: the files of a folder, or else six digits."""
    is_folder = recording.is_images and recording.is_on_disk and not recording.is_single_image
    return [recording.images[t].name if is_folder else f"{t:06d}" for t in numbers]


def describe_frames(
    recording: Recording, roots: Sequence[Path], length: int | None = None
) -> RecordingFrames:
    """Return what `match_frames` needs, given where clips were looked for and its length."""
    path, file = frame_path(recording, 0).parent, recording.path
    folders = (root if root.is_dir() else root.parent for root in roots)
    root = next((folder for folder in folders if path.is_relative_to(folder)), path)
    name = "/".join(path.relative_to(root).parts)
    if recording.images:
        return RecordingFrames(path, name, [image.name for image in recording.images])
    frames = None if length is None else [f"{t:06d}" for t in range(length)]
    video = None if recording.reader is None else file
    return RecordingFrames(file if is_video(file) else path, name, frames, video)


@dataclass(frozen=True, eq=False)
class RecordedClip(RawClip):
    """A `RawClip` that is cut from a user's recording.

    Args:
        reader: the video, whose timestamps are stored with the clip; None for a folder of frames.
    """

    reader: VideoReader | None = None


def find_clips(
    root: Path, skipped: list[Path] | None = None, left_out: LeftOut | None = None
) -> list[Recording]:
    """Return the clips at `root` in natural order.

    A file is one clip. Within a folder, every folder that holds images (including the root) and
    every video is a clip. Hidden files and folders are ignored, and so are the library's own
    results, unless there is nothing else.

    Args:
        root: a file or a folder.
        skipped: if given, files with other suffixes are examined too: those that begin like a
            video are clips, and the rest are appended to this list.
        left_out: if given, it takes the errors of a folder's empty or unreadable videos.

    Raises:
        FileNotFoundError: no image or video was found.
    """
    if root.is_file():
        is_one_image = is_single_image(root)
        return [Recording(root.parent, [root], name=root.stem) if is_one_image else Recording(root)]
    left_out = left_out or LeftOut()
    walk = partial(_walk, root, skipped is not None, left_out)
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
    root: Path, examine_content: bool, left_out: LeftOut, *, takes_results: bool
) -> tuple[list[Recording], list[Path]]:
    """Return the clips in and below a folder, and the files and folders that are passed over."""
    clips: list[Recording] = []
    others = []
    for folder, subfolders, files in os.walk(root, followlinks=True):
        names = [] if takes_results else [*subfolders, *filter(may_be_own_file, files)]
        results = [name for name in names if name[0] != "." and is_own_result(Path(folder, name))]
        others += [Path(folder, name) for name in results]
        wanted = {name for name in (*subfolders, *files) if name[0] != "."}.difference(results)
        subfolders[:] = [name for name in subfolders if name in wanted]
        images = []
        for path in (Path(folder, file) for file in sorted(files) if file in wanted):
            if is_image(path):
                images.append(path)
            elif _is_recording(path, examine_content):
                name = path.relative_to(root).with_suffix("").as_posix()
                with left_out.trying(path, announce=False):
                    clips.append(Recording(path, [], name=name))
            else:
                others.append(path)
        if images:
            name = Path(folder).relative_to(root).as_posix()
            images.sort(key=natural_sort_key)
            name = root.resolve().name if name == "." else name
            clips.append(Recording(Path(folder), images, name=name))
    return clips, others


def _is_recording(path: Path, examine_content: bool) -> bool:
    if is_video(path):
        return True
    if examine_content and path.suffix.lower() not in NOT_RECORDING_SUFFIXES and path.is_file():
        with contextlib.suppress(OSError):
            return has_video_signature(path)
    return False


def make_names_unique(clips: Sequence[Recording]) -> None:
    """Distinguish clips of the same name by their parent folders or, within one, by their suffix.

    Raises:
        ConfigError: a clip is given twice.
    """
    paths = [clip.path.absolute() for clip in clips]
    stems = Counter(path.with_suffix("") if path.name else path for path in set(paths))
    all_parts = []
    for clip, path in zip(clips, paths):
        stem = path.with_suffix("") if path.name else path
        if stems[stem] > 1 and not clip.images:
            clip.name += path.suffix
        all_parts.append((path if stems[stem] > 1 else stem).parts)
    depth = 1
    while repeated := {name for name, n in Counter(clip.name for clip in clips).items() if n > 1}:
        depth += 1
        for clip, parts in zip(clips, all_parts):
            if clip.name in repeated:
                if depth > len(parts):
                    raise ConfigError(f"'{clip.files[0]}' is given twice.")
                clip.name = "/".join(parts[-depth:])


def clips_from_table(root: Path, table: str, columns: tuple[str, ...]) -> list[Recording]:
    """Group the images in the column `file` of a CSV into clips named by the other `columns`.

    Raises:
        ValueError: the table lacks a column.
    """
    opened = open_table(table)
    roles, keys = column_roles(opened.header[0][1]), [*map(title_key, ("file", *columns))]
    if missing := set(keys) - roles.keys():
        raise ValueError(f"'{table}' has no column {', '.join(sorted(missing))}.")
    texts, _ = opened.read([roles[key] for key in keys], [])
    groups = defaultdict(list)
    for file, *parts in zip(*([each.values[k] for k in each.ids.tolist()] for each in texts)):
        groups["/".join(parts)].append(root / native_name(file))
    clips = []
    for name in sorted(groups, key=natural_sort_key):
        first, *others = sorted(groups[name], key=natural_sort_key)
        place = (first, []) if is_video(first) else (first.parent, [first, *others])
        clips.append(Recording(*place, name=name))
    return clips


def warn_of_unmatched(
    include: Sequence[str],
    exclude: Sequence[str],
    has_match: Callable[[str], bool],
    root: object,
    names: Sequence[str],
) -> None:
    """Warn of each pattern that matches no clip of ``root``; ``names`` are those of some clips."""
    for argument, patterns in (("include", include), ("exclude", exclude)):
        for pattern in patterns:
            if not has_match(pattern):
                message = (
                    "the pattern {pattern!r} of {argument} matches no clip of '{root}', so it "
                    "{argument}s nothing. Its clips have names like {names}."
                )
                finding = Finding(
                    "unmatched_pattern",
                    message,
                    pattern=pattern,
                    argument=argument,
                    root=root,
                    names=", ".join(names[:5]),
                )
                warn(finding, stacklevel=2)
