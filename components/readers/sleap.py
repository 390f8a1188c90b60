"""SLEAP: each animal of a project or analysis file, cropped around its own keypoints."""

import os
from collections import Counter, defaultdict
from collections.abc import Iterator, Sequence
from dataclasses import replace
from functools import partial
from pathlib import Path
from typing import Any

import numpy as np

from components.data.formats.detect_format import read_labels
from components.data.formats.labels import Labels, Source
from components.data.formats.sleap import read_frames
from components.data.media.files import VIDEO_SUFFIXES, is_video, natural_sort_key
from components.data.media.frame_iterators import iter_images, iter_video_frames
from components.data.sources.instance_crops import instance_boxes
from components.data.sources.label_corrections import correct_labels
from components.data.sources.label_matching import check_labelled_size
from components.data.sources.moved_files import locate_files, path_parts
from registry.raw import About, RawClip
from registry.roles import READERS

STACK_SUFFIXES = (".slp", ".h5", ".hdf5", ".tif", ".tiff", ".seq")  # decoded by sleap-io


@READERS.register_module("readers/sleap")
class SLEAP:
    """One clip per video and track, in square crops that follow the points.

    Args:
        raw: the project (.slp), package (.pkg.slp) or analysis file (.h5).
        videos: the video, or a folder to search for the videos. If None, they are looked for at the
            paths stored in `raw`, or near `raw`.
        scale: side of the square crop, as a multiple of the longer side of the points' bounding
            box.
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
        labels = read_labels(raw, predictions)
        self.scale = scale
        if videos and not Path(videos).exists():
            raise FileNotFoundError(f"readers/sleap: there is no '{videos}'. Check videos=.")
        search = Path(videos) if videos else None
        self._tracks = labels.row_individuals
        if len(labels.individuals) == 1 and Path(raw).suffix.lower() != ".slp":
            self._tracks = ("",) * len(labels)
        if labels.format != "sleap":
            labels = _add_sources(labels, search or Path(raw).parent)
        self.labels, self.notes = correct_labels(labels, raw)
        self.keypoint_names = labels.names
        self.edges = labels.edges
        self._files = self._locate(Path(raw), search)

    def _locate(self, raw: Path, search: Path | None) -> dict[int, Path]:
        """Return the file or image folder of each labelled source."""
        sources = self.labels.sources
        rows = zip(self.labels.row_places[::-1], self.labels.files[::-1])
        first_frames = {source: name.rpartition("/")[2] for (source, _), name in rows}
        stored = {
            index: s.container or (f"{s.path}/{first_frames[index]}" if s.is_folder else s.path)
            for index, s in enumerate(sources)
            if index in first_frames or not s.is_folder
        }
        distinct = list(dict.fromkeys(stored.values()))
        located = locate_files(distinct, raw.parent, search, VIDEO_SUFFIXES, "readers/sleap")
        files = {}
        for index in sorted(first_frames):
            source = sources[index]
            name = stored[index]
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
            if file.suffix.lower() not in STACK_SUFFIXES:
                check_labelled_size(source, file, "Point to the original with --set videos=PATH.")
            files[index] = file.parent if source.is_folder and not source.container else file
        return files

    def clips(self) -> Iterator[RawClip]:
        """Yield ``<video>/<track>`` ..."""
        labels = self.labels
        groups = defaultdict(list)
        videos = _source_names(labels.sources)
        counts = Counter[tuple[str, str]]()
        frame_names = [name.rpartition("/")[2] for name in labels.files]
        for row, ((index, _), frame) in enumerate(zip(labels.row_places, labels.files)):
            counts[frame, self._tracks[row]] += 1  # several instances without a track are numbered
            count = counts[frame, self._tracks[row]]
            prefix = frame.rpartition("/")[0]
            is_path = labels.format == "sleap" or Path(prefix).suffix.lower() in VIDEO_SUFFIXES
            video = videos[index] if prefix and is_path else prefix
            if labels.has_points[row]:
                parts = video, self._tracks[row], str(count) * (count > 1)
                groups[index, "/".join(filter(None, parts))].append(row)
        for (index, name), rows in groups.items():
            source = labels.sources[index]
            file = self._files[index]
            rows.sort(key=lambda row: natural_sort_key(frame_names[row]))
            frames = [frame_names[row] for row in rows]
            xy = labels.xy[rows]
            images: Any
            if source.container:
                positions = [labels.row_places[row][1] for row in rows]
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


def _add_sources(labels: Labels, videos: Path) -> Labels:
    """Attach video sources to labels, by the video name that begins each frame's name."""
    by_stem = {video.stem: video.name for video in _list_videos(videos)}
    sources: dict[Source, int] = {}
    places = []
    for name in labels.frames:
        prefix, _, frame = name.rpartition("/")
        if not frame.isdecimal():
            raise ValueError(f"readers/sleap: '{name}' is no frame of a video. Pass a SLEAP file.")
        is_path = Path(prefix).suffix.lower() in VIDEO_SUFFIXES
        source = Source(prefix if is_path else by_stem.get(name.partition("/")[0], ""))
        places.append((sources.setdefault(source, len(sources)), int(frame)))
    return replace(labels, sources=tuple(sources), places=np.array(places))


def _source_names(sources: Sequence[Source]) -> list[str]:
    """Return distinct names: the stems, with as many parent folders as are needed."""
    paths = [path_parts(s.path if s.is_folder else os.path.splitext(s.path)[0]) for s in sources]
    names = ["/".join(parts[-1:]) for parts in paths]
    for depth in range(2, max(map(len, paths)) + 1):
        counts = Counter(names)
        names = [
            "/".join(parts[-depth:]) if counts[name] > 1 and paths.count(parts) == 1 else name
            for name, parts in zip(names, paths)
        ]
    counts = Counter(names)
    return [f"{name}_{index}" if counts[name] > 1 else name for index, name in enumerate(names)]
