"""SLEAP: each animal of a project or analysis file, cropped around its own keypoints."""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Iterator
from dataclasses import replace
from functools import partial
from pathlib import Path
from typing import Any

import numpy as np

from components.data.formats.annotations import MISSING, Annotations
from components.data.formats.detect_format import read_annotations
from components.data.formats.instances import (
    Instance,
    InstanceAnnotations,
    Source,
    locate_files,
    with_instances,
)
from components.data.formats.sleap import read_frames, source_names
from components.data.media.files import VIDEO_SUFFIXES, is_video, natural_sort_key
from components.data.media.frame_iterators import iter_images, iter_video_frames
from components.data.sources.instance_crops import instance_boxes
from components.data.sources.label_corrections import correct_labels
from registry.raw import About, RawClip
from registry.roles import READERS

STACK_SUFFIXES = (".slp", ".h5", ".hdf5", ".tif", ".tiff", ".seq")  # decoded by sleap-io


@READERS.register_module("readers/sleap")
class SLEAP:
    """One clip per video and track, in squares that follow the points.

    Args:
        raw: the project (.slp), package (.pkg.slp) or analysis file (.h5).
        videos: the video, or a folder to search for the videos. If None, they are where the file
            says, or near it.
        scale: side of the squares, as a multiple of the longer side of the points' box.
        predictions: also use predicted instances; if None, only when the file has no labels.

    Attributes:
        notes: what was left out, and which videos were found at a different path.

    Raises:
        FileNotFoundError: the file or a video does not exist.
        ValueError: the file is not one of SLEAP, or a video is ambiguous or has another size.
    """

    about = About(
        title="SLEAP",
        origin="your own; sleap.ai",
        licence="yours",
        layout="a project (.slp) or an analysis file (.h5), and its videos",
    )
    flip_pairs = ()

    def __init__(
        self,
        *,
        raw: str,
        videos: str | None = None,
        scale: float = 1.5,
        predictions: bool | None = None,
    ) -> None:
        labels, self.scale = read_annotations(raw, predictions), scale
        if videos and not Path(videos).exists():
            raise FileNotFoundError(f"readers/sleap: there is no '{videos}'. Check videos=.")
        search = Path(videos) if videos else None
        if not isinstance(labels, InstanceAnnotations):
            labels = _from_table(labels, search or Path(raw).parent)
        self.labels, corrections = correct_labels(labels, raw)
        self.keypoint_names, self.edges = labels.names, labels.edges
        self.notes = [*labels.notes, *corrections]
        self._files = self._locate(Path(raw), search)

    def _locate(self, raw: Path, search: Path | None) -> dict[int, Path]:
        """Return the file or image folder of each labelled source."""
        sources = self.labels.sources
        first_frames = {i.source: i.frame for i in reversed(self.labels.instances)}
        stored = {
            index: s.container or (f"{s.path}/{first_frames[index]}" if s.is_folder else s.path)
            for index, s in enumerate(sources)
            if index in first_frames or not s.is_folder
        }
        distinct = list(dict.fromkeys(stored.values()))
        try:
            located = locate_files(distinct, raw.parent, search, VIDEO_SUFFIXES)
        except ValueError as error:
            raise ValueError(
                f"readers/sleap: {error}. Point to the right folder with --set videos=PATH."
            ) from error
        files = {}
        for index in sorted(first_frames):
            source, name = sources[index], stored[index]
            file = located.get(distinct.index(name))
            if len(first_frames) == 1 and not source.container and not source.is_folder:
                if search is not None and search.is_file():
                    file = search.absolute()
                elif not name and len(candidates := _list_videos(search or raw.parent)) == 1:
                    file = candidates[0].absolute()
            if file is None:
                problem = f"'{name}', which '{raw}' labels, is not" if name else "no video is named"
                raise FileNotFoundError(
                    f"readers/sleap: {problem} in '{search or raw.parent}'. Say where it is with "
                    "--set videos=PATH (the video, or a folder)."
                )
            if file not in ((raw.parent / name).absolute(), Path(name).absolute()):
                self.notes.append(f"'{file}' is used for '{name or raw}'.")
            if source.size and file.suffix.lower() not in STACK_SUFFIXES:
                _check_size(file, source)
            files[index] = file.parent if source.is_folder and not source.container else file
        return files

    def clips(self) -> Iterator[RawClip]:
        """Yield ``<video>/<track>`` ..."""
        labels, groups = self.labels, defaultdict(list)
        for row, (row_name, instance) in enumerate(zip(labels.files, labels.instances)):
            if labels.visible[row].any():
                groups[instance.source, row_name.rpartition("/")[0]].append(row)
        for (index, name), rows in groups.items():
            source, file = labels.sources[index], self._files[index]
            rows.sort(key=lambda row: natural_sort_key(labels.instances[row].frame))
            frames = [labels.instances[row].frame for row in rows]
            xy = np.where(labels.visible[rows, :, None] > MISSING, labels.xy[rows], np.nan)
            images: Any
            if source.container:
                positions = [labels.instances[row].position for row in rows]
                images = partial(read_frames, file, source, positions)
            elif source.is_folder:
                images = partial(iter_images, [file / frame for frame in frames])
            elif file.suffix.lower() in STACK_SUFFIXES:
                images = partial(read_frames, file, source, list(map(int, frames)))
            else:
                images = partial(iter_video_frames, file, list(map(int, frames)))
            yield RawClip(
                name=name or file.stem,
                images=images,
                identity=name,
                file=str(file),
                frames=frames,
                boxes=instance_boxes(xy, self.scale),
                xy=xy,
            )


def _list_videos(path: Path) -> list[Path]:
    return [path] if path.is_file() else sorted(filter(is_video, path.iterdir()))


def _from_table(labels: Annotations, videos: Path) -> InstanceAnnotations:
    """Add sources to an exported table, whose rows begin with a video's name or with a track."""
    by_stem = {video.stem: video.name for video in _list_videos(videos)}
    sources: dict[Source, int] = {}
    instances, files = [], []
    tracks = labels.individuals if len(set(labels.individuals)) > 1 else [""] * len(labels.files)
    for file, track in zip(labels.files, tracks):
        prefix, _, frame = file.rpartition("/")
        if not frame.isdecimal():
            raise ValueError(f"readers/sleap: '{file}' is no frame of a video. Pass a SLEAP file.")
        is_path = Path(prefix).suffix.lower() in VIDEO_SUFFIXES
        source = Source(prefix if is_path else by_stem.get(file.partition("/")[0], ""))
        instances.append(Instance(sources.setdefault(source, len(sources)), frame, track))
        files.append((is_path, prefix, track if track != prefix else "", frame))
    names = source_names(list(sources))
    renamed = tuple(
        "/".join(filter(None, (names[instance.source] if is_path else prefix, *rest)))
        for instance, (is_path, prefix, *rest) in zip(instances, files)
    )
    return with_instances(replace(labels, files=renamed), sources, instances)


def _check_size(file: Path, source: Source) -> None:
    frame = next(iter_video_frames(file, [0]))
    # a frame that cannot be decoded is reported with its clip
    if not isinstance(frame, Exception) and (size := frame.shape[1::-1]) != source.size:
        raise ValueError(
            f"readers/sleap: '{file}' has frames of {size} pixels, but '{source.path}' was "
            f"labelled at {source.size}. Point to the original with --set videos=PATH."
        )
