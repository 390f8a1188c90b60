"""Decide which frame of which recording each name in a label file means."""

import filecmp
import os
import re
from collections import defaultdict
from collections.abc import Callable, Iterator, Sequence
from dataclasses import replace
from functools import cached_property
from itertools import groupby
from pathlib import Path
from typing import NamedTuple
from urllib.parse import unquote

import numpy as np

from components.data.formats.frame_names import list_frames
from components.data.formats.labels import Labels, Source
from components.data.formats.spreadsheet import is_image_name
from components.data.media.files import IMAGE_SUFFIXES, VIDEO_SUFFIXES, natural_sort_key
from components.data.media.frame_iterators import iter_video_frames
from components.data.sources.moved_files import fold_name, path_parts
from registry.errors import prefix_errors
from registry.findings import as_finding, warn
from registry.type_aliases import Array

Parts = tuple[str, ...]  # of a path, without case and suffixes
Place = tuple[int, int]  # a recording, and the index of a frame in it

_SUFFIX = re.compile(
    rf"({'|'.join(map(re.escape, (*IMAGE_SUFFIXES, *VIDEO_SUFFIXES, '.pts')))})(?=/|$)", re.I
)
_VIDEO_SUFFIX = "|".join(map(re.escape, VIDEO_SUFFIXES))
_PADDING = re.compile(r"(?<!\d)0+(?=\d)")
_AS_UPLOADED = str.maketrans(" ", "_", "()")
_LAST_NUMBER = re.compile(r"(\d+)\D*$")
_DEEPLABCUT_FOLDER = "labeled-data"  # holds a folder of frames for each video


class NoFrameError(ValueError):
    """A label file names no frame of the recordings."""


class RecordingFrames(NamedTuple):
    """A recording whose frames a label file may name.

    Attributes:
        path: of the video, with or without its suffix, or of the folder.
        name: the part of `path` below the folder that the user gave; empty for that folder itself.
            A label file may differ from `path` only before this part, as it does after a move.
        frames: the file name of each image, or the number of each frame; None for all frames of a
            video.
        video: its file, if that can be compared with the one that was labelled.
    """

    path: Path
    name: str
    frames: Sequence[str] | None = None
    video: Path | None = None


def strip_suffixes(path: str) -> str:
    """Drop the suffixes of images and videos: 'a/b.mp4/000012' is 'a/b/000012'."""
    return _SUFFIX.sub("", path.replace("\\", "/"))


def match_frames(
    labels: Labels,
    file: str | os.PathLike[str],
    recordings: Sequence[RecordingFrames],
    context: str,
    *,
    say: Callable[[str], None] | None = None,
    is_partial: bool = False,
) -> Labels:
    """Return the labels with the `places` of their frames among the recordings; -1 for none.

    A name has two parts. The folder or video means the recording whose path ends like it for
    longest, unless another one of the file fits that recording better. The rest means the image or
    the frame of that name. Case, slashes, suffixes and zero padding only break ties. Failing that,
    ``img0012.png`` means frame 12 of a video, counted from 0, and a number means the image that has
    it in its name. The paths and hashes of a labelling server are ignored if nothing else matches.

    Args:
        labels, file: the content of a label file, and its path.
        recordings: where to look.
        context: begins the messages.
        say: gets a line on the names without a frame, and on each guess; by default it warns.
        is_partial: the caller has left out recordings, so it accounts for names without a frame.

    Raises:
        NoFrameError: no name has a frame.
        ValueError: a name could mean several frames or a frame has several names, an individual
            occurs twice in a frame, or a video is not the labelled one of its name.
    """
    context, matcher = f"{context}: '{file}'", _Matcher(labels, Path(file), recordings)
    needed = np.unique(labels.frame_ids) if len(labels) else slice(None)
    with prefix_errors(context, ValueError, raises=ValueError):
        for names in _iter_spellings(labels):
            places, notes = matcher.match(names)
            if (places[needed, 0] >= 0).any():
                break
    if not (places[needed, 0] >= 0).any():
        raise NoFrameError(f"{context} names no frame: {_describe_mismatch(labels, recordings)}")
    matched = np.flatnonzero(places[:, 0] >= 0)
    _, group, counts = np.unique(places[matched] @ (1 << 40, 1), False, True, True)
    repeated = [labels.frames[f] for f in matched[group == counts.argmax()]]
    if (row := labels.find_repeated_row()) is not None:
        repeated = [labels.files[row]] * 2
    if len(repeated) > 1:
        raise ValueError(
            f"{context}: one frame matches {len(repeated)} times, as {list_frames(repeated)}. Keep "
            "one row for each frame and individual, with its folder if names repeat. In a table, "
            "tell animals apart in a column 'individual'."
        )
    if len(matched) < len(places) and not is_partial:
        lost = [labels.frames[f] for f in np.flatnonzero(places[:, 0] < 0).tolist()]
        hint = " Frames count from 0." * lost[0].rpartition("/")[2].isdecimal()
        notes.append(
            f"{len(lost)} of its {len(places)} names match no frame, and are left out: "
            f"{list_frames(lost)}.{hint}"
        )
    for note in notes:
        (say or _warn)(f"{context}: {note}")
    return replace(labels, places=places, sources=())


