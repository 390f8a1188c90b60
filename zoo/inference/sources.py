"""Open the inputs of a prediction for its model, and crop them where that is needed."""

from __future__ import annotations

import os
from collections.abc import Iterable, Iterator, Sequence
from contextlib import ExitStack, contextmanager
from pathlib import Path
from typing import Any

import torch
from numpy.typing import NDArray

from components.data.store.reader import is_prepared
from components.data.subjects.selection import parse_selection
from registry.findings import Finding
from registry.image_size import as_pair
from registry.io.folders import LeftOut
from registry.runtime.device import use_device
from registry.runtime.progress import write_line
from zoo.inference.predictor import Predictor
from zoo.inference.student import is_student
from zoo.models.preprocess import ImageLike
from zoo.models.suitability import warn_if_transparent
from zoo.recordings.cropping import build_reader, crop_recording, describe_search, list_croppable
from zoo.recordings.in_memory import ImageList, is_path
from zoo.recordings.inputs import open_recordings
from zoo.recordings.recording import Recording, check_exists, is_single_image
from zoo.recordings.streamed import MemoryClip, stream_recordings

Source = ImageLike | NDArray[Any] | torch.Tensor | Iterable[ImageLike | NDArray[Any] | torch.Tensor]


def needs_crops(
    crop: bool | None, finder: object, subject: str | None, sources: Sequence[Path | ImageList]
) -> bool | None:
    """Return ``crop`` or what implies it; raise ValueError if a finder or subject cannot apply."""
    if finder is None and subject is None:
        return crop
    if len(sources) > 1 and (":" in str(subject) or parse_selection(subject).prompts):
        raise ValueError("--subject is a place in one recording. Give each its own command.")
    for source in sources:
        if isinstance(source, Path) and is_prepared(source):
            raise ValueError(
                f"'{source}' is cropped already. Give the recording itself, or leave out --finder "
                "and --subject."
            )
    if crop is False:
        raise ValueError("--finder and --subject choose what to crop. Leave out --no-crop.")
    return True


def should_crop(predictor: Predictor, source: Path | ImageList, crop: bool | None) -> bool:
    """Return whether to crop an input; with None, the model decides, and a line says so."""
    if isinstance(source, Path) and is_prepared(source):
        return False
    is_automatic = predictor.preprocess.crop_at_inference and not is_student(predictor.model)
    if crop is not None or not is_automatic:
        return bool(crop)
    if source.is_single_image if isinstance(source, ImageList) else is_single_image(source):
        return False
    message = "{name}: cropping to the subject, as in training. For whole frames, give --no-crop."
    write_line(Finding("cropping", message, "info", name=getattr(source, "path", source)))
    return True


def check_source(source: Source) -> Path | ImageList:
    """Return an existing path or checked images, before a model is loaded for them."""
    if isinstance(source, (list, tuple)) and len(source) == 1 and is_path(source[0]):
        source = source[0]
    if not isinstance(source, (str, os.PathLike)):
        return ImageList(source)
    check_exists(path := Path(source))
    return path


def open_input(predictor: Predictor, path: Path) -> list[Recording]:
    """Open the recordings at a path, limited to the user's regions and frames."""
    has_detector = predictor.top_down is not None or is_student(predictor.model)
    cuts_regions = predictor.regions is not None and not is_prepared(path)
    recordings = open_recordings(path, predictor.preprocess, has_detector or cuts_regions)
    for recording in recordings:
        restrict(predictor, recording)
    return recordings


def restrict(predictor: Predictor, recording: Recording) -> None:
    """Apply the user's regions and frames; raise ValueError if they do not suit the recording."""
    regions = predictor.regions
    if regions is not None and predictor.top_down is None and not recording.is_prepared:
        for region in (region for region in regions.regions if region.animals > 1):
            raise ValueError(
                f"the region '{region.name}' has {region.animals} {predictor.noun.many}, but this "
                "model has no detector to tell them apart. Add --crop, or use a model from "
                "`keypoint-zoo fit`."
            )
    recording.restrict(regions, predictor.part)


def crop_and_open(
    predictor: Predictor, path: Path, crops: Path, left_out: LeftOut | None = None
) -> list[Recording]:
    """Crop an input into the prepared set ``crops``, and open that."""
    warn_if_transparent(predictor.model, path, None, "--crop")
    search = predictor.crop_scale, predictor.regions, predictor.finder, predictor.subject
    with use_device(str(_get_device(predictor))):
        errors = crop_recording(path, crops, _get_crop_size(predictor), *search)
    for name, error in errors.items():
        with (left_out or LeftOut(OSError, ValueError)).trying(name):
            raise error
    # A set has its recordings in the order in which they were added to their folder.
    ranks = {file.absolute(): rank for rank, file in enumerate(list_croppable(path))}
    return sorted(open_input(predictor, crops), key=lambda each: ranks.get(each.path, len(ranks)))


@contextmanager
def open_source(
    predictor: Predictor, source: Path | ImageList, crop: bool | None
) -> Iterator[Iterator[Recording]]:
    """Provide the recordings of a source one by one; crops are cut while their frames are read.

    Raises:
        OSError, ValueError: the source cannot be read, or cannot be cropped.
    """
    if isinstance(source, ImageList):
        source.background = predictor.preprocess.background_colour
    with ExitStack() as held:
        if should_crop(predictor, source, crop):
            yield _iter_cropped(predictor, source, held)
        elif isinstance(source, ImageList):
            restrict(predictor, source)
            yield iter([source])
        else:
            opened = open_input(predictor, source)
            # Each is let go, with its timestamps, when it is done.
            yield (opened.pop(0) for _ in range(len(opened)))


def _iter_cropped(
    predictor: Predictor, source: Path | ImageList, held: ExitStack
) -> Iterator[Recording]:
    if isinstance(source, Path):
        list_croppable(source)  # refuses what cannot be cropped
        warn_if_transparent(predictor.model, source, None, "--crop")
    elif source.is_single_image:
        raise ValueError("crop=True needs several frames, and this is one image. Leave it out.")
    search = describe_search(
        predictor.crop_scale, predictor.regions, predictor.finder, predictor.subject
    )
    device = _get_device(predictor)
    with use_device(str(device)):
        reader = build_reader(source if isinstance(source, Path) else MemoryClip(source), search)
    sizes = _get_crop_size(predictor), predictor.preprocess.image_size
    for recording in stream_recordings(reader, *sizes, device, held):
        restrict(predictor, recording)
        yield recording


def _get_crop_size(predictor: Predictor) -> int:
    """Return the side of the squares that the model's training set has held."""
    preprocess = predictor.preprocess
    return preprocess.crop_size or max(as_pair(preprocess.image_size))


def _get_device(predictor: Predictor) -> torch.device:
    return next(predictor.model.parameters()).device
