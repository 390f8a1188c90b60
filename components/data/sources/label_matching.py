"""Find the frame that each row of a file of annotations labels, by its name or its recording."""

from __future__ import annotations

import filecmp
import glob
import os
import re
import warnings
from collections import Counter, defaultdict
from collections.abc import Sequence
from pathlib import Path

from components.data.formats.annotations import Annotations
from components.data.formats.instances import (
    InstanceAnnotations,
    Source,
    match_paths,
    original_names,
    path_parts,
)
from components.data.media.files import IMAGE_SUFFIXES, VIDEO_SUFFIXES, is_video
from components.data.media.frame_iterators import iter_video_frames
from registry.config.options import format_option

SUFFIXES = "|".join(map(re.escape, IMAGE_SUFFIXES + VIDEO_SUFFIXES))


def strip_suffixes(path: str) -> str:
    """Drop the suffixes of images and videos: 'a/b.mp4/000012' is 'a/b/000012'."""
    return re.sub(rf"({SUFFIXES})(?=/|$)", "", path.replace("\\", "/"), flags=re.IGNORECASE)


def match_instance_rows(
    labels: Annotations,
    annotations: str,
    paths: Sequence[Path],
    roots: Sequence[Path],
    place: str,
    *,
    everything: bool,
) -> dict[int, list[int]]:
    """Like `match_frames`, and warn of what the file contains that was not read."""
    for note in labels.notes if isinstance(labels, InstanceAnnotations) else ():
        warnings.warn(f"{place}: {note}", stacklevel=4)
    return match_frames(labels, annotations, paths, roots, place, warn_unmatched=everything)


def match_annotation_rows(
    labels: Annotations,
    annotations: str,
    paths: Sequence[Path],
    roots: Sequence[Path],
    place: str,
    *,
    everything: bool,
) -> dict[int, int]:
    """Return the one annotation row of each annotated frame; arguments as in `match_frames`.

    Raises:
        ValueError: no row has a frame, a match is ambiguous, or a frame has several instances.
    """
    matches = match_instance_rows(labels, annotations, paths, roots, place, everything=everything)
    for frame, rows in matches.items():
        if len(rows) > 1:
            raise ValueError(
                f"{place}: '{annotations}' has {len(rows)} individuals in '{paths[frame]}', and a "
                "sample has one. Crop each animal with `keypoint-zoo prepare video VIDEO --set "
                f"{format_option('annotations', annotations)}`."
            )
    return {frame: rows[0] for frame, rows in matches.items()}