def stated_names(labels: Labels) -> Sequence[str]:
    """Return the names of the frames, with the path of their source where that is known."""
    if not labels.sources or labels.places is None:
        return labels.frames
    paths = [s.path if s.is_folder else _with_known_suffix(s.path) for s in labels.sources]
    return [
        f"{paths[source]}/{name.rpartition('/')[2]}" if paths[source] else name
        for name, source in zip(labels.frames, labels.places[:, 0].tolist())
    ]


def named_after(file: str | os.PathLike[str]) -> str:
    """Return the name of the recording that a result file of any program is named after."""
    return re.sub(r"(_landmarks|_tracks|DLC|DeepCut).*", "", strip_suffixes(Path(file).stem))


def _warn(text: str) -> None:
    warn(as_finding(text, "label_note"), stacklevel=4)


def _with_known_suffix(video: str) -> str:
    return video if _SUFFIX.fullmatch(Path(video).suffix) else os.path.splitext(video)[0]


def _iter_spellings(labels: Labels) -> Iterator[Sequence[str]]:
    """Yield the names as they are stated, and then ever looser guesses at what they were.

    URLs lose their host and query, uploads their folder, and then the hash that Label Studio puts
    before a name.
    """

    def without_server(name: str) -> str:
        if match := re.search(r"/data/local-files/?\?d=([^&]*)|^\w+://[^/]*/([^?]*)", name):
            name = unquote(match[1] or match[2] or "")
        return re.sub(r"^(.*/)?upload/(\d+/)?(?=[^/]*$)", "", name)

    yield stated_names(labels)
    names = [without_server(name) for name in labels.frames]
    yield names
    names = [
        new if new == old else new.rpartition("/")[2] for old, new in zip(labels.frames, names)
    ]
    yield names
    hashed = [re.fullmatch(r"(?:.*/)?([0-9a-f]{8})(?:-|__)([^/]+)", name) for name in names]
    # Eight digits may also be a date, but dates repeat.
    if len({match[1] for match in hashed if match}) == len(hashed):
        yield [match[2] for match in hashed if match]


def _describe_mismatch(labels: Labels, recordings: Sequence[RecordingFrames]) -> str:
    first, advice = recordings[0], "The names of the images or videos must agree."
    if labels.sources and labels.places is not None and len(labels.places):
        source = labels.sources[labels.places[0, 0]]
        if source.path and not source.is_folder:
            advice = (
                f"It labels '{source.path}': pass that video, or give yours that name if it was "
                "renamed."
            )
    own = f"{first.name}/{first.frames[0] if first.frames else '000000'}".lstrip("/")
    return f"it has {list_frames(labels.frames[:1])}, and '{first.path}' has '{own}'. {advice}"


def _parts(path: str) -> Parts:
    return path_parts(fold_name(strip_suffixes(path)))


def _key(name: str) -> str:
    """Return the name of a frame without case, suffix and zero padding.

    Spaces and brackets are spelled as in a file that was uploaded to Label Studio.
    """
    if name.isdecimal():
        return name.lstrip("0") or "0"
    return _PADDING.sub("", fold_name(strip_suffixes(name))).translate(_AS_UPLOADED)


def _count_shared(first: Parts, second: Parts) -> int:
    """Return how many parts at the end of two paths are the same."""
    pairs = enumerate(zip(reversed(first), reversed(second)))
    return next((count for count, (a, b) in pairs if a != b), min(len(first), len(second)))


