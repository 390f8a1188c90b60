"""A project of DeepLabCut: its videos for training, and its labelled frames for evaluation."""

from collections.abc import Iterator
from dataclasses import replace
from pathlib import Path
from typing import Any

from components.data.formats.deeplabcut import (
    ProjectConfig,
    find_tables,
    read_config,
    read_deeplabcut,
)
from components.data.formats.detect_format import hide_stand_ins
from components.data.media.files import VIDEO_SUFFIXES, is_video, natural_sort_key
from components.data.media.resize import DEFAULT_CROP_SCALE
from components.data.sources.moved_files import locate_files
from registry.conditions import only_with
from registry.errors import ConfigError
from registry.raw import About, RawClip
from registry.roles import DETECTORS, READERS
from registry.subjects import MOTION_FINDER
from zoo.tracking.parts.readers.video import Video


@READERS.register_module("readers/deeplabcut")
@only_with("autocrop=True", lambda a: a.autocrop, "crop_scale")
class DeepLabCut:
    """Cropped to the subject, as by `prepare video`; splits "train" (videos) and "labelled".

    Args:
        raw: folder of the project, or its config.yaml, which gives the videos, body parts, skeleton
            and scorer. Without that file, the tables and the folder ``videos`` are used.
        autocrop: crop to the subject, with a square that follows it.
        crop_scale: side of the square, as a multiple of the subject's length.
        videos: a folder to search for videos that are not where config.yaml says.

    Attributes:
        notes: warnings about each recording, once `clips` has reached it.

    Raises:
        FileNotFoundError: there is no such table.
        ConfigError: a table has none of the project's body parts.
        ValueError: a file is damaged, or no frame is labelled.
    """

    about = About(
        title="DeepLabCut project",
        origin="your own; github.com/DeepLabCut/DeepLabCut",
        licence="yours",
        layout="labeled-data/<video>/CollectedData_<name>.csv or .h5 with the frames beside it, "
        "and videos",
    )
    flip_pairs = ()
    own_recordings = True

    def __init__(
        self,
        *,
        raw: str,
        autocrop: bool = True,
        crop_scale: float = DEFAULT_CROP_SCALE,
        videos: str | None = None,
    ) -> None:
        project, config_file = Path(raw), Path(raw, "config.yaml")
        if project.is_file():
            project, config_file = project.parent, project
        config = read_config(config_file) if config_file.is_file() else ProjectConfig()
        files, self._notes = find_tables(project, config.scorer)
        if not files:
            raise FileNotFoundError(
                f"readers/deeplabcut: no labeled-data/<video>/CollectedData_<name>.csv in '{raw}'."
            )
        tables = {}
        for file in files:
            if (labels := hide_stand_ins(read_deeplabcut(file), file)).has_points.any():
                tables[file] = labels
            else:
                self._notes.append(f"'{file.parent}' has no labels yet, and is left out.")
        if not tables:
            raise ValueError(
                f"readers/deeplabcut: no frame of '{raw}' is labelled. Label some, or use "
                "`keypoint-zoo prepare video`."
            )
        names = config.bodyparts or tuple(
            dict.fromkeys(n for t in tables.values() for n in t.names)
        )
        edges = [(a, b) for a, b in config.skeleton if a in names and b in names]
        if len(edges) < len(config.skeleton):
            self._notes.append(f"'{config_file}': edges to unknown body parts are left out.")
        self.keypoint_names = names
        self.edges = tuple((names.index(a), names.index(b)) for a, b in edges)
        options: dict[str, Any] = {"autocrop": autocrop, "crop_scale": crop_scale}
        # labelled frames lie far apart, so only this finder crops them as it crops their videos
        options["finder"] = DETECTORS.get(MOTION_FINDER)() if autocrop else None
        stems = {Path(video).stem for video in config.videos}
        self.labelled = []
        for file, labels in tables.items():
            unknown = [name for name in labels.names if name not in names]
            if len(unknown) == len(labels.names):
                raise ConfigError(
                    f"'{file}' has none of the body parts of '{config_file}'. Correct either."
                )
            if unknown:
                self._notes.append(f"'{file}': not in config.yaml, left out: {', '.join(unknown)}.")
            if stems and file.parent.name not in stems:
                self._notes.append(
                    f"'{file.parent}' is used, although config.yaml does not list it."
                )
            self.labelled.append(Video(raw=str(file.parent), split="labelled", **options))
            self.labelled[-1].annotate(labels.select_keypoints(names), str(file))
        paths = self._find_videos(project, config, Path(videos) if videos else None)
        self.videos = [Video(raw=tuple(map(str, paths)), **options)] if paths else []

    def _find_videos(self, project: Path, config: ProjectConfig, search: Path | None) -> list[Path]:
        """Return the videos of config.yaml or, if it lists none, those of the folder."""
        if search is not None and not search.is_dir():
            raise FileNotFoundError(f"readers/deeplabcut: no folder '{search}'. Check videos=.")
        folder = search or project / "videos"
        folder_videos = sorted(filter(is_video, folder.glob("*")), key=natural_sort_key)
        stored = config.videos or tuple(path.absolute().as_posix() for path in folder_videos)
        located = locate_files(stored, project, search, VIDEO_SUFFIXES, "readers/deeplabcut")
        self._notes += [
            f"no video '{path}', so it is left out. Say where it is with --set videos=FOLDER."
            for index, path in enumerate(stored)
            if index not in located
        ]
        used = {path.resolve(): path for _, path in sorted(located.items())}
        if unlisted := [p.name for p in folder_videos if p.is_file() and p.resolve() not in used]:
            self._notes.append(f"'{folder}': not in config.yaml, left out: {', '.join(unlisted)}.")
        return sorted(used.values(), key=natural_sort_key)

    @property
    def notes(self) -> list[str]:
        """Warnings about the project and each recording."""
        recordings = (*self.labelled, *self.videos)
        return list(dict.fromkeys([*self._notes, *(n for v in recordings for n in v.notes)]))

    def clips(self) -> Iterator[RawClip]:
        """Yield ``labelled/<video>`` ..., then ``<video>`` ..."""
        for video in self.labelled:
            for clip in video.clips():
                yield replace(clip, name=f"labelled/{clip.name}")
        for video in self.videos:
            yield from video.clips()
