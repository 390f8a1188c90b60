"""Your own recordings, with a crop that follows each subject."""

import contextlib
import hashlib
from collections import Counter, defaultdict
from collections.abc import Callable, Iterator, Sequence
from functools import partial
from pathlib import Path
from typing import Any, cast

import numpy as np

from components.data.formats.detect_format import read_labels
from components.data.formats.labels import Labels
from components.data.formats.regions import (
    Regions,
    RegionsContent,
    parse_regions,
    read_regions,
    require_regions,
)
from components.data.media.frame_cache import CachedVideoFrames, FrameCache
from components.data.media.frame_iterators import iter_images
from components.data.media.recording import Recording
from components.data.media.resize import DEFAULT_CROP_SCALE
from components.data.media.skipped_files import describe_skipped
from components.data.motion.analysis import analyze
from components.data.sources.find_clips import (
    RecordedClip,
    describe_frames,
    find_clips,
    frame_path,
    make_names_unique,
    name_frames,
)
from components.data.sources.instance_crops import INSTANCE_CLIPS, instance_boxes
from components.data.sources.label_corrections import correct_labels
from components.data.sources.label_matching import match_frames
from components.data.store.recordings import Outcome, Recordings
from registry.conditions import only_with
from registry.errors import OptionError
from registry.findings import with_origin
from registry.io.folders import LeftOut
from registry.protocols import SubjectFinder
from registry.raw import About, RawClip
from registry.roles import DETECTORS, READERS
from registry.subject_selection import Selection, divide_selection
from registry.subjects import (
    FILE_FINDER,
    MOTION_FINDER,
    STUDENT_FINDER,
    TRACKED_FINDER,
    Subjects,
    SubjectTrack,
)
from registry.type_aliases import Array
from zoo.tracking.finders.found_subjects import Search, assign_rows, subject_fields
from zoo.tracking.finders.subjects.find import (
    check_classes,
    find_subjects,
    finder_name,
    open_search,
)
from zoo.tracking.finders.subjects.in_regions import find_in_region

DIGEST_LENGTH = 16


