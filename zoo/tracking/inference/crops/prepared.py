"""The clips of a prepared set, as the recordings that they were cut from."""

import contextlib
from collections.abc import Iterator, Sequence
from functools import cached_property
from pathlib import Path

import numpy as np

from components.data.formats.regions import Regions, parse_regions
from components.data.media.files import VIDEO_SUFFIXES, is_video, natural_sort_key
from components.data.media.frame import Frame
from components.data.media.frame_iterators import list_images
from components.data.media.images import image_size
from components.data.media.part import check_not_empty, limit
from components.data.media.recording import Recording
from components.data.media.resize import fit_affine
from components.data.sources.instance_crops import INSTANCE_CLIPS
from components.data.store.reader import STORE_FILE, FrameStore
from components.data.store.replaced import is_replaced
from registry.assignment import match
from registry.data.loader import evenly_spaced
from registry.findings import Finding
from registry.instances import PossibleIdSwitch
from registry.runtime.progress import track_progress, write_line
from registry.subjects import FILE_FINDER
from registry.type_aliases import Array


class PreparedRecording(Recording):
    """The clips of a prepared set that were cut from one recording.

    Clips that overlap in time are different individuals; one that starts after another has ended
    may continue it. Frames that no clip covers stay on the time axis, without points, and so do
    those in which the finder has lost the subject of a clip.

    A set that was prepared with regions has these, and each clip belongs to one of them.

    Attributes:
        needs_subject: whether a clip of whole frames, in which the finder has seen no subject,
            counts as lost. That is so for a model that has learned from crops.
    """

    is_prepared = True
    needs_subject = False

    def __init__(self, store: FrameStore, file: str, clips: Sequence[int]) -> None:
        super().__init__(Path(file), [])
        self.store = store
        self.clips = clips
        findings = list(map(store.finding, clips))
        self.doubts = list(dict.fromkeys(filter(None, (each.get("doubt") for each in findings))))
        self._num_left_out = max(each.get("unreadable", 0) for each in findings)
        if self.path.is_file() and is_video(self.path):
            self.reader = store.open_video(clips[0])
        self._times: Array | None = None
        self._positions: Array | None = None  # in the recording, of the frames of the time axis
        self._file_names: list[str] = []  # empty if frames are numbered, as those of a video
        self._rows: dict[int, Array] = {}  # by clip, the positions of its frames on the time axis
        self._length = 0  # of the time axis, once it is made
        self.doubtful: list[PossibleIdSwitch] = []
        self._lost: dict[tuple[int, range | None], Array] = {}  # by clip and part
        if stored := store.about.get("options", {}).get("regions"):
            self.regions = parse_regions(stored)

    def restrict(self, regions: Regions | None, part: range | None) -> None:
        """Limit it to a part; regions must be those that the set was prepared with."""
        if regions is not None and regions != self.regions:
            raise ValueError(
                f"'{self.store.root}' was not prepared with these regions. Give the recording "
                "itself, or prepare it again with --regions."
            )
        self.part = part
        if part is not None:
            check_not_empty(part, self._index(), self.path)
            self.clips = [clip for clip in self.clips if len(self._chosen(clip))]
            if not self.clips:
                raise ValueError(f"'{self.path}' has no crop in these --frames. Give others.")
            self._length = limit(part, self._length)[-1] + 1
            self.images = self.images[: self._length]
            self._file_names = self._file_names[: self._length]

    def predicted_frames(self, count: int) -> Array | None:
        """Return the frames of the part, also those that no clip covers."""
        return None if self.part is None else np.array(limit(self.part, self._length))

    def _chosen(self, clip: int) -> Array:
        """Return the indices of those frames of a clip that are in the part."""
        if self.part is None:
            return np.arange(self.store.lengths[clip])
        return np.flatnonzero([row in self.part for row in self._rows[clip].tolist()])

    @property
    def may_be_photographs(self) -> bool:
        """Whether the set was prepared from images, and not from a recording."""
        return self.store.about["reader"] == "images" and not self.is_from_video

    @property
    def files(self) -> Sequence[Path]:
        """The database of the set."""
        return [self.store.root / STORE_FILE]

    @property
    def num_unreadable(self) -> int:
        """How many frames could not be read when the recording was cropped."""
        return self._num_left_out

    @cached_property
    def is_replaced(self) -> bool:
        """Whether the recording has changed since its set was prepared; a line says so once."""
        if not is_replaced(self.store, self.clips[0]):
            return False
        message = (
            "'{name}' has changed since '{root}' was prepared. The points and masks are those of "
            "its earlier content, and are not drawn on it. Give the recording itself, or prepare "
            "it again with another --out."
        )
        write_line(Finding("replaced_recording", message, name=self.path, root=self.store.root))
        return True

    def iter_frames(self, clip: int = 0, start: int = 0) -> Iterator[Frame]:
        """Yield the crops, each with its place in the recording."""
        indices = self._chosen(clip)[start:].tolist()
        crops = zip(indices, self.store.iter_images(clip, indices))
        for t, image in track_progress(crops, len(indices), self.store.name(clip)):
            yield Frame(image, fit_affine((0, 0), crop=self.store.window(clip, t)))

    def find_lost_frames(self, clip: int) -> Array:
        """Return the frames of a pass that have no mask, if that says the subject was not seen.

        Rough masks miss a subject that rests, and the user may give masks for some frames only.
        """
        finding = self.store.finding(clip)
        if finding.get("no_subject") and self.needs_subject:
            return np.arange(len(self._chosen(clip)))
        is_sparse = finding.get("sparse_masks", finding.get("finder") == FILE_FINDER)
        if is_sparse or finding.get("rough_masks", True):
            return np.zeros(0, int)
        if (key := (clip, self.part)) not in self._lost:
            is_lost = [self.store.subject_png(clip, t) is None for t in self._chosen(clip).tolist()]
            self._lost[key] = np.flatnonzero(is_lost)
        return self._lost[key]

    def sample_crops(self, count: int) -> list[Frame]:
        """Return up to ``count`` of the crops, from all over its first clip."""
        clip = self.clips[0]
        indices = self._chosen(clip)
        chosen = indices[evenly_spaced(len(indices), count)]
        return [Frame(image) for image in self.store.iter_images(clip, chosen.tolist())]

    @property
    def expected_length(self) -> int:
        """The number of crops."""
        return sum(len(self._chosen(clip)) for clip in self.clips)

    @property
    def is_from_video(self) -> bool:
        """Whether the set was made of a video, which may be gone."""
        if self.path.suffix.lower() in VIDEO_SUFFIXES and not self.path.is_dir():
            return True
        return self.reader is not None or self.store.recording_timestamps(self.clips[0]) is not None

    def merge_clips(self, values: Sequence[Array]) -> Array:
        """Assign the clips to individuals; NaN where an individual is absent."""
        by_clip, shape = dict(zip(self.clips, values)), (self._index(), *values[0].shape[2:])
        self.doubtful = []
        if self.regions is None:
            return self._merge(by_clip, shape)
        columns: list[Array] = []
        for region in self.regions.regions:
            own = {c: xy for c, xy in by_clip.items() if self._region_name(c) == region.name}
            first = sum(column.shape[1] for column in columns)
            columns.append(self._merge(own, shape, region.animals, first))
        return np.concatenate(columns, axis=1)

    def locate_crops(self) -> Array:
        """Return for each frame and individual its clip and its index there, (T, N, 2); or -1."""
        places = []
        for clip in self.clips:
            pairs = np.stack(np.broadcast_arrays(clip, self._chosen(clip)), axis=-1)
            places.append(pairs[:, None])
        return np.nan_to_num(self.merge_clips(places), nan=-1).astype(np.int32)

    def _merge(
        self,
        by_clip: dict[int, Array],
        shape: tuple[int, ...],
        count: int | None = None,
        first: int = 0,
    ) -> Array:
        """Return (T, N, K, 3) for the individuals from ``first`` on, given the shape (T, K, 3).

        N is ``count``; without it, the clips tell it.
        """
        spans = {
            clip: (int(self._rows[clip][0]), int(self._rows[clip][-1]) + 1) for clip in by_clip
        }
        clips = sorted(spans, key=spans.__getitem__)
        centres = list(map(self._first_and_last_centre, clips))
        individuals = list(assign_individuals([spans[clip] for clip in clips], centres))
        numbers = [self.store.finding(clip).get("subject", 0) for clip in clips]
        if count is None and all(numbers):  # the finder knows which clips show one subject
            individuals = [sorted(set(numbers)).index(number) for number in numbers]
        merged = np.full((shape[0], count or max(individuals) + 1, *shape[1:]), np.nan, np.float32)
        begun: set[int] = set()
        for clip, individual in zip(clips, individuals):
            rows = self._rows[clip][self._chosen(clip)]
            merged[rows, individual] = by_clip[clip][:, 0]
            merged[rows[self.find_lost_frames(clip)], individual] = np.nan
            if count != 1 and individual in begun:
                cut = PossibleIdSwitch(spans[clip][0], (first + individual,), "another clip")
                self.doubtful.append(cut)
            begun.add(individual)
            for start, stop in self.store.finding(clip).get("unsure", ()):
                frames = self._rows[clip][start:stop].tolist()
                if frames and frames[0] < shape[0]:
                    reason = describe_stretch(frames[-1])
                    self.doubtful.append(PossibleIdSwitch(frames[0], (first + individual,), reason))
        return merged

    def _region_name(self, clip: int) -> str | None:
        """Return the REGION of ``RECORDING/REGION/N``; None for a clip of labelled instances."""
        name = self.store.name(clip)
        return None if INSTANCE_CLIPS in name else name.split("/")[-2]

    def _index(self) -> int:
        """Make the time axis, unless that is done; return its length."""
        if not self._length:
            names = (name for clip in self.clips for name in self._stored_names(clip))
            is_numbered = all(name.isdecimal() and name == f"{int(name):06d}" for name in names)
            self._length = self._index_video() if is_numbered else self._index_images()
        return self._length

    def image_names(self, name: str, num_frames: int) -> Sequence[str]:
        """Return ``name/FILE`` for each image; none for the frames of a video."""
        return [f"{name}/{file}" for file in self._file_names]

    def frame_sizes(self, num_frames: int) -> Array | None:
        """Return the sizes of the recording's frames, not those of the crops."""
        is_present = not self.is_replaced
        if is_present and self.images:
            with contextlib.suppress(OSError):  # one is gone or damaged
                return np.array([image_size(image) for image in self.images])
        size = self.store.recording_size(self.clips[0])
        if is_present and size is None and self.reader is not None:
            size = next(iter(self.reader)).shape[1::-1]
        return None if size is None else np.broadcast_to(size, (num_frames, 2))

    def timestamps(self) -> Array | None:
        """Return the times that were stored with the set, or else those of its video."""
        return self._times

    def frame_indices(self, num_frames: int) -> Array | None:
        """Return the positions, which have gaps if the set holds only some images of a folder."""
        return self._positions

    def _stored_names(self, clip: int) -> Iterator[str]:
        return (self.store.frame_name(clip, t) for t in range(self.store.lengths[clip]))

    def _first_and_last_centre(self, clip: int) -> Array:
        last = int(self.store.lengths[clip]) - 1
        windows = np.array([self.store.window(clip, t) for t in (0, last)], np.float64)
        return windows[:, :2] + windows[:, 2:] / 2

    def _index_video(self) -> int:
        """Make the time axis from frame numbers; return its length."""
        self._rows = {c: np.fromiter(map(int, self._stored_names(c)), np.int64) for c in self.clips}
        num_frames = max(int(rows.max()) for rows in self._rows.values()) + 1
        times = self.store.recording_timestamps(self.clips[0])
        if times is None and self.reader is not None and not self.is_replaced:
            times = self.reader.timestamps()
        if times is not None and len(times) >= num_frames:  # a shorter video is another one
            self._times, num_frames = times, len(times)
        else:
            num_frames = max(num_frames, self._count_frames())
        self._positions = np.arange(num_frames)
        return num_frames

    def _count_frames(self) -> int:
        """Return the length of a recording whose frames are numbered; 0 if it is unknown."""
        return 0 if self.reader is None or self.is_replaced else len(self.reader)

    def _index_images(self) -> int:
        """Make the time axis from file names; return its length."""
        names = {name for clip in self.clips for name in self._stored_names(clip)}
        on_disk = [] if self.is_replaced else [image.name for image in list_images(self.path)]
        is_cropped = self.store.crop_scale is not None
        if is_cropped:  # the set lacks the frames in which nothing was seen
            names.update(on_disk)
        self._file_names = sorted(names, key=natural_sort_key)
        self.images = [self.path / name for name in self._file_names]
        row_by_name = {name: row for row, name in enumerate(self._file_names)}
        for clip in self.clips:
            self._rows[clip] = np.array([row_by_name[name] for name in self._stored_names(clip)])
        index_by_name = {name: index for index, name in enumerate(on_disk)}
        if names <= index_by_name.keys():
            self._positions = np.array([index_by_name[name] for name in self._file_names])
        elif len(self.clips) == 1:  # between several clips, an unknown number of frames is missing
            self._positions = np.arange(len(names))
        return len(names)


