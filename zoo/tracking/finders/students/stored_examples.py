"""Make the examples of a student from the masks of a prepared set and its original frames."""

import contextlib
from collections import Counter, defaultdict
from collections.abc import Collection, Iterator, Mapping, Sequence
from pathlib import Path

import cv2
import numpy as np

from components.data.media.images import read_frame
from components.data.media.resize import cut_window, fit_affine, fit_image, to_pixels
from components.data.motion.keyframe_choice import FrameId
from components.data.store.reader import FrameStore
from registry.findings import Finding
from registry.runtime.progress import progress_bar, write_line
from registry.type_aliases import Array
from zoo.tracking.finders.students.examples import Example, make_example

# Mean grey-level difference between a stored crop and the same crop of the frame.
MAX_DIFFERENCE = 4.0
THUMBNAIL_SIZE = 32  # side in pixels at which the two crops are compared
ONLY_CROPS = (
    "'{file}' is gone or has changed, so the student learns only from its crops. It may then take "
    "something else in a whole frame for its subject."
)


def read_examples(store: FrameStore, points: Mapping[FrameId, Array]) -> dict[FrameId, Example]:
    """Return an example for each frame in ``points`` that has a mask.

    Args:
        store: the set.
        points: by frame, x and y in [-1, 1] of its crop, and a weight; (K, 3).
    """
    examples = {}
    with progress_bar(len(points), "reading the student's frames", "frames") as progress:
        for place, frame, is_alone in iter_originals(store, list(points)):
            if example := to_example(store, place, points[place], frame, is_alone):
                examples[place] = example
            progress.update()
    return examples


def to_example(
    store: FrameStore, place: FrameId, points: Array, frame: Array | None, is_alone: bool = False
) -> Example | None:
    """Return the example of `frame`, or of the stored crop if it is None; None without a mask."""
    mask = store.subject_mask(*place, size=store.about["image_size"])
    if mask is None:
        return None
    window = store.window(*place)
    if frame is None:
        frame = store.image(*place)
        is_alone = False
        window = (0, 0, frame.shape[1], frame.shape[0])
    xy = to_pixels(points[:, :2], fit_affine((0, 0), crop=window))
    return make_example(frame, mask, window, np.column_stack((xy, points[:, 2])), is_alone)


def iter_originals(
    store: FrameStore, places: Sequence[FrameId]
) -> Iterator[tuple[FrameId, Array | None, bool]]:
    """Yield each frame id, its whole frame (H, W, 3) or None, and whether it has one subject.

    A line on stderr names a recording that is gone, or is no longer what was prepared.
    """
    by_file: dict[str, list[FrameId]] = defaultdict(list)
    for place in places:
        by_file[store.file(place[0])].append(place)
    for file, own in by_file.items():
        clips = [clip for clip in range(len(store.lengths)) if store.file(clip) == file]
        names = [name for clip in clips for name in store.frame_names(clip)]
        is_alone = len(set(names)) == len(names)
        own.sort(key=lambda place: store.frame_name(*place).zfill(12))
        frames = _read_frames(store, Path(file), own)
        num_missing = 0
        for place in own:
            frame = next(frames, None)
            if frame is not None and not _shows_crop(store, place, frame):
                frame = None
            num_missing += frame is None
            yield place, frame, is_alone
        # With several animals, crops differ from the frames because the others were erased.
        if is_alone and 2 * num_missing > len(own):
            write_line(Finding("only_crops", ONLY_CROPS, file=file))


def _read_frames(store: FrameStore, file: Path, places: Sequence[FrameId]) -> Iterator[Array]:
    """Yield the frames of places in the order of time, as far as they can be read."""
    names = [store.frame_name(*place) for place in places]
    with contextlib.suppress(OSError, ValueError):
        if file.is_dir():
            yield from (read_frame(file / name) for name in names)
            return
        repeats = Counter(map(int, names))
        for frame, count in zip(store.open_video(places[0][0]).pick(repeats), repeats.values()):
            yield from [frame] * count


def _shows_crop(store: FrameStore, place: FrameId, frame: Array) -> bool:
    try:
        crop = cut_window(frame, store.window(*place), THUMBNAIL_SIZE)
    except ValueError:  # the window lies outside the frame
        return False
    stored = fit_image(store.image(*place), THUMBNAIL_SIZE)[0]
    return bool(cv2.absdiff(crop, stored).mean() <= MAX_DIFFERENCE)


def select_sure(
    store: FrameStore, places: Sequence[FrameId], trusted: Collection[FrameId] = ()
) -> list[FrameId]:
    """Return the sorted frame ids whose mask is ``trusted`` or not marked unsure by the finder."""
    unsure = {clip: store.finding(clip).get("unsure", ()) for clip, _ in places}

    def is_sure(clip: int, t: int) -> bool:
        mask = store.subject_mask(clip, t, store.about["image_size"])
        has_mask = mask is not None and mask.max() >= 0.5
        is_doubted = any(start <= t < stop for start, stop in unsure[clip])
        return has_mask and (not is_doubted or (clip, t) in trusted)

    return sorted(place for place in places if is_sure(*place))