def _video_suffix(path: str) -> str:
    suffix = os.path.splitext(path)[1].lower()
    return suffix if suffix in VIDEO_SUFFIXES else ""


def _differ(first: str, second: str) -> bool:
    """Return whether two paths of one file cannot be spellings of the same recording."""
    a, b, suffixes = _parts(first), _parts(second), {_video_suffix(first), _video_suffix(second)}
    return _count_shared(a, b) < min(len(a), len(b)) or len(suffixes - {""}) > 1


class _Target:
    """A recording, or several ``clips`` that were cut from one, with an index of its frames."""

    def __init__(self, recording: RecordingFrames, clips: dict[int, Sequence[str] | None]) -> None:
        self.recording, self.clips = recording, clips
        self.path = Path(os.path.abspath(recording.path)).as_posix()
        self.parts, self.name = _parts(self.path), _parts(recording.name)
        self.is_video = not recording.frames or recording.frames[0].isdecimal()

    @cached_property
    def by_key(self) -> dict[str, list[tuple[str, Place]]]:
        """The name and the place of the frames, by `_key`."""
        index = defaultdict(list)
        for clip, names in self.clips.items():
            for t, name in enumerate(names or ()):
                index[_key(name)].append((name, (clip, t)))
        return index

    def find(self, key: str) -> list[tuple[str, Place]]:
        """Return the name and the place of the frames with this key."""
        if self.recording.frames is None and key.isdecimal() and len(key) < 12:
            return [(f"{int(key):06d}", (next(iter(self.clips)), int(key)))]
        return self.by_key.get(key, [])

    def list_frames(self) -> list[tuple[str, Place]]:
        """Return the name and the place of all known frames, in natural order."""
        frames = (frame for each in self.by_key.values() for frame in each)
        return sorted(frames, key=lambda frame: natural_sort_key(frame[0]))


def _iter_joined(recordings: Sequence[RecordingFrames]) -> Iterator[_Target]:
    """Yield the recordings that `prepare video` cut into the clips ``name/1``, ``name/2`` ...

    Clips that share frames show several subjects, and are not joined.
    """
    groups, paths = defaultdict(list), {recording.path for recording in recordings}
    for index, recording in enumerate(recordings):
        if recording.path.name.isdecimal() and recording.frames and "/" in recording.name:
            groups[recording.path.parent].append(index)
    for path, clips in groups.items():
        names = [name for clip in clips for name in recordings[clip].frames or ()]
        if len(clips) > 1 and len(set(names)) == len(names) and path not in paths:
            whole = RecordingFrames(path, recordings[clips[0]].name.rpartition("/")[0], names)
            yield _Target(whole, {clip: recordings[clip].frames for clip in clips})