@READERS.register_module("readers/video")
@only_with("autocrop=True", lambda a: a.autocrop, "crop_scale")
@only_with("annotations", lambda a: a.annotations, "predictions")
class Video(Recordings):
    """One clip per tracked subject, while it is visible; without `autocrop`, one per recording.

    With several subjects, each clip shows one of them. ``detectors/motion`` also erases the others.

    Args:
        raw: a video, a TIFF stack, a folder of frames, a folder of these, or a list.
        autocrop: crop to a square that follows the subject.
        crop_scale: side of the square, relative to the subject's length.
        annotations: keypoints of some frames, in any format of labels or results. Of several
            animals, each instance goes to the crop that shows it, or else to a clip of its own.
        predictions: also use the predicted instances of a SLEAP project; if None, only when it has
            no labels.
        split: the split that these recordings belong to.
        regions: a file of regions, or its content. Subjects are then looked for in each region by
            itself, and their clips are called ``<recording>/<region>/1`` and so on.
        finder: finds the subjects. The default is ``detectors/student``, and in regions
            ``detectors/motion``.
        subject: its number, ``all``, its class such as ``dog``, or its place: ``X,Y`` or
            ``LEFT,TOP,WIDTH,HEIGHT`` in pixels, with ``@FRAME`` for another frame than 0.
            Semicolons separate several values, each of which may begin with ``RECORDING:``.

    Attributes:
        notes: skipped files, and warnings about each recording once all have been searched.
        left_out: the recordings that cannot be used, which the notes also name.

    Raises:
        FileNotFoundError: there is no video or image.
        ValueError: the regions or the subject cannot be read, or options exclude each other.
    """

    about = About(
        title="your own videos",
        origin="your camera, on a tripod or in the hand, with a subject that is well visible",
        licence="yours",
        layout="videos, or folders of frames",
    )
    edges: tuple[tuple[int, int], ...] = ()
    flip_pairs = ()
    keypoint_names: tuple[str, ...] = ()
    own_recordings = True

    def __init__(
        self,
        *,
        raw: str | tuple[str, ...],
        autocrop: bool = True,
        crop_scale: float = DEFAULT_CROP_SCALE,
        annotations: str | None = None,
        predictions: bool | None = None,
        split: str = "train",
        regions: str | RegionsContent | None = None,
        finder: SubjectFinder | None = None,
        subject: str | int | tuple[float, ...] | None = None,
    ) -> None:
        self._finder = finder
        self._default_finders: dict[str, SubjectFinder] = {}
        self.autocrop, self.crop_scale, self.split = autocrop, crop_scale, split
        self.regions = None if regions is None else _load_regions(regions, autocrop)
        self.notes: list[str] = []
        self.recordings: list[Recording] = []
        self._skipped_files: list[Path] = []
        self.rows: list[dict[int, list[int]]] = []  # of the annotations, by recording and frame
        self.labels: Labels | None = None
        labels = read_labels(annotations, predictions) if annotations else None
        paths = [Path(path) for path in ([raw] if isinstance(raw, str) else raw)]
        self.left_out = left_out = LeftOut(OSError)
        for path in paths:
            if not path.exists():
                raise FileNotFoundError(f"readers/video: there is no '{path}'.")
            with left_out.trying(path, announce=False):
                self.recordings += find_clips(path, self._skipped_files, left_out)
        if not self.recordings:
            left_out.raise_first()
        self._select_subjects(subject)
        self.notes += left_out.describe()
        make_names_unique(self.recordings)
        for clip in self.recordings:
            if clip.reader is not None:
                clip.reader.warn = False  # missing frames are reported in the notes
        self._roots = paths
        if annotations and labels is not None:
            self.annotate(labels, annotations)

    def take(self, recording: Recording, selection: Selection, has_subject: bool) -> None:
        """Turn to one open recording, in place of those of `raw`; the finders keep their weights.

        Raises:
            ValueError: the selection does not suit the other options.
        """
        self.recordings, self.notes = [recording], []
        self._selections = {recording.path: selection}
        if recording.reader is not None:
            recording.reader.warn = False
        self._check_finder_options(has_subject)

    def _select_subjects(self, subject: str | int | tuple[float, ...] | None) -> None:
        if not isinstance(subject, str | None):  # an option reads 10,20 as numbers
            subject = ",".join(map(str, np.atleast_1d(subject)))
        sources = [clip.path for clip in self.recordings]
        try:
            self._selections = dict(zip(sources, divide_selection(subject, sources)))
        except ValueError as error:
            raise OptionError(str(error)) from error
        self._check_finder_options(subject is not None)

    def _check_finder_options(self, has_subject: bool) -> None:
        if not self.autocrop and (self._finder or has_subject):
            raise ValueError(
                "autocrop=false stores whole frames, so no subject is looked for. Leave out "
                "either that, or the finder and the subject."
            )
        if has_subject and self.regions is not None:
            raise ValueError("regions and a subject both say where to look. Leave out one.")
        for selection in (each for each in self._selections.values() if each.labels):
            check_classes(self._finder or self._get_default_finder(TRACKED_FINDER), selection)
        if self._finder is not None and finder_name(self._finder) == FILE_FINDER:
            cast(Any, self._finder).check_recordings(list(self._selections), self.regions)

    def annotate(self, labels: Labels, file: str) -> None:
        """Attach the `labels` that were read from `file` to the frames of the recordings.

        Raises:
            ValueError: they name no frame, or a match is ambiguous.
        """
        self.keypoint_names, self.edges = labels.names, labels.edges
        recordings = [describe_frames(clip, self._roots) for clip in self.recordings]
        labels = match_frames(labels.without_boxes(), file, recordings, "readers/video")
        matches = labels.rows_by_place()
        frames = {row: (self.recordings[k], t) for (k, t), rows in matches.items() for row in rows}

        def size_of(row: int) -> tuple[int, int] | None:
            with contextlib.suppress(KeyError, OSError, StopIteration):  # reported elsewhere
                return frames[row][0].size_of(frames[row][1])
            return None

        self.labels, corrections = correct_labels(
            labels, file, size_of, lambda row: frame_path(*frames[row])
        )
        self.notes += corrections
        is_kept = self.labels.has_points | ~labels.has_points
        self.rows = [{} for _ in self.recordings]
        for (index, t), rows in sorted(matches.items()):
            self.rows[index][t] = [row for row in rows if is_kept[row]]
        label_stem = Path(file).resolve().with_suffix("")  # DeepLabCut writes a .csv and an .h5
        self._skipped_files = [
            path for path in self._skipped_files if path.resolve().with_suffix("") != label_stem
        ]

    def describe_finder(self) -> tuple[str, bool]:
        """Return the finder's name, and whether it may load networks."""
        if not self.autocrop:
            return "", False
        default = MOTION_FINDER if self.regions else self.default_finder
        name = finder_name(self._finder or self._get_default_finder(default))
        return name, name not in (MOTION_FINDER, FILE_FINDER)

    def iter_labels(self) -> Iterator[RawClip]:
        """Yield each recording's name, file and labels as a clip, with their individuals' names."""
        for number, clip in enumerate(self.recordings):
            by_frame = self.rows[number] if self.rows else {}
            frames = [frame for frame, rows in by_frame.items() for _ in rows]
            rows = [row for rows in by_frame.values() for row in rows]
            individuals = self.labels.row_individuals if self.labels is not None else ()
            yield RecordedClip(
                name=clip.name,
                images=None,
                identity=",".join(individuals[row] for row in rows),
                **_source_fields(clip, frames),
                **self._keypoint_fields(dict(enumerate(rows)), range(len(rows))),
            )

    def search(self, number: int, outcome: Outcome) -> Iterator[RawClip]:
        """Yield ``<recording>`` or, with several subjects or gaps, ``<recording>/1`` ..."""
        left_out, num_earlier = LeftOut(ValueError), len(self.notes)
        with self.open_clips(number) as clips, left_out.trying(number, announce=False):
            yield from clips
        outcome.error = left_out.errors.get(str(number))
        outcome.notes = self.notes[num_earlier:]
        del self.notes[num_earlier:]  # `report` puts them in the order of the recordings

    def report(self, outcomes: Sequence[Outcome]) -> None:
        """Fill `notes` and `left_out`; raise the first error if all recordings have one."""
        self.notes += describe_skipped(self._skipped_files)
        left_out = LeftOut()
        for clip, outcome in zip(self.recordings, outcomes):
            self.notes += outcome.notes
            if outcome.error is not None:
                left_out.errors[str(clip.path.absolute())] = outcome.error
        if len(left_out.errors) == len(self.recordings):
            left_out.raise_first()
        self.notes += left_out.describe()
        self.left_out.errors |= left_out.errors

    @contextlib.contextmanager
    def open_clips(self, number: int) -> Iterator[Iterator[RawClip]]:
        """Provide the clips of one recording; within the context, its frames stay decoded.

        Raises:
            ValueError: from the iterator, if the finder does not suit the recording.
        """
        clip = self.recordings[number]
        with contextlib.closing(FrameCache(_get_expected_length(clip))) as cache:
            if clip.reader is None or not self.autocrop:  # workers read these in parallel
                cache.close()
            yield self._cut(clip, self.rows[number] if self.rows else {}, cache)

    def _cut(
        self, clip: Recording, rows: dict[int, list[int]], cache: FrameCache
    ) -> Iterator[RawClip]:
        """Yield the clips of one recording, given the annotation rows of its frames."""
        errors: set[str] = set()

        def note_error(error: Exception) -> None:
            note = f"{clip.name}: {error}"
            if note not in errors:  # each pass over uncached frames meets it again
                self.notes.append(note)
            errors.add(note)

        if self.autocrop and clip.reader is not None:
            clip.reader.skip_color_if_gray()
        searches = self._search(clip.cached(cache, note_error))
        num_frames = searches[0].num_frames
        subjects: list[tuple[int, Search, SubjectTrack | None]] = [
            (number, search, track)
            for search in searches
            for number, track in enumerate(search.subjects.tracks, 1)
        ]
        if self.regions is not None and not (subjects or rows):
            raise ValueError("no moving subject was found in any region. Check the regions.")
        if not subjects and self.regions is None:
            subjects = [(1, searches[0], None)]
        if late_frames := [frame for frame in rows if frame >= num_frames]:
            self.notes.append(
                f"{clip.name}: it has {num_frames} frames, so the labels of {len(late_frames)} "
                f"later frames, such as {min(late_frames)}, are left out. Frames count from 0."
            )
        rows = {frame: matched for frame, matched in rows.items() if frame < num_frames}
        xy = np.empty(0) if self.labels is None else self.labels.xy
        assigned, remaining = assign_rows(xy, rows, [subject[1:] for subject in subjects])
        for (number, search, track), own_rows in zip(subjects, assigned):
            # if nothing was readable, the first frame's error becomes the reason for skipping
            frames = track.frames if track else range(max(num_frames, 1))
            images = _make_image_source(clip, frames, cache)
            if track and track.erase_others:
                images = partial(_iter_erased, track.erase_others, images)
            name = clip.name if len(subjects) == 1 else f"{clip.name}/{number}"
            yield RecordedClip(
                name=f"{clip.name}/{search.region.name}/{number}" if search.region else name,
                images=images,
                split=self.split,
                **_source_fields(clip, frames),
                **subject_fields(search, track, frames, clip.num_unreadable or len(errors)),
                **self._keypoint_fields(own_rows, frames),
            )
        yield from self._instance_clips(clip, xy, remaining, cache)

    def _search(self, clip: Recording) -> list[Search]:
        """Return the subjects of each region, or of the whole frame, and note what is unusual."""
        if not self.autocrop:
            return [Search(Subjects(), clip.num_frames)]
        file = str(clip.path.absolute())
        earlier = self.earlier_finders.get(file)
        if earlier and earlier != MOTION_FINDER and file in self.earlier_crops and not self.regions:
            return [_recall_search(clip, self.earlier_crops[file], earlier, clip.num_frames)]
        default = MOTION_FINDER if self.regions else earlier or self.default_finder
        finder = self._finder or self._get_default_finder(default)
        if self.regions is None:
            searches = [self._search_whole_frames(clip, finder)]
        else:
            searches = self._search_regions(clip, finder, self.regions)
        for search in searches:
            name = f"{clip.name}/{search.region.name}" if search.region else clip.name
            self.notes += [
                with_origin(note, name, "finder_note", "info") for note in search.subjects.notes
            ]
        if earlier == MOTION_FINDER and not self._finder and not searches[0].camera.is_static:
            self.notes.append(
                f"{clip.name}: the set already has its crops, which were made for a static camera. "
                "Prepare it with another --out for better ones."
            )
        return searches

    def _search_whole_frames(self, clip: Recording, finder: SubjectFinder) -> Search:
        selection = self._selections.get(clip.path, Selection())
        work_dir = self.work_dir and self.work_dir / _digest_search(clip, selection)
        with open_search(
            clip, selection=selection, crop_scale=self.crop_scale, work_dir=work_dir
        ) as recording:
            subjects = find_subjects(finder, recording)
            analysis = analyze(recording)
            # Homographies take longer than a student's search, and backgrounds can do without them.
            has_steps = analysis.camera.moves and subjects.finder != STUDENT_FINDER
            steps = analysis.camera_steps if has_steps else None
        return Search(subjects, recording.num_frames, None, analysis.camera, steps)

    def _search_regions(
        self, clip: Recording, finder: SubjectFinder, regions: Regions
    ) -> list[Search]:
        def check_size(frame: Array) -> Array:
            regions.check_size(frame.shape[1::-1], clip.name)
            return frame

        checked = clip.transformed(check_size)
        return [
            Search(*find_in_region(finder, checked, self.crop_scale, region), region)
            for region in regions.regions
        ]

    def _get_default_finder(self, name: str) -> SubjectFinder:
        """Return a finder with its default settings, whose weights all recordings share."""
        if name not in self._default_finders:
            self._default_finders[name] = DETECTORS.build({"type": name})
        return self._default_finders[name]

    def _instance_clips(
        self, clip: Recording, xy: Array, instances: list[tuple[int, int]], cache: FrameCache
    ) -> Iterator[RawClip]:
        """Yield ``<recording>/instances/<individual>``, cropped around their own keypoints."""
        groups: dict[str, dict[int, int]] = defaultdict(dict)
        counts: Counter[tuple[int, str]] = Counter()
        for frame, row in instances:
            individual = ""
            # Those of other formats are numbered, and a set resumes only with the same names.
            if self.labels is not None and self.labels.format in ("deeplabcut", "sleap"):
                individual = self.labels.row_individuals[row] * (len(self.labels.individuals) > 1)
            counts[frame, individual] += 1
            count = counts[frame, individual]
            name = individual if individual and count == 1 else f"{individual}/{count}".lstrip("/")
            groups[name][frame] = row
        if groups and self.autocrop:
            self.notes.append(
                f"{clip.name}: {len(instances)} labelled instances have no crop to themselves, and "
                f"are in the clips {clip.name}/instances/*."
            )
        for name, rows in groups.items():
            frames = list(rows)
            points = xy[list(rows.values())]
            yield RecordedClip(
                name=f"{clip.name}{INSTANCE_CLIPS}{name}",
                images=_make_image_source(clip, frames, cache),
                split=self.split,
                boxes=instance_boxes(points, self.crop_scale) if self.autocrop else None,
                **_source_fields(clip, frames),
                **self._keypoint_fields(rows, frames),
            )

    def _keypoint_fields(self, rows: dict[int, int], frames: Sequence[int]) -> dict[str, Any]:
        """Return the keypoints of some frames of a recording, as `RawClip` takes them."""
        if self.labels is None:
            return {}
        xy = np.full((len(frames), len(self.keypoint_names), 2), np.nan)
        visible = np.zeros(xy.shape[:2], int)
        for index, frame in enumerate(frames):
            if frame in rows:
                xy[index] = self.labels.xy[rows[frame]]
                visible[index] = self.labels.visible[rows[frame]]
        return {"xy": xy, "visible": visible}


