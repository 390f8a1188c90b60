"""Notice training clips that differ in shape, or that hold several recordings."""

import re
from collections import Counter
from collections.abc import Iterator
from contextlib import suppress
from itertools import pairwise
from typing import Any

import cv2
import numpy as np

from components.data.motion.cuts import are_photographs, is_cut, sample_cuts
from components.data.sources.label_matching import strip_suffixes
from components.data.store.reader import FrameStore
from components.diagnostics.data_summary import READ_ERRORS, list_used_clips, measure_sizes
from components.training.fit_encoder import is_frames
from registry.data.loader import evenly_spaced
from registry.findings import Finding
from registry.framing import unwrap_dataset
from registry.image_size import as_pair
from registry.roles import DATASETS
from registry.wording import list_some

MAX_STRETCH_RATIO = 1.2  # between the aspect ratios of images that count as alike
MAX_NAMED_CLIPS, MAX_NAMES = 200, 500  # clips whose frames' names are compared, and names of each
MAX_SEARCHED_CLIPS, NUM_STRETCHES = 6, 6  # clips that are searched for cuts, and parts of each
MIN_SEARCHED_SIDE = 64  # pixels; smaller frames have too little detail to tell a cut from a pan
MIN_CUT_CHANGE = 2.0  # relative to the change just before or after; sparse frames all change much
MIN_PHOTOGRAPHS = 13  # fewer may be the sparse frames of one recording
TIME_OF_DAY = re.compile(r"\d\d[-:.]\d\d[-:._]\*|\d\.\*")  # in the pattern of a file's name
SPLIT_ADVICE = (
    "Frames of different scenes are then paired as those of one clip. Give each recording a "
    "folder of its own, or let `keypoint-zoo prepare video` split them at their cuts."
)


def check_clips(dataset: Any) -> Iterator[Finding]:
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
    if isinstance(dataset, DATASETS.get("datasets/point_tracks")):  # it links no two scenes
        return
    problem = _find_series(frames)
    with suppress(*READ_ERRORS):
        problem = problem or _find_cuts(frames, list_used_clips(dataset))
    if problem:
        yield problem


def _check_shapes(dataset: Any, is_prepared: bool) -> Iterator[Finding]:
    if not (sizes := measure_sizes(dataset)):
        return
    aspects = {size: size[0] / size[1] for size in sizes}
    narrow, wide = min(sizes, key=aspects.__getitem__), max(sizes, key=aspects.__getitem__)
    ratio = aspects[wide] / aspects[narrow]
    if ratio > MAX_STRETCH_RATIO:
        examples = ["{} x {} in '{}'".format(*size, sizes[size]) for size in (narrow, wide)]
        if sizes[narrow] == sizes[wide]:  # one folder of photographs
            examples[0] = "{} x {}".format(*narrow)
        remedy = "prepare them with --fit pad" if is_prepared else "set data.train.fit=pad"
        message = (
            "the frames of data.train have different shapes, {examples}. Once stretched, a "
            "subject is {ratio:.1f} times as broad in the first. To keep the proportions, "
            "{remedy}."
        )
        yield Finding(
            "mixed_shapes", message, examples=" and ".join(examples), ratio=ratio, remedy=remedy
        )


def _find_series(frames: Any) -> Finding | None:
    """Describe a clip in which the numbers of the files start anew, as in a_0, a_1, b_0, b_1."""
    source = frames.frame_source()
    for clip in evenly_spaced(len(source.lengths), MAX_NAMED_CLIPS):
        times = evenly_spaced(int(source.lengths[clip]), MAX_NAMES)
        names = (strip_suffixes(source.frame_name(clip, t)) for t in times)
        patterns = Counter(re.sub(r"\d+(?=\D*$)", "*", name) for name in names)
        # the seconds of a time of day start anew too
        series = [p for p, count in patterns.items() if count > 1 and not TIME_OF_DAY.search(p)]
        if len(series) > 1:
            message = "the clip '{name}' has several series of files, {series}. " + SPLIT_ADVICE
            return Finding(
                "several_series", message, name=source.name(clip), series=list_some(series)
            )
    return None


def _find_cuts(frames: Any, clips: list[tuple[str, range]]) -> Finding | None:
    """Describe a cut in one of the longest clips."""
    if min(as_pair(frames.image_size)) < MIN_SEARCHED_SIDE:
        return None
    for name, indices in sorted(clips, key=lambda clip: -len(clip[1]))[:MAX_SEARCHED_CLIPS]:
        if len(indices) >= MIN_PHOTOGRAPHS and are_photographs(*sample_cuts(frames.image, indices)):
            message = (
                "the frames of the clip '{name}' look like unrelated photographs. " + SPLIT_ADVICE
            )
            return Finding("photographs", message, name=name)
        ends = np.linspace(indices.start, indices.stop - 1, NUM_STRETCHES + 1, dtype=int)
        for first, last in pairwise(np.unique(ends).tolist() if indices else ()):
            cut = _bisect_cut(frames, first, last)
            if cut is not None and _is_sudden(frames, cut, indices):
                message = "the clip '{name}' has a cut before its frame {frame}. " + SPLIT_ADVICE
                return Finding("cut_in_clip", message, name=name, frame=cut - indices.start)
    return None


def _bisect_cut(frames: Any, first: int, last: int) -> int | None:
    """Return a frame after ``first``, and up to ``last``, that begins a new shot."""
    if not is_cut(frames.image(first), frames.image(last)):
        return None
    while last - first > 1:
        middle = (first + last) // 2
        if is_cut(frames.image(first), frames.image(middle)):
            last = middle
        elif is_cut(frames.image(middle), frames.image(last)):
            first = middle
        else:  # the scene changes gradually
            return None
    return last


def _is_sudden(frames: Any, cut: int, clip: range) -> bool:
    """Return whether the image changes far more at a cut than just before or after it."""
    changes = {
        index: cv2.norm(frames.image(index - 1), frames.image(index), cv2.NORM_L1)
        for index in (cut - 1, cut, cut + 1)
        if index in clip[1:]
    }
    return bool(changes[cut] > MIN_CUT_CHANGE * min(changes.values()))