class _Matcher:
    """Pairs the folders and videos of a label file with recordings, and then their frames."""

    def __init__(self, labels: Labels, file: Path, recordings: Sequence[RecordingFrames]) -> None:
        self.labels, self.base, self.hint = labels, file.parent, _parts(named_after(file))
        self.targets = [_Target(each, {k: each.frames}) for k, each in enumerate(recordings)]
        self.targets += _iter_joined(recordings)
        self.by_tail, self.by_name = defaultdict(list), defaultdict(list)
        for target in self.targets:
            self.by_name[target.name].append(target)
            for start in range(len(target.parts) + 1):
                self.by_tail[target.parts[start:]].append(target)

    def match(self, names: Sequence[str]) -> tuple[Array, list[str]]:
        """Return the places (F, 2) of the frames, if they have these names, and notes."""
        groups: dict[str, dict[int, str]] = defaultdict(dict)  # the frames of each folder or video
        for frame, name in enumerate(names):
            path, _, own = name.replace("\\", "/").rpartition("/")
            groups[path][frame] = own
        has_images = {
            path: is_image_name(next(iter(each.values()))) for path, each in groups.items()
        }
        for source in self.labels.sources:  # one without labels still rules out its namesakes
            if source.path and not source.is_folder:
                has_images.setdefault(_with_known_suffix(source.path), False)
        paired, notes = self._pair(has_images), list[str]()
        places = np.full((len(names), 2), -1)
        for path, frames in groups.items():
            if targets := paired[path]:
                for frame, place in self._match_group(path, frames, targets, notes).items():
                    places[frame] = place
        return places, notes

    def _pair(self, has_images: dict[str, bool]) -> dict[str, list[_Target]]:
        """Return the recordings that fit each path best, and that no other path has taken."""
        claims = [
            (self._score(path, is_folder, target), path, target)
            for path, is_folder in has_images.items()
            for target in self._list_candidates(path)
        ]
        claims.sort(key=lambda claim: claim[0], reverse=True)
        paired: dict[str, list[_Target]] = {path: [] for path in has_images}
        owners: dict[_Target, list[str]] = defaultdict(list)
        for _, level in groupby(claims, key=lambda claim: claim[0]):
            # A bare name may be that of an image in any folder.
            won = [
                (path, target)
                for _, path, target in level
                if not paired[path] or (not path and has_images[path])
                if not any(_differ(path, other) for other in owners[target])
            ]
            for path, target in won:
                if target.is_video and (rivals := [p for p in owners[target] if _differ(p, path)]):
                    raise ValueError(
                        f"'{target.recording.path}' could be '{rivals[0]}' or '{path}'. Keep the "
                        "folders that distinguish them"
                    )
                paired[path].append(target)
                owners[target].append(path)
        return paired

    def _list_candidates(self, path: str) -> list[_Target]:
        parts = _parts(path)
        # These tools keep their videos or frames in folders of their own.
        is_moved = self.labels.format == "sleap" or _DEEPLABCUT_FOLDER in parts
        candidates = self.by_tail.get(parts[-1:] if is_moved else parts, [])
        named = (t for k in range(len(parts) + 1) for t in self.by_name.get(parts[k:], ()))
        return list(dict.fromkeys((*candidates, *named)))

    def _score(self, path: str, has_images: bool, target: _Target) -> tuple[int, ...]:
        parts, resolved = _parts(path), Path(os.path.abspath(self.base / path)).as_posix()
        shared = _count_shared(parts, target.parts)
        return (
            shared > 0,
            has_images != target.is_video,
            bool(path) and strip_suffixes(resolved) == strip_suffixes(target.path),
            parts == target.name,
            shared,
            bool(_video_suffix(path)) and _video_suffix(path) == _video_suffix(target.path),
            strip_suffixes(path) == strip_suffixes(target.recording.name),
            not path and (self.hint == target.parts[-1:] or resolved == target.path),
        )

    def _match_group(
        self, path: str, frames: dict[int, str], targets: list[_Target], notes: list[str]
    ) -> dict[int, Place]:
        """Return the places of the frames of one folder or video."""
        source, target = None, targets[0]
        if self.labels.sources and self.labels.places is not None:
            source = self.labels.sources[self.labels.places[next(iter(frames)), 0]]
        numbers = {frame: int(name) for frame, name in frames.items() if name.isdecimal()}
        if source and source.is_folder and numbers:
            return _by_position(numbers, source, targets)
        found = _by_order(frames, target) if len(targets) == 1 else {}
        if not found:
            found = _by_name(path, frames, targets)
            if target.is_video and (images := [f for f in found if is_image_name(frames[f])]):
                name = frames[images[0]]
                if _DEEPLABCUT_FOLDER not in path:
                    notes.append(
                        f"'{name}' is taken for frame {_frame_number(name, target)} of "
                        f"'{target.recording.path}', counted from 0, and so on. Check that the "
                        "images were not numbered from 1, as FFmpeg does."
                    )
            if len(targets) == 1 and not target.is_video and not found:
                found = _by_number(numbers, target)
        stated = source.path if source else path * (_DEEPLABCUT_FOLDER in path)
        if found and stated and not _count_shared(_parts(path), target.parts):
            notes.append(
                f"it was made for '{stated}', and is applied to '{target.recording.path}'. Check "
                "that these are the same frames."
            )
        if found and source and not source.is_folder and target.recording.video is not None:
            _check_video(source, target.recording.video, self.base)
        return found


def _frame_number(image: str, video: _Target) -> str:
    """Return the key of the frame that an image is named after, as ``img0012.png`` is; else ""."""
    own = "".join(map(re.escape, map(_key, video.parts[-1:])))
    pattern = rf"(?:{own}(?:{_VIDEO_SUFFIX})?[-_.:#]+)?(?:img|frame[-_]?)?(\d+)"
    match = re.fullmatch(pattern, _key(image))
    return match[1] if match else ""