def _recall_search(
    clip: Recording, crops: Sequence[tuple[str, Array]], finder: str, num_frames: int
) -> Search:
    """Return the stored crops as a search, which networks need not repeat exactly."""
    names = _source_fields(clip, range(num_frames))["frames"]
    tracks = [SubjectTrack(start=names.index(name), boxes=own, crops=own) for name, own in crops]
    return Search(Subjects(tracks=tracks, finder=finder), num_frames)


def _digest_search(clip: Recording, selection: Selection) -> str:
    """Return a name that changes with a recording's files, and with what the user has chosen."""
    files = [path.stat() for path in clip.files if path.exists()]
    states = [(each.st_size, each.st_mtime_ns) for each in files]
    content = ascii([str(clip.path.absolute()), states, selection])
    return hashlib.sha256(content.encode()).hexdigest()[:DIGEST_LENGTH]


def _get_expected_length(clip: Recording) -> int:
    """Return about the number of frames of a video; 0 if it is unknown."""
    try:
        return 0 if clip.reader is None else clip.reader.expected_length
    except OSError:
        return 0


def _source_fields(clip: Recording, frames: Sequence[int]) -> dict[str, Any]:
    """Return the file, the frame names and the reader of a `RecordedClip`."""
    names = name_frames(clip, frames)
    return {"file": str(clip.path.absolute()), "frames": names, "reader": clip.reader}


def _make_image_source(clip: Recording, frames: Sequence[int], cache: FrameCache) -> Any:
    if clip.reader is not None:
        return CachedVideoFrames(cache, clip.reader, frames)
    return partial(iter_images, frames, clip.read)


def _iter_erased(erase: Callable[[Any], Iterator[Any]], images: Any) -> Iterator[Any]:
    return erase(images())


def _load_regions(given: str | RegionsContent, autocrop: bool) -> Regions:
    if not autocrop:
        raise ValueError(
            "regions say where to crop, and autocrop=false stores whole frames. Leave one out; a "
            "model that has learned from whole frames can still predict with --regions."
        )
    regions = require_regions(
        read_regions(given) if isinstance(given, str) else parse_regions(given)
    )
    if any(f"/{region.name}/" == INSTANCE_CLIPS for region in regions.regions):
        raise ValueError(f"a set has its own clips called {INSTANCE_CLIPS}. Rename that region.")
    return regions
