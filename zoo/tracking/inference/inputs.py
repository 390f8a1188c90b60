"""Open any input of a prediction as recordings, and crop those that need it."""

import os
from collections.abc import Iterable, Iterator, Sequence
from contextlib import contextmanager
from pathlib import Path
from typing import Any

import torch
from numpy.typing import NDArray

from components.data.media.files import check_exists, is_image, is_video, natural_sort_key
from components.data.media.image_stack import is_path
from components.data.media.own_results import without_own_results
from components.data.media.recording import Recording
from components.data.media.skipped_files import describe_skipped, report_skipped
from components.data.media.transparency import warn_of_video_alpha
from components.data.sources.find_clips import find_clips
from components.data.store.reader import AUTOCROP_READERS, FrameStore, is_prepared
from registry.findings import Finding
from registry.framing import has_same_geometry, summarize
from registry.io.folders import LeftOut
from registry.runtime.progress import write_line
from registry.subject_selection import parse_selection
from zoo.models.preprocess import ImageLike, Preprocess
from zoo.tracking.inference.crops.open_crops import open_crops
from zoo.tracking.inference.crops.prepared import list_recordings
from zoo.tracking.inference.predictor import Predictor

Source = ImageLike | NDArray[Any] | torch.Tensor | Iterable[ImageLike | NDArray[Any] | torch.Tensor]


def check_source(source: Source) -> Path | Recording:
    """Return an existing path or checked images, before a model is loaded for them."""
    if isinstance(source, (list, tuple)) and len(source) == 1 and is_path(source[0]):
        source = source[0]
    if not isinstance(source, (str, os.PathLike)):
        return Recording.of_images(source)
    check_exists(path := Path(source))
    return path


def list_inputs(predictor: Predictor, sources: Sequence[Path | Recording]) -> list[Any]:
    """Return the sources, with each folder of recordings replaced by their paths.

    Whatever else such a folder holds is named on stderr.

    Raises:
        ValueError: the user's finder or subject cannot apply to them.
    """
    inputs: list[Any] = []
    for source in sources:
        is_set = isinstance(source, Path) and is_prepared(source)
        if is_set and predictor.is_finder_given:
            raise ValueError(
                f"'{source}' is cropped already. Give the recording itself, or leave out --finder "
                "and --subject."
            )
        if is_set or not (isinstance(source, Path) and source.is_dir()):
            inputs.append(source)
        else:
            cropping = predictor.cropping
            is_flat = not cropping or (cropping.is_implied and any(map(is_image, source.iterdir())))
            inputs += _list_videos(source) if is_flat else _list_nested(source)
    subject = predictor.given_subject
    if len(sources) > 1 and (":" in str(subject) or parse_selection(subject).prompts):
        raise ValueError("--subject is a place in one recording. Give each its own command.")
    if predictor.cropping:
        predictor.cropping.divide_subject([getattr(each, "path", each) for each in inputs])
    return inputs


def _list_videos(folder: Path) -> list[Path]:
    """Return the videos in a folder that has no images; else the folder."""
    media = [file for file in folder.iterdir() if is_image(file) or is_video(file)]
    files = without_own_results(sorted(media, key=natural_sort_key))
    videos = [] if any(map(is_image, files)) else files
    if videos:
        report_skipped(folder, videos)
    return videos or [folder]


def _list_nested(folder: Path) -> list[Path]:
    """Return the recordings in and below a folder, as ``prepare video`` finds them."""
    skipped, left_out = list[Path](), LeftOut(OSError)
    try:
        paths = [clip.path for clip in find_clips(folder, skipped, left_out)]
    except OSError:  # opening it gives the reason
        return _list_videos(folder)
    if paths != [folder]:  # which names them when it is opened
        for note in describe_skipped(skipped):
            write_line(note)
    return sorted([*paths, *map(Path, left_out.errors)], key=natural_sort_key)


def open_input(predictor: Predictor, source: Path | Recording) -> list[Recording]:
    """Open the recordings of an input, so that a bad one is noticed before any work.

    Raises:
        OSError, ValueError: it cannot be read, or does not fit the user's regions and frames.
    """
    if isinstance(source, Recording):
        source.background = predictor.preprocess.background_colour
        recordings = [source]
    else:
        cuts_regions = predictor.regions is not None and not is_prepared(source)
        full_size = predictor.finds_subjects or cuts_regions
        recordings = open_recordings(source, predictor.preprocess, full_size)
    for recording in recordings:
        if not _needs_crops(predictor, recording):
            predictor.restrict(recording)
    return recordings


def open_recordings(path: Path, preprocess: Preprocess, full_size: bool) -> list[Recording]:
    """Open a video, an image, a folder of images or a prepared set; only a set can hold several.

    Args:
        path: the input.
        preprocess: that of the model.
        full_size: whether the frames are for a detector. Then none is shrunk, and a set of small
            copies of whole frames stands for the recordings that it was made of.

    Raises:
        OSError: the input is none of these, or such a recording is gone.
    """
    if not is_prepared(path):
        recording = Recording(path, background=preprocess.background_colour)
        if recording.size is not None:
            warn_of_video_alpha(path, recording.background)
        is_stretched = preprocess.fit == "stretch" and preprocess.crop is None
        if is_stretched and not full_size and isinstance(preprocess.image_size, int):
            recording.input_side = preprocess.image_size
        return [recording]
    # each frame is read once, so a cache would only take memory
    store = FrameStore(path, preprocess.image_size, cache=False)
    recordings = list_recordings(store)
    if not full_size or store.about["reader"] not in AUTOCROP_READERS or store.crop_scale:
        _check_framing(store, preprocess)
        return list(recordings)
    originals = [recording.path for recording in recordings]
    for original in originals:
        if not original.exists():
            raise FileNotFoundError(
                f"'{path}' holds only small copies of '{original}', which is gone. Give the "
                "recording itself."
            )
    return [each for file in originals for each in open_recordings(file, preprocess, full_size)]


@contextmanager
def locate(
    predictor: Predictor, recording: Recording, folder: Path | None = None
) -> Iterator[Recording]:
    """Provide a recording from `open_input`, or its crops if a subject finder must locate those.

    Args:
        predictor: has the model and the user's options.
        recording: the whole of it is searched, also if only some frames are predicted.
        folder: keeps the crops for later calls. Without it, each is cut when its frame is read.

    Raises:
        OSError, ValueError: the recording cannot be cropped.
    """
    if not (cropping := _needs_crops(predictor, recording) and predictor.cropping):
        yield recording
        return
    if cropping.is_implied:
        message = (
            "{name}: cropping to the subject, as in training. For whole frames, give --no-crop."
        )
        write_line(Finding("cropping", message, "info", name=recording.path))
    with open_crops(cropping, recording, folder) as crops:
        predictor.restrict(crops)
        yield crops


def _needs_crops(predictor: Predictor, recording: Recording) -> bool:
    if predictor.cropping is None or recording.is_prepared:
        return False
    return not (predictor.cropping.is_implied and predictor.cropping.is_crop(recording))


def _check_framing(store: FrameStore, preprocess: Preprocess) -> None:
    """Warn if a set holds whole frames that were not made as the model's training frames."""
    stored, learned = store.describe_fit(), preprocess.to_record()
    if store.has_whole_frames and not has_same_geometry(stored, learned):
        message = (
            "the frames of '{root}' are {stored}, but the model's training frames were {learned}. "
            "Give the recording itself."
        )
        finding = Finding(
            "other_framing",
            message,
            root=store.root,
            stored=summarize(stored),
            learned=summarize(learned),
        )
        write_line(finding)