def match_frames(
    labels: Annotations,
    annotations: str,
    paths: Sequence[Path],
    roots: Sequence[Path],
    context: str,
    *,
    warn_unmatched: bool,
) -> dict[int, list[int]]:
    """Return the annotation rows of each annotated frame, by index into `paths`.

    Labels that record their videos are matched video by video. Otherwise the path of the frame must
    end in the name of the row, or the reverse; failing that, `original_names` are tried.

    Args:
        labels: the content of the file ``annotations``.
        annotations: its name, for messages.
        paths: one per frame, as returned by `Clip.path`.
        roots: folders or files that contain the paths.
        context: prefix of the messages.
        warn_unmatched: warn about rows without a frame.

    Raises:
        ValueError: no row has a frame, or a match is ambiguous.
    """
    folders = [root if root.is_dir() else root.parent for root in roots]
    location = ", ".join(f"'{folder}'" for folder in dict.fromkeys(folders))
    relative = [
        "/"
        + strip_suffixes(path.relative_to(next(f for f in folders if f in path.parents)).as_posix())
        for path in paths
    ]
    files = ["/" + strip_suffixes(file) for file in labels.files]
    instances = labels.instances if isinstance(labels, InstanceAnnotations) else ()
    matches, by_track = None, False
    if isinstance(labels, InstanceAnnotations):
        try:
            matches = _match_sources(labels, paths, roots, Path(annotations).parent)
        except ValueError as error:
            raise ValueError(f"{context}: in '{annotations}', {error}.") from error
    if matches is None:
        matches = _match_names(files, paths, relative)
        if isinstance(labels, InstanceAnnotations) and not any(s.path for s in labels.sources):
            frames = [
                "/" + strip_suffixes(instance.frame) for instance in instances
            ]  # without the tracks
            matches = matches or _match_names(frames, paths, relative)
        prefixes = [file.rpartition("/")[0] for file in labels.files]
        if not matches and tuple(prefixes) == labels.individuals:  # tracks of a SLEAP table
            frames = ["/" + file.rpartition("/")[2] for file in files]
            matches, by_track = _match_names(frames, paths, relative), True
        for names in () if matches or instances else original_names(labels.files):
            guessed = ["/" + strip_suffixes(name) for name in names]
            if guessed != files and (matches := _match_names(guessed, paths, relative)):
                break
        if matches and isinstance(labels, InstanceAnnotations):
            frame, row = matches[0]
            stored = labels.sources[instances[row].source].path
            parts = path_parts(strip_suffixes(paths[frame].absolute().as_posix()))
            if stored and not set(path_parts(strip_suffixes(stored))[-1:]) <= set(parts):
                warnings.warn(
                    f"{context}: '{annotations}' was made for '{stored}', and is applied to "
                    f"'{paths[frame].parent}'. Check that these are the same frames.",
                    stacklevel=6,
                )
    if not matches:
        advice = "The names of the images or videos must agree."
        if isinstance(labels, InstanceAnnotations):
            source = labels.sources[instances[0].source]
            if source.path and not source.is_folder:
                advice = (
                    f"It labels '{source.path}': pass that video, or give yours that name if it "
                    "was renamed."
                )
        raise ValueError(
            f"{context}: '{annotations}' names no frame of {location}: it has "
            f"'{files[0][1:]}', the dataset '{relative[0][1:]}'. {advice}"
        )
    unmatched = sorted(set(range(len(files))) - {row for _, row in matches})
    if unmatched and warn_unmatched:
        warnings.warn(
            f"{context}: {len(unmatched)} of the {len(files)} rows of "
            f"'{annotations}' name no frame of {location}, such as '{files[unmatched[0]][1:]}'.",
            stacklevel=6,
        )
    # Instances of one labelled frame share it; repeated rows, and rows of two frames, must not.
    identities: Sequence[object] = instances or labels.individuals or [""] * len(files)
    copies = Counter(zip(files, identities))

    def origin(row: int) -> object:
        if copies[files[row], identities[row]] > 1:
            return row
        if instances:
            return instances[row][:2]
        return labels.files[row].rpartition("/")[2] if by_track else labels.files[row]

    keys = {(frame, origin(row)) for frame, row in matches}
    for listed, positions in ((relative, [f for f, _ in keys]), (files, [r for _, r in matches])):
        index, count = Counter(positions).most_common(1)[0]
        if count > 1:
            raise ValueError(
                f"{context}: '{listed[index][1:]}' matches {count} times between "
                f"'{annotations}' and {location}. Keep one row per frame, with "
                "its folder if names repeat."
            )
    rows = defaultdict(list)
    for frame, row in matches:
        rows[frame].append(row)
    return dict(rows)


def _match_sources(
    labels: InstanceAnnotations, paths: Sequence[Path], roots: Sequence[Path], base: Path
) -> list[tuple[int, int]] | None:
    """Return (frame, row) pairs; None if no recording has the name of a source.

    Raises:
        ValueError: a source could be one of several recordings, or is not the one of its name.
    """
    recordings: dict[Path, dict[str, int]] = defaultdict(dict)
    for frame, path in enumerate(paths):
        recordings[path.parent].setdefault(strip_suffixes(path.name), frame)
        recordings[path.parent][path.name] = frame  # decides between a.png and a.jpg
    stored = [s.path if s.is_folder else os.path.splitext(s.path)[0] for s in labels.sources]
    recordings = _join_parts(recordings) | recordings
    candidates = list(recordings)
    if all(source.is_folder for source in labels.sources):  # a video may have its folder's name
        names = {strip_suffixes(instance.frame) for instance in labels.instances}
        candidates = [folder for folder in candidates if not names.isdisjoint(recordings[folder])]
    by_path = _pair_recordings(list(dict.fromkeys(stored)), candidates, [base, *roots])
    if not by_path:
        return None
    repeated = {path.parent for path, count in Counter(paths).items() if count > 1}
    frames = {}
    for index in {instance.source for instance in labels.instances}:
        source = labels.sources[index]
        if (folder := by_path.get(stored[index])) is None:
            continue
        if not source.is_folder and (videos := _find_videos(folder, roots)):
            if folder in repeated:
                choices = " or ".join(f"'{video}'" for video in videos)
                raise ValueError(f"'{source.path}' could be {choices}. Pass only one of them")
            siblings = {s.path for s, stem in zip(labels.sources, stored) if stem == stored[index]}
            if len(siblings) > 1 and Path(source.path).suffix.lower() != videos[0].suffix.lower():
                continue
            _check_video(source, videos[0], base)
        frames[index] = recordings[folder]
    matches = []
    for row, instance in enumerate(labels.instances):
        by_name = frames.get(instance.source, {})
        match = by_name.get(instance.frame, by_name.get(strip_suffixes(instance.frame)))
        if match is not None:
            matches.append((match, row))
    return matches