def _find(targets: Sequence[_Target], key: str) -> list[tuple[_Target, str, Place]]:
    return [(target, name, place) for target in targets for name, place in target.find(key)]


def _by_name(path: str, frames: dict[int, str], targets: list[_Target]) -> dict[int, Place]:
    """Return the frames that have a name of these, or a video's frame that it is named after."""
    videos, by_key = [t for t in targets if t.is_video], defaultdict(list)
    found: dict[int, Place] = {}
    for target in targets:
        for key in () if target.is_video else target.by_key:
            by_key[key].append(target)
    for frame, name in frames.items():
        key = _key(name)
        hits = _find((*by_key.get(key, ()), *videos), key)
        hits = hits or [hit for t in videos for hit in _find([t], _frame_number(name, t))]
        for spell in (str, strip_suffixes, fold_name) if len(hits) > 1 else ():
            hits = [hit for hit in hits if spell(hit[1]) == spell(name)] or hits
        if len({place for *_, place in hits}) > 1 and not path:
            hits = [hit for hit in hits if not hit[0].name] or hits
        if len(options := {place: f"'{t.recording.path}/{own}'" for t, own, place in hits}) > 1:
            raise ValueError(
                f"'{name}' matches {len(options)} times: it could be "
                f"{' or '.join(list(options.values())[:2])}. Put its folder or video before it"
            )
        if hits:
            found[frame] = hits[0][2]
    return found


def _by_order(frames: dict[int, str], target: _Target) -> dict[int, Place]:
    """Pair all T images of a folder with the numbers 0 to T - 1 of a result that has no names."""
    own = target.recording.frames or ()
    if len(own) != len(frames) or len(own) < 2:
        return {}
    numbers, images = (own, frames.values()) if target.is_video else (frames.values(), own)
    if not all(map(is_image_name, images)) or {*map(_key, numbers)} != {*map(str, range(len(own)))}:
        return {}
    order = sorted(frames, key=lambda frame: natural_sort_key(frames[frame]))
    return {frame: place for frame, (_, place) in zip(order, target.list_frames())}


def _by_number(numbers: dict[int, int], folder: _Target) -> dict[int, Place]:
    """Return the images whose names end in these numbers, if each image has one of its own."""
    images = folder.list_frames() if numbers else []
    matches = [_LAST_NUMBER.search(strip_suffixes(name)) for name, _ in images]
    places = {int(match[1]): place for match, (_, place) in zip(matches, images) if match}
    if not images or len(places) < len(images):
        return {}
    first, last = min(places), max(places)
    if first and last - first + 1 == len(places) > max(numbers.values()):
        number = min(numbers.values())
        raise ValueError(
            f"the images of '{folder.recording.path}' are numbered from {first}, so frame {number} "
            f"could be '{images[number][0]}' or the image that has {number} in its name. Name the "
            "images in a column 'file'"
        )
    return {frame: places[number] for frame, number in numbers.items() if number in places}


def _by_position(
    numbers: dict[int, int], source: Source, targets: list[_Target]
) -> dict[int, Place]:
    """Return the images at these positions of the one folder that can be the source."""
    images = targets[0].list_frames()
    names, problem = [name for name, _ in images], ""
    if len(targets) > 1:
        problem = "there are several recordings"
    elif targets[0].is_video:
        return _by_name("", {frame: str(number) for frame, number in numbers.items()}, targets)
    elif source.length not in (0, len(names)):
        problem = f"it was made for {source.length} and not {len(names)}"
    elif not source.path and names != sorted(names):
        problem = "CVAT may have sorted 10 before or after 9"
    if problem:
        raise ValueError(
            f"it only numbers its images, and {problem}. Pass just the labelled folder, or export "
            "with the names of the images, such as 'CVAT for images'"
        )
    return {frame: images[number][1] for frame, number in numbers.items() if number < len(images)}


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
    check_labelled_size(source, video, "Pass the original")


def check_labelled_size(source: Source, video: Path, advice: str) -> None:
    """Raise ValueError if a video has another size than `source` states; damage is not reported."""
    frame = next(iter_video_frames(video, [0])) if source.size else None
    if isinstance(frame, np.ndarray) and (size := frame.shape[1::-1]) != source.size:
        raise ValueError(
            f"'{source.path}' was labelled at {source.size} pixels, but '{video}' has frames of "
            f"{size}. {advice}"
        )
