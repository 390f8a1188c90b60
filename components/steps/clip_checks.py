"""Notice training clips that differ in shape, or that hold several recordings."""

from __future__ import annotations

import re
from collections import Counter
from collections.abc import Iterator
from itertools import pairwise
from typing import Any

import numpy as np

from components.data.motion.cuts import CutDetector
from components.data.motion.foreground import downscale
from components.data.sources.label_matching import strip_suffixes
from components.data.store.reader import FrameStore
from components.steps.data_summary import list_some, list_used_clips, measure_sizes
from components.steps.fit_encoder import is_frames
from registry.data.loader import evenly_spaced
from registry.framing import unwrap_dataset
from registry.image_size import as_pair

MAX_STRETCH_RATIO = 1.2  # between the aspect ratios of images that count as alike
MAX_NAMED_CLIPS, MAX_NAMES = 200, 500  # clips whose frames' names are compared, and names of each
MAX_SEARCHED_CLIPS, NUM_STRETCHES = 6, 6  # clips that are searched for cuts, and parts of each
MIN_SEARCHED_SIDE = 64  # pixels; smaller frames have too little detail to tell a cut from a pan


def check_clips(dataset: Any) -> Iterator[str]:
    """Yield the warnings on a user's own frames in ``data.train``; only a sample is looked at."""
    frames = unwrap_dataset(dataset)
    if not is_frames(frames):
        return
    source = frames.frame_source()
    is_prepared = isinstance(source, FrameStore)
    if is_prepared and not source.has_whole_frames:  # its reader has made crops, and found the cuts
        return
    yield from _check_shapes(dataset, is_prepared)
    if frames is dataset and frames.pair == "same":
        return
    if problem := _find_series(frames) or _find_cuts(frames, list_used_clips(dataset)):
        yield (
            f"warning: {problem}. Frames of different scenes are then paired as those of one clip. "
            "Give each recording a folder of its own, or let `keypoint-zoo prepare video` split "
            "them at their cuts."
        )


def _check_shapes(dataset: Any, is_prepared: bool) -> Iterator[str]:
    sizes = measure_sizes(dataset)
    aspects = {size: size[0] / size[1] for size in sizes}
    narrow, wide = min(sizes, key=aspects.__getitem__), max(sizes, key=aspects.__getitem__)
    ratio = aspects[wide] / aspects[narrow]
    if ratio > MAX_STRETCH_RATIO:
        examples = ("{} x {} in '{}'".format(*size, sizes[size]) for size in (narrow, wide))
        remedy = "prepare them with --fit pad" if is_prepared else "set data.train.fit=pad"
        yield (
            f"warning: the frames of data.train have different shapes, {' and '.join(examples)}. "
            f"Once stretched, a subject is {ratio:.1f} times as broad in the first. To keep the "
            f"proportions, {remedy}."
        )


def _find_series(frames: Any) -> str:
    """Describe a clip in which the numbers of the files start anew, as in a_0, a_1, b_0, b_1."""
    source = frames.frame_source()
    for clip in evenly_spaced(len(source.lengths), MAX_NAMED_CLIPS):
        times = evenly_spaced(int(source.lengths[clip]), MAX_NAMES)
        names = (strip_suffixes(source.frame_name(clip, t)) for t in times)
        patterns = Counter(re.sub(r"\d+(?=\D*$)", "*", name) for name in names)
        # the seconds of a time of day start anew too
        series = [p for p, count in patterns.items() if count > 1 and not _has_time(p)]
        if len(series) > 1:
            return (
                f"the clip '{source.name(clip)}' has several series of files, {list_some(series)}"
            )
    return ""


def _has_time(pattern: str) -> bool:
    return bool(re.search(r"\d\d[-:.]\d\d[-:._]\*|\d\.\*", pattern))


def _find_cuts(frames: Any, clips: list[tuple[str, range]]) -> str:
    """Describe a cut in one of the longest clips."""
    if min(as_pair(frames.image_size)) < MIN_SEARCHED_SIDE:
        return ""
    for name, indices in sorted(clips, key=lambda clip: -len(clip[1]))[:MAX_SEARCHED_CLIPS]:
        ends = np.linspace(indices.start, indices.stop - 1, NUM_STRETCHES + 1, dtype=int)
        for first, last in pairwise(np.unique(ends).tolist() if indices else ()):
            if (cut := _bisect_cut(frames, first, last)) is not None:
                return f"the clip '{name}' has a cut before its frame {cut - indices.start}"
    return ""


def _bisect_cut(frames: Any, first: int, last: int) -> int | None:
    """Return a frame after ``first``, and up to ``last``, that begins a new shot."""
    if not _differ_in_scene(frames, first, last):
        return None
    while last - first > 1:
        middle = (first + last) // 2
        if _differ_in_scene(frames, first, middle):
            last = middle
        elif _differ_in_scene(frames, middle, last):
            first = middle
        else:  # the scene changes gradually
            return None
    return last


def _differ_in_scene(frames: Any, first: int, second: int) -> bool:
    detector = CutDetector()
    for index in (first, second):
        detector.update(downscale(frames.image(index)))
    return bool(detector.frames)