def _join_parts(recordings: dict[Path, dict[str, int]]) -> dict[Path, dict[str, int]]:
    """Return the recordings that `prepare video` cut into the clips ``name/1``, ``name/2`` ...

    Clips that share frames show several subjects, and are not joined.
    """
    parts = defaultdict(list)
    for folder, frames in recordings.items():
        if folder.name.isdecimal():
            parts[folder.parent].append(frames)
    joined = {}
    for parent, clips in parts.items():
        frames = {name: frame for clip in clips for name, frame in clip.items()}
        if len(clips) > 1 and len(frames) == sum(map(len, clips)):
            joined[parent] = frames
    return joined


def _pair_recordings(
    stored: Sequence[str], recordings: Sequence[Path], bases: Sequence[Path]
) -> dict[str, Path]:
    """Return the recording of each stored path; one that leads to it from a base comes first."""
    local = {os.path.abspath(recording): recording for recording in recordings}
    paths = []
    for path in stored:
        resolved = (os.path.abspath(base / path) for base in bases if path)
        paths.append(next((candidate for candidate in resolved if candidate in local), path))
    try:
        pairs = match_paths(paths, list(local), ignore_suffix=False)
    except ValueError as error:
        raise ValueError(f"{error}. Keep the folders that distinguish them") from error
    targets = list(local.values())
    return {stored[source]: targets[recording] for source, recording in pairs.items()}


def _find_videos(stem: Path, roots: Sequence[Path]) -> list[Path]:
    """Return the videos whose frames `Clip.path` puts below `stem`."""
    given = [root for root in roots if root.is_file() and root.with_suffix("") == stem]
    candidates = given or sorted(stem.parent.glob(f"{glob.escape(stem.name)}.*"))
    return [file for file in candidates if file.stem == stem.name and is_video(file)]


def _check_video(source: Source, video: Path, base: Path) -> None:
    """Raise ValueError if `video` has the name of `source`, but is evidently another recording."""
    original = base / source.path
    # a copy in another format cannot be compared
    is_comparable = original.suffix == video.suffix and os.path.isfile(original)
    if is_comparable and not (original.samefile(video) or filecmp.cmp(original, video)):
        raise ValueError(
            f"the labels are those of '{original}', and '{video}' is another file of that name. "
            "Pass the labelled video, or move it away if yours replaces it"
        )
    if source.size:
        frame = next(iter_video_frames(video, [0]))
        if not isinstance(frame, Exception) and (size := frame.shape[1::-1]) != source.size:
            raise ValueError(
                f"'{source.path}' was labelled at {source.size} pixels, but '{video}' has frames "
                f"of {size}. Pass the original"
            )


def _match_names(
    files: Sequence[str], paths: Sequence[Path], relative: Sequence[str]
) -> list[tuple[int, int]]:
    """Return (frame, row) pairs in which one path ends in the other."""
    absolute = ["/" + strip_suffixes(path.absolute().as_posix()) for path in paths]
    by_name = defaultdict(list)
    for frame, path in enumerate(paths):
        by_name[strip_suffixes(path.name)].append(frame)
    pairs = [(f, row) for row, file in enumerate(files) for f in by_name[file.rpartition("/")[2]]]
    return [(f, row) for f, row in pairs if absolute[f].endswith(files[row])] or [
        (f, row) for f, row in pairs if files[row].endswith(relative[f])
    ]