def describe_stretch(last: int) -> str:
    """Return the reason of a doubtful moment, with which an unsure stretch begins."""
    return f"unsure of the subject up to frame {last}"


def list_recordings(store: FrameStore) -> list[PreparedRecording]:
    """Return the recordings that the clips of a set were cut from."""
    clips_by_file: dict[str, list[int]] = {}
    for clip in range(len(store.lengths)):
        clips_by_file.setdefault(store.file(clip), []).append(clip)
    return [PreparedRecording(store, file, clips) for file, clips in clips_by_file.items()]


def assign_individuals(spans: Sequence[tuple[int, int]], places: Sequence[Array]) -> Iterator[int]:
    """Yield the index of the individual that each clip of a prepared set continues.

    Among the individuals that are absent when a clip starts, it is the one last seen nearest to
    the clip's start. If none is absent, the clip is a new individual.

    Args:
        spans: the (start, end) frame of each clip, sorted by start.
        places: the first and last position of each clip, (2, 2) in pixels.
    """
    last_seen: dict[int, tuple[int, Array]] = {}  # the end frame and position of each individual
    for (start, end), (first_xy, last_xy) in zip(spans, places):
        distances = [
            np.hypot(*(xy - first_xy)) if absent_since <= start else np.inf
            for absent_since, xy in last_seen.values()
        ]
        _, nearest = match(np.array([distances]))
        individual = int(nearest[0]) if len(nearest) else len(last_seen)
        last_seen[individual] = end, last_xy
        yield individual
